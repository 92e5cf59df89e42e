"""The numbered databases of a node."""

from __future__ import annotations

from collections.abc import Callable

from ...errors import ReplyError
from ...keyspace.database import Database
from ...keyspace.feed import ChangeFeed
from ..batch_time import BatchTime
from ..sharding.sharding import Sharding


class Databases(list[Database | None]):
    """The databases by number; None for one that has not been used yet."""

    __slots__ = ("_sharding", "_sparse", "_time", "attended", "feed", "on_open", "opened")

    def __init__(self, time: BatchTime, sharding: Sharding, count: int, *, sparse: bool) -> None:
        super().__init__([None] * count)
        self._time = time
        self._sharding = sharding
        self.attended = False  #: changes of keys must be reported; see ``Interests``
        self.opened = time.databases  #: those that have been used
        self.on_open: list[Callable[[Database], None]] = []
        self.feed = ChangeFeed()  #: changed keys, for the services of modules
        self._sparse = sparse

    def open(self, index: int) -> Database:
        """The database with this number, made when it is first used. Raises ReplyError out of range."""
        if not 0 <= index < len(self):
            raise ReplyError("ERR DB index is out of range")
        database = self[index]
        if database is None:
            database = self[index] = Database(index, self._sharding.served, self._sharding.hidden, sparse=self._sparse)
            database.attended = self.attended
            database.feed = self.feed
            self.opened.append(database)
            for listener in self.on_open:
                listener(database)
        database.now = self._time.horizon
        database.clock = self._time.now // 1000
        return database

    def make_dense(self) -> None:
        """Give all databases, including those opened later, the layout that the lane reads."""
        self._sparse = False
        for database in self.opened:
            database.make_dense()

    def attend(self, attended: bool) -> None:
        """Set whether changes of keys must be reported."""
        if attended != self.attended:
            self.attended = attended
            for database in self.opened:
                database.attended = attended

    def free(self, spent: Callable[[], bool]) -> bool:
        """Free deleted large values until ``spent()``. Returns whether more are left."""
        more = False
        for database in self.opened:
            if database.freeing:
                more = database.freeing.step(spent) or more
        return more

    def holds(self, slot: int) -> bool:
        """Whether there are keys of a slot in any database."""
        return any(database.values[slot] for database in self.opened)

    @property
    def changes(self) -> int:
        """How many changes were made since the start."""
        return sum(database.dirty for database in self.opened)
