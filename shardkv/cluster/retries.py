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
_LONGEST_PAUSE = 1.0


def next_attempt(core: Core, first_attempt: float) -> float:
    """Return when to ask again. The pause is half the time since the first attempt, but no longer than that between
    two renewals of a lease."""
    pause = max((core.now - first_attempt) / 2, _SHORTEST_PAUSE)
    return core.now + min(pause, core.settings.node_timeout * RENEWAL, _LONGEST_PAUSE)
