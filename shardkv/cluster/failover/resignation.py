"""A primary hands its slots over when it is about to stop (SHUTDOWN FAILOVER), or when its disk refuses writes.

It asks one replica to begin an ordinary manual failover, which loses no write, and keeps running meanwhile: it has to
report its final offset, and perhaps to vote. The request is a flag in a ping. A replica that cannot take over
ignores it, so each gets a short turn.

A replica that is about to stop sends the same flag to its primary, if it is in the in-sync set and its shard has a
standby (``quorum/selection.py``). It keeps acknowledging until the standby has taken its place.

With quorum durability, a primary also steps down if none of its replicas can follow it, for example because its data
port is blocked. A member of the in-sync set has every acknowledged write, so it takes over at once. If the primary
cannot reach a member, the other replicas pass its request on. It keeps its lease until a member is elected, because it
can still serve reads if none is left.
"""

from dataclasses import replace
from typing import TYPE_CHECKING

from shardkv.resp.replies import Reply

from ..bus.messages import RESIGNING, Ping, StepAside
from ..busy import is_busy
from ..liveness.gossip import ping
from ..orders import Failover, Resign
from ..peers import Peer
from ..phases import Phase
from ..quorum.durability import guarding_set, is_member, is_standby, standbys
from ..quorum.in_sync import Copy
from ..timing import QUICK_ANSWER, SILENCE, SLOW_ANSWER, UNFOLLOWED
from ..topology.nodes import FAIL, FAILING, NOFAILOVER, NodeId
from .manual_failover import fail_over

if TYPE_CHECKING:
    from ..core import Core


def resign(core: Core, order: Resign) -> Reply:
    """Ask a replica to take over. Returns 1 while that may still happen, and is called again until it returns 0."""
    view = core.view
    if view.me.is_replica and standbys(core) and is_member(core):
        _ask(core, view.my_shard_primary.id)
        return int(order.waited < SLOW_ANSWER)
    if not core.needs_lease:
        replaced = 0 < order.waited < core.settings.manual_failover_timeout
        return int(replaced and (_tell_peers(core) or _is_still_needed(core)))
    if core.standing.phase in (Phase.LOADING, Phase.COMPARING):
        return 0  # no replica follows its stream yet
    core.resignation.replaced_at = None
    replicas = _candidates(core)
    if any(peer.id == core.manual.pausing_for for peer in replicas):
        return 1
    if not replicas or order.waited >= max(SLOW_ANSWER, QUICK_ANSWER * len(replicas)):
        return 0
    _ask(core, replicas[int(order.waited / QUICK_ANSWER) % len(replicas)].id)
    return 1


def resign_if_unable(core: Core) -> None:
    """While this primary cannot write to its disk, ask its replicas in turn."""
    resignation = core.resignation
    if not (core.data.disk_fault and core.standing.phase is Phase.SERVING):
        return
    if core.now >= resignation.asked_at + SLOW_ANSWER and (replicas := _candidates(core)):
        _ask(core, replicas[resignation.turns % len(replicas)].id)
        resignation.turns += 1


def resign_if_unfollowed(core: Core) -> None:
    """Ask a member to take over while no replica follows this leader.

    The successor may fare no better and hand the shard back, so a node waits twice as long each time."""
    resignation, noted, timeout = core.resignation, guarding_set(core), core.settings.node_timeout
    if core.data.linked or any(
        state.late < timeout * SILENCE or is_busy(core, state.copy.node) for state in core.data.copies
    ):
        resignation.unfollowed_terms.clear()
        return
    if (
        noted is None
        or not core.as_primary.leadership.term
        or core.data.full_syncs
        or core.now < resignation.asked_at + QUICK_ANSWER
    ):
        return
    if core.now < core.health.silent_until:
        return  # This node has been cut off, and its replicas may be about to reconnect.
    patience = UNFOLLOWED * timeout * 2 ** min(len(resignation.unfollowed_terms - {core.as_primary.leadership.term}), 6)
    if core.now < core.replies.lacking_since + patience + core.lateness:
        return
    replicas = [core.peers[node.id] for node in core.view.shard_mates if not node.failing]
    heard = [peer for peer in replicas if core.now < peer.arrivals.last_on_outbound + timeout * SILENCE]
    # A node that has never answered this leader checks by itself that it still has the copy that is in the set.
    members = [p for p in replicas if (Copy(p.id, p.copy_id) in noted.copies if p.copy_id else noted.names(p.id))]
    electable = [peer for peer in members if not core.view.nodes[peer.id].flags & NOFAILOVER]
    if not (heard and electable) or _may_be_reconnecting(core, heard):
        return
    successor = min(electable, key=lambda peer: (peer not in heard, -peer.announced.offset, peer.id))
    if core.as_primary.leadership.term not in resignation.unfollowed_terms:
        core.log("warning", f"No replica can follow this primary. Failing over to {successor.id}.")
        resignation.withholds_until = core.now + timeout * SILENCE
    resignation.unfollowed_terms.add(core.as_primary.leadership.term)
    resignation.asked_at = core.now
    ask_member_to_take_over(core, successor, heard)


