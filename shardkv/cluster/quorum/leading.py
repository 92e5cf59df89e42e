"""The primary's part of quorum durability, whose rules are in ``durability.py``.

The primary asks to become its shard's leader, and has most acceptors record the in-sync set. If its own copy
is not in the set, it first has to show that no surviving copy has more data (``failover/comparison.py``).
``replies.py`` tells the engine what follows for the clients.

Only a member can take over, so the set does not shrink below ``min-replicas-to-write`` replicas. The primary cannot
tell whether its replicas have failed or it has, and it could not acknowledge a write without them anyway. For the same
reason, a new leader records its first set only when that many replicas have joined it.
"""

from typing import TYPE_CHECKING

from ..bus.messages import SyncAck, SyncRequest
from ..retries import next_attempt, next_renewal
from ..timing import GATHERING, INSTANT, RENEWAL
from ..topology.nodes import FAILING
from ..voters.acceptors import acceptors
from .durability import evidence, guarding_set, learn, promise_against, yield_to_takeover
from .in_sync import Copy, InSync
from .lease import (
    count_answer,
    count_later_answers,
    forget_answers,
    granted_by_acceptors_until,
    is_agreed,
    update_lease,
)
from .selection import choose, note_choice, usable

if TYPE_CHECKING:
    from ..core import Core
    from ..peers import Peer
    from ..topology.nodes import NodeId

_NEVER = float("inf")


def _resign(core: Core, since: float) -> None:
    """Stop leading."""
    lead = core.as_primary.leadership
    lead.since = since
    lead.term = lead.claim = 0
    lead.ask_at = 0.0
    lead.forced = False
    lead.recorded, lead.asked, lead.joining = None, {}, ()
    forget_answers(core)
    core.as_primary.selection.forget_standbys()


def leads(core: Core) -> bool:
    """Whether replicas may sync from this node. With quorum durability, a primary needs the consent of a majority."""
    return not (core.settings.quorum and core.needs_lease) or bool(core.as_primary.leadership.term)


def stop_leading(core: Core) -> None:
    """Give up the leadership, or the request for it, because the copy that has asked for it is gone."""
    _resign(core, 0.0)


def take_over(core: Core) -> None:
    """Record that the operator has promoted this node regardless of its data."""
    _resign(core, core.now)
    core.as_primary.leadership.forced = True
    yield_to_takeover(core, core.view.me.shard_id, core.view.myself)


def lead_shard(core: Core) -> None:
    """Take the next step as the leader of a shard."""
    lead, view, quorum = core.as_primary.leadership, core.view, core.settings.quorum
    lead.due = _NEVER
    if view.me.is_replica and core.data.linked:
        core.as_copy.followed_term = core.position.term
    noted = view.in_sync.get(view.me.shard_id) if view.in_sync else None
    if not core.needs_lease or not (quorum or (noted is not None and noted.copies)):
        _retire(core)
        return
    lead.since = lead.since or core.now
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
        return admitted[0] if core.as_primary.leadership.term else None
    copy_id = comparison.copy_ids.get(comparison.best)
    return Copy(comparison.best, copy_id) if copy_id else None


def _retire(core: Core) -> None:
    """Stop leading, because another node is the primary or because quorum durability is off. In the first case this
    node discards its held replies, so the next leader need not wait for the lease to expire."""
    lead = core.as_primary.leadership
    if lead.term and lead.recorded and core.view.me.is_replica:
        noted = core.view.in_sync.get(core.view.me.shard_id)
        if noted is not None and noted.ballot == (lead.term, core.view.myself):
            core.broadcast(_request_for(core, noted, 0.0))
    if lead.since:
        _resign(core, 0.0)


def receive_sync_ack(core: Core, sender: Peer, ack: SyncAck) -> None:
    """Handle the reply to a ``SyncRequest``."""
    lead = core.as_primary.leadership
    sender.copy_id = ack.copy_id
    if ack.sent <= core.left_shard_at:
        return
    if ack.known is not None:
        learn(core, core.view.me.shard_id, ack.known)
    elif ack.agreed and core.needs_lease and ack.term == (lead.term or lead.claim):
        count_answer(core, sender.id, ack)
    if not ack.term:
        core.comparison.record_copy(sender.id, ack.copy_id, ack.sent)


# Acquiring leadership -----------------------------------------------------------------------------------------------


