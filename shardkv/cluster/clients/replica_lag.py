"""Tracks the age of a replica's data, for bounded-staleness reads (``replica_reads.py``)."""

from collections import deque

_MARKS = 64


class ReplicaLag:
    """Times are on the machine's clock; 0 means never."""

    __slots__ = ("ask_at", "fresh", "marks")

    def __init__(self) -> None:
        self.fresh = 0.0  #: the copy has every write made before this time
        self.ask_at = 0.0
        self.marks: deque[tuple[float, int]] = deque()  #: (time, the primary's offset then), not yet reached

    def ask_again_at(self, time: float) -> None:
        """The replica has asked for its primary's offset, and asks again at that time."""
        self.ask_at = time

    def reached(self, offset: int, *, linked: bool = True) -> None:
        """Record the replica's offset. If not ``linked``, the next stream may use different offsets."""
        if not linked:
            self.marks.clear()
        while self.marks and self.marks[0][1] <= offset:
            self.fresh = self.marks.popleft()[0]

    def record_primary_offset(self, when: float, offset: int) -> None:
        """Record the primary's offset at, or shortly after, this time."""
        if len(self.marks) == _MARKS:
            self.marks.pop()  # the oldest are reached first
        self.marks.append((when, offset))
