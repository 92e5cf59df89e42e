"""Packs idle collections into their smallest form, and embeds small hashes in the key table.

An incremental walk packs the collections of idle slots. Busy slots can have idle collections too, so once a minute all
are packed, and those in use are unpacked again. No walk starts if no command has run since everything was packed.

A new collection is packed right after it is created: data that arrives element by element would otherwise fragment the
heap.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final

from ..keyspace.slots import key_slot
from ..keyspace.table import embedded_size, slots_with_objects
from ..module import Value
from ..state.faults import FAULTS, log_fault
from ..values.corruption import DamagedValue
from ..values.hashes import HashValue
from ..values.lists import ListValue
from ..values.sets import SetValue
from ..values.zsets import ZSetValue

if TYPE_CHECKING:
    from ..keyspace.database import Database
    from .engine import Engine

#: Seconds after which a slot counts as idle.
IDLE: Final = 2
#: Seconds after which collections of busy slots are packed too.
BUSY: Final = 60
#: Keys examined between checks of the time budget. A key that is packed counts as PACKED keys.
PORTION: Final = 128
PACKED: Final = 16
#: New collections that may wait for the next timed step. Older ones are packed as soon as possible.
QUEUED_MAX: Final = 32

_PACKABLE: Final = frozenset({HashValue, ListValue, SetValue, ZSetValue})
_NEVER: Final = -1


class NewCollections:
    """Packs new collections."""

    __slots__ = ("_engine", "_grown")

    def __init__(self, engine: Engine) -> None:
        self._engine = engine
        self._grown: dict[Database, int] = {}  #: the length of the packing queue after the last step

    def step(self, spent: Callable[[], bool]) -> bool:
        """Pack the collections queued before the last step, until ``spent()``. Called ten times a second. True if
        there are more."""
        more = False
        for database in list(self._engine.keys.databases.opened):
            grown = self._pack_oldest(database, self._grown.get(database, 0), spent)
            more = more or bool(grown)
            self._grown[database] = grown or len(database.to_pack)
        return more

    @property
    def overflowing(self) -> bool:
        """Whether collections are created faster than timed steps pack them."""
        return any(len(database.to_pack) > QUEUED_MAX for database in self._engine.keys.databases.opened)

    def pack_overflow(self, spent: Callable[[], bool]) -> None:
        """Pack all but the newest collections, until ``spent()``. During a bulk load this keeps the heap from growing
        by megabytes of unpacked collections, which Python would not return to the system."""
        for database in list(self._engine.keys.databases.opened):
            self._pack_oldest(database, max(0, len(database.to_pack) - QUEUED_MAX), spent)
            self._grown[database] = 0

    def _pack_oldest(self, database: Database, count: int, spent: Callable[[], bool]) -> int:
        """Pack up to ``count`` queued collections. Returns how many of them are left."""
        to_pack = database.to_pack
        count = min(count, len(to_pack))
        while count and not spent():
            for _ in range(min(count, PACKED)):
                count -= 1
                _pack(database, to_pack.popleft(), self._engine)
        return count


class IdlePacking:
    """The walks over all databases of an engine."""

    __slots__ = ("_engine", "_rested", "_seen", "_swept", "_walk", "_walked", "_young")

    def __init__(self, engine: Engine) -> None:
        self._engine = engine
        self._rested: dict[Database, dict[int, int]] = {}  #: by slot: its access time when it was packed
        self._seen = _NEVER  #: commands when the walk began
        self._swept = engine.time.now // 1000  #: when busy slots were last packed, in seconds
        self._walk: Iterator[None] | None = None
        self._walked = _NEVER  #: the second in which the last walk began; no slot becomes idle within a second
        self._young = False  #: whether the walk has passed slots that are not idle yet

    def step(self, now: int, spent: Callable[[], bool]) -> bool:
        """Continue the walk, or start one if there may be work, until ``spent()``. ``now`` is in Unix
        milliseconds. True if the walk is not over."""
        if self._walk is None:
            commands = self._engine.statistics.stats.commands
            if (commands == self._seen and not self._young) or now // 1000 == self._walked:
                return False
            self._seen, self._young, self._walked = commands, False, now // 1000
            self._walk = self._walk_once(now // 1000)
        for _ in self._walk:
            if spent():
                return True
        self._walk = None
        return False

    def _walk_once(self, clock: int) -> Iterator[None]:
        sweep = clock - self._swept >= BUSY
        if sweep:
            self._swept = clock
        looked = 0
        for database in list(self._engine.keys.databases.opened):
            rested = self._rested.setdefault(database, {})
            for slot in slots_with_objects(database.values, database.live):
                used = database.access[slot]
                if used == rested.get(slot):
                    continue
                if used <= clock - IDLE:
                    rested[slot] = used
                else:
                    self._young = True
                    if not sweep:
                        continue
                for keys in _object_keys(database, slot):
                    for key in keys:
                        looked += PACKED if _pack(database, key, self._engine) else 1
                        if looked >= PORTION:
                            looked = 0
                            yield
                    if not keys:
                        yield  # a large slot may have many such buckets


def _object_keys(database: Database, slot: int) -> Iterator[list[bytes]]:
    """The keys of a slot whose values are objects, by bucket. The slot may change in between."""
    cursor = 0
    while True:
        keys: list[bytes] = []
        cursor = database.values[slot].scan_objects(cursor, keys)
        yield keys
        if not cursor:
            return


def _pack(database: Database, key: bytes, engine: Engine) -> bool:
    """Pack the value of a key, and embed it in the table if it fits. Returns whether there was work to do."""
    slot = key_slot(key)
    value = database.values[slot].view(key)
    if type(value) is bytes or value is None:
        return False
    packed = _rest(value, engine)
    embeds = embedded_size(value) > 0
    if embeds:
        with suppress(DamagedValue):  # the next command that reads it reports that
            value.unfold()  # the lane does not read listpacks
    if (packed or embeds) and database.accounting is not None and database.accounting.has_counted(database, slot):
        database.accounting.reweigh(value)
    if embeds:
        del value  # the table must hold the only reference
        database.values[slot].embed(key)
    return packed or embeds


def _rest(value: Any, engine: Engine) -> bool:
    """Pack a value if its type can be packed. Returns whether its form has changed."""
    if type(value) in _PACKABLE:
        return bool(value.rest())
    try:
        return isinstance(value, Value) and value.rest()
    except FAULTS as error:
        log_fault(engine.world.log, f"{type(value).__name__}.rest", error)
        return False
