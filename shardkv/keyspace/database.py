"""One numbered database: its keys with their expiry times, and what must follow when they change.

A string is ``bytes``, ``int`` or ``bytearray``. Any other value is an object of ``shardkv.values`` or of a module.
"""

from typing import TYPE_CHECKING, Final

from ..extensions import SharedField
from ..values.deadlines import Deadlines
from ..values.streams import StreamValue
from ..values.timed import TimedCollection
from .blessings import Blessings
from .extended_values import EXTENDED_TYPES, REVISIT_MS, is_extended
from .feed import ChangeFeed
from .key_usage import LFU_START, Frequency, Recency
from .lazy_free import LONG, Freeing
from .size_estimate import STRINGS
from .slot_tables import NO_SLOTS, UNMAPPED_MOST, SlotTables
from .slots import SLOT_COUNT, key_slot
from .table import Accounting, KeyTable
from .table import Value as Value

if TYPE_CHECKING:
    from collections.abc import Callable

#: A flush replaces up to this many tables one by one, and otherwise the whole list.
FEW_SLOTS: Final = SLOT_COUNT // 8
#: Small collections that may stay objects, so that commands in Python do not copy the same ones again and again.
CHECKED_OUT_MAX: Final = 16
_REVISITED_PER_STEP: Final = 64


