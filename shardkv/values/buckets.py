"""A mapping with bytes keys and a scan cursor that stays valid when it is resized.

Iteration over a Python dict cannot resume from a position, so a large one is kept as many small ones: linear hashing by
the low bits of a hash that is the same in every process (CRC-32), so that a cursor means the same on another node. Each
bucket stands for all hashes that end in its ``level`` low bits, and buckets split one at a time: no insert ever
rehashes everything.

A cursor is a hash; buckets are visited in the order of their bit-reversed suffixes, in which a split only divides an
interval. So an element that is present from start to end of a walk is returned at least once, however the mapping grows
or shrinks.

Keys can share a CRC, by design or because they end with their own. A collection that finds a bucket *crowded* changes
to Python's keyed hash for good. Its cursors then carry a mark of the process, and one without it starts the walk again.
"""

from collections.abc import Callable, Iterable, Iterator
from itertools import islice
from math import inf
from typing import TYPE_CHECKING, ClassVar, Final
from zlib import crc32

from ..extensions import is_compiled

if TYPE_CHECKING:
    from collections.abc import Mapping
    from random import Random


_TARGET: Final = 64  #: mean bucket size: small enough for one scan step, large enough for low overhead
_SPARSE: Final = 16  #: below this mean size, random keys are found by iteration
_PER_KEY: Final = 88  #: bytes of a key without its text, with its entry in a bucket's dict
_PER_VALUE: Final = 40
_HASHES: Final = 1 << 32
#: A practical upper bound of a bucket's size, relative to its expected size.
_ROOM: Final = 1.4
#: A bucket does not get this large by chance.
_CROWDED: Final = 512
#: A page can end at each of this many parts of a bucket, which the next bits of the hash name.
_PARTS: Final = 128
_REVERSED: Final = [int(f"{part:07b}"[::-1], 2) for part in range(_PARTS)]
#: What the cursors of this process have above their 32 bits while the hash is keyed.
MARK: Final = hash(b"cursor") & 0x7FFFF | 1


def _keyed_hash(key: bytes) -> int:
    return hash(key) >> 32 & _HASHES - 1


def _bytes_of(value: object) -> int:
    return 0 if value is True else _PER_VALUE + (len(value) if type(value) is bytes else 0)


