"""MAXCOUNT and MAXSIZE of XREAD and XREADGROUP: limits for the whole reply, across streams."""

from collections.abc import Iterable, Iterator
from itertools import islice, takewhile
from typing import Final

from ...resp.numbers import INT64_MAX
from ...values.streams.ids import format_id

type Entry = tuple[int, list[bytes]]

#: Bytes of an entry's two array headers, and around a bulk string; both without the digits of the length.
_ENTRY_FRAME: Final = 7
_BULK_FRAME: Final = 5


class ReplyLimit:
    """How many more entries, and bytes of entries, a reply may hold. The first entry always fits."""

    __slots__ = ("_empty", "count", "size")

    def __init__(self) -> None:
        self.count = self.size = INT64_MAX
        self._empty = True

    def take(self, entries: Iterable[Entry], most: int | None) -> Iterator[Entry]:
        """The leading entries that fit, up to ``most``. After one that does not fit, none does."""
        wanted = islice(entries, most)
        return wanted if self.count == self.size == INT64_MAX else takewhile(self._fits, wanted)

    def _fits(self, entry: Entry) -> bool:
        id, words = entry
        lengths = [len(format_id(id)), *map(len, words)]
        self.size -= _ENTRY_FRAME + len(str(len(words))) + sum(_BULK_FRAME + len(str(size)) + size for size in lengths)
        first, self._empty = self._empty, False
        if not self.count or (self.size < 0 and not first):
            self.count = 0
            return False
        self.count -= 1
        return True
