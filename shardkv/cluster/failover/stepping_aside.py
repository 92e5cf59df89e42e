"""A restarted primary steps aside for a replica that has more data.

A primary's disk may lack writes that a replica has, in memory or on its own disk, and a full sync would overwrite them.
So after a restart it serves neither clients nor replicas until it has compared its ``Position`` with that of each
replica that is not failing. It asks the best one to take over (``StepAside``), which works like CLUSTER FAILOVER FORCE.
"""

from __future__ import annotations

from ..bus.messages import StepAside
from ..core import Core
from ..nodes import FAILING, NOFAILOVER
from ..peers import Peer

_PATIENCE = 5
"""Node timeouts for which it waits for a better replica to take over, while an election is possible."""
_INSIST_EVERY = 0.5


def compare_with_replicas(core: Core) -> None:
    """Called after every event while ``core.checking_replicas``, which it ends."""
    settings = core.settings
    others = [core.peers[node.id] for node in core.view.shard_mates if not node.flags & (FAILING | NOFAILOVER)]
    replicas = [peer for peer in others if core.view.nodes[peer.id].primary == core.view.myself]
    started = core.now >= core.started + settings.writable_delay
    if core.loading:
        # During a long load, a replica that has kept running takes over without a comparison.
        undecided, rivals = True, [peer for peer in replicas if started and _is_live(peer)]
    else:
        undecided = any(_is_awaited(core, peer) for peer in others)
        rivals = [] if undecided else replicas
    best = max((peer for peer in rivals if _has_more(core, peer)), key=_rank, default=None)
    core.aside_for = None if best is None else best.id
    if best is not None:
        _ask(core, best)
    if undecided or not _may_elect(core):
        core.aside_since = core.now
    resigned = core.now >= core.aside_since + _PATIENCE * settings.node_timeout
    if not core.view.me.slots or (started and not undecided and (best is None or resigned)):
        if core.view.me.slots and best is not None:
            core.log(
                "warning", f"Replica {best.id} has more data than this node but did not take over. Serving clients."
            )
        core.checking_replicas, core.aside_for = False, None
        core.health_due = core.now


def _may_elect(core: Core) -> bool:
    view = core.view
    return sum(view.votes(node) and not node.flags & FAILING for node in view.nodes.values()) >= view.quorum


def _is_live(peer: Peer) -> bool:
    return peer.position is None or peer.position.live


def _is_awaited(core: Core, peer: Peer) -> bool:
    """Whether a replica has yet to tell its position. It may be starting, too."""
    if not peer.data_received:
        return core.now < core.started + core.settings.node_timeout
    return peer.position is not None and peer.position.loading


def _rank(peer: Peer) -> tuple[int, int]:
    return (0, peer.offset) if peer.position is None else peer.position.rank


def _has_more(core: Core, peer: Peer) -> bool:
    mine = core.position
    if not core.loading and core.keys and not mine.offset:
        return False  # a backup, or the AOF of an earlier release: there is nothing to compare
    if peer.position is None:  # an earlier release, whose offset also counts pings
        return bool(peer.keys) and peer.offset > max(core.offset, mine.offset)
    return bool(peer.keys or core.keys) and peer.position.rank > mine.rank


def _ask(core: Core, peer: Peer) -> None:
    if core.now >= core.insist_at and peer.link is not None and peer.link_up:
        core.insist_at = core.now + _INSIST_EVERY
        core.log(
            "warning",
            f"Replica {peer.id} has more data than I could restore (offset {_rank(peer)[1]}, {peer.keys} keys; mine "
            f"{core.position.offset}, {core.keys}). Failing over to it.",
        )
        core.send(peer.link, StepAside(core.header))
