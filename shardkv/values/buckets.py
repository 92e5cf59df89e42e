"""A mapping with bytes keys and a scan cursor that stays valid when it is resized.

Iteration over a Python dict cannot resume from a position, so a large one is kept as many small ones: linear hashing by
the low bits of a hash that is the same in every process (CRC-32), so that a cursor means the same on another node. Each
bucket stands for all hashes that end in its ``level`` low bits, and buckets split one at a time: no insert ever
rehashes everything.

A cursor is a hash; buckets are visited in the order of their bit-reversed suffixes, in which a split only divides an
interval. So an element that is present from start to end of a walk is returned at least once, however the mapping grows
or shrinks.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice
from sys import getsizeof
from typing import TYPE_CHECKING, Final, Generic, TypeVar
from zlib import crc32

from ..extensions import is_compiled

if TYPE_CHECKING:
    from collections.abc import Mapping
    from random import Random

V = TypeVar("V")

_TARGET: Final = 64  #: mean bucket size: small enough for one scan step, large enough for low overhead
_SPARSE: Final = 16  #: below this mean size, random keys are found by iteration
_PER_KEY: Final = 48  #: bytes of an entry in a bucket's dict, free places included
_HASHES: Final = 1 << 32
#: A practical upper bound of a bucket's size, relative to its expected size.
_ROOM: Final = 1.4


class Buckets(Generic[V]):
    """A dict of bytes to values in many small dicts; the part of dict's interface that the keyspace and the values
    use."""

    __slots__ = ("_count", "_dicts", "_full", "_level", "_low", "_split")

    def __init__(self, items: Mapping[bytes, V] | Buckets[V]) -> None:
        self._level = max(1, (len(items) // _TARGET).bit_length())
        self._low = (1 << self._level) - 1  #: the bits of a hash that name a bucket
        self._split = 0
        self._dicts: list[dict[bytes, V]] = [{} for _ in range(1 << self._level)]
        self._full = _TARGET << self._level  #: more keys than this, and a bucket is split
        self._count = len(items)
        dicts, low = self._dicts, self._low
        for key, value in items.items():
            dicts[crc32(key) & low][key] = value

    def _bucket(self, key: bytes) -> dict[bytes, V]:
        digest = crc32(key)
        index = digest & self._low
        if index < self._split:
            index = digest & (self._low << 1 | 1)
        return self._dicts[index]

    def __len__(self) -> int:
        return self._count

    def __contains__(self, key: bytes) -> bool:
        return key in self._bucket(key)

    def __getitem__(self, key: bytes) -> V:
        return self._bucket(key)[key]

    def get(self, key: bytes) -> V | None:
        """The value, or None."""
        digest = crc32(key)
        index = digest & self._low
        if index < self._split:
            index = digest & (self._low << 1 | 1)
        return self._dicts[index].get(key)

    def __setitem__(self, key: bytes, value: V) -> None:
        self.put(key, value)

    def put(self, key: bytes, value: V) -> bool:
        """Store a value; whether its key is new."""
        digest = crc32(key)
        index = digest & self._low
        if index < self._split:
            index = digest & (self._low << 1 | 1)
        bucket = self._dicts[index]
        before = len(bucket)
        bucket[key] = value
        if len(bucket) == before:
            return False
        self._count += 1
        if self._count > self._full:
            self._grow()
        return True

    def __delitem__(self, key: bytes) -> None:
        del self._bucket(key)[key]
        self._one_less()

    def pop(self, key: bytes, default: V | None = None) -> V | None:
        """Remove and return, or ``default``."""
        bucket = self._bucket(key)
        if key in bucket:
            value = bucket.pop(key)
            self._one_less()
            return value
        return default

    def pop_random(self, rng: Random) -> bytes:
        """Remove and return a random key, as ``choose`` finds it."""
        bucket, key = self._draw(rng)
        del bucket[key]
        self._one_less()
        return key

    def take_apart(self) -> Iterator[dict[bytes, V]]:
        """Release the buckets one by one, for incremental freeing. The mapping must not be used afterwards."""
        while self._dicts:
            yield self._dicts.pop()

    def _one_less(self) -> None:
        self._count -= 1
        if self._count < self._full >> 1:
            self._shrink()

    def __iter__(self) -> Iterator[bytes]:
        for bucket in self._dicts:
            yield from bucket

    def keys(self) -> Iterator[bytes]:
        """All keys."""
        return iter(self)

    def items(self) -> Iterator[tuple[bytes, V]]:
        """All pairs."""
        for bucket in self._dicts:
            yield from bucket.items()

    def values(self) -> Iterator[V]:
        """All values."""
        for bucket in self._dicts:
            yield from bucket.values()

    def _grow(self) -> None:
        """Split one bucket: about half of it moves to a new one at the end."""
        old = self._dicts[self._split]
        bit = 1 << self._level
        moved = {key: value for key, value in old.items() if crc32(key) & bit}
        for key in moved:
            del old[key]
        self._dicts.append(moved)
        self._full += _TARGET
        self._split += 1
        if self._split == bit:
            self._level += 1
            self._low = self._low << 1 | 1
            self._split = 0

    def _shrink(self) -> None:
        """Merge the last bucket into the one it was split from, so that random picks stay cheap after deletions."""
        if len(self._dicts) <= 2:
            return
        if not self._split:
            self._level -= 1
            self._low >>= 1
            self._split = 1 << self._level
        self._split -= 1
        self._full -= _TARGET
        self._dicts[self._split].update(self._dicts.pop())

    def step(self, cursor: int) -> tuple[int, dict[bytes, V]]:
        """The bucket at ``cursor`` (0 to start) and the next cursor, 0 when the walk is over."""
        bits = self._level
        index = cursor & ((1 << bits) - 1)
        if index < self._split:
            bits += 1
            index = cursor & ((1 << bits) - 1)
        return _next_cursor(index, bits), self._dicts[index]

    def choose(self, rng: Random) -> bytes:
        """A random key, each about as likely, in O(1). The mapping must not be empty."""
        return self._draw(rng)[1]

    def _draw(self, rng: Random) -> tuple[dict[bytes, V], bytes]:
        """A random key and the bucket that it is in.

        The bucket is drawn by a random hash, so that one not split yet, which holds twice as much, comes twice as
        often.
        """
        dicts, random = self._dicts, rng.random
        while True:
            digest = int(random() * _HASHES)
            index = digest & self._low
            expected = self._count / (self._low + 1)
            if index < self._split:
                index = digest & (self._low << 1 | 1)
                expected /= 2
            bucket = dicts[index]
            place = int(random() * max(expected * _ROOM + 1, len(bucket)))
            if place < len(bucket):
                return bucket, next(islice(bucket, place, None))
            if self._count < len(dicts) * _SPARSE:
                # The table is at its minimum size and nearly empty.
                key = next(islice(self, int(random() * self._count), None))
                return self._bucket(key), key

    def memory(self, samples: int | None) -> int:
        """The approximate size in bytes, from a sample of pairs (None: all)."""
        sizes = [
            getsizeof(key) + (value is not True and getsizeof(value)) for key, value in islice(self.items(), samples)
        ]
        return _PER_KEY * self._count + sum(sizes) * self._count // max(1, len(sizes))

    def check(self) -> None:
        """Assert the invariants."""
        assert self._count == sum(len(bucket) for bucket in self._dicts)
        assert len(self._dicts) == (1 << self._level) + self._split
        assert self._low == (1 << self._level) - 1
        assert self._full == _TARGET * len(self._dicts)
        for index, bucket in enumerate(self._dicts):
            bits = self._level + (1 if index < self._split or index >= 1 << self._level else 0)
            assert all(crc32(key) & ((1 << bits) - 1) == index for key in bucket)


#: What holds the elements of a large hash, set or sorted set.
Elements = Buckets
if not TYPE_CHECKING and is_compiled(".compact_buckets", __package__):
    from .compact_buckets import CompactBuckets as Elements  # noqa: F401  # for the other modules


def portion(held: dict[bytes, V], cursor: int, count: int) -> tuple[int, dict[bytes, V]]:
    """Scan a plain dict as if it were ``Buckets`` of ``count`` or ``_TARGET`` keys each.

    Returns the bucket at ``cursor`` (0 to start) and the next cursor (0 at the end).

    This keeps a cursor valid when the dict is converted to or from ``Buckets``.
    """
    bits = ((len(held) - 1) // max(count, _TARGET)).bit_length()
    if not bits:
        return 0, held
    low = (1 << bits) - 1
    index = cursor & low
    return _next_cursor(index, bits), {key: value for key, value in held.items() if crc32(key) & low == index}


def _next_cursor(index: int, bits: int) -> int:
    """Add 1 to a number of ``bits`` bits in reversed order: set its highest zero and clear the ones above it."""
    zero = 1 << (~index & (1 << bits) - 1).bit_length() >> 1
    return zero and index & zero - 1 | zero
