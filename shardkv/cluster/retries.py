"""When a node repeats a request that has not been answered.

The answer may only be late, because one of the two nodes is overloaded. Asking at a fixed short interval would add to
that load. So the pauses grow, and an answer to any of the attempts counts.
"""

from typing import TYPE_CHECKING

from .timing import FIRST_RETRY, INSTANT, RENEWAL, SLOW_ANSWER

if TYPE_CHECKING:
    from .core import Core


def next_attempt(core: Core, first_attempt: float) -> float:
    """Return when to ask again. The pause is half the time since the first attempt, but no longer than that between
    two renewals of a lease. The lateness of this node is added (``stalls.py``)."""
    pause = max((core.now - first_attempt) / 2, FIRST_RETRY)
    return core.now + min(pause, core.settings.node_timeout * RENEWAL, SLOW_ANSWER) + core.lateness


def next_renewal(core: Core) -> float:
    """Return when to renew a lease that is being requested now."""
    return on_beat(core, core.now + core.settings.node_timeout * RENEWAL)


def on_beat(core: Core, latest: float) -> float:
    """Return the last multiple of the renewal interval that is not after ``latest``. All nodes send their regular
    messages at these times, because waking up costs an idle node more than handling several messages."""
    interval = core.settings.node_timeout * RENEWAL
    return (latest + INSTANT) // interval * interval
