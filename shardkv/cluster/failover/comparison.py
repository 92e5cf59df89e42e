"""Makes a primary that may lack writes compare its data with its replicas' before it serves.

A restarted primary has only what was on its disk, and a newly elected primary may turn out not to have been in sync. If
such a node gave its replicas a full sync, it would overwrite their newer data. So it serves neither clients nor
replicas until it knows which node has the most data. If that is another node, it asks that node to take over
(``StepAside``), which works like CLUSTER FAILOVER FORCE.

If the shard has an in-sync set (``quorum/durability.py``), no acknowledged write rests on a timeout. A member of the
set that has not restarted has all of them, so it wins. If all members have restarted, the primary waits until each of
them has reported the ``Position`` of its data, however long that takes. Only a primary whose own AOF is whole goes on
without those that stay away for a node timeout. Replicas outside the set are included only if they answer within a
node timeout, and so are all replicas of a shard without a set.

Once a replica has reported more data, no timeout lets the primary serve, even if that replica fails or cannot be
elected. It would answer from data that it knows to be old, and its new writes would compete with the replica's. The
wait ends when a replica takes over, or when the operator makes the primary forget that replica.

Keys without a position rank last, unless the operator has restored them with ``preload-file``.
"""

from math import inf
from typing import TYPE_CHECKING

from ..bus.messages import StepAside
from ..peers import Peer
from ..phases import JUST_STARTED, Reason, ReasonCode
from ..quorum.durability import evidence, guarding_set, is_member, restores_member
from ..quorum.leading import ask_acceptors
from ..retries import next_attempt
from ..timing import INSIST, LOG_INTERVAL, QUICK_ANSWER, SILENCE
from ..topology.nodes import FAIL, FAILING, NOFAILOVER, NodeId
from .copies import are_of_another_shard
from .position import Position
from .resignation import ask_member_to_take_over
from .state import Comparison

if TYPE_CHECKING:
    from ..core import Core


def compare(core: Core) -> None:
    """Begin, advance or end the comparison."""
    core.comparison.due = inf
    has_forgotten_replicas = _finds_forgotten_replicas(core)
    if not core.needs_lease:
        if core.comparison.pending:
            _end(core)
        if core.view.my_shard_primary.flags & FAIL and _is_unproven(core):
            _compare_without_primary(core)
        return
    if not core.comparison.pending and (has_forgotten_replicas or _is_unproven(core)):
        core.comparison = Comparison(core.now, pending=True)
        core.as_copy.won = None
    if core.comparison.pending:
        _compare_as_primary(core)


def _finds_forgotten_replicas(core: Core) -> bool:
    """Whether the first replicas of which this node hears have data of its shard already. Its disk is then from before
    they joined, and it had no reason to compare at its start. Gossip tells no position, so this waits for a message of
    each replica."""
    if not (core.comparison.is_alone and (mates := core.view.shard_mates)):
        return False
    have_data = any(_position(core.peers[node.id]).term for node in mates)
    is_waiting = any(not (core.peers[node.id].arrivals.last or node.flags & FAILING) for node in mates)
    core.comparison.is_alone = is_waiting and not have_data
    return have_data


def _is_unproven(core: Core) -> bool:
    """Whether the shard has an in-sync set, and nothing shows yet that this copy has all of its writes."""
    noted, lead = guarding_set(core), core.as_primary.leadership
    return noted is not None and not (lead.term or lead.forced or is_member(core) or core.as_copy.won == noted.since)


def _compare_as_primary(core: Core) -> None:
    comparison = core.comparison
    _ask_for_copies(core)
    awaited, best = _survey(core)
    comparison.best = None if best is None else best.id
    if best is not None:
        text = f"the copy on {best.id} has more data, and is asked to take over"
        comparison.reason = Reason(text, ReasonCode.BETTER_COPY, (best.id,))
        _step_aside(core, best)
    elif awaited:
        text = f"waiting for a copy that may have more data: {', '.join(awaited)}"
        comparison.reason = Reason(text, ReasonCode.AWAITING_COPIES, tuple(awaited))
        _step_aside_through_replicas(core)
    elif core.data.loading or core.now < core.started + core.settings.writable_delay:
        comparison.reason = JUST_STARTED
    else:
        _end(core)
    if best is not None or awaited:
        _complain(core)


