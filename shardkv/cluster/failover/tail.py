"""Lets a candidate fetch the last writes of its primary from a replica that has more of them.

With quorum durability only a member of the in-sync set can be elected, although a standby may have received one more
write. That standby could follow the winner only after a full sync, and ``min-replicas-to-write`` would refuse writes
for as long. So the candidate first replicates from the standby for a moment, by a partial resynchronization.

No guarantee depends on this. The fetched writes were never acknowledged, so they may take effect or not.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from ..effects import Fetch, Follow
from ..nodes import FAILING
from ..peers import Peer
from ..quorum.durability import guarding_set
from .state import Tail

if TYPE_CHECKING:
    from ..core import Core

_PATIENCE = 0.25
"""For how long an election waits for the writes, as a fraction of the node timeout."""


def awaits_tail(core: Core) -> bool:
    """Whether a candidate should wait before it asks for votes. Starts to fetch if a sibling is ahead."""
    tail = core.tail
    if not tail.sibling and guarding_set(core) is not None and core.manual.target is None and core.now >= tail.retry_at:
        peers = (core.peers.get(node.id) for node in core.view.replicas_of(core.view.my_shard_primary.id))
        best = max(
            (peer for peer in peers if peer and _is_ahead(core, peer)),
            key=lambda peer: peer.announced.offset,
            default=None,
        )
        if best is not None:
            core.log(
                "notice",
                f"Fetching the last {best.announced.offset - core.data.offset} bytes of the stream from {best.id}.",
            )
            core.tail = Tail(best.id, core.view.my_shard_primary.id, core.now + _PATIENCE * core.settings.node_timeout)
            core.out.append(Fetch(best.id))
    return bool(core.tail.sibling)


def _is_ahead(core: Core, peer: Peer) -> bool:
    """Whether a running sibling has more of the same primary's stream. The offsets include pings, as PSYNC's do."""
    if peer.announced.position is None or not peer.links.is_up or core.view.nodes[peer.id].flags & FAILING:
        return False
    return peer.announced.position.term == core.position.term and peer.announced.offset > core.data.offset


def end_fetch_if_done(core: Core) -> None:
    """Return to the primary once the writes are here, or have not come in time. Called after every event."""
    tail = core.tail
    if not tail.sibling:
        return
    peer = core.peers.get(tail.sibling)
    if core.view.me.primary != tail.primary:
        core.tail = Tail()
    elif peer is None or not _is_ahead(core, peer) or core.now >= tail.until:
        core.tail = Tail(retry_at=core.now + core.settings.node_timeout)
        core.out.append(Follow(tail.primary))
