"""When a node repeats a request that has not been answered.

The answer may only be late, because one of the two nodes is overloaded. Asking at a fixed short interval would add to
that load. So the pauses grow, and an answer to any of the attempts counts.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from .core import Core

RENEWAL = 0.25
"""The interval between two renewals of a lease, as a fraction of the node timeout."""
_SHORTEST_PAUSE = 0.05
_EARLY = 0.001
"""A tick may come this many seconds before its time."""
_LONGEST_PAUSE = 1.0


def next_attempt(core: Core, first_attempt: float) -> float:
    """Return when to ask again. The pause is half the time since the first attempt, but no longer than that between
    two renewals of a lease."""
    pause = max((core.now - first_attempt) / 2, _SHORTEST_PAUSE)
    return core.now + min(pause, core.settings.node_timeout * RENEWAL, _LONGEST_PAUSE)


def next_renewal(core: Core) -> float:
    """Return when to renew a lease that is being requested now."""
    return on_beat(core, core.now + core.settings.node_timeout * RENEWAL)


def on_beat(core: Core, latest: float) -> float:
    """Return the last multiple of the renewal interval that is not after ``latest``. All nodes send their regular
    messages at these times, because waking up costs an idle node more than handling several messages."""
    interval = core.settings.node_timeout * RENEWAL
    return (latest + _EARLY) // interval * interval
