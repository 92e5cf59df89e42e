"""Decides when every node that could replace this primary knows of a step in a handover of slots.

With quorum durability that is so when the in-sync replicas have the slot state (``succession.py``). Otherwise a replica
that was not connected could be elected. It would serve a slot that has left, or lack one that has arrived. So once the
connected replicas have the state, the primary names its offset in ``Header.fence``, and renews its lease. A voter that
has seen this header refuses a candidate with a smaller offset, unless the failover is forced. It keeps that
offset only in memory, so after its restart it must hear the primary again.

Unless an operator has chosen them, the voters are the primaries with slots. Other handovers and failovers change that
set, so a majority of it is not enough. While a replica lacks the offset, every running primary must know it.

A slot state passes four stages: it is the *present* one (``Succession.state``), it is *replicated* to the connected
replicas, the fence is *raised* for it, and it is *secured* once enough nodes know that fence. States are compared by
identity, because an equal one may have been written before, at a lower offset.
"""

from typing import TYPE_CHECKING

from ..bus.pings import ping_unless_asked
from ..leases.write_lease import is_renewed_since
from ..peers import Peer
from ..timing import RECHECK
from ..topology.nodes import FAIL, MYSELF, UNKNOWN_YET
from ..voters.leases import renew_lease, renew_lease_now
from .slot_state import SlotState
from .state import Fence

if TYPE_CHECKING:
    from ..core import Core


def state_of_successors(core: Core) -> SlotState | None:
    """Return the last slot state of this primary that any successor is sure to have."""
    return core.fence.secured if _needs_fence(core) else core.replicated_state


def _needs_fence(core: Core) -> bool:
    """A former primary counts too. It may have become a replica before this node has heard of that."""
    return not core.settings.quorum and core.needs_lease and bool(core.view.shard_mates)


def raise_fence(core: Core, offset: int) -> None:
    """Have the voters refuse the replicas that lack the present slot state, which ends at this offset or before."""
    fence = core.fence
    if _needs_fence(core) and not _is_raised_for_present_state(core):
        fence.state, fence.offset, fence.raised_at = core.succession.state, offset, core.now
        renew_lease_now(core)
        renew_lease(core)


def tend_fence(core: Core) -> None:
    """Raise the fence if a handover waits for that, and note when enough nodes know it."""
    fence = core.fence
    if not _needs_fence(core):
        core.fence = Fence()
        return
    fence.offered = core.view.offered_slots | (0 if _successors_are_current(core) else fence.offered)
    if _handover_awaits_fence(core):
        raise_fence(core, core.data.replicated_offset)
    if fence.is_secured:
        return
    behind, unaware = _replicas_behind(core), _unaware_primaries(core)
    if is_renewed_since(core, fence.raised_at) and not (behind and unaware):
        fence.secured = fence.state
    elif unaware:
        _ask_again(core, unaware + behind)


def _is_raised_for_present_state(core: Core) -> bool:
    return core.fence.state is core.succession.state


def _successors_are_current(core: Core) -> bool:
    """Whether any successor has the present slot state, so that none can find a slot offered that no longer is."""
    return core.fence.secured is core.succession.state and not core.succession.unsettled


def _handover_awaits_fence(core: Core) -> bool:
    """Whether slots are leaving or arriving, and the connected replicas have the present slot state."""
    state = core.succession.state
    return state is not None and state is core.replicated_state and bool(core.fence.offered or state.taking)


def _ask_again(core: Core, peers: list[Peer]) -> None:
    recently = max(core.fence.raised_at, core.now - RECHECK)
    for peer in peers:
        if peer.pings.acked < recently:
            ping_unless_asked(core, peer)


def _replicas_behind(core: Core) -> list[Peer]:
    mates = (core.peers[node.id] for node in core.view.shard_mates)
    return [peer for peer in mates if peer.announced.offset < core.fence.offset]


def _unaware_primaries(core: Core) -> list[Peer]:
    """Return the primaries that could become voters, and may not have seen the fence."""
    nodes = () if core.view.voter_list.is_chosen else core.view.nodes.values()
    peers = (
        core.peers[node.id] for node in nodes if node.is_primary and not node.flags & (MYSELF | FAIL | UNKNOWN_YET)
    )
    return [peer for peer in peers if peer.pings.backed < core.fence.raised_at]
