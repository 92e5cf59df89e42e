"""Keys whose value on the target is uncertain."""

from collections.abc import Iterator
from heapq import heappop, heappush
from itertools import islice

from .changes import Name, Place


class Doubts:
    """Each key with the stream position since which it has been in doubt."""

    def __init__(self) -> None:
        self._since: dict[Name, Place] = {}
        self._by_place: list[tuple[Place, Name]] = []  #: a heap; it may still have some that were settled

    def __len__(self) -> int:
        return len(self._since)

    def __iter__(self) -> Iterator[Name]:
        return iter(self._since)

    def __contains__(self, name: object) -> bool:
        return name in self._since

    @property
    def since(self) -> Place | None:
        """The earliest position; None if nothing is in doubt."""
        heap = self._by_place
        while heap and self._since.get(heap[0][1]) != heap[0][0]:
            heappop(heap)
        return heap[0][0] if heap else None

    def add(self, name: Name, place: Place) -> None:
        """Mark a key as in doubt from this position, unless it already is."""
        if name not in self._since:
            self._since[name] = place
            heappush(self._by_place, (place, name))

    def settle(self, name: Name) -> None:
        """Record that a key matches the source."""
        self._since.pop(name, None)

    def first(self, count: int) -> list[Name]:
        """A batch of keys, those longest in doubt first."""
        return list(islice(self._since, count))

    def clear(self) -> None:
        """Nothing is in doubt any more."""
        self._since.clear()
        self._by_place.clear()
