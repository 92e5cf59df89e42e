"""Loads RDB files into databases."""

import weakref
from collections.abc import Callable, Iterable
from functools import partial
from typing import TYPE_CHECKING, Final

from ...config.redaction import redact
from ...extensions import is_compiled
from ...keyspace.database import CHECKED_OUT_MAX
from ...keyspace.extended_values import EXTENDED_TYPES
from ...keyspace.slots import key_slot
from ...values.corruption import DamagedValue, Malformed
from ...values.streams import StreamValue
from ...values.timed import TimedCollection
from . import opcodes
from .events import Aux, BlessedKey, Ended, Event, Library, ModuleAux, Opened, Repaired, Select, Write
from .faults import RdbFault, missing_database
from .reader import RdbReader

if is_compiled(".key_loader", __package__):
    from .key_loader import load_keys
else:
    load_keys = None  # type: ignore[assignment]  # then the reader reads every key

if TYPE_CHECKING:
    from ...config import Config
    from ...keyspace.database import Database

#: Receives a key's LRU/LFU data: database, key, seconds idle, access frequency.
type Mark = Callable[[Database, bytes, int | None, int | None], None]

_FOREVER: Final = 1 << 63
#: The most repaired keys that are reported individually.
_REPAIRS_TOLD: Final = 100


