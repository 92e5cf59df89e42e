"""The primary's part of quorum durability (``durability.py``). It requests leadership, has a majority of all nodes
record the in-sync set, and decides which acknowledgements a reply must wait for.

A restarted primary is a new copy with only the data from its disk, and an elected one may not have been in sync. Either
first checks whether a copy of the last set has survived, and lets that one take over.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from ..bus.messages import StepAside, SyncAck, SyncRequest
from ..effects import AwaitCopies
from ..events import Progress
from ..nodes import HANDSHAKE
from ..voters.leases import DRIFT, RENEWAL
from .durability import evidence, learn
from .in_sync import Copy, InSync

if TYPE_CHECKING:
    from ..core import Core
    from ..peers import Peer

_GRACE = 1.0
"""Seconds for which a new primary lets clients wait for the first agreement, rather than refuse them."""
_ASK_SOON = 0.05
_ASK_AGAIN = 0.2
_ROUND = 1.0
"""Seconds after which an unsuccessful request to lead is retried in a new epoch."""
_NEVER = float("inf")


def progressed(core: Core, event: Progress) -> None:
    """Record the engine's report of this copy's id and the replicas' progress."""
    lead = core.leadership
    lead.copy_id, lead.replicas, lead.awaited = event.copy_id, event.copies, event.awaited


def may_stand(core: Core) -> bool:
    """Whether this copy may replace a primary: there is no in-sync set, it is a member, or it is the best that remains
    of the set."""
    noted, lead = core.view.in_sync.get(core.view.me.shard_id), core.leadership
    if noted is None or not noted.copies or Copy(core.view.myself, lead.copy_id) in noted.copies:
        return True
    return core.now < lead.called_until and noted.names(core.view.myself)


def leads(core: Core) -> bool:
    """Whether replicas may sync from this node: it leads its shard, or the shard needs no leader. A primary that has
    lost its slots must not overwrite better copies before they learn of their new primary."""
    me = core.view.me
    if not core.settings.quorum or core.leadership.term or me.is_replica:
        return True
    noted = core.view.in_sync.get(me.shard_id)
    return not me.owns_slots and (noted is None or not noted.copies)


def take_over(core: Core) -> None:
    """Record that the operator has promoted this node regardless of its data."""
    core.leadership.resign(core.now)
    core.leadership.forced = True


def uncertain(core: Core) -> list[Copy]:
    """The copies that may have acknowledged writes which this primary lacks. Restarted ones have only the data from
    their disks, which is no better than this node's if it was in the set too."""
    noted, lead, myself = core.view.in_sync.get(core.view.me.shard_id), core.leadership, core.view.myself
    if noted is None or lead.forced or lead.term or not core.settings.quorum or may_stand(core):
        return []
    others = [copy for copy in noted.copies if copy.node != myself and copy.node in core.view.nodes]
    if noted.names(myself):
        return [copy for copy in others if _may_be_intact(core, copy)]
    return [copy for copy in others if not _restarted_empty(core, copy)]


def _may_be_intact(core: Core, copy: Copy) -> bool:
    """Whether a copy may still be intact, as far as this node knows."""
    return core.leadership.copy_ids.get(copy.node, copy.copy_id) == copy.copy_id


def _restarted_empty(core: Core, copy: Copy) -> bool:
    """Whether a node restarted without its data, which makes this node's copy the better one."""
    loaded = bool(core.leadership.copy_ids.get(copy.node))
    return loaded and not _may_be_intact(core, copy) and not core.peers[copy.node].keys and core.keys > 0


def lead_shard(core: Core) -> None:
    """Take the next step as the leader of a shard. Called after every event."""
    lead, view, quorum = core.leadership, core.view, core.settings.quorum
    lead.due = _NEVER
    noted = view.in_sync.get(view.me.shard_id) if view.in_sync else None
    if not view.me.owns_slots or not (quorum or (noted is not None and noted.copies)):
        _retire(core)
        return
    if not lead.since:
        lead.since, lead.trouble_at = core.now, core.now + _GRACE
    if lead.term and (noted is None or noted.ballot != (lead.term, view.myself)):
        lead.resign(core.now)
    if lead.copy_id and not lead.term:
        _request_leadership(core)
    if lead.term:
        _maintain_set(core)
    _update_awaited(core)