def _complain(core: Core) -> None:
    """A wait that outlasts the node timeout may need an operator."""
    comparison = core.comparison
    if core.now >= max(comparison.asked_since + core.settings.node_timeout, comparison.complained_at + LOG_INTERVAL):
        comparison.complained_at = core.now
        core.log("warning", f"Not serving yet: {comparison.reason}. shardkv-admin check says how to go on.")


def _end(core: Core) -> None:
    noted = guarding_set(core) if core.needs_lease else None
    core.comparison = Comparison(core.now)
    core.as_copy.won = None if noted is None else noted.since
    core.health.assess_at(core.now)


def _compare_without_primary(core: Core) -> None:
    """Let a replica outside the in-sync set find out whether it may replace its failed primary. It may have joined the
    set without hearing so, or it may have the most data of a set that the primary was not in."""
    _ask_for_copies(core)
    if _survey(core) == ([], None) and not core.data.loading:
        core.election.call(core.now + QUICK_ANSWER)


def _ask_for_copies(core: Core) -> None:
    """Ask the nodes for their copy IDs, and whether they know a newer in-sync set. When the set changes, the earlier
    answers are discarded."""
    comparison, noted, question = core.comparison, guarding_set(core), evidence(core)
    if noted is None or question is None:
        return
    if comparison.version != noted.since:
        comparison.version, comparison.copy_ids = noted.since, {}
        comparison.asked_since = comparison.ask_at = core.now
    if core.now >= comparison.ask_at:
        comparison.ask_at = next_attempt(core, comparison.asked_since)
        ask_acceptors(core, question, *(copy.node for copy in noted.copies))
    comparison.due = comparison.ask_at


# Who has the most ---------------------------------------------------------------------------------------------------


def _survey(core: Core) -> tuple[list[NodeId], Peer | None]:
    """Return the nodes whose answers are still needed, and the node that should take over, if that is known."""
    view, heard, members = core.view, core.comparison.copy_ids, _other_members(core)
    able = [core.peers[node.id] for node in view.shard_mates if not node.flags & (FAILING | NOFAILOVER)]
    if intact := [peer for peer in able if peer.id in members and heard.get(peer.id) == members[peer.id]]:
        return [], _best(intact)
    if core.data.loading:  # that may take long, and a replica that has kept running needs no comparison
        started = core.now >= core.started + core.settings.writable_delay
        return [], _best([peer for peer in able if started and _is_live(core, peer) and _has_more(core, peer)])
    needed = {node: copy_id for node, copy_id in members.items() if not _can_do_without(core, core.peers[node])}
    awaited = [node for node, copy_id in needed.items() if not _has_reloaded(core, core.peers[node], copy_id)]
    awaited += [peer.id for peer in _expected(core, able) if peer.id not in members and _is_awaited(core, peer)]
    rivals = [core.peers[node.id] for node in view.shard_mates if node.id in members]
    rivals += [peer for peer in able if view.nodes[peer.id].primary == view.myself]
    if awaited:
        return awaited, None
    best = _best([peer for peer in rivals if _has_more(core, peer)])
    return _failed_with_more(core) if best is None else [], best


def _failed_with_more(core: Core) -> list[NodeId]:
    """Return the replicas that have reported more data than this primary has, and have stopped answering since."""
    failed = (node for node in core.view.replicas_of(core.view.myself) if node.flags & FAILING)
    return [node.id for node in failed if not node.flags & NOFAILOVER and _has_more(core, core.peers[node.id])]


def _other_members(core: Core) -> dict[NodeId, str]:
    """Return the other members of the in-sync set with their copy IDs, if they may have acknowledged writes that this
    node lacks."""
    noted = guarding_set(core)
    copies = () if noted is None or is_member(core) else noted.copies
    return {copy.node: copy.copy_id for copy in copies if copy.node in core.peers}


def _can_do_without(core: Core, member: Peer) -> bool:
    """Whether this primary has every acknowledged write, and a member has had its time to start."""
    is_away = not member.arrivals.last or bool(core.view.nodes[member.id].flags & FAILING)
    has_waited = core.now >= core.started + core.settings.node_timeout
    return core.view.me.is_primary and is_away and has_waited and restores_member(core)


def _has_reloaded(core: Core, peer: Peer, copy_id: str) -> bool:
    """Whether a member of the in-sync set has restarted, and has finished loading its data from disk."""
    return core.comparison.copy_ids.get(peer.id, "") not in ("", copy_id) and not _is_loading(peer)


