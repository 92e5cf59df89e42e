"""Chooses keys to evict by random sampling, for the volatile and random policies, and wherever most keys are blessed.

``maxmemory-samples`` keys are sampled per eviction, and a pool keeps the best candidates of earlier samples.

Samples come from a list of the slots that have evictable keys. That list is renewed after a number of sampled keys that
is proportional to its length, so that it adds a constant cost to each.
"""

from array import array
from bisect import bisect
from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from ..extensions import is_compiled
from .database import Database
from .slots import key_slot
from .table import LARGE_SLOT, KeyTable

if TYPE_CHECKING:
    from random import Random

#: Size of the candidate pool.
POOL: Final = 16
#: The fewest keys that are sampled in a database before some are ranked.
PORTION: Final = 16
#: About the most blessed keys that one sample passes over.
_PASSED_MAX: Final = 8192

#: Keys of a database.
type Batch = tuple[Database, list[bytes]]


@dataclass(slots=True)
class _KnownSlots:
    """The result of ``count_evictable`` for a database."""

    slots: array[int]
    sums: array[int]
    samples_left: int  #: how many more keys may be sampled before it is renewed

    def is_outdated(self, eligible: int) -> bool:
        """Whether it is used up, or the number of evictable keys has changed by more than a quarter."""
        return self.samples_left <= 0 or abs(eligible - self.sums[-1]) > eligible // 4


class Drawing:
    """Chooses keys by one order: lru, lfu, ttl or random. ``volatile``: only keys with a TTL."""

    __slots__ = ("_known", "_order", "_pool", "_rng", "_volatile")

    def __init__(self, order: str, rng: Random, *, volatile: bool) -> None:
        self._order = order
        self._volatile = volatile
        self._rng = rng
        self._pool: dict[Database, list[bytes]] = {}
        self._known: dict[Database, _KnownSlots] = {}

    def choose(self, databases: Sequence[Database], samples: int, count: int) -> list[Batch]:
        """About ``count`` keys to evict by database, worst first, possibly with duplicates or deleted keys."""
        eligible = [database for database in databases if self._eligible(database)]
        if not eligible:
            return []
        if self._order == "random":
            return self._random_keys(eligible, count)
        return self._worst_keys(eligible, samples, count)

    def _eligible(self, database: Database) -> int:
        """The number of evictable keys. Under a volatile policy it includes the blessed keys that have a TTL."""
        return database.expiring if self._volatile else database.size - len(database.blessed)

    def _random_keys(self, databases: Sequence[Database], count: int) -> list[Batch]:
        """Each database loses equally many keys, as in Redis. They take turns with growing portions, because a few
        keys may already make room."""
        share, drawn = -(-count // len(databases)), list[Batch]()
        for database in self._rng.sample(databases, len(databases)):
            drawn.append((database, self._draw(database, share)[0][:share]))
        if len(drawn) == 1:
            return drawn
        portions = [slice(2**turn - 1, 2 ** (turn + 1) - 1) for turn in range(share.bit_length())]
        return [(database, keys[portion]) for portion in portions for database, keys in drawn]

    def _worst_keys(self, databases: Sequence[Database], samples: int, count: int) -> list[Batch]:
        total = sum(map(self._eligible, databases))
        keys: list[bytes] = []
        worths: list[int] = []
        ends: list[int] = []
        for database in databases:
            share = samples * count * self._eligible(database) // total
            self._judge(database, max(share, PORTION), keys, worths)
            ends.append(len(keys))
        count = max(1, min(count, len(keys) // samples))  # a small sample gives a poor choice
        ranking = sorted(range(len(keys)), key=worths.__getitem__)
        self._pool = {}
        chosen: dict[Database, list[bytes]] = {}
        for number, place in enumerate(ranking[: count + POOL]):
            found = chosen if number < count else self._pool
            found.setdefault(databases[bisect(ends, place)], []).append(keys[place])
        return list(chosen.items())

    def _judge(self, database: Database, count: int, keys: list[bytes], worths: list[int]) -> None:
        """Add a sample of a database and its pool to ``keys``, and their current worths to ``worths``."""
        drawn, numbers = self._draw(database, count)
        seen, by_expiry = set(drawn), self._order == "ttl"
        for key in self._pool.get(database, ()):
            if key not in seen and key not in database.blessed:
                table = database.values[key_slot(key)]
                expiry = table.expiry(key)
                if expiry is not None or (not self._volatile and key in table):
                    drawn.append(key)
                    numbers.append(expiry or 0 if by_expiry else table.stamp(key))
        keys += drawn
        worths += numbers if by_expiry or database.usage is None else database.usage.worths(numbers)

    def _draw(self, database: Database, count: int) -> tuple[list[bytes], list[int]]:
        """See ``draw``."""
        tables, blessed, volatile = database.values, database.blessed.by_slot, self._volatile
        known = self._known.get(database)
        if known is None or known.is_outdated(self._eligible(database)):
            flags = database.volatile if volatile else database.occupied
            slots, sums = count_evictable(tables, flags, database.blessed.counts, volatile)
            known = self._known[database] = _KnownSlots(slots, sums, len(slots) // 2)
        if blessed and not volatile:
            count = min(count, max(PORTION, _PASSED_MAX * len(blessed) // len(database.blessed)))
        keys, numbers = draw(tables, known.slots, known.sums, blessed, self._rng, count, volatile, self._order == "ttl")
        known.samples_left = known.samples_left - count if keys else 0  # The keys may be in other slots by now.
        return keys, numbers


def count_evictable(
    tables: list[KeyTable], flags: bytearray, blessed: array[int], volatile: bool
) -> tuple[array[int], array[int]]:
    """Those of the flagged slots that have evictable keys, and the running total of these keys. With ``volatile``, the
    flags of the other slots are cleared."""
    slots, sums, slot, total = array("q"), array("q"), -1, 0
    while (slot := flags.find(1, slot + 1)) >= 0:
        size = tables[slot].expiring if volatile else len(tables[slot]) - (blessed[slot] if blessed else 0)
        if size > 0:
            total += size
            slots.append(slot)
            sums.append(total)
        elif volatile:
            flags[slot] = 0
    return slots, sums


def draw(
    tables: list[KeyTable],
    slots: array[int],
    sums: array[int],
    blessed: dict[int, set[bytes]],
    rng: Random,
    count: int,
    volatile: bool,
    by_expiry: bool,
) -> tuple[list[bytes], list[int]]:
    """About ``count`` evictable keys in random order, and their stamps or expiry times.

    The running total is cut into ``count`` equal parts, and a random point in each part chooses a slot.
    """
    total = sums[-1] if sums else 0
    count = min(count, total)
    shares: dict[int, int] = {}
    for part in range(count):
        slot = slots[bisect(sums, min(total - 1, int((part + rng.random()) * total / count)))]
        shares[slot] = shares.get(slot, 0) + 1
    found: list[tuple[bytes, int]] = []
    for slot, share in shares.items():
        table, spared = tables[slot], blessed.get(slot, ())
        more = 0 if volatile else min(LARGE_SLOT, share * len(spared) // max(1, len(table) - len(spared)))
        for key in table.sample(rng, share + more, volatile):
            if key not in spared:
                found.append((key, table.expiry(key) or 0 if by_expiry else table.stamp(key)))
    for last in range(1, len(found)):
        other = int(rng.random() * (last + 1))
        found[last], found[other] = found[other], found[last]
    return [key for key, _ in found], [number for _, number in found]


if not TYPE_CHECKING and is_compiled(".eviction_kernels", __package__):
    from .eviction_kernels import count_evictable as count_evictable
    from .eviction_kernels import draw as draw
