"""The primary's part of quorum durability, whose rules are in ``durability.py``.

The primary asks to become its shard's leader, has a majority of all nodes record the in-sync set, and decides which
acknowledgements a reply must wait for. If its own copy is not in the set, it first has to show that no surviving copy
has more data (``failover/comparison.py``).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from ..bus.messages import SyncAck, SyncRequest
from ..effects import AwaitCopies
from ..nodes import HANDSHAKE
from ..phases import Phase
from ..retries import RENEWAL, next_attempt
from ..voters.leases import DRIFT
from .durability import guarding_set, learn
from .in_sync import Copy, InSync
from .selection import choose, note_choice, usable

if TYPE_CHECKING:
    from ..core import Core
    from ..nodes import NodeId
    from ..peers import Peer

_GRACE = 1.0
"""Before a majority has agreed, a new primary accepts commands for this many seconds and holds their replies. It
refuses later commands."""
_PATIENCE = 2
"""Those replies wait for this many more node timeouts. By then the former leader's lease has ended."""
_GATHERING = 2.0
"""After the agreement, writes wait this many seconds for ``min-replicas-to-write`` before they are refused."""
_ASK_AGAIN = 0.2
_NEVER = float("inf")


def _resign(core: Core, since: float) -> None:
    """Stop leading."""
    lead = core.leadership
    lead.since = since
    lead.term = lead.claim = 0
    lead.ask_at = 0.0
    lead.forced = False
    lead.settled, lead.asked, lead.acks, lead.joining = None, {}, {}, ()
    core.selection.forget_standbys()


def leads(core: Core) -> bool:
    """Whether replicas may sync from this node. That is the case if it leads its shard, or if the shard needs no
    leader.

    A primary that has lost its slots must not overwrite better copies before they learn of their new primary.
    """
    me = core.view.me
    if not core.settings.quorum or core.leadership.term or me.is_replica:
        return True
    noted = core.view.in_sync.get(me.shard_id)
    return not me.owns_slots and (noted is None or not noted.copies)


def take_over(core: Core) -> None:
    """Record that the operator has promoted this node regardless of its data."""
    _resign(core, core.now)
    core.leadership.forced = True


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
        lead.patient_until, lead.gathering_until = lead.trouble_at + _PATIENCE * core.settings.node_timeout, _NEVER
    if lead.term and (noted is None or noted.ballot != (lead.term, view.myself)):
        _resign(core, core.now)
    if core.data.copy_id and not lead.term and (not core.comparison.pending or _sponsored(core)):
        _request_leadership(core)
    if lead.term:
        _maintain_set(core)


def _sponsored(core: Core) -> Copy | None:
    """The out-of-sync replica, if any, that has more data than every surviving member of the in-sync set. This node
    then leads only to add that replica to the set, so that it can be elected."""
    comparison, noted = core.comparison, guarding_set(core)
    if comparison.best is None or noted is None:
        return None
    if admitted := [copy for copy in noted.copies if copy.node == comparison.best]:
        return admitted[0] if core.leadership.term else None
    copy_id = comparison.copy_ids.get(comparison.best)
    return Copy(comparison.best, copy_id) if copy_id else None


def _retire(core: Core) -> None:
    """Stop leading, because another node owns the slots or because quorum durability is off. In the first case this
    node discards its held replies, so the next leader need not wait for the lease to expire."""
    lead = core.leadership
    if lead.term and lead.settled and core.view.me.is_replica:
        noted = core.view.in_sync.get(core.view.me.shard_id)
        if noted is not None and noted.ballot == (lead.term, core.view.myself):
            _spread(core, noted, 0.0)
    if lead.since:
        _resign(core, 0.0)


def receive_sync_ack(core: Core, sender: Peer, ack: SyncAck) -> None:
    """Handle the reply to a ``SyncRequest``."""
    lead = core.leadership
    sender.knows_standby = ack.knows_standby
    if ack.known is not None:
        learn(core, core.view.me.shard_id, ack.known)
    elif ack.agreed and core.view.me.owns_slots and ack.term == (lead.term or lead.claim):
        number, sent = lead.acks.get(sender.id, (0, 0.0))
        lead.acks[sender.id] = (max(number, ack.number), max(sent, min(ack.sent, core.now)))
    if not ack.term:
        core.comparison.record_copy(sender.id, ack.copy_id, ack.sent)


def _backed(core: Core, number: int) -> float | None:
    """Return None unless a majority has recorded this change of the set, or a later one. Otherwise return when the
    oldest request of that majority was sent, which is when the lease began."""
    nodes, acks = core.view.nodes, core.leadership.acks
    needed = sum(not node.flags & HANDSHAKE for node in nodes.values()) // 2  # besides this one
    if not needed:
        return _NEVER
    times = sorted((sent for node, (noted, sent) in acks.items() if noted >= number and node in nodes), reverse=True)
    return times[needed - 1] if len(times) >= needed else None


# Acquiring leadership -----------------------------------------------------------------------------------------------


def _request_leadership(core: Core) -> None:
    """Ask all nodes to accept this one as the leader. It keeps asking in the same epoch until it learns of a greater
    ballot, however long the others take to answer."""
    lead, view = core.leadership, core.view
    noted = view.in_sync.get(view.me.shard_id) or InSync(1, view.myself)
    stands = lead.claim and noted.ballot == (lead.claim, view.myself)
    if stands and _backed(core, 0) is not None:
        _become_leader(core)
        return
    if core.now < lead.ask_at:
        lead.due = lead.ask_at
        return
    lead.ask_at = lead.due = next_attempt(core, lead.since)
    mine = Copy(view.myself, core.data.copy_id)
    if not stands:
        lead.claim, lead.acks = view.current_epoch + 1, {}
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


