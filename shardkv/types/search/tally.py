"""Sums over all indexes, at a cost that depends only on how many have changed."""

from collections import Counter
from collections.abc import Callable, Hashable, Mapping
from typing import TYPE_CHECKING, Any, Final

from sortedcontainers import SortedList

if TYPE_CHECKING:
    from .index import Index

_MOST_OUTDATED: Final = 16


class Tally:
    """Adds up the integers that ``measure`` gives for each index. Of the ``ranked`` ones it also knows the extremes."""

    def __init__(self, measure: Callable[[Index], Mapping[Any, int]], ranked: tuple[str, ...] = ()) -> None:
        self._measure = measure
        self._measured: dict[Index, Mapping[Any, int]] = {}
        self._sums: Counter[Hashable] = Counter()
        self._ranked = {name: SortedList() for name in ranked}
        self._outdated: dict[Index, None] = {}

    def note(self, index: Index) -> None:
        """An index is new or may have changed. Only a few wait to be measured, so that ``sums`` never takes long."""
        if len(self._outdated) >= _MOST_OUTDATED:
            self.sums()
        self._outdated[index] = None

    def remove(self, index: Index) -> None:
        """Stop counting an index."""
        self._outdated.pop(index, None)
        self._replace(self._measured.pop(index, {}), {})

    def sums(self) -> Counter[Any]:
        """The current sums, which must not be changed."""
        for index in self._outdated:
            before, self._measured[index] = self._measured.get(index, {}), self._measure(index)
            self._replace(before, self._measured[index])
        self._outdated.clear()
        return self._sums

    def extremes(self, name: str) -> tuple[int, int]:
        """The least and the greatest value as of the last ``sums``."""
        values = self._ranked[name]
        return (values[0], values[-1]) if values else (0, 0)

    def _replace(self, before: Mapping[Any, int], after: Mapping[Any, int]) -> None:
        sums = self._sums
        if before.keys() != after.keys():
            sums.subtract(before)
            sums.update(after)
        else:
            for name, value in after.items():
                if value != before[name]:
                    sums[name] += value - before[name]
        for name, values in self._ranked.items():
            if before.get(name) != after.get(name):
                if before:
                    values.remove(before[name])
                if after:
                    values.add(after[name])
