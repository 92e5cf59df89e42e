"""Calls ``Value.rest`` of idle values, for the types of modules that have a smaller form.

An incremental walk visits the values of idle slots. Busy slots can have idle values too, so once a minute all are
visited. No walk starts if no command has run since the last one.
"""

from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Final

from ...keyspace.slots import key_slot
from ...keyspace.table import slots_with_objects
from ...module import Value
from ...state.faults import FAULTS, log_fault

if TYPE_CHECKING:
    from ...keyspace.database import Database
    from ..engine import Engine

#: Seconds after which a slot counts as idle.
IDLE: Final = 2
#: Seconds after which the values of busy slots are visited too.
BUSY: Final = 60
#: Keys examined between checks of the time budget. A value that is packed counts as PACKED keys.
PORTION: Final = 128
PACKED: Final = 16

_NEVER: Final = -1


class IdleValues:
    """The walks over all databases of an engine."""

    __slots__ = ("_engine", "_is_postponed", "_rested", "_seen", "_swept", "_walk", "_walked", "_young")

    def __init__(self, engine: Engine) -> None:
        self._engine = engine
        self._rested: dict[Database, dict[int, int]] = {}  #: by slot: its access time when it was packed
        self._seen = _NEVER  #: commands when the walk began
        self._swept = engine.time.now // 1000  #: when busy slots were last packed, in seconds
        self._walk: Iterator[None] | None = None
        self._walked = _NEVER  #: the second in which the last walk began; no slot becomes idle within a second
        self._young = False  #: whether the walk has passed slots that are not idle yet
        self._is_postponed = False  #: whether the next walk waits for the next second

    @property
    def is_unfinished(self) -> bool:
        """Whether a further walk could find values to pack."""
        return self._young or self._is_postponed

    def step(self, now: int, spent: Callable[[], bool]) -> bool:
        """Continue the walk, or start one if there may be work, until ``spent()``. ``now`` is in Unix
        milliseconds. True if the walk is not over."""
        if self._walk is None:
            commands = self._engine.statistics.stats.commands
            self._is_postponed = commands != self._seen and now // 1000 == self._walked
            if (commands == self._seen and not self._young) or now // 1000 == self._walked:
                return False
            if all(kind.rest is Value.rest for kind in self._engine.config.module_types.values()):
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
                        looked += PACKED if _rest(database, key, self._engine) else 1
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


def _rest(database: Database, key: bytes, engine: Engine) -> bool:
    """Let the value of a key take its smaller form. Returns whether it did."""
    slot = key_slot(key)
    value = database.values[slot].view(key)
    try:
        packed = isinstance(value, Value) and value.rest()
    except FAULTS as error:
        log_fault(engine.world.log, f"{type(value).__name__}.rest", error)
        return False
    if packed:
        database.values[slot].reweigh(key)
    return packed
