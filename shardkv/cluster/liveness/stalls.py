"""Notices that this node has stood still, for example inside a slow request.

A node knows that from an event that comes long after its deadline. It does not count that time against its peers, whose
answers may be waiting in its sockets. A little of each stall does count, so that a node that is always late still
notices failures.

A node that is short of CPU may never stand still for long, but all its timers fire late. ``Core.lateness`` says by how
much. The node waits that much longer before it suspects a peer, replaces a link or repeats a request, because each of
those adds to the load. Lateness never extends a lease.
"""

from typing import TYPE_CHECKING

from ..timing import LATE, RENEWAL, STALL_SECONDS

if TYPE_CHECKING:
    from ..core import Core


def measure_lateness(core: Core, due: float) -> None:
    """Count a timer that was due at this time. It weighs as much as all earlier ones, so a single stall soon fades."""
    was_short = is_short_of_cpu(core)
    core.lateness = (core.lateness + min(core.now - due, core.settings.node_timeout)) / 2
    if is_short_of_cpu(core) and not was_short:
        core.log(
            "notice", f"This node's timers are {core.now - due:.1f} s late. It is short of CPU, or has stood still."
        )


def is_short_of_cpu(core: Core) -> bool:
    """Whether this node's timers are so late that it must expect the same of its peers' answers."""
    return core.lateness >= core.settings.node_timeout * RENEWAL


def discount_stall(core: Core, deadline: float) -> None:
    """Excuse the peers if the present event is late. Called before every event."""
    seconds = core.now - deadline - min(STALL_SECONDS, core.settings.node_timeout * LATE)
    if seconds > 0:
        core.stalled_until = core.now
        core.replies.record_delay(core.now)
        for peer in core.peers.values():
            since = max(peer.excused_until, peer.pings.unanswered_since, peer.arrivals.last_on_outbound)
            peer.excused_until = min(since + seconds, core.now)