def _request_leadership(core: Core) -> None:
    """Ask to be accepted as the leader. It keeps asking in the same epoch until it learns of a greater
    ballot, however long the others take to answer."""
    lead, view = core.as_primary.leadership, core.view
    noted = view.in_sync.get(view.me.shard_id) or InSync(1, view.myself)
    stands = lead.claim and noted.ballot == (lead.claim, view.myself)
    # If this node is one of the majority, its own promise to the former leader must have ended too.
    is_free = not promise_against(core, view.me.shard_id, view.myself)
    if stands and is_free and is_agreed(core, 0):
        _become_leader(core)
        return
    if core.now < lead.ask_at:
        lead.due = lead.ask_at
        return
    lead.ask_at = lead.due = next_attempt(core, lead.since)
    mine = Copy(view.myself, core.data.copy_id)
    if not stands:
        lead.claim = view.next_epoch
        forget_answers(core)
        noted = noted.led_by(lead.claim, view.myself)
        core.set_view(view.in_epoch(lead.claim).noting(view.me.shard_id, noted))
    copies = (mine,) if mine in noted.copies else noted.copies
    lease, known = core.settings.node_timeout, noted.as_noted
    request = SyncRequest(core.header, lead.claim, 0, copies, core.now, lease, lead.forced, known)
    ask_acceptors(core, request)
    if is_free and is_agreed(core, 0):
        lead.due = core.now  # this node alone is a majority


def ask_acceptors(core: Core, request: SyncRequest, *others: NodeId) -> None:
    """Send a request to the acceptors, to this shard, and to any other nodes that are given."""
    for node in dict.fromkeys((*acceptors(core.view), *(mate.id for mate in core.view.shard_mates), *others)):
        core.send_to(node, request)


def _become_leader(core: Core) -> None:
    lead = core.as_primary.leadership
    assert core.needs_lease
    lead.term, lead.claim, lead.ask_at, lead.waiting_since = lead.claim, 0, 0.0, core.now
    forget_answers(core)
    core.log("notice", f"This node leads its shard as of epoch {lead.term}.")


# Leading ------------------------------------------------------------------------------------------------------------


def _maintain_set(core: Core) -> None:
    """Have the nodes record the in-sync set, and renew the lease."""
    lead, view = core.as_primary.leadership, core.view
    noted = view.in_sync[view.me.shard_id]
    lead.joining = ()
    wanted = _wanted(core, noted) if core.settings.quorum else ()
    if wanted is None:
        _await_replicas(core)
        return
    if not noted.number or frozenset(wanted) != frozenset(noted.copies):
        noted = InSync(*noted.ballot, wanted, (*noted.ballot, noted.number + 1))
        core.set_view(view.noting(view.me.shard_id, noted))
        lead.waiting_since = lead.waiting_since if lead.asked else core.now
        lead.asked.update(dict.fromkeys(wanted))
        core.broadcast(_request_for(core, noted, core.settings.node_timeout))
        lead.ask_at = next_renewal(core)
        lead.forced = False
        core.as_copy.followed_term = 0
        names = ", ".join(copy.node for copy in wanted) or "none, durability is local"
        core.log("notice", f"In-sync set of epoch {noted.term}, change {noted.number}: {names}")
    if lead.asked and is_agreed(core, noted.number):
        lead.recorded, lead.asked = noted.copies, {}
    update_lease(core)
    if core.now >= lead.ask_at:
        lead.ask_at = next_renewal(core)
        _renew(core, noted)
    if (
        not core.as_primary.backing.is_granted
    ):  # Otherwise the acceptors refuse nothing, so their answers can only be late.
        lead.ask_at = min(lead.ask_at, next_attempt(core, max(lead.waiting_since, core.as_primary.backing.since)))
    lead.due = lead.ask_at


def _renew(core: Core, noted: InSync) -> None:
    """Ask for the lease. That tells the replicas nothing while they all follow as members, and know it."""
    request, numbers = _request_for(core, noted, core.settings.node_timeout), core.as_primary.backing.numbers
    running = (node.id for node in core.view.shard_mates if not node.failing)
    if core.replies.order.missing or not all(
        noted.names(node) and numbers.get(node) == noted.number for node in running
    ):
        ask_acceptors(core, request)
        return
    for node in acceptors(core.view):
        core.send_to(node, request)


