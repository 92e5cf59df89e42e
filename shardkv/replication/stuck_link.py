"""Finds a replica's link that an outage has left stuck. Times are seconds of a clock that never jumps back.

TCP doubles the pause between its attempts, so after an outage a connection can stay silent for as long again. The
cluster bus notices the end of the outage much sooner, because it dials anew. If the link does not follow shortly after,
the replica dials anew too, which costs a partial resynchronization.
"""

from __future__ import annotations

from math import inf
from typing import Final

from .replica import ReplicaLink, State

#: How long the link has to recover by itself. A primary that prepares a snapshot sends a byte every second.
_RECOVERY_SECONDS: Final = 1.5


class OutageWatch:
    """Follows what the bus knows of one replica's primary."""

    def __init__(self) -> None:
        self._suspected = False
        self._back_at = inf  #: when the bus reached the primary again
        self._offset = 0  #: the primary's at that time

    def finds_stuck(
        self, link: ReplicaLink, now: float, offsets: tuple[int, int], *, suspected: bool, heard: bool
    ) -> bool:
        """Whether to dial anew; true at most once after each outage. ``offsets`` are the replica's and the primary's.
        ``suspected``: the bus does not reach the primary. ``heard``: the primary is not known to miss this replica's
        acknowledgements."""
        if suspected:
            self._back_at = inf
        elif self._suspected:
            self._back_at, self._offset = now, offsets[1]
        self._suspected = suspected
        if now < self._back_at + _RECOVERY_SECONDS:
            return False
        back_at, self._back_at = self._back_at, inf
        if link.streams and offsets[0] >= self._offset:
            return not heard and link.up_since is not None and link.up_since < back_at
        return link.state is not State.LOADING and link.last_io < back_at
