"""Chooses the keys to evict under allkeys-lru, allkeys-lrm and allkeys-lfu.

A cursor cycles through the buckets of all slots. The keys that it passes are ranked together, and about one in
``maxmemory-samples`` is evicted. Keys are spread over buckets by their hash, so this is a fair sample, and each key is
examined once per cycle however uneven the slots are.
"""

from array import array
from bisect import bisect, bisect_left
from collections.abc import Sequence
from itertools import compress
from typing import TYPE_CHECKING, Final

from ..extensions import is_compiled
from .sampling import Drawing
from .slots import SLOT_BITS, SLOT_COUNT, SLOT_MASK

if TYPE_CHECKING:
    from random import Random

    from .database import Database
    from .table import KeyTable

#: Keys examined per sample of ``maxmemory-samples``. At this share the mean age of evicted keys is that of
#: redis-server, which draws some keys twice and misses others.
SAMPLE_SHARE: Final = 0.9
#: The most keys examined at once, apart from the rest of the last bucket.
EXAMINED_MAX: Final = 4096
#: About this many of them are sorted to find the threshold.
RANKED: Final = 128


class Walk:
    """Chooses keys from the databases that have a ``usage``."""

    __slots__ = ("_cursors", "_drawing", "_first")

    def __init__(self, rng: Random) -> None:
        self._first = int(rng.random() * SLOT_COUNT) & SLOT_MASK
        self._cursors: dict[Database, int] = {}
        self._drawing = Drawing("lru", rng, volatile=False)  # It ranks by the databases' ``usage``, so also for LFU.

    def choose(self, databases: Sequence[Database], samples: int, count: int) -> list[tuple[Database, list[bytes]]]:
        """About ``count`` keys by database, and at most 1.5 times as many."""
        total = sum(database.size for database in databases)
        if 2 * sum(len(database.blessed) for database in databases) > total:  # A walk would mostly meet blessed keys.
            return self._drawing.choose(databases, samples, count)
        examined: list[tuple[Database, Sequence[bytes], array[int]]] = []
        every = array("q")
        for database in databases:
            if database.size and database.usage is not None:
                share = int(samples * SAMPLE_SHARE * count * database.size / total) + 1
                self._cursors[database], keys, stamps = gather(
                    database.values,
                    database.occupied,
                    self._cursors.get(database, self._first),
                    min(share, database.size, EXAMINED_MAX),
                )
                if database.blessed:
                    keys, stamps = _without_blessed(database, keys, stamps)
                worths = array("q", database.usage.worths(stamps))
                examined.append((database, keys, worths))
                every += worths
        if not every:
            return []
        count = max(1, min(count, int(len(every) / samples / SAMPLE_SHARE)))
        step = max(1, len(every) // RANKED)
        ranking = sorted(every[::step])
        least = ranking[min(count - 1, len(every) - 1) // step]
        if bisect(ranking, least) * step <= count + count // 2:
            count += count // 2  # ties are evicted together
        elif bisect_left(ranking, least) * step >= count // 2 > 0:
            least -= 1  # or kept together, if there are too many
        found = []
        for lowest, highest in (0, least - 1), (least, least):  # Ties must not displace keys that are worth less.
            for database, keys, worths in examined:
                if chosen := worth_between(keys, worths, lowest, highest, count):
                    count -= len(chosen)
                    found.append((database, chosen))
        return found


def _without_blessed(
    database: Database, keys: Sequence[bytes], stamps: Sequence[int]
) -> tuple[list[bytes], array[int]]:
    evictable = [key not in database.blessed for key in keys]
    return list(compress(keys, evictable)), array("q", compress(stamps, evictable))


def gather(
    tables: list[KeyTable], occupied: bytearray, cursor: int, count: int
) -> tuple[int, Sequence[bytes], Sequence[int]]:
    """Scan whole buckets, wrapping around, for at least ``count`` keys. Returns the cursor, keys and stamps."""
    slot, inner = cursor & SLOT_MASK, cursor >> SLOT_BITS
    keys: list[bytes] = []
    stamps: list[int] = []
    while len(keys) < count:
        if not occupied[slot]:
            found = occupied.find(1, slot)
            slot, inner = found if found >= 0 else occupied.index(1), 0
        inner = tables[slot].scan(inner, keys)
        stamps += map(tables[slot].stamp, keys[len(stamps) :])
        if not inner:
            slot = (slot + 1) & SLOT_MASK
    return inner << SLOT_BITS | slot, keys, stamps


def worth_between(keys: Sequence[bytes], worths: array[int], lowest: int, highest: int, count: int) -> list[bytes]:
    """The first ``count`` keys whose worth is in this range, which includes both ends."""
    return [key for key, worth in zip(keys, worths, strict=True) if lowest <= worth <= highest][:count]


if not TYPE_CHECKING and is_compiled(".eviction_kernels", __package__):
    from .eviction_kernels import gather as gather
    from .eviction_kernels import worth_between as worth_between