class Buckets[V]:
    """A dict of bytes to values in many small dicts; the part of dict's interface that the keyspace and the values
    use."""

    __slots__ = ("_count", "_dicts", "_full", "_hash", "_level", "_low", "_size", "_split")

    crowded: ClassVar[float] = _CROWDED

    def __init__(self, items: Mapping[bytes, V] | Buckets[V]) -> None:
        """The buckets are those that adding the items one by one would give."""
        self._hash: Callable[[bytes], int] = crc32
        self._count = len(items)
        self._size = sum(len(key) + _bytes_of(value) for key, value in items.items())  #: of keys and values
        size = max(1, -(-self._count // _TARGET))
        self._level = size.bit_length() - 1
        self._low = (1 << self._level) - 1  #: the bits of a hash that name a bucket
        self._split = size - (1 << self._level)
        self._full = _TARGET * size  #: more keys than this, and a bucket is split
        self._spread(items.items())
        if max(map(len, self._dicts)) > self.crowded:
            self._scatter()

    def _spread(self, items: Iterable[tuple[bytes, V]]) -> None:
        self._dicts: list[dict[bytes, V]] = [{} for _ in range(self._full // _TARGET)]
        for key, value in items:
            self._bucket(key)[key] = value

    def _scatter(self) -> None:
        if self._hash is crc32:
            self._hash = _keyed_hash
            self._spread(list(self.items()))

    def _bucket(self, key: bytes) -> dict[bytes, V]:
        digest = self._hash(key)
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
        digest = self._hash(key)
        index = digest & self._low
        if index < self._split:
            index = digest & (self._low << 1 | 1)
        return self._dicts[index].get(key)

    def __setitem__(self, key: bytes, value: V) -> None:
        self.put(key, value)

    def put(self, key: bytes, value: V) -> bool:
        """Store a value; whether its key is new."""
        digest = self._hash(key)
        index = digest & self._low
        if index < self._split:
            index = digest & (self._low << 1 | 1)
        bucket = self._dicts[index]
        before = len(bucket)
        self._size += _bytes_of(value) + (-_bytes_of(bucket[key]) if key in bucket else len(key))
        bucket[key] = value
        if len(bucket) == before:
            return False
        self._count += 1
        if before >= self.crowded:
            self._scatter()
        if self._count > self._full:
            self._grow()
        return True

    def __delitem__(self, key: bytes) -> None:
        self._one_less(key, self._bucket(key).pop(key))

    def pop(self, key: bytes, default: V | None = None) -> V | None:
        """Remove and return, or ``default``."""
        bucket = self._bucket(key)
        if key in bucket:
            value = bucket.pop(key)
            self._one_less(key, value)
            return value
        return default

    def take_apart(self) -> Iterator[dict[bytes, V]]:
        """Release the buckets one by one, for incremental freeing. The mapping must not be used afterwards."""
        while self._dicts:
            yield self._dicts.pop()

    def _one_less(self, key: bytes, value: V) -> None:
        self._size -= len(key) + _bytes_of(value)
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
        moved = {key: value for key, value in old.items() if self._hash(key) & bit}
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
        if len(self._dicts) == 1:
            return
        if not self._split:
            self._level -= 1
            self._low >>= 1
            self._split = 1 << self._level
        self._split -= 1
        self._full -= _TARGET
        self._dicts[self._split].update(self._dicts.pop())

    def _bucket_at(self, cursor: int) -> tuple[int, int]:
        """The index of the bucket at a cursor, and how many bits name it."""
        bits = self._level + (cursor & self._low < self._split)
        return cursor & (1 << bits) - 1, bits

    def step(self, cursor: int) -> tuple[int, dict[bytes, V]]:
        """The bucket at ``cursor`` (0 to start) and the next cursor, 0 when the walk is over."""
        index, bits = self._bucket_at(cursor)
        return _next_cursor(index, bits), self._dicts[index]

    def page(self, cursor: int, count: int) -> tuple[int, dict[bytes, V]]:
        """The next cursor (0: the end), and the pairs from ``cursor`` (0: the start) on: ``count`` or a few more,
        unless they are the last."""
        mark = 0 if self._hash is crc32 else MARK
        cursor = cursor % _HASHES if cursor // _HASHES == mark else 0
        found: dict[bytes, V] = {}
        while True:
            index, bits = self._bucket_at(cursor)
            bucket, first, wanted = self._dicts[index], _REVERSED[(cursor >> bits) % _PARTS], count - len(found)
            parts = {key: _REVERSED[(self._hash(key) >> bits) % _PARTS] for key in bucket}
            ahead = sorted(part for part in parts.values() if part >= first)
            end = ahead[wanted - 1] + 1 if len(ahead) > wanted else _PARTS
            found.update((key, bucket[key]) for key, part in parts.items() if first <= part < end)
            cursor = index | _REVERSED[end] << bits if end < _PARTS else _next_cursor(index, bits)
            if not cursor or len(found) >= count:
                return cursor and cursor + mark * _HASHES, found

    def choose(self, rng: Random) -> bytes:
        """A random key, each about as likely, in O(1). The mapping must not be empty.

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
                return next(islice(bucket, place, None))
            if self._count < len(dicts) * _SPARSE:
                # The table is at its minimum size and nearly empty.
                return next(islice(self, int(random() * self._count), None))

    def memory(self, samples: int | None) -> int:
        """The approximate size in bytes, where the values are bytes, floats or True."""
        return _PER_KEY * self._count + self._size

    def check(self) -> None:
        """Assert the invariants."""
        assert self._count == sum(len(bucket) for bucket in self._dicts)
        assert len(self._dicts) == (1 << self._level) + self._split
        assert self._low == (1 << self._level) - 1
        assert self._full == _TARGET * len(self._dicts)
        for index, bucket in enumerate(self._dicts):
            bits = self._level + (1 if index < self._split or index >= 1 << self._level else 0)
            assert all(self._hash(key) & ((1 << bits) - 1) == index for key in bucket)


class KeyBuckets[V](Buckets[V]):
    """The keys of a large slot. Their hash never changes, because SCAN's cursor has no room for a mark."""

    __slots__ = ()

    crowded = inf


#: What holds the elements of a large hash, set or sorted set.
Elements = Buckets
if not TYPE_CHECKING and is_compiled(".compact_buckets", __package__):
    from .compact_buckets import CompactBuckets as Elements  # noqa: F401  # for the other modules


def _next_cursor(index: int, bits: int) -> int:
    """Add 1 to a number of ``bits`` bits in reversed order: set its highest zero and clear the ones above it."""
    zero = 1 << (~index & (1 << bits) - 1).bit_length() >> 1
    return zero and index & zero - 1 | zero
