"""Decides when every node that could replace this primary knows of a step in a handover of slots.

With quorum durability that is so when the in-sync replicas have the slot state (``succession.py``). Otherwise a replica
that was not connected could be elected. It would serve a slot that has left, or lack one that has arrived. So once the
connected replicas have the state, the primary names its offset in ``Header.fence``, and renews its lease. A voter that
has seen this header refuses a candidate with a smaller offset, unless the failover is forced. It keeps that
offset only in memory, so after its restart it must hear the primary again.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from ..leases.write_lease import is_renewed_since, partners
from ..liveness.gossip import ping_without_gossip
from ..voters.leases import renew_lease, renew_lease_now
from .slot_state import SlotState
from .state import Fence

if TYPE_CHECKING:
    from ..core import Core


def state_of_successors(core: Core) -> SlotState | None:
    """Return the last slot state of this primary that any successor is sure to have."""
    return core.fence.secured if _needs_fence(core) else core.replicated_state


def _needs_fence(core: Core) -> bool:
    return not core.settings.quorum and core.needs_lease and any(node.is_replica for node in core.view.shard_mates)


def raise_fence(core: Core, offset: int) -> None:
    """Have the voters refuse the replicas that lack the present slot state, which ends at this offset or before."""
    fence = core.fence
    if _needs_fence(core) and fence.state is not core.succession.state:
        fence.state, fence.offset, fence.raised_at = core.succession.state, offset, core.now
        renew_lease_now(core)
        renew_lease(core)


def tend_fence(core: Core) -> None:
    """Raise the fence if a handover waits for that, and note when most voters know it."""
    fence, state = core.fence, core.succession.state
    if not _needs_fence(core):
        core.fence = Fence()
        return
    fence.offered = core.view.offered_slots | (
        0 if fence.secured is state and not core.succession.unsettled else fence.offered
    )
    if state is not None and state is core.replicated_state and (fence.offered or state.taking):
        raise_fence(core, core.data.replicated_offset)
    if fence.secured is fence.state:
        return
    if is_renewed_since(core, fence.raised_at):
        fence.secured = fence.state
        return
    for peer in (core.peers[node] for node in partners(core)):
        if peer.links.is_up and not peer.pings.unanswered_since and peer.pings.acked < fence.raised_at:
            ping_without_gossip(core, peer)