class Database(SlotTables):
    """The keys of one database. Times are Unix milliseconds."""

    __slots__ = (
        "blessed",
        "clock",
        "dirty",
        "expiring",
        "extended",
        "feed",
        "freeing",
        "hash_times",
        "in_transit",
        "index",
        "now",
        "observed",
        "requests",
        "served",
    )

    def __init__(
        self, index: int, served: bytearray, hidden: dict[int, None] | None = None, *, sparse: bool = False
    ) -> None:
        """``sparse``: see ``sparse_slots``."""
        super().__init__({} if hidden is None else hidden, sparse=sparse)
        self.index: SharedField[int] = index
        #: by slot: 1 if a plain request is answered here; shared by all databases
        self.served: SharedField[bytearray] = served
        self.expiring: SharedField[int] = 0  #: the number of keys with an expiry
        self.now: SharedField[int] = 0  #: keys expire before this: the batch's time, or 0 if another node decides
        self.clock: SharedField[int] = 0  #: the batch's time in seconds
        self.dirty: SharedField[int] = 0
        self.requests: SharedField[int] = 0  #: those on the fast path since ``Databases.note_use``
        #: hashes and sets with expiring fields or members, each with a time no later than the first
        self.hash_times = Deadlines()
        self.blessed: SharedField[Blessings] = Blessings()
        self.extended = Deadlines()  #: see ``extended_values``; each key with the time of its next visit
        self.freeing = Freeing(self.accounting)
        self.feed = ChangeFeed()  #: an engine replaces it with the one that all its databases share
        self.in_transit: set[int] = set()  #: likewise; see ``Databases.in_transit``
        self.observed = False  #: a client watches, waits for, caches or subscribes to keys

    # ---- memory

    @property
    def accounting(self) -> Accounting:
        """The count that its memory is part of: that of the engine, once it belongs to one."""
        return self.tally.accounting

    def settle(self) -> None:
        """Weigh the objects that may have changed. Call it when no command is about to change one."""
        if self.tally.unweighed:
            for key in self.tally.take_unweighed():
                self.values[key_slot(key)].reweigh(key)

    def weigh_now(self) -> None:
        """Like ``settle``, but a command may be running: the objects will be weighed again after it."""
        for key in list(self.tally.unweighed):
            self.values[key_slot(key)].reweigh(key)

    def note_peak(self, table: KeyTable, key: bytes) -> None:
        """Weigh a changed object that is about to leave its key."""
        table.reweigh(key)
        self.accounting.note_peak()

    @property
    def schedule_bytes(self) -> int:
        """The memory of ``hash_times``, ``extended`` and ``blessed``."""
        return self.blessed.memory + sum(schedule.memory() for schedule in (self.hash_times, self.extended) if schedule)

    # ---- single keys

    def get(self, key: bytes) -> Value | None:
        """The value, whether expired or not, or None."""
        return self.values[key_slot(key)].get(key)

    def view(self, key: bytes) -> Value | None:
        """Like ``get``, for reading only. An embedded collection stays embedded."""
        return self.values[key_slot(key)].view(key)

    def check_in(self, count: int) -> None:
        """Embed the small collections that have been objects the longest, up to ``count`` of them."""
        keys = self.checked_out
        for _ in range(min(count, len(keys))):
            key = keys.popleft()
            self.values[key_slot(key)].embed(key)

    def expired(self, key: bytes, slot: int) -> bool:
        """Whether the key has an expiry time that has passed."""
        at = self.values[slot].expiry(key)
        return at is not None and at < self.now

    def is_in_transit(self, key: bytes) -> bool:
        """Whether a key's slot is among those ``in_transit``."""
        return key_slot(key) in self.in_transit

    def put(self, key: bytes, value: Value) -> bool:
        """Store a value, and keep the expiry and the record of its use. True if the key is new."""
        slot = key_slot(key)
        table = self.values[slot]
        if key in self.tally.unweighed:
            self.note_peak(table, key)
        old = table.put(key, value)
        if old is None:
            self.grown(slot, len(table))
        elif type(old) not in STRINGS and old is not value:
            self.unschedule(key, old)
        self.settle()
        if self.usage is not None and old is None:
            self.usage.new(slot, key)
        return old is None

    def remove(self, key: bytes) -> Value | None:
        """Remove a key. Returns the ``outline`` of its value, or None."""
        slot = key_slot(key)
        table = self.values[slot]
        if key in self.tally.unweighed:
            self.note_peak(table, key)
        expiring = table.expiring
        value = table.pop(key)
        if value is None:
            return None
        self.size -= 1
        if self.blessed.by_slot:
            self.blessed.discard(key)
        if self.feed.prefixes:
            self.feed.changed(self.index, key)
        if not table:
            self.emptied((slot,))
        if expiring != table.expiring:
            self.expiring -= 1
        if type(value) not in STRINGS:
            self.unschedule(key, value)
        return value

    def unschedule(self, key: bytes, value: Value) -> None:
        """A value has left its key."""
        if isinstance(value, TimedCollection):
            if value.timed:
                self.hash_times.drop(key)
        elif type(value) in EXTENDED_TYPES:
            self.extended.drop(key)

    def discard(self, key: bytes) -> bool:
        """Delete a key; a large value is freed in the background. False if there was none."""
        value = self.remove(key)
        if value is None:
            return False
        if type(value) not in STRINGS or (type(value) is bytes and len(value) > LONG):
            self.freeing.give(value, self.weigh_now)
        return True

    def expiry(self, key: bytes) -> int | None:
        """The expiry time, or None."""
        return self.values[key_slot(key)].expiry(key)

    def expire_at(self, key: bytes, at: int | None) -> None:
        """Set or (None) clear the expiry time of a key that exists."""
        slot = key_slot(key)
        if change := self.values[slot].expire_at(key, at):
            if self._volatile is not NO_SLOTS:
                self._volatile[slot] = 1
            self.expiring += change

    def note_fields(self, key: bytes, first: int) -> None:
        """Schedule active expiry for a hash or set whose first field or member expires at ``first``."""
        known = self.hash_times.get(key)
        if known is None or first < known:
            self.hash_times.set(key, first)

    def note_extended(self, key: bytes) -> None:
        """List a key if its value needs a recent RDB version."""
        if self.extended.get(key) is None and is_extended(self.view(key)):
            self.extended.set(key, self.clock * 1000)

    def revisit_extended(self, now: int) -> bool:
        """Visit some listed keys that are due: unlist stale ones, expire idempotent IDs. True if there may be more."""
        keys = self.extended.due(now, _REVISITED_PER_STEP)
        for key in keys:
            value = self.view(key)
            if is_extended(value):
                self.extended.set(key, now + REVISIT_MS)
            if type(value) is StreamValue and value.producers is not None and value.producers.tracked:
                value.producers.expire(now)
                self.values[key_slot(key)].reweigh(key)
        return len(keys) == _REVISITED_PER_STEP

    # ---- LRU and LFU

    def idle_seconds(self, key: bytes, now: int) -> int:
        """A key's idle time at ``now`` (Unix seconds). A key without a stamp has that of its slot."""
        slot, usage = key_slot(key), self.usage
        idle = usage.idle_seconds(slot, key) if isinstance(usage, Recency) else None
        return max(0, now - self.access[slot]) if idle is None else idle

    def frequency(self, key: bytes) -> int:
        """A key's LFU counter."""
        usage = self.usage
        return usage.count(key_slot(key), key) if isinstance(usage, Frequency) else LFU_START

    def stamp_write(self, key: bytes) -> None:
        """Count a change as a use of the key, if its lookup has not counted."""
        if self.usage is not None and not self.usage.counts_reads and key in self.values[slot := key_slot(key)]:
            self.usage.used(slot, key)

    def mark(self, key: bytes, now: int, idle: int | None, frequency: int | None) -> None:
        """Set a key's LFU counter under an LFU policy, otherwise its idle time (all in seconds). None: unknown."""
        slot, usage = key_slot(key), self.usage
        if isinstance(usage, Frequency):
            if frequency is not None:
                usage.set_count(slot, key, frequency)
        elif idle is not None:
            self.access[slot] = max(0, now - idle)
            if isinstance(usage, Recency):
                usage.set_idle(slot, key, idle)

    # ---- all keys

    def clear(self) -> None:
        """Remove all keys. They are freed in the background."""
        self.weigh_now()
        for slot in self.live:
            self.values[slot].disown()
        size = self.tally.used + self.tally.table_bytes
        self.tally.reset()
        if len(self.live) <= FEW_SLOTS or not self.is_dense:
            tables = self.values
            self.freeing.give_all([tables[slot] for slot in self.live], self.size, size)
            for slot in self.live:
                tables[slot] = KeyTable(self.tally)
        else:
            self.freeing.give_all(self.values, self.size, size)
            self._set_tables(self._new_tables())
        self.size = self.expiring = self.filled = 0
        self.live = []
        self._release_maps()
        self.hash_times = Deadlines()
        self.extended = Deadlines()
        self.blessed = Blessings()
        self.track_usage(self.usage)

    def take_over(self, other: Database) -> None:
        """Replace all keys by those of another database, which must not be used any more."""
        self.clear()
        other.settle()
        other.tally.join(self.accounting)
        for name in ("tally", "values", "access", "size", "filled", "live", "place", "_occupied", "checked_out"):
            setattr(self, name, getattr(other, name))
        self.expiring, self._volatile = other.expiring, other._volatile
        self.hash_times, self.extended = other.hash_times, other.extended
        self.blessed = other.blessed
        if type(self.usage) is type(other.usage):
            self.usage = other.usage
        else:
            self.track_usage(self.usage)

    def merge(self, other: Database) -> None:
        """Add the keys of another database, which must not be used any more. They replace keys of the same name."""
        for key, value in other.items():
            self.discard(key)
            self.put(key, value)
            self.check_in(2)
            self.expire_at(key, other.expiry(key))
            first = other.hash_times.get(key)
            if first is not None:
                self.note_fields(key, first)
        for key in other.blessed:
            self.blessed.add(key)
        for key in other.extended:
            self.note_extended(key)
        for slot in other.live:
            self.access[slot] = max(self.access[slot], other.access[slot])

    def check(self) -> None:
        """Assert the invariants."""
        assert sorted(self.live) == [slot for slot, table in enumerate(self.values) if table]
        assert all(isinstance(self.view(key), TimedCollection) for key in self.hash_times)
        assert all(self.view(key) is not None for key in self.blessed)
        assert all(type(self.view(key)) in EXTENDED_TYPES for key in self.extended)
        occupied, volatile = self.occupied, self.volatile
        assert occupied.count(1) == len(self.live)
        assert self.has_maps or len(self.live) <= UNMAPPED_MOST
        assert 1 not in NO_SLOTS
        assert self.size == sum(len(self.values[slot]) for slot in self.live)
        assert self.expiring == sum(self.values[slot].expiring for slot in self.live)
        for place, slot in enumerate(self.live):
            table = self.values[slot]
            table.check()
            assert not self.has_maps or self.place[slot] == place
            assert occupied[slot]
            assert volatile[slot] or not table.expiring
            assert all(key_slot(key) == slot for key in table)


def glob_keys(database: Database, matches: Callable[[bytes], bool]) -> list[bytes]:
    """All live keys that match, in slot order (KEYS)."""
    found: list[bytes] = []
    cursor = 0
    while True:
        cursor, keys = database.scan(cursor, 1024)
        found += filter(matches, keys)
        if not cursor:
            return [key for key in found if not database.expired(key, key_slot(key))] if database.expiring else found
