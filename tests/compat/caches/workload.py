"""Draws a cache's options and the requests of its applications from a seed."""

from collections.abc import Iterator
from itertools import accumulate
from random import Random
from typing import Final, NamedTuple

POLICIES: Final = (
    *(f"{scope}-{order}" for scope in ("allkeys", "volatile") for order in ("lru", "lrm", "lfu", "random")),
    "volatile-ttl",
)
SMALLEST: Final = 10
LARGEST: Final = 10_000_000
STEPS: Final = 600
_READS_A_STEP: Final = 100
_KEYS_MAX: Final = 30_000
#: Keys without a TTL fill at most this share of the cache, so that a volatile policy always has keys to evict.
_LASTING_SHARE: Final = 0.2


class Item(NamedTuple):
    """A key with the size of its value. ``ttl`` is in seconds, and outlasts the workload; 0 means none."""

    db: int
    key: bytes
    size: int
    ttl: int


class Step(NamedTuple):
    """An application reads these items of one database, and stores those that it misses. If there are ``slow_readers``,
    the earlier ones leave, and so many ask for the first item without reading the reply."""

    items: list[Item]
    slow_readers: int = 0


class Workload:
    """Up to four applications share a cache. Each has its own database, sizes, popularity of keys and first step."""

    def __init__(self, seed: int) -> None:
        self._rng = rng = Random(seed)
        self.policy = rng.choice(POLICIES)
        self.maxmemory = rng.randrange(48, 96) << 20
        self.databases = [0, *rng.sample(range(1, 16), rng.randrange(4))]
        self._lasting_room = self.maxmemory * _LASTING_SHARE
        self._items = {db: self._draw_items(db) for db in self.databases}
        self._large = [
            self._item(rng.choice(self.databases), b"large:%d" % number, self._size(100_000, LARGEST), 0.0)
            for number in range(rng.randrange(10, 60))
        ]

    def _size(self, least: int, most: int) -> int:
        return int(least * (most / least) ** self._rng.random())

    def _item(self, db: int, key: bytes, size: int, lasting_chance: float) -> Item:
        if self._rng.random() < lasting_chance and size < self._lasting_room:
            self._lasting_room -= size
            return Item(db, key, size, 0)
        return Item(db, key, size, self._rng.randrange(3600, 86400))

    def _draw_items(self, db: int) -> list[Item]:
        rng, items = self._rng, list[Item]()
        room = self.maxmemory * rng.uniform(2, 6) / len(self.databases)
        most = self._size(30_000 if db == 0 else 1000, 300_000)
        least, lasting_chance = rng.choice((SMALLEST, most // 10)), rng.choice((0.0, 0.1, 0.5))
        while room > 0 and len(items) < _KEYS_MAX:
            items.append(self._item(db, b"key:%d" % len(items), self._size(least, most), lasting_chance))
            room -= items[-1].size
        rng.shuffle(items)
        return items

    def steps(self) -> Iterator[Step]:
        """The popularity of keys follows Zipf's law. In some applications it moves on to other keys."""
        rng = self._rng
        first_step = {db: rng.randrange(STEPS // 2) if db else 0 for db in self.databases}
        drift = {db: rng.choice((0, 0, 3)) for db in self.databases}
        sums = {}
        for db, items in self._items.items():
            skew = rng.uniform(0.6, 1.1)
            sums[db] = list(accumulate((rank + 1) ** -skew for rank in range(len(items))))
        large_chance, most_readers = rng.uniform(0.02, 0.15), rng.choice((0, 5, 40))
        for step in range(STEPS):
            db = rng.choice([db for db in self.databases if first_step[db] <= step])
            items = self._items[db]
            ranks = rng.choices(range(len(items)), cum_weights=sums[db], k=_READS_A_STEP)
            yield Step([items[(rank - drift[db] * step) % len(items)] for rank in ranks])
            large = rng.choice(self._large)
            if rng.random() < large_chance and first_step[large.db] <= step:
                yield Step([large], rng.randint(0, most_readers) if rng.random() < 0.3 else 0)
