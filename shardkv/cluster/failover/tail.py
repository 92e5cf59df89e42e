"""Lets a candidate fetch the last writes of its primary from a replica that has more of them.

With quorum durability only a member of the in-sync set can be elected, although a standby may have received one more
write. That standby could follow the winner only after a full sync, and ``min-replicas-to-write`` would refuse writes
for as long. So the candidate first replicates from the standby for a moment, by a partial resynchronization.

No guarantee depends on this. The fetched writes were never acknowledged, so they may take effect or not.
"""

from typing import TYPE_CHECKING

from ..bus.pings import ping_unless_asked
from ..effects import Fetch, Follow
from ..peers import Peer
from ..quorum.durability import guarding_set
from ..timing import TAIL_PATIENCE
from ..topology.nodes import FAILING
from .state import Tail

if TYPE_CHECKING:
    from ..core import Core


def wait_for_tail(core: Core) -> float | None:
    """Return until when a candidate should wait before it asks for votes, or None if it need not wait."""
    tail, has_all = core.as_replica.tail, core.manual.is_final(core.data.offset)
    if not (tail.sibling or has_all) and guarding_set(core) is not None and core.now >= tail.retry_at:
        peers = (core.peers.get(node.id) for node in core.view.replicas_of(core.view.my_shard_primary.id))
        siblings = [peer for peer in peers if peer is not None and _is_running(core, peer)]
        if (answers_due := _ask_for_offsets(core, siblings)) is not None:
            return answers_due
        if ahead := [peer for peer in siblings if _is_ahead(core, peer)]:
            _fetch(core, max(ahead, key=lambda peer: peer.announced.offset))
    return core.as_replica.tail.until if core.as_replica.tail.sibling else None


def _ask_for_offsets(core: Core, siblings: list[Peer]) -> float | None:
    """Ping the siblings if the primary has just stepped aside, and return until when to wait if an answer is missing.

    A failed primary has been silent for a node timeout, in which the replicas have heard each other's final offsets. A
    primary that steps aside may have sent its last write a moment ago.
    """
    since = core.manual.step_aside_at
    answers_due = since + core.settings.watch_interval
    if core.now >= answers_due:
        return None
    missing = [peer for peer in siblings if peer.pings.acked < since]
    for peer in missing:
        ping_unless_asked(core, peer)
    return answers_due if missing else None


def _fetch(core: Core, sibling: Peer) -> None:
    size = sibling.announced.offset - core.data.offset
    core.log("notice", f"Fetching the last {size} bytes of the stream from {sibling.id}.")
    core.as_replica.tail = Tail(
        sibling.id, core.view.my_shard_primary.id, core.now + TAIL_PATIENCE * core.settings.node_timeout
    )
    core.out.append(Fetch(sibling.id))


def _is_running(core: Core, peer: Peer) -> bool:
    return peer.links.is_up and not core.view.nodes[peer.id].flags & FAILING


def _is_ahead(core: Core, peer: Peer) -> bool:
    """Whether a running sibling has more of the same primary's stream. The offsets include pings, as PSYNC's do."""
    if peer.announced.position is None or not _is_running(core, peer):
        return False
    return peer.announced.position.term == core.position.term and peer.announced.offset > core.data.offset


def _may_get_more(core: Core) -> bool:
    """Whether the primary is running, and has writes that may still be on their way to the sibling."""
    primary = core.peers.get(core.as_replica.tail.primary)
    return primary is not None and _is_ahead(core, primary)


def end_fetch_if_done(core: Core) -> None:
    """Return to the primary once the writes are here, or have not come in time."""
    tail = core.as_replica.tail
    if not tail.sibling:
        return
    peer = core.peers.get(tail.sibling)
    if peer is None or not (_is_ahead(core, peer) or _may_get_more(core)) or core.now >= tail.until:
        core.as_replica.tail = Tail(retry_at=core.now + core.settings.node_timeout)
        core.out.append(Follow(tail.primary))