def _await_replicas(core: Core) -> None:
    """Keep asking the other nodes for their copies and for a greater ballot, while this leader has no set yet."""
    lead = core.as_primary.leadership
    if core.now >= lead.ask_at and (question := evidence(core)) is not None:
        lead.ask_at = core.now + core.settings.node_timeout * RENEWAL
        ask_acceptors(core, question)
    lead.due = lead.ask_at


def _wanted(core: Core, noted: InSync) -> tuple[Copy, ...] | None:
    """Return the next in-sync set, or None if a new leader has too few replicas for its first.

    Replies first wait for each chosen replica, and the set does not change until all of these have every acknowledged
    write. So a standby has joined by the time the member that it replaces leaves.
    """
    lead = core.as_primary.leadership
    members = noted.copies if noted.number else ()
    certain = core.data.awaited == core.replies.order.serial and core.replies.term == lead.term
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
    if (enough := _keep_enough(core, noted, tuple(dict.fromkeys(others)))) is None:
        return None
    wanted = (mine, *enough)
    if note_choice(core, members, replicas, wanted):
        lead.ask_at = core.now
    return wanted


def _keep_enough(core: Core, noted: InSync, replicas: tuple[Copy, ...]) -> tuple[Copy, ...] | None:
    """Add the members of the last set to these replicas if they are too few. Returns None if a new leader cannot do
    that, because it does not know that those members have all of its data."""
    lead = core.as_primary.leadership
    if len(replicas) >= core.settings.min_replicas or lead.forced:
        return replicas
    others = {node.id: node for node in core.view.shard_mates if all(node.id != copy.node for copy in replicas)}
    kept = tuple(copy for copy in noted.copies if copy.node in others)
    if noted.number or not kept:
        return (*replicas, *kept)
    # The leader from which this node has its data does have all of them. A set with it lets this node serve reads.
    is_predecessor = all((core.as_copy.followed_term, copy.node) == noted.since[:2] for copy in kept)
    has_waited = core.now >= lead.waiting_since + GATHERING or all(node.flags & FAILING for node in others.values())
    return (*replicas, *kept) if is_predecessor and has_waited else None


def admits(core: Core, node: NodeId) -> bool:
    """Whether this leader is adding a replica to its set, and a majority has not recorded that yet."""
    lead = core.as_primary.leadership
    coming = (*lead.joining, *lead.asked, *core.as_primary.selection.outside)
    return any(copy.node == node and copy not in (lead.recorded or ()) for copy in coming)


def _request_for(core: Core, noted: InSync, lease: float) -> SyncRequest:
    standby = core.as_primary.selection.standby
    return SyncRequest(core.header, noted.term, noted.number, noted.copies, core.now, lease, standby=standby)


def repeat_sync_request(core: Core, peer: Peer) -> None:
    """Ask a node again on a new link, because the last request may have been lost with the old one."""
    noted = guarding_set(core)
    if noted is not None and noted.number and noted.ballot == (core.as_primary.leadership.term, core.view.myself):
        core.send_to(peer.id, _request_for(core, noted, core.settings.node_timeout))


def tell_of_last_set(core: Core, peer: Peer) -> None:
    """Tell a node of this shard on a new link that quorum durability has ended. A replica that has missed that would
    not take over, because it is not in the last set that it knows."""
    is_mate = core.view.nodes[peer.id].shard_id == core.view.me.shard_id
    if is_mate and guarding_set(core) is None and (proof := evidence(core)) is not None:
        core.send_to(peer.id, proof)


def ask_anew(core: Core) -> None:
    """Repeat the present request, because the voter list or the node timeout has changed."""
    count_later_answers(core)
    core.as_primary.leadership.ask_at = core.now + INSTANT


def cannot_change_set(core: Core) -> bool:
    """Whether replies wait for a lost replica, because no majority has recorded a set without it for a node timeout.
    Acceptors whose disks hang still renew the lease."""
    lead, is_waiting = core.as_primary.leadership, core.replies.order.missing
    return bool(lead.asked and is_waiting) and core.now >= lead.waiting_since + core.settings.node_timeout


def has_leadership(core: Core) -> bool:
    """Whether a majority has recorded a set of this node, and accepts no other leader yet."""
    return (
        bool(core.as_primary.leadership.recorded)
        and core.now < granted_by_acceptors_until(core)
        and not cannot_change_set(core)
    )


def awaits_replicas(core: Core) -> bool:
    """Whether this node leads its shard, but has too few replicas to propose its first set."""
    lead = core.as_primary.leadership
    return bool(lead.term) and lead.recorded is None and not lead.asked