def _may_be_reconnecting(core: Core, heard: list[Peer]) -> bool:
    """Whether the bus links to all these replicas are new. A replica notices a dead stream only once the bus works.
    Links that keep breaking delay the failover by one node timeout at most."""
    timeout, dialled_at = core.settings.node_timeout, min(peer.links.dialled_at for peer in heard)
    return core.now < min(dialled_at, core.replies.lacking_since + timeout) + UNFOLLOWED * timeout


def ask_member_to_take_over(core: Core, member: Peer, heard: list[Peer]) -> None:
    """Ask a member of the in-sync set, which agrees unless it has restarted. If it is not among the replicas that this
    primary has ``heard`` from, those pass the request on."""
    request = StepAside(core.header, unfollowed=True, between=(core.view.myself, member.id))
    for peer in [member] if member in heard else heard:
        core.send_to(peer.id, request)


def _candidates(core: Core) -> list[Peer]:
    """Return the replicas that can be asked. Members of the in-sync set come first, and then those with the most
    data."""
    replicas = (node for node in core.view.replicas_of(core.view.myself) if not node.flags & (FAILING | NOFAILOVER))
    peers = (core.peers[node.id] for node in replicas)
    noted = guarding_set(core)
    return sorted(
        (peer for peer in peers if peer.links.is_up and not peer.announced.is_stopping),
        key=lambda peer: (noted is not None and not noted.names(peer.id), -peer.announced.offset, peer.id),
    )


def _ask(core: Core, node: NodeId) -> None:
    core.resignation.asked_at = core.now
    core.send_to(node, Ping(replace(core.header, mflags=core.header.mflags | RESIGNING), briefly=True))


def _tell_peers(core: Core) -> bool:
    """Ping the nodes that may not know yet that this one has stepped down, and return whether to wait for them. A voter
    that has not heard it backs the successor only after a node timeout."""
    core.resignation.replaced_at = since = core.resignation.replaced_at or core.now
    unaware = [peer for peer in core.peers.values() if peer.links.is_up and peer.pings.acked < since]
    for peer in unaware:
        ping(core, peer)
    return bool(unaware) and core.now < since + SLOW_ANSWER


def _is_still_needed(core: Core) -> bool:
    """With quorum durability, whether the successor has yet to lead. It would wait a node timeout for this node's
    lease, if the messages that give it up were not sent."""
    me = core.view.me
    successor, noted = core.peers.get(me.primary or ""), core.view.in_sync.get(me.shard_id)
    if successor is None or noted is None or not noted.copies:
        return False
    return successor.links.is_up and noted.since[1] == me.id


def receive_leave(core: Core, replica: Peer) -> None:
    """A replica has announced that it stops, so prefer an in-sync set without it."""
    if core.view.nodes[replica.id].primary == core.view.myself:
        core.as_primary.selection.note_leaving(replica.id, core.now + 2 * SLOW_ANSWER)


def receive_resignation(core: Core, primary: Peer) -> None:
    """Begin a manual failover, if this replica follows the primary's stream and may be elected."""
    view = core.view
    willing = core.manual.until is None and not (view.me.flags & NOFAILOVER or core.data.disk_fault or core.is_stopping)
    reachable = primary.links.outbound is not None and not view.nodes[primary.id].flags & FAIL
    if willing and reachable and core.as_replica.staleness.linked and (is_member(core) or is_standby(core)):
        core.log("notice", f"Primary {primary.id} is stopping or cannot write: taking over.")
        fail_over(core, Failover())