def _retire(core: Core) -> None:
    """Stop leading, because another node owns the slots or quorum durability is off. In the first case held replies are
    discarded, so the next leader need not wait for the lease to expire."""
    lead = core.leadership
    waited = lead.last_order.copies != () or lead.last_order.until < _NEVER
    _answer(core, (), _NEVER, abandon=waited and not core.view.me.owns_slots)
    if lead.term and lead.settled and core.view.me.is_replica:
        noted = core.view.in_sync.get(core.view.me.shard_id)
        if noted is not None and noted.ballot == (lead.term, core.view.myself):
            _spread(core, noted, 0.0)
    if lead.since:
        lead.resign(0.0)


def receive_sync_ack(core: Core, witness: Peer, ack: SyncAck) -> None:
    """Handle the reply to a ``SyncRequest``."""
    lead = core.leadership
    lead.copy_ids[witness.id] = ack.copy_id
    if not core.view.me.owns_slots:
        return
    if ack.known is not None:
        learn(core, core.view.me.shard_id, ack.known)
    elif ack.agreed and ack.term == (lead.term or lead.claim):
        number, sent = lead.acks.get(witness.id, (0, 0.0))
        lead.acks[witness.id] = (max(number, ack.number), max(sent, min(ack.sent, core.now)))


def _backed(core: Core, number: int) -> float | None:
    """The send time of the oldest request in the majority that has recorded this change number or a later one; None
    without a majority."""
    nodes, acks = core.view.nodes, core.leadership.acks
    needed = sum(not node.flags & HANDSHAKE for node in nodes.values()) // 2  # besides this one
    if not needed:
        return _NEVER
    times = sorted((sent for node, (noted, sent) in acks.items() if noted >= number and node in nodes), reverse=True)
    return times[needed - 1] if len(times) >= needed else None


# Acquiring leadership -----------------------------------------------------------------------------------------------


def _request_leadership(core: Core) -> None:
    """Request leadership, unless another copy should lead."""
    lead, view = core.leadership, core.view
    if lead.claim and _backed(core, 0) is not None:
        lead.term, lead.claim, lead.forced, lead.acks, lead.ask_at = lead.claim, 0, False, {}, 0.0
        core.log("notice", f"This node leads its shard as of epoch {lead.term}.")
        return
    if core.now < lead.ask_at:
        lead.due = lead.ask_at
        return
    lead.ask_at = lead.due = core.now + (_ASK_SOON if core.now < lead.since + _ROUND else _ASK_AGAIN)
    doubts = uncertain(core)
    all_restarted = not any(_may_be_intact(core, copy) for copy in doubts)
    for copy in doubts:
        if all_restarted or lead.copy_ids.get(copy.node) == copy.copy_id:
            core.send_to(copy.node, StepAside(core.header))
        question = evidence(core)  # it may have restarted, too, or not know that it is in sync
        if question is not None:
            core.send_to(copy.node, question)
    if doubts:
        lead.claim = 0
        return
    mine = Copy(view.myself, lead.copy_id)
    noted = view.in_sync.get(view.me.shard_id) or InSync(1, view.myself)
    if not lead.claim or core.now >= lead.claim_until or noted.ballot != (lead.claim, view.myself):
        lead.claim = view.current_epoch + 1
        lead.claim_until = core.now + _ROUND * (1 + core.rng.random())
        lead.acks = {}
        noted = noted.led_by(lead.claim, view.myself)
        core.view = view.in_epoch(lead.claim).noting(view.me.shard_id, noted)
    copies = (mine,) if mine in noted.copies else noted.copies
    lease, known = core.settings.node_timeout, noted.as_noted
    request = SyncRequest(core.header, lead.claim, 0, copies, core.now, lease, lead.forced, known)
    for node in view.nodes:
        if node not in lead.acks:
            core.send_to(node, request)
    if _backed(core, 0) == _NEVER:
        lead.due = core.now  # this node alone is a majority


# Leading ------------------------------------------------------------------------------------------------------------