def _become_leader(core: Core) -> None:
    lead = core.leadership
    assert core.view.me.owns_slots
    lead.term, lead.claim, lead.forced, lead.acks, lead.ask_at = lead.claim, 0, False, {}, 0.0
    core.log("notice", f"This node leads its shard as of epoch {lead.term}.")


# Leading ------------------------------------------------------------------------------------------------------------


def _maintain_set(core: Core) -> None:
    """Have the nodes record the in-sync set, and renew the lease."""
    lead, view = core.leadership, core.view
    noted = view.in_sync[view.me.shard_id]
    lead.joining = ()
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
    """Return the next in-sync set.

    Replies first wait for each chosen replica, and the set does not change until all of these have every acknowledged
    write. So a standby has joined by the time the member that it replaces leaves.
    """
    lead = core.leadership
    members = noted.copies if noted.number else ()
    certain = core.data.awaited == lead.last_order.serial
    mine = Copy(core.view.myself, core.data.copy_id)
    if sponsored := _sponsored(core):
        return mine, sponsored
    replicas = usable(core, members)
    chosen = choose(core, members, replicas)
    if all(state.copy in members or (state.whole and certain) for state in chosen):
        # A successor closes its link before this node hears of the election, and could not lead if it were dropped.
        successor = (copy for copy in members if copy.node == core.manual.pausing_for)
        others = (*(state.copy for state in chosen), *successor)
    else:
        lead.joining = tuple(state.copy for state in chosen if state.copy not in members)
        others = tuple(copy for copy in members if copy.node != mine.node)
    wanted = (mine, *dict.fromkeys(others))
    if note_choice(core, members, replicas, wanted):
        lead.ask_at = core.now
    return wanted


def admits(core: Core, node: NodeId) -> bool:
    """Whether this leader is adding a replica to its set, and a majority has not recorded that yet."""
    lead = core.leadership
    coming = (*lead.joining, *lead.asked, *core.selection.outside)
    return any(copy.node == node and copy not in (lead.settled or ()) for copy in coming)


def _spread(core: Core, noted: InSync, lease: float) -> None:
    """Ask all nodes to record the set and grant a lease."""
    standby = core.selection.standby
    request = SyncRequest(core.header, noted.term, noted.number, noted.copies, core.now, lease, standby=standby)
    for node in core.view.nodes:
        core.send_to(node, request)


# Releasing replies --------------------------------------------------------------------------------------------------


def _leased_until(core: Core) -> float:
    backed = _backed(core, 1) if core.leadership.term else None
    return backed + core.settings.node_timeout * (1 - DRIFT) if backed is not None else 0.0


def has_leadership(core: Core) -> bool:
    """Whether a majority has recorded a set of this node, and accepts no other leader yet."""
    return bool(core.leadership.settled) and core.now < _leased_until(core)


def await_copies(core: Core) -> None:
    """Tell the engine what replies must wait for, or why it must refuse. Called after every event."""
    lead, (phase, reason), last = core.leadership, core.standing, core.leadership.last_order
    if not (core.settings.quorum and core.view.me.owns_slots):
        waited = last.copies != () or last.until < _NEVER
        _answer(core, (), _NEVER, abandon=waited and not core.view.me.owns_slots)
        return
    until, others = _leased_until(core), None
    if lead.settled:
        awaited = dict.fromkeys((*lead.settled, *lead.asked, *lead.joining))
        others = tuple(sorted(copy for copy in awaited if copy.node != core.view.myself))
        if until > core.now:
            lead.trouble_at, lead.patient_until = until, 0.0
            lead.gathering_until = min(lead.gathering_until, core.now + _GATHERING)
    lacks = len(others or ()) < core.settings.min_replicas
    if others is not None and not lacks:
        lead.gathering_until = 0.0
    for moment in (lead.trouble_at, lead.patient_until, lead.gathering_until):
        if core.now < moment:
            lead.due = min(lead.due, moment)
    refuses = core.now >= lead.trouble_at or phase in (Phase.LOADING, Phase.COMPARING)
    refusal = reason if refuses else ""
    # Only a node that is about to lead keeps replies through a refusal. One that compares may lack writes.
    waits = core.now < lead.patient_until and phase in (Phase.AWAITING_LEASE, Phase.AWAITING_LEADERSHIP)
    too_few = lacks and core.settings.min_replicas <= len(last.copies or ())
    gathering = lacks and not refusal and core.now < lead.gathering_until
    _answer(core, others, until, refusal, gathering, abandon=too_few or bool(refusal and not waits))


def _answer(
    core: Core,
    copies: tuple[Copy, ...] | None,
    until: float,
    refusal: str = "",
    gathering: bool = False,
    *,
    abandon: bool = False,
) -> None:
    last = core.leadership.last_order
    changed = (copies, until, refusal, gathering) != (last.copies, last.until, last.refusal, last.gathering)
    if changed or (abandon and not last.abandon):
        serial = last.serial + (copies != last.copies)
        core.leadership.last_order = AwaitCopies(copies, serial, until, refusal, abandon, gathering)
        core.out.append(core.leadership.last_order)
