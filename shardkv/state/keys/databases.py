"""The numbered databases of a node."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from ...errors import ReplyError
from ...keyspace.database import Database
from ...keyspace.feed import ChangeFeed
from ...keyspace.slot_tables import DENSE_BYTES
from ...keyspace.table import Accounting
from ..batch_time import BatchTime
from ..sharding.sharding import Sharding

#: Databases are dense while that takes at most this share (1/n) of ``maxmemory``.
_DENSE_SHARE: Final = 16
#: Beyond that a database is dense if so many slots hold keys that it is the smaller layout; with half as many it stays.
_MANY_SLOTS: Final = 6000
#: The unused tables that a sparse database may always keep.
_UNUSED_TABLES: Final = 32


class Databases(list[Database | None]):
    """The databases by number; None for one that has not been used yet.

    The first is dense unless ``sparse``. The others begin sparse, and ``adapt_layouts`` follows their use.
    """

    __slots__ = ("_sharding", "_sparse", "_time", "accounting", "feed", "in_transit", "observed", "on_open", "opened")

    def __init__(self, time: BatchTime, sharding: Sharding, count: int, *, sparse: bool) -> None:
        super().__init__([None] * count)
        self._time = time
        self._sharding = sharding
        self.observed = False  #: changes of keys must be reported; see ``Interests``
        self.opened = time.databases  #: those that have been used
        self.on_open: list[Callable[[Database], None]] = []
        self.feed = ChangeFeed()  #: changed keys, for the services of modules
        #: Slots that eviction and active expiry leave alone. A migration's target must keep a key for the writes that
        #: still follow, and its source must come to an end while writes are paused.
        self.in_transit: set[int] = set()
        self.accounting = Accounting()
        self._sparse = sparse

    def open(self, index: int) -> Database:
        """The database with this number, made when it is first used. Raises ReplyError out of range."""
        if not 0 <= index < len(self):
            raise ReplyError("ERR DB index is out of range")
        database = self[index]
        if database is None:
            sparse = self._sparse or index > 0
            database = self[index] = Database(index, self._sharding.served, self._sharding.hidden, sparse=sparse)
            database.observed = self.observed
            database.feed, database.in_transit = self.feed, self.in_transit
            database.tally.join(self.accounting)
            database.freeing.accounting = self.accounting
            self.opened.append(database)
            for listener in self.on_open:
                listener(database)
        database.now = self._time.horizon
        database.clock = self._time.now // 1000
        return database

    def make_dense(self) -> None:
        """Give the first database the layout that is fastest for the fast path."""
        self._sparse = False
        self.open(0).make_dense()

    def adapt_layouts(self, maxmemory: int) -> bool:
        """Make a database dense that has keys, if there is room, or free what an empty one holds. Changes at most one
        and returns whether it did. Call it between requests, and not while data are loading."""
        in_use = sum(1 for database in self.opened if database.size)
        has_room = not maxmemory or in_use * DENSE_BYTES * _DENSE_SHARE <= maxmemory
        for database in self.opened:
            slots, is_dense = len(database.live), database.is_dense
            if database.index == 0 or (slots and has_room) or slots > _MANY_SLOTS // (2 if is_dense else 1):
                if not is_dense:
                    database.make_dense()
                    return True
            elif is_dense or len(database.values) > 2 * slots + _UNUSED_TABLES or database.has_unused_maps:
                database.make_sparse()
                return True
        return False

    def observe(self, observed: bool) -> None:
        """Set whether changes of keys must be reported."""
        if observed != self.observed:
            self.observed = observed
            for database in self.opened:
                database.observed = observed

    def settle(self) -> None:
        """See ``Database.settle``."""
        for database in self.opened:
            database.settle()

    def free(self, spent: Callable[[], bool], *, report_faults: bool = True) -> bool:
        """Free deleted large values until ``spent()``. Returns whether more are left. With ``report_faults`` it raises
        what the code of a module's value has raised earlier."""
        more = False
        for database in self.opened:
            if database.freeing and (report_faults or not database.freeing.faults):
                more = database.freeing.step(spent) or more
        return more

    @property
    def unfreed(self) -> int:
        """The bytes of the deleted values that wait for ``free``."""
        return sum(database.freeing.bytes for database in self.opened)

    def holds(self, slot: int) -> bool:
        """Whether there are keys of a slot in any database."""
        return any(database.occupied[slot] for database in self.opened)

    @property
    def changes(self) -> int:
        """How many changes were made since the start."""
        return sum(database.dirty for database in self.opened)
