"""Chooses keys to evict by random sampling, for the volatile and random policies.

``maxmemory-samples`` keys are sampled per eviction, and a pool keeps the best candidates of earlier samples.
"""

from __future__ import annotations

from bisect import bisect
from collections.abc import Callable, Iterator, Sequence
from itertools import accumulate, chain, compress
from operator import attrgetter
from typing import TYPE_CHECKING, Final, TypeAlias

from .database import Database
from .slots import SLOT_COUNT, key_slot
from .table import LARGE_SLOT, KeyTable

if TYPE_CHECKING:
    from random import Random

#: Size of the candidate pool.
POOL: Final = 16
#: Approximate number of keys taken from one slot per draw.
PORTION: Final = 16
#: Runs of neighbouring slots are faster to sample. This many runs are used.
WINDOWS: Final = 8
#: A draw ends after this many empty slots.
_REFUSALS: Final = 64
#: With uneven slots, the list of non-empty ones is refreshed after this many draws.
_DRAWS: Final = 64
#: Maximum slots tried per draw.
_TRIES: Final = 1024

#: Keys of a database.
Batch: TypeAlias = tuple[Database, list[bytes]]

#: Enough bits to index all keys that are ranked together.
_PLACE_BITS: Final = 24
_PLACES: Final = (1 << _PLACE_BITS) - 1


class Drawing:
    """Chooses keys by one order: lru, lfu, ttl or random. ``volatile``: only keys with a TTL."""

    __slots__ = ("_known", "_order", "_pool", "_random", "_rng", "_size", "_volatile")

    def __init__(self, order: str, rng: Random, *, volatile: bool) -> None:
        self._order = order
        self._volatile = volatile
        self._size: Callable[[KeyTable], int] = attrgetter("expiring") if volatile else len  #: eligible keys
        self._rng = rng
        self._random = rng.random
        self._pool: dict[Database, list[bytes]] = {}
        #: by database what ``_known_slots`` has found, and how many draws it is good for
        self._known: dict[Database, tuple[tuple[list[int], list[int]], int]] = {}

    def choose(self, databases: Sequence[Database], samples: int, count: int) -> list[Batch]:
        """About ``count`` keys to evict by database, worst first, possibly with duplicates or deleted keys."""
        eligible = [database for database in databases if self._eligible(database)]
        if not eligible:
            return []
        if self._order == "random":
            return self._random_keys(eligible, count)
        return self._worst_keys(eligible, samples, count)

    def _eligible(self, database: Database) -> int:
        """The number of evictable keys."""
        return database.expiring if self._volatile else database.size

    def _random_keys(self, databases: Sequence[Database], count: int) -> list[Batch]:
        """Each database loses equally many keys, as in Redis. They take turns with growing portions, because a few
        keys may already make room."""
        share, drawn = -(-count // len(databases)), list[Batch]()
        for database in self._rng.sample(databases, len(databases)):
            keys: list[bytes] = []
            self._judge(database, share, keys, [])
            if database.blessed:
                keys = [key for key in keys if key not in database.blessed]
            self._rng.shuffle(keys)
            drawn.append((database, keys[:share]))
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
        # Sorting integers with the index in their low bits is several times faster than a key function.
        ranking = sorted([worth << _PLACE_BITS | place for place, worth in enumerate(worths)])
        self._pool = {}
        chosen: dict[Database, list[bytes]] = {}
        for number, place in enumerate([rank & _PLACES for rank in ranking[: count + POOL]]):
            found = chosen if number < count else self._pool
            found.setdefault(databases[bisect(ends, place)], []).append(keys[place])
        return list(chosen.items())

    def _judge(self, database: Database, count: int, keys: list[bytes], worths: list[int]) -> None:
        """Sample a database.

        The sample and its pool are added to ``keys``, and their current scores to ``worths`` (except for the random
        policies).
        """
        mean = self._eligible(database) / max(1, len(database.live))
        if mean <= PORTION and database.filled <= LARGE_SLOT and not self._volatile:
            # Take all keys of some runs of slots; hashing makes them random enough.
            width = int(count / mean / WINDOWS) + 1
            for _ in range(WINDOWS):
                start = database.live[int(self._random() * len(database.live))] - int(self._random() * width)
                start = max(0, min(start, SLOT_COUNT - width))
                for slot in compress(range(start, SLOT_COUNT), database.occupied[start : start + width]):
                    database.values[slot].scan(0, keys)
            return
        drawn = self._draw(database, count)
        for key in self._pool.get(database, ()):
            if database.expiry(key) is not None:
                drawn.setdefault(key_slot(key), []).append(key)
        if database.blessed:  # They are often the oldest keys, and would fill the pool.
            drawn = {slot: [key for key in names if key not in database.blessed] for slot, names in drawn.items()}
        keys += chain.from_iterable(drawn.values())
        worths += self._worths(database, drawn)

    def _worths(self, database: Database, keys: dict[int, list[bytes]]) -> Sequence[int]:
        """The worths of keys, which are given by slot."""
        if self._order == "ttl":
            tables = database.values
            return [tables[slot].expiry(key) or 0 for slot, names in keys.items() for key in names]
        return [] if database.usage is None else database.usage.worths_of(keys)

    # ---- drawing

    def _draw(self, database: Database, count: int) -> dict[int, list[bytes]]:
        """Up to about the given number of random evictable keys by slot, a few from each."""
        drawn: dict[int, list[bytes]] = {}
        found = 0
        for slot, most in self._slots(database):
            keys = database.values[slot].sample(self._rng, min(most, count), self._volatile)
            drawn[slot] = drawn.get(slot, []) + keys
            found += len(keys)
            if found >= count:
                break
        return drawn

    def _slots(self, database: Database) -> Iterator[tuple[int, int]]:
        """Random slots with evictable keys, and how many keys to take from each.

        A large slot is chosen in proportion to its size, and then yields as many keys as a small one, if there are any.
        """
        random, tables, eligible = self._random, database.values, self._eligible(database)
        slots, large = self._known_slots(database)
        in_large = list(accumulate(self._size(tables[slot]) for slot in large))
        small = eligible - (in_large[-1] if in_large else 0)
        few = min(PORTION, small // len(slots) + 1) if slots else PORTION
        refused = 0
        for _ in range(_TRIES):
            place = random() * eligible
            if large and place < in_large[-1]:
                yield large[bisect(in_large, place)], few
                continue
            slot = slots[int(random() * len(slots))] if slots else -1
            if slots and self._size(tables[slot]):
                yield slot, PORTION
                continue
            refused += 1
            if refused > _REFUSALS:
                del self._known[database]  # The keys may be in other slots by now.
                return

    def _known_slots(self, database: Database) -> tuple[list[int], list[int]]:
        """Cached lists of the small and the large slots that have evictable keys."""
        known, draws = self._known.get(database, (([], []), 0))
        if draws == 0:
            sizes = {slot: size for slot in database.live if (size := self._size(database.values[slot]))}
            large = [slot for slot, size in sizes.items() if size > LARGE_SLOT]
            known, draws = ([slot for slot, size in sizes.items() if size <= LARGE_SLOT], large), _DRAWS
        # With few slots the cache goes stale quickly.
        self._known[database] = known, min(draws - 1, (len(known[0]) + len(known[1])) // 2)
        return known
