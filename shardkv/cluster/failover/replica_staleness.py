"""Estimates how many seconds of its primary's writes a replica lacks.

Two things show that a replica is current. One is data arriving on the replication stream, provided that the primary has
not announced a higher offset on the bus. The other is a bus message from the primary with an offset that the replica
has reached, which also works when nobody writes.

``staleness`` is the time between the last such sign and the moment when the primary last answered a node that watches
it. The replica may lack the writes of that period. The time in which the primary has said that it serves no clients, as
after its restart, does not count. Nor do the requests of a primary that hears nobody, which is as cut off as a silent
one.

After a failover, a node that has exactly the new primary's offset is current even before it has connected to it. So it
can take over if the new primary fails at once.
"""

from collections import deque

from ..events import Progress

_MARKS = 64
_NEVER = float("-inf")


class ReplicaStaleness:
    """What one replica knows about its distance from its primary. Times are on the machine's clock."""

    __slots__ = ("_kept_copy", "_marks", "covered", "linked", "whole")

    def __init__(self) -> None:
        self.covered = _NEVER  #: the copy has every write made before this time
        self.whole = False  #: a complete copy exists
        self.linked = False
        self._kept_copy: str | None = None
        self._marks: deque[tuple[float, int]] = deque()  # (time, the primary's offset then), not yet reached

    def keep_copy(self, copy_id: str, current_at: float) -> None:
        """Record that this node's data equalled its new primary's at ``current_at``. They count as a complete copy
        until a full sync replaces them, which changes ``copy_id``."""
        self._kept_copy, self.whole, self.covered = copy_id, True, current_at

    def record_primary_offset(self, now: float, theirs: int, ours: int) -> None:
        """Record the offset ``theirs`` from the primary's bus header."""
        if theirs <= ours and not self._marks:
            if self.whole:
                self.covered = max(self.covered, now)
        elif theirs > ours and (not self._marks or theirs > self._marks[-1][1]):
            if len(self._marks) == _MARKS:
                self._marks.pop()  # keep the oldest marks: they show when the gap began
            self._marks.append((now, theirs))

    def discount(self, now: float, seconds: float) -> None:
        """The primary has accepted no writes for this long."""
        self.covered = min(self.covered + seconds, now)

    def record_progress(self, now: float, data: Progress) -> None:
        """Record how far the replica has come."""
        self.linked = data.linked
        self.whole = data.silence is not None or data.copy_id == self._kept_copy
        if not self.whole:
            self.covered = _NEVER
        if data.silence is None:
            return
        while self._marks and self._marks[0][1] <= data.offset:
            self.covered = max(self.covered, self._marks.popleft()[0])
        if not self._marks:
            self.covered = max(self.covered, now - data.silence)

    def staleness(self, alive: float) -> float:
        """Seconds of writes that the copy may lack, if the primary was last seen at ``alive``. Infinite without a
        copy."""
        return max(0.0, alive - self.covered) if self.whole else float("inf")