class RdbLoader:
    """Loads a file into empty databases. ``now``: Unix milliseconds.

    ``database`` returns a database by number or raises LookupError. Expired keys are skipped unless ``keep_expired``
    (on a replica, the primary expires keys). Their names are recorded up to ``remembered_max`` bytes. Raises RdbFault;
    the caller must drop what was loaded before it. Inconsistent values are repaired and listed in ``repairs``.
    ``run_write`` runs a command of a Valkey file in the database of that number, or raises Malformed.
    """

    def __init__(
        self,
        config: Config,
        database: Callable[[int], Database],
        now: int,
        *,
        keep_expired: bool = False,
        keep_importing: bool = False,
        size: int | None = None,
        remembered_max: int = 0,
        run_write: Callable[[int, list[bytes]], None] | None = None,
    ) -> None:
        self._config = config
        # A node does not collect old cycles, so the reader must not keep its owner alive.
        take = None if load_keys is None else partial(RdbLoader._take, weakref.proxy(self))
        self.reader = RdbReader(config, size, keep=config.rdbchecksum, take=take, keep_importing=keep_importing)
        self.reader.gives_writes = run_write is not None
        self._run_write = run_write
        self._database = database
        self._current: Database | None = None
        self._filled: list[Database] = []
        self._now = now
        self._keep_expired = keep_expired
        self.keys = 0  #: loaded
        self.expired = 0  #: left out
        self.left_out: list[tuple[int, bytes]] = []  #: the expired keys by database; empty if there are too many
        self._room = remembered_max
        self.remarks: dict[bytes, bytes] = {}
        self.libraries: list[bytes] = []  #: sources of functions
        self.module_data: list[ModuleAux] = []
        self.repairs: list[str] = []  #: one line for each of the first repaired keys
        self.repaired = 0  #: the total number of repaired keys
        self.opened: Opened | None = None
        self.checked = False  #: the file had a valid checksum

    @property
    def offset(self) -> int:
        """Bytes read so far."""
        return self.reader.offset

    @property
    def done(self) -> bool:
        """Whether the end of the file was reached."""
        return self.reader.done

    def feed(self, chunk: bytes) -> None:
        """Load what a chunk holds."""
        self._load(self.reader.feed(chunk))

    def finish(self) -> None:
        """No more chunks will come. Raises RdbFault if the file has not ended."""
        self._load(self.reader.finish())

    def _take(self, data: bytes, at: int) -> int:
        """Load the following keys up to one that needs special handling. Returns the position after them."""
        if self._current is None:
            return at
        before = -_FOREVER if self._keep_expired else self._now
        stamp = self._stamp(self._current)
        at, keys = load_keys(data, at, self._current, self._config, before, stamp, self._mark, self.reader.keeps)
        self.keys += keys
        return at

    def _stamp(self, database: Database) -> int:
        """The stamp of a key of which the file does not say when or how often it was used."""
        return 0 if database.usage is None else database.usage.stamp_at(self._now)

    def _load(self, events: Iterable[Event]) -> None:
        """Insert keys. The bookkeeping is inlined for the most common case: a slot that is neither empty nor the
        largest."""
        now = self._now
        database: Database | None = None
        accounted = 0
        for event in events:
            try:
                key, value, expires_at, idle, frequency = event  # type: ignore[misc]  # as most do
            except TypeError:
                self._count_keys(accounted)
                accounted = 0
                self._learn(event)
                database = None
                continue
            if expires_at is not None and expires_at < now and not self._keep_expired:
                self._leave_out(key)
                continue
            if database is None:
                database = self._begin_database()
                values = database.values
                usual = database.filled
                stamp = self._stamp(database)
            slot = key_slot(key)
            held = values[slot]
            before = len(held)
            old = held.put(key, value)
            held.set_stamp(key, stamp)
            after = len(held)
            if before and before < after <= usual:
                accounted += 1
            elif before == after:
                self._repair(key, "duplicate key, the later value is used")
                database.expire_at(key, None)
                database.unschedule(key, old)
            else:
                self.keys += 1
                database.grown(slot, after)
                usual = database.filled
            if expires_at is not None:
                database.expire_at(key, expires_at)
            if idle is not None or frequency is not None:
                self._mark(database, key, idle, frequency)
            if type(event) is BlessedKey:
                database.blessed.add(key)
            if isinstance(value, TimedCollection) and (first := value.next_expiry) is not None:
                database.hash_times.set(key, first)
            elif type(value) in EXTENDED_TYPES:
                database.note_extended(key)
            if len(database.checked_out) > CHECKED_OUT_MAX:
                database.check_in(2)
            database.settle()
        self._count_keys(accounted)

    def _repair(self, key: bytes, reason: str) -> None:
        self.repaired += 1
        if len(self.repairs) < _REPAIRS_TOLD:
            index = self._begin_database().index
            shown = redact(self._config, key[:64].decode("utf-8", "backslashreplace"))
            self.repairs.append(f"the key '{shown}' in database {index} was repaired: {reason}")

    def _leave_out(self, key: bytes) -> None:
        self.expired += 1
        self._room -= len(key)
        if self._room >= 0:
            self.left_out.append((self._begin_database().index, key))
        else:
            self.left_out.clear()

    def _begin_database(self) -> Database:
        """The database that keys go to: the first one, if none was named."""
        if self._current is None:
            self._current = self._database(0)
            self._filled.append(self._current)
        return self._current

    def _mark(self, database: Database, key: bytes, idle: int | None, frequency: int | None) -> None:
        """Apply a key's LRU/LFU data. A slot's access time is the latest of its keys'."""
        slot, clock = key_slot(key), self._now // 1000
        before = database.access[slot]
        database.mark(key, clock, idle, frequency)
        database.access[slot] = max(before, database.access[slot])

    def _default_access_times(self) -> None:
        """Set the access time to now where the file gave none."""
        clock = self._now // 1000
        for database in self._filled:
            access = database.access
            for slot in database.live:
                access[slot] = access[slot] or clock

    def _count_keys(self, count: int) -> None:
        """Count the keys added to the current database."""
        if self._current is not None:
            self._current.size += count
        self.keys += count

    def _unfold(self) -> None:
        """Decode the nodes of all streams, because the file has no checksum."""
        try:
            for database in self._filled:
                for held in database.values:
                    for _, value in held.items():
                        if type(value) is StreamValue:
                            value.unfold()
        except DamagedValue as damaged:
            raise RdbFault(self.reader.offset, damaged.text.removeprefix("ERR ")) from None

    def _apply(self, words: list[bytes]) -> None:
        assert self._run_write is not None
        index = self._begin_database().index
        try:
            self._run_write(index, words)
        except Malformed as malformed:
            raise RdbFault(self.reader.offset, str(malformed)) from None
        if self._database(index) is not self._current:  # after SWAPDB
            self._learn(Select(index))

    def _learn(self, event: Event) -> None:
        match event:
            case Select(index):
                try:
                    self._current = self._database(index)
                except LookupError:
                    raise RdbFault(self.reader.offset, missing_database(self._config, index)) from None
                self._filled.append(self._current)
            case Aux(name, text):
                self.remarks[name] = text
            case ModuleAux():
                self.module_data.append(event)
            case Library(code):
                self.libraries.append(code)
            case Repaired(key, reason):
                self._repair(key, reason)
            case Opened():
                self.opened = event
                if self._run_write is not None and event.version == opcodes.VERSION_VALKEY_READ:
                    self._keep_expired = True  # A later write may need the key, or extend its life.
            case Write(words):
                self._apply(words)
            case Ended(checked):
                self.checked = checked
                self._default_access_times()
                if not checked and self.reader.keeps:
                    self._unfold()
            case _:
                pass  # size hints: the tables grow on demand
