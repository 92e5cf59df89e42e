"""The order of a large sorted set in pure Python; ``order`` has the same interface."""

from collections.abc import Iterator
from typing import Self

from sortedcontainers import SortedList

from .buckets import Elements


class PlainOrder(SortedList):  # type: ignore[misc]  # sortedcontainers has no types
    """A SortedList with shorter sublists than the default.

    Entries are scattered in memory while the sublists' maxima stay cached, so shorter sublists mean fewer cache misses.
    """

    DEFAULT_LOAD_FACTOR = 256

    @classmethod
    def of(cls, scores: Elements[float]) -> Self:
        """The order of all members of ``scores``, with which it shares them."""
        return cls((score, member) for member, score in scores.items())

    def entries(self, start: int, end: int) -> list[tuple[float, bytes]]:
        """The entries at ranks [``start``, ``end``)."""
        return list(self.islice(start, end))

    def splice(self, start: int, end: int) -> None:
        """Remove the entries at ranks [``start``, ``end``)."""
        del self[start if end - start == 1 else slice(start, end)]  # an index is far cheaper at both ends

    def discard_ranks(self, scores: Elements[float], start: int, end: int) -> None:
        """Like ``splice``, and remove the members from ``scores`` too."""
        for _, member in self.islice(start, end):
            scores.pop(member)
        self.splice(start, end)

    def memory(self) -> int:
        """The approximate size in bytes, without the members and scores."""
        return 64 * len(self)

    def take_apart(self) -> Iterator[object]:
        """Free the entries incrementally, one batch per iteration. They must not be used afterwards."""
        # The public API would need a full iteration. Each sublist's maximum is referenced twice.
        parts, greatest = self._lists, self._maxes
        while parts:
            yield parts.pop(), greatest.pop()
