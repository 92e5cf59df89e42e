"""The table of a slot in plain Python. It documents the interface, and ``compact`` is tested against it."""

from collections.abc import Iterable, Iterator
from itertools import islice
from typing import TYPE_CHECKING, Any, Final

from ...values.buckets import Buckets, KeyBuckets
from .tally_pure import Tally, add_bytes, object_weight, weigh

if TYPE_CHECKING:
    from random import Random

type Value = Any

#: A table with more keys is split into buckets, which are scanned and resized one at a time.
LARGE_SLOT: Final = 1024
#: The most expired keys that ``due`` returns.
DUE_MAX: Final = 512
#: Stamps are clamped to 1..STAMP_MAX. 0 means that a key has none.
STAMP_MAX: Final = (1 << 39) - 1
#: Keys that ``take_apart`` frees in one step.
_FREED_AT_ONCE: Final = 64
#: Average bytes of a key without its text and its value, and of an expiry time, with their shares of the dicts.
_ENTRY: Final = 128
_EXPIRY: Final = 80
#: The values that cannot change.
_FIXED: Final = (bytes, int)
_DISOWNED: Final = Tally()


def key_weight(key: bytes, value: Value, expires: bool, samples: int | None) -> int:
    """The bytes that a table counts for a key. A collection that will be embedded counts as if it were."""
    return _ENTRY + len(key) + _EXPIRY * expires + object_weight(value, samples)


def slots_with_objects(tables: list[KeyTable], slots: list[int]) -> list[int]:
    """Those of the slots whose tables have ``objects``."""
    return [slot for slot in slots if tables[slot].objects]


def compact_slots(
    tables: list[KeyTable], slots: list[int], cursor: int, collections: list[Value]
) -> tuple[int, int, int]:
    """Let some blocks of these slots move, from a cursor (at first 0) in the last one on. Finished slots are removed,
    and the collections that own further blocks are appended. Returns the next cursor, and the numbers of keys that were
    examined and moved."""
    slots.clear()
    return 0, 0, 0


def seed_hash(seed: int) -> None:
    """Seed the hash function of tables created from now on, against hash flooding. Dicts are seeded by Python."""


class KeyTable:
    """The keys of a slot, in no particular order. Keys must not be added or removed during an iteration.

    A table may *embed* a small value: store its bytes instead of an object. ``get`` turns an embedded collection back
    into an object that can be changed in place. It appends the key to the tally's ``checked_out``, as ``put`` does for
    a collection that could be embedded, and the owner of that queue calls ``embed`` later.
    """

    __slots__ = ("_stamps", "_tally", "_times", "_values", "_weights")

    def __init__(self, tally: Tally) -> None:
        self._tally = tally
        self._weights: dict[bytes, int] | None = None  #: as recorded, of the values that can change
        self._values: dict[bytes, Value] | Buckets[Value] = {}
        self._times: dict[bytes, int] | None = None
        self._stamps: dict[bytes, int] | None = None

    # ---- values

    def __len__(self) -> int:
        return len(self._values)

    def __contains__(self, key: bytes) -> bool:
        return key in self._values

    def get(self, key: bytes) -> Value | None:
        """The value, which may be changed until its key is weighed again; or None."""
        value = self._values.get(key)
        if value is not None and type(value) not in _FIXED:
            self._weigh_later(key)
        return value

    def view(self, key: bytes) -> Value | None:
        """The value for reading only: it may be a copy."""
        return self._values.get(key)

    def outline(self, key: bytes) -> Value | None:
        """``view``, but a long value may be replaced by a short one of the same type and encoding."""
        return self._values.get(key)

    def put(self, key: bytes, value: Value) -> Value | None:
        """Store a value and return the ``outline`` of the old one. The expiry and the stamp stay."""
        values = self._values
        old = values.get(key)
        values[key] = value
        more = _ENTRY + len(key) if old is None else -self._take_weight(key, old)
        if type(value) in _FIXED:
            more += object_weight(value, None)
        else:
            self._weigh_later(key)
        add_bytes(self._tally, more)
        if type(values) is dict and len(values) > LARGE_SLOT:
            self._values = KeyBuckets(values)
        return old

    def pop(self, key: bytes) -> Value | None:
        """Remove a key with its expiry and stamp. Returns the ``outline`` of its value, or None."""
        if self._times:
            self.expire_at(key, None)
        if self._stamps:
            self._stamps.pop(key, None)
        value = self._values.pop(key, None)
        if value is not None:
            add_bytes(self._tally, -_ENTRY - len(key) - self._take_weight(key, value))
            if not self._values:
                self._values, self._stamps, self._weights = {}, None, None
        return value

    @property
    def objects(self) -> int:
        """The number of values that are not embedded."""
        return len(self._values)

    def embed(self, key: bytes) -> None:
        """Embed a small collection. One that is referenced elsewhere, and so may still be changed, is queued again."""

    # ---- memory

    def embedded_weight(self, key: bytes) -> int:
        """``key_weight`` if the value is embedded, without copying that; otherwise 0."""
        return 0

    def reweigh(self, key: bytes) -> None:
        """Record the weight of a key's value, if that is an object that can change."""
        value = self._values.get(key)
        if value is not None and type(value) not in _FIXED:
            weight = weigh(value)
            if self._weights is None:
                self._weights = {}
            add_bytes(self._tally, weight - self._weights.get(key, 0))
            self._weights[key] = weight

    def _weigh_later(self, key: bytes) -> None:
        tally = self._tally
        if key not in tally.unweighed:
            tally.unweighed.add(key)
            tally.accounting.waiting += 1

    def _take_weight(self, key: bytes, value: Value) -> int:
        if type(value) in _FIXED:
            return object_weight(value, None)
        return self._weights.pop(key, 0) if self._weights else 0

    def disown(self) -> None:
        """Stop counting, before the table is freed. See ``Tally.reset``."""
        self._tally = _DISOWNED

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
        add_bytes(self._tally, _EXPIRY * (len(times) - before))
        return len(times) - before

    def some_expiry(self) -> int | None:
        """The expiry time of an arbitrary key that has one."""
        return next(iter(self._times.values())) if self._times else None

    def earliest_expiry(self) -> int:
        """A time before which no key expires. The table must have a key with an expiry."""
        assert self._times
        return min(self._times.values()) if len(self._times) <= DUE_MAX else 0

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
        for numbers in (self._times, self._stamps, self._weights):
            while numbers:
                for _ in range(min(len(numbers), _FREED_AT_ONCE)):
                    numbers.popitem()
                yield 0, []

    def check(self) -> None:
        """Assert the invariants."""
        assert all(key in self._values for numbers in (self._times, self._stamps) for key in numbers or ())
