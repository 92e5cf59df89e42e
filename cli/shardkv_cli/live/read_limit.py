"""Decides how many keys are read from a server at once. No I/O.

Replies that wait in a server count against its ``maxmemory``, so a large batch of DUMPs makes it evict keys. A batch
therefore has a budget of bytes. The size of a value is usually estimated from the last batch of its database. That
could go wrong on a server that is *tight*, which means that it lacks the room for a second copy of its data. Such a
server is asked for the size of each value first.
"""

from bisect import bisect_right
from collections.abc import Iterable, Mapping
from itertools import accumulate
from typing import Final

#: Larger batches finish sooner, but block the server longer.
KEYS_MAX: Final = 1000
#: The first batch of a database has so many keys, and each later one at most so many times the keys of the last.
GROWTH: Final = 4
BUDGET_MAX: Final = 4 << 20
#: The budget at a server that is full. It is about what the buffers of any client take.
BUDGET_MIN: Final = 64 << 10
#: A batch may take this share of a server's room, because all shards of the source may read there at once.
ROOM_SHARE: Final = 1 / 16
#: A tight server that does not tell the sizes of its values is asked for so many at once.
UNSIZED_MAX: Final = 16


class ReadLimit:
    """The limit at one server, or at the primaries of a cluster."""

    def __init__(self) -> None:
        self.is_tight = False
        self._budget = BUDGET_MAX
        self._counts: dict[int, int] = {}  #: by database

    def note_memory(self, infos: Iterable[Mapping[str, str]]) -> None:
        """The primaries have these fields in INFO memory."""
        self.is_tight, self._budget = False, BUDGET_MAX
        for info in infos:
            if limit := int(info.get("maxmemory", "0")):
                used = int(info.get("used_memory", "0"))
                self.is_tight = self.is_tight or 2 * used > limit
                self._budget = min(self._budget, max(BUDGET_MIN, int((limit - used) * ROOM_SHARE)))

    def note_read(self, database: int, count: int, size: int) -> None:
        """So many keys have had values of so many bytes in all."""
        grown = max(self.count(database), GROWTH * count)
        self._counts[database] = max(1, min(KEYS_MAX, grown, self._budget * count // max(size, 1)))

    def count(self, database: int) -> int:
        """How many keys of a database probably fit into the budget."""
        return self._counts.get(database, GROWTH)

    def estimate(self, database: int) -> int:
        """The bytes to allow for a key of a database."""
        return self._budget // self.count(database)

    def fitting(self, sizes: Iterable[int | None]) -> int:
        """How many of the first values fit into the budget, and at least one. A size of None is not known."""
        known = (self._budget // UNSIZED_MAX if size is None else size for size in sizes)
        return max(1, bisect_right(list(accumulate(known)), self._budget))
