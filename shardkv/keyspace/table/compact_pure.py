"""The table of a slot in plain Python. It documents the interface, and ``compact`` is tested against it."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from itertools import islice
from sys import getsizeof
from typing import TYPE_CHECKING, Any, Final, NamedTuple, TypeAlias

from ...values.buckets import Buckets, KeyBuckets

if TYPE_CHECKING:
    from random import Random

Value: TypeAlias = Any

#: A table with more keys is split into buckets, which are scanned and resized one at a time.
LARGE_SLOT: Final = 1024
#: The most expired keys that ``due`` returns.
DUE_MAX: Final = 512
#: Stamps are clamped to 1..STAMP_MAX. 0 means that a key has none.
STAMP_MAX: Final = (1 << 39) - 1
#: Keys that ``take_apart`` frees in one step.
_FREED_AT_ONCE: Final = 64
#: Bytes of an entry of ``Buckets``, free places included.
_BUCKET_ENTRY: Final = 75


class Costs(NamedTuple):
    """Average bytes of memory in an implementation of the table."""

    entry: int  #: per key, without its text and its value
    expiry: int
    integer: int
    embedded_max: int  #: a string of up to this length costs only its text


COSTS: Final = Costs(entry=88, expiry=72, integer=32, embedded_max=-1)


def embedded_size(value: Value) -> int:
    """The bytes that a collection takes inside its entry, or 0 if it has to be an object."""
    return 0


def slots_with_objects(tables: list[KeyTable], slots: list[int]) -> list[int]:
    """Those of the slots whose tables have ``objects``."""
    return [slot for slot in slots if tables[slot].objects]


def seed_hash(seed: int) -> None:
    """Seed the hash function of tables created from now on, against hash flooding. Dicts are seeded by Python."""


class KeyTable:
    """The keys of a slot, in no particular order. Keys must not be added or removed during an iteration.

    A table may *embed* a small value: store its bytes instead of an object. ``get`` turns an embedded collection back
    into an object that can be changed in place. It appends the key to ``checked_out``, as ``put`` does for a collection
    that could be embedded, and the owner of that queue calls ``embed`` later.
    """

    __slots__ = ("_stamps", "_times", "_values")

    def __init__(self, checked_out: deque[bytes]) -> None:
        self._values: dict[bytes, Value] | Buckets[Value] = {}
        self._times: dict[bytes, int] | None = None
        self._stamps: dict[bytes, int] | None = None

    # ---- values

    def __len__(self) -> int:
        return len(self._values)

    def __contains__(self, key: bytes) -> bool:
        return key in self._values

    def get(self, key: bytes) -> Value | None:
        """The value, or None."""
        return self._values.get(key)

    def view(self, key: bytes) -> Value | None:
        """The value for reading only: it may be a copy."""
        return self._values.get(key)

    def put(self, key: bytes, value: Value) -> Value | None:
        """Store a value and return the old one. The expiry and the stamp stay."""
        values = self._values
        old = values.get(key)
        values[key] = value
        if type(values) is dict and len(values) > LARGE_SLOT:
            self._values = KeyBuckets(values)
        return old

    def pop(self, key: bytes) -> Value | None:
        """Remove a key with its expiry and stamp. Returns its value, or None."""
        if self._times:
            self.expire_at(key, None)
        if self._stamps:
            self._stamps.pop(key, None)
        return self._values.pop(key, None)

    @property
    def objects(self) -> int:
        """The number of values that are not embedded."""
        return len(self._values)

    def embed(self, key: bytes, before: Callable[[Value], None] | None) -> None:
        """Show a value that is an object to ``before``, and embed it if it has an ``embedded_size``. One that is
        referenced elsewhere, and so may still be changed, is queued again."""

    # ---- expiry

    @property
    def expiring(self) -> int:
        """The number of keys with an expiry."""
        return len(self._times) if self._times else 0

    def expiry(self, key: bytes) -> int | None:
        """The expiry time, or None."""
        return self._times.get(key) if self._times else None

    def expire_at(self, key: bytes, at: int | None) -> int:
        """Set or clear the expiry of a key, if it exists. Returns the change of ``expiring``."""
        times = self._times or {}
        before = len(times)
        if at is None:
            times.pop(key, None)
        elif key in self._values:
            times[key] = at
        self._times = times or None
        return len(times) - before

    def some_expiry(self) -> int | None:
        """The expiry time of an arbitrary key that has one."""
        return next(iter(self._times.values())) if self._times else None

    def due(self, now: int) -> list[bytes]:
        """Keys that expired before ``now``, which the caller must remove. A large table takes several calls."""
        times = self._times or {}
        examined = list(islice(times.items(), DUE_MAX))
        if len(times) > DUE_MAX:
            for key, _ in examined:
                times[key] = times.pop(key)  # to the end, so that the next call examines others
        return [key for key, at in examined if at < now]

    # ---- LRU and LFU

    def stamp(self, key: bytes) -> int:
        """The stamp of a key (see ``key_usage``), or 0."""
        return self._stamps.get(key, 0) if self._stamps else 0

    def set_stamp(self, key: bytes, stamp: int) -> None:
        """Set the stamp of a key, if it exists."""
        if key in self._values:
            if self._stamps is None:
                self._stamps = {}
            self._stamps[key] = stamp and max(1, min(stamp, STAMP_MAX))

    def fill_stamps(self, stamp: int) -> None:
        """Give a stamp to the keys that have none."""
        for key in self._values:
            self.set_stamp(key, self.stamp(key) or stamp)

    def clear_stamps(self) -> None:
        """Remove all stamps."""
        self._stamps = None

    # ---- many keys

    def __iter__(self) -> Iterator[bytes]:
        return iter(self._values)

    def items(self) -> Iterable[tuple[bytes, Value]]:
        """All keys, each with its ``view``."""
        return self._values.items()

    def scan(self, cursor: int, keys: list[bytes]) -> int:
        """Append the keys of one bucket (cursor 0: the first). Returns the next cursor, or 0 after the last bucket.

        Cursors are those of ``Buckets``: they stay valid when the table is resized, and on other nodes.
        """
        cursor, bucket = self._bucket(cursor)
        keys += bucket
        return cursor

    def scan_objects(self, cursor: int, keys: list[bytes]) -> int:
        """Like ``scan``, but keys with an embedded value are left out."""
        return self.scan(cursor, keys)

    def _bucket(self, cursor: int) -> tuple[int, dict[bytes, Value]]:
        values = self._values
        return (0, values) if isinstance(values, dict) else values.step(cursor)

    def sample(self, rng: Random, count: int, volatile: bool) -> list[bytes]:
        """``count`` random keys, or all if there are fewer; one may come twice. ``volatile``: keys with an expiry."""
        keys = (self._times or {}) if volatile else self._values
        if len(keys) <= count:
            return list(keys)
        if isinstance(keys, Buckets):
            return [keys.choose(rng) for _ in range(count)]
        start = int(rng.random() * min(len(keys) - count + 1, LARGE_SLOT))  # islice is linear in it
        return list(islice(keys, start, start + count))

    def take_apart(self) -> Iterator[tuple[int, list[Value]]]:
        """Free the table in steps. Each yields the number of removed keys, and their values that are objects."""
        values = self._values
        for bucket in (values,) if isinstance(values, dict) else values.take_apart():
            while count := min(len(bucket), _FREED_AT_ONCE):
                yield count, [bucket.popitem()[1] for _ in range(count)]
        for numbers in (self._times, self._stamps):
            while numbers:
                for _ in range(min(len(numbers), _FREED_AT_ONCE)):
                    numbers.popitem()
                yield 0, []

    def overhead(self) -> int:
        """Bytes that the table takes beyond the ``COSTS`` of its keys. May be negative."""
        values = self._values
        size = getsizeof(values) - getsizeof({}) if isinstance(values, dict) else _BUCKET_ENTRY * len(values)
        size += getsizeof(self._times) if self._times else 0
        size += getsizeof(self._stamps) + COSTS.integer * len(self._stamps) if self._stamps else 0
        return size - (COSTS.expiry - COSTS.integer) * (len(values) + self.expiring)

    def check(self) -> None:
        """Assert the invariants."""
        assert all(key in self._values for numbers in (self._times, self._stamps) for key in numbers or ())