def _maintain_set(core: Core) -> None:
    """Have the nodes record the in-sync set, and renew the lease."""
    lead, view = core.leadership, core.view
    noted = view.in_sync[view.me.shard_id]
    wanted = _wanted(core, noted) if core.settings.quorum else ()
    if not noted.number or frozenset(wanted) != frozenset(noted.copies):
        noted = InSync(*noted.ballot, wanted, (*noted.ballot, noted.number + 1))
        core.view = view.noting(view.me.shard_id, noted)
        lead.asked.update(dict.fromkeys(wanted))
        lead.ask_at = core.now
        names = ", ".join(copy.node for copy in wanted) or "none, durability is local"
        core.log("notice", f"In-sync set of epoch {noted.term}, change {noted.number}: {names}")
    if _backed(core, noted.number) is not None:
        lead.settled, lead.asked = noted.copies, {}
    else:  # also when nodes have joined, and the majority has grown
        lead.ask_at = min(lead.ask_at, core.now + _ASK_AGAIN)
    if core.now >= lead.ask_at:
        pace = core.settings.node_timeout * RENEWAL
        lead.ask_at = core.now + (min(pace, _ASK_AGAIN) if lead.asked else pace)
        _spread(core, noted, core.settings.node_timeout)
    lead.due = lead.ask_at


def _wanted(core: Core, noted: InSync) -> tuple[Copy, ...]:
    """The desired set: this copy, members that keep up, and replicas that have caught up."""
    lead = core.leadership
    members = noted.copies if noted.number else ()
    patience = core.settings.node_timeout / 2
    certain = lead.awaited == lead.last_order.serial
    if core.aside_for is not None and lead.copy_ids.get(core.aside_for):
        # This node has not served since its restart, and that copy has more than its disk had.
        return Copy(core.view.myself, lead.copy_id), Copy(core.aside_for, lead.copy_ids[core.aside_for])
    keeping_up = (
        state.copy
        for state in lead.replicas
        if state.late < patience and (state.copy in members or (state.whole and certain))
    )
    # A replica that takes over closes its link before this node hears of the election, and could not lead if dropped.
    successor = (copy for copy in members if copy.node == core.pausing_for)
    return Copy(core.view.myself, lead.copy_id), *dict.fromkeys((*keeping_up, *successor))


def _spread(core: Core, noted: InSync, lease: float) -> None:
    """Ask all nodes to record the set and grant a lease."""
    request = SyncRequest(core.header, noted.term, noted.number, noted.copies, core.now, lease)
    for node in core.view.nodes:
        core.send_to(node, request)


# Releasing replies --------------------------------------------------------------------------------------------------


def _update_awaited(core: Core) -> None:
    lead, settings = core.leadership, core.settings
    if not settings.quorum:
        _answer(core, (), _NEVER)
        return
    backed = _backed(core, 1) if lead.term else None
    until = backed + settings.node_timeout * (1 - DRIFT) if backed is not None else 0.0
    others = None
    if lead.settled is not None:
        caught_up = (state.copy for state in lead.replicas if state.caught_up)
        awaited = dict.fromkeys((*lead.settled, *lead.asked, *caught_up))
        others = tuple(sorted(copy for copy in awaited if copy.node != core.view.myself))
        if until > core.now:
            lead.trouble_at = until
    if core.now < lead.trouble_at < _NEVER:
        lead.due = min(lead.due, lead.trouble_at)
    _answer(core, others, until, _refusal_reason(core) if core.now >= lead.trouble_at else "")


def _refusal_reason(core: Core) -> str:
    doubts = uncertain(core)
    if doubts:
        names = ", ".join(copy.node for copy in doubts)
        return f"waiting for a copy that may have more data: {names}"
    return "no majority of nodes agrees which copies are in sync"


def _answer(
    core: Core, copies: tuple[Copy, ...] | None, until: float, refusal: str = "", *, abandon: bool = False
) -> None:
    last_order = core.leadership.last_order
    if (copies, until, refusal) != (last_order.copies, last_order.until, last_order.refusal):
        serial = last_order.serial + (copies != last_order.copies)
        core.leadership.last_order = AwaitCopies(copies, serial, until, refusal, abandon)
        core.out.append(core.leadership.last_order)
