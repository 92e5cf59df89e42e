"""A value for each of some documents."""

from array import array
from collections.abc import Iterator, Sequence
from math import nan
from typing import Any, Final

from . import loops
from .kernels_pure import PAGE_BITS, PLACE_MASK, value_at

#: A page with this many values is smaller as a sequence than as a dict. At half as many it becomes a dict again.
_DENSE: Final = 128


class Column[V]:
    """A mapping from document ids, in pages of consecutive ids. All values have one type, and none is None or NaN."""

    __slots__ = ("_count", "_counts", "_pages")

    def __init__(self) -> None:
        self._pages: dict[int, Any] = {}
        self._counts: dict[int, int] = {}  #: by page
        self._count = 0

    def __len__(self) -> int:
        return self._count

    def __contains__(self, doc: int) -> bool:
        return value_at(self._pages, doc) is not None

    def __getitem__(self, doc: int) -> V:
        value = self.get(doc)
        if value is None:
            raise KeyError(doc)
        return value

    def get(self, doc: int) -> V | None:
        """The value of a document, or None."""
        value: V | None = value_at(self._pages, doc)
        return value

    def values(self, docs: Sequence[int]) -> list[Any]:
        """The value of each of these documents, or None."""
        return loops.gather(self._pages, docs)

    def add(self, doc: int, value: V) -> None:
        """Give a value to a document that has none."""
        number = doc >> PAGE_BITS
        count = self._counts[number] = self._counts.get(number, 0) + 1
        if count == 1:
            self._pages[number] = {}
        page = self._pages[number]
        page[doc & PLACE_MASK] = value
        self._count += 1
        if count == _DENSE and type(page) is dict:
            dense: Any = array("d", [nan]) if type(value) is float else loops.untracked([None])
            dense *= 1 << PAGE_BITS
            for place, held in page.items():
                dense[place] = held
            self._pages[number] = dense

    def pop(self, doc: int) -> V | None:
        """Remove and return the value of a document, if it has one."""
        value: V | None = value_at(self._pages, doc)
        if value is None:
            return None
        number = doc >> PAGE_BITS
        page = self._pages[number]
        self._count -= 1
        self._counts[number] -= 1
        if not self._counts[number]:
            del self._pages[number], self._counts[number]
        elif type(page) is dict:
            del page[doc & PLACE_MASK]
        else:
            page[doc & PLACE_MASK] = None if type(page) is list else nan
            if self._counts[number] == _DENSE // 2:
                self._pages[number] = {at: held for at, held in enumerate(page) if held is not None and held == held}
        return value

    def take_apart(self) -> Iterator[None]:
        """Remove all values, in slices."""
        while self._pages:
            self._count -= self._counts.pop(self._pages.popitem()[0])
            yield
