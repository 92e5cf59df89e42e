"""When each blocked client is next due, for its timeout or for a retry."""

from heapq import heappop, heappush
from typing import Final

from ...extensions import SharedField
from ..session import Blocked, Session

#: How many times that no client is due at any more the heap may always keep.
OBSOLETE_KEPT: Final = 64


class Deadlines:
    """A client is due at one time at most, ``Blocked.due``. Clients with the same millisecond share a heap entry, and
    keep the order in which they were added."""

    __slots__ = ("_times", "_waits")

    def __init__(self) -> None:
        self._times: SharedField[list[int]] = []  #: a heap of the keys of ``_waits``, and of some former ones
        self._waits: SharedField[dict[int, dict[Session, Blocked]]] = {}

    def __len__(self) -> int:
        return len(self._times)

    @property
    def first(self) -> int | None:
        """The earliest time at which a client is due, in Unix milliseconds."""
        times = self._times
        while times and times[0] not in self._waits:
            heappop(times)
        return times[0] if times else None

    def add(self, session: Session, blocked: Blocked, due: int) -> None:
        """Make a client due at this time, unless it is due earlier."""
        if blocked.due is not None and blocked.due <= due:
            return
        self.remove(session, blocked)
        blocked.due = due
        if due not in self._waits:
            self._waits[due] = {}
            heappush(self._times, due)
            if len(self._times) > 2 * len(self._waits) + OBSOLETE_KEPT:
                self._times[:] = sorted(self._waits)
        self._waits[due][session] = blocked

    def remove(self, session: Session, blocked: Blocked) -> None:
        """Let a client no longer be due."""
        if blocked.due is not None:
            waits = self._waits[blocked.due]
            del waits[session]
            if not waits:
                del self._waits[blocked.due]
            blocked.due = None

    def earliest(self, now: int) -> list[tuple[Session, Blocked]]:
        """The clients that are due first, if that time has come."""
        first = self.first
        return [] if first is None or first > now else list(self._waits[first].items())