def _has_keys(core: Core) -> bool:
    """Whether this node has keys that count in its shard. Its disk may still have those of its former shard."""
    return bool(core.data.keys) and not are_of_another_shard(core, core.data)


def _has_nothing(core: Core) -> bool:
    """Whether this node has restarted with no data at all, although its shard has an in-sync set."""
    return guarding_set(core) is not None and not _has_keys(core) and not core.position.offset


def _expected(core: Core, able: list[Peer]) -> list[Peer]:
    return [core.peers[node.id] for node in core.view.shard_mates] if _has_nothing(core) else able


def _is_awaited(core: Core, peer: Peer) -> bool:
    """Whether this node must still wait for a replica to report its position. The replica may be starting too."""
    if not peer.arrivals.last:
        return _has_nothing(core) or core.now < core.started + core.settings.node_timeout
    return _is_loading(peer) or bool(peer.announced.keys and core.view.nodes[peer.id].flags & FAILING)


def _is_loading(peer: Peer) -> bool:
    return peer.announced.position is not None and peer.announced.position.loading


def _is_live(core: Core, peer: Peer) -> bool:
    follows = core.view.nodes[peer.id].primary == core.view.myself
    return follows and guarding_set(core) is None and (peer.announced.position is None or peer.announced.position.live)


def _position(peer: Peer) -> Position:
    return peer.announced.position or Position(0, peer.announced.offset)


def _best(peers: list[Peer]) -> Peer | None:
    best = None
    for peer in peers:
        if best is None or _position(peer).is_ahead_of(_position(best)):
            best = peer
    return best


def _has_more(core: Core, peer: Peer) -> bool:
    mine, noted = core.position, guarding_set(core)
    if (theirs := peer.announced.position) is None or not peer.announced.is_in_shard:
        return False
    unknown = not (mine.offset and theirs.offset)
    if unknown and noted is not None and noted.names(peer.id) and not noted.names(core.view.myself):
        return bool(peer.announced.keys)  # there is nothing to compare, and only that copy was in sync
    if not core.data.loading and _has_keys(core) and not mine.offset and _outranks(core, peer):
        return False
    if peer.announced.keys or core.data.keys:
        return theirs.is_ahead_of(mine)
    return _is_ignored_by(core, peer) and not (core.data.loading or mine.is_ahead_of(theirs))


def _is_ignored_by(core: Core, peer: Peer) -> bool:
    """Whether a replica remembers a config epoch of this node that its disk lacks (``membership/rollbacks.py``). It
    then takes no snapshot from this node, and its takeover would discard every write, even in an empty shard."""
    return peer.announced.my_config_epoch > core.view.me.config_epoch


def _outranks(core: Core, peer: Peer) -> bool:
    """Whether this node's keys win although they have no position. Against a replica without keys that erases nothing,
    so an operator can still fill an empty cluster from snapshots."""
    return core.data.is_restored or not peer.announced.keys


def _step_aside(core: Core, peer: Peer) -> None:
    comparison = core.comparison
    if core.now >= comparison.insist_at and peer.links.outbound is not None and peer.links.is_up:
        comparison.insist_at = core.now + INSIST
        if comparison.logged_best != peer.id:
            comparison.logged_best = peer.id
            core.log(
                "warning",
                f"Replica {peer.id} has more data than I could restore (offset {_position(peer).offset}, "
                f"{peer.announced.keys} keys; mine {core.position.offset}, {core.data.keys}). Failing over to it.",
            )
        if (proof := evidence(core)) is not None:  # it may not know that it is in the set
            core.send(peer.links.outbound, proof)
        core.send(peer.links.outbound, StepAside(core.header))


def _step_aside_through_replicas(core: Core) -> None:
    """Have the replicas ask the members of the set that this node cannot reach. Each gets a turn of a node timeout."""
    comparison, members, timeout = core.comparison, _other_members(core), core.settings.node_timeout
    waited = core.now - comparison.asked_since - timeout * SILENCE
    if waited < 0 or core.now < comparison.insist_at:
        return
    mates = [node for node in core.view.shard_mates if not node.flags & FAIL]
    heard = [core.peers[node.id] for node in mates if node.id in comparison.copy_ids]
    electable = (node.id for node in mates if node.id in members and not node.flags & NOFAILOVER)
    if heard and (silent := sorted(node for node in electable if node not in comparison.copy_ids)):
        comparison.insist_at = core.now + INSIST
        ask_member_to_take_over(core, core.peers[silent[int(waited / timeout) % len(silent)]], heard)
