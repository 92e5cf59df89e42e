"""Bounds the staleness of replica reads (``cluster-replica-max-lag``).

The replica polls its primary's offset. That offset is read after the request was sent, so a replica that reaches it has
every write made before the request. A primary that may not serve does not reply, since it may have been replaced. The
bound therefore holds through stalls and partitions.
"""

from typing import TYPE_CHECKING

from ..bus.messages import OffsetReply, OffsetRequest
from ..leases.write_lease import granted_by_majority_until
from ..timing import RENEWAL, SHORTEST_PAUSE

if TYPE_CHECKING:
    from ..core import Core
    from ..peers import Peer

_NEVER = float("inf")


def ask_offset(core: Core) -> None:
    """Request the primary's offset if that is due."""
    lag, limit = core.as_replica.lag, core.settings.replica_max_lag
    if not limit or core.now < lag.ask_at:
        return
    lag.ask_again_at(core.now + max(limit * RENEWAL, SHORTEST_PAUSE))
    peer = core.peers.get(core.view.me.primary or "")
    if peer is not None and peer.links.outbound is not None and peer.links.is_up:
        core.send(peer.links.outbound, OffsetRequest(core.header, core.now))


def lag_deadline(core: Core) -> float:
    """When the next request is due."""
    return core.as_replica.lag.ask_at if core.settings.replica_max_lag else _NEVER


def receive_offset_request(core: Core, request: OffsetRequest, link: int) -> None:
    """Reply to a replica's request for this primary's offset."""
    if core.view.me.owns_slots and core.view.state == "ok" and core.now < granted_by_majority_until(core):
        core.send(link, OffsetReply(core.header, request.sent))


def receive_offset_reply(core: Core, peer: Peer, reply: OffsetReply) -> None:
    """Record the offset that the primary reported."""
    lag = core.as_replica.lag
    if peer.id == core.view.me.primary and core.as_replica.staleness.linked and lag.fresh < reply.sent <= core.now:
        lag.record_primary_offset(reply.sent, reply.header.offset)
        lag.reached(core.data.offset)


def readable_until(core: Core) -> float:
    """Until when this replica may serve reads."""
    limit = core.settings.replica_max_lag
    return core.as_replica.lag.fresh + limit if limit else _NEVER
