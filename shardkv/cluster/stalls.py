"""Notices that this node has stood still, for example inside a slow request.

A node knows that from an event that comes long after its deadline. It does not count that time against its peers, whose
answers may be waiting in its sockets. A little of each stall does count, so that a node that is always late still
notices failures.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from .core import Core

STALL_SECONDS = 0.2
"""A node that is this late, or a tenth of the node timeout if that is less, has stood still."""


def discount_stall(core: Core, deadline: float) -> None:
    """Excuse the peers if the present event is late. Called before every event."""
    seconds = core.now - deadline - min(STALL_SECONDS, core.settings.node_timeout / 10)
    if seconds > 0:
        core.stalled_until = core.now
        core.replies.record_delay(core.now)
        for peer in core.peers.values():
            since = max(peer.excused_until, peer.pings.unanswered_since, peer.arrivals.last_on_outbound)
            peer.excused_until = min(since + seconds, core.now)
