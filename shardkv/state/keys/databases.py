"""The numbered databases of a node."""

from collections.abc import Callable
from itertools import islice
from math import inf
from typing import Final

from ...errors import ReplyError
from ...keyspace.database import Database
from ...keyspace.feed import ChangeFeed
from ...keyspace.slot_tables import DENSE_BYTES
from ...keyspace.table import Accounting
from ..batch_time import BatchTime
from ..sharding.sharding import Sharding

#: A database is dense if so many slots hold keys that it is the smaller layout; with half as many it stays.
_MANY_SLOTS: Final = 6000
#: It is also dense, which is a little faster, while it is busy: for so many seconds after it has had so many requests
#: in a second.
BUSY_SECONDS: Final = 10.0
_BUSY_REQUESTS: Final = 500
#: That holds for at most so many databases, and only if all that are in use would fit into this share (1/n) of
#: ``maxmemory``, so that reads cannot fill a small node.
_BUSY_MOST: Final = 16
_BUSY_SHARE: Final = 16
#: The unused tables that a sparse database may always keep.
_UNUSED_TABLES: Final = 32


class Databases(list[Database | None]):
    """The databases by number; None for one that has not been used yet.

    The first is dense unless ``sparse``. The others begin sparse, and ``adapt_layouts`` follows their use.
    """

    __slots__ = (
        "_busy_until",
        "_noted_at",
        "_sharding",
        "_sparse",
        "_time",
        "accounting",
        "feed",
        "in_transit",
        "observed",
        "on_open",
        "opened",
    )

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
        self._busy_until: dict[Database, float] = {}  #: by the stopwatch; those that were busy first keep their place
        self._noted_at = inf  #: when ``note_use`` was last called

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

    @property
    def has_busy(self) -> bool:
        """Whether a database counts as busy, which ``note_use`` ends."""
        return bool(self._busy_until)

    def note_use(self, maxmemory: int) -> None:
        """Decide which databases are busy. Call it about once a second while there are requests, or ``has_busy``."""
        now = self._time.stopwatch()
        least, self._noted_at = _BUSY_REQUESTS * max(1.0, now - self._noted_at), now
        busy_until = {database: until for database, until in self._busy_until.items() if until > now}
        for database in self.opened:
            if database.index and database.requests >= least:
                busy_until[database] = now + BUSY_SECONDS
            database.requests = 0
        in_use = sum(bool(database.size) or database in busy_until for database in self.opened) if busy_until else 0
        has_room = not maxmemory or in_use * DENSE_BYTES * _BUSY_SHARE <= maxmemory
        self._busy_until = dict(islice(busy_until.items(), _BUSY_MOST)) if has_room else {}

    def adapt_layouts(self) -> bool:
        """Make a large or busy database dense, or free what another one does not need. Changes at most one and returns
        whether it did. Call it between requests, and not while data are loading."""
        for database in self.opened:
            slots, is_dense = len(database.live), database.is_dense
            if database.index == 0 or database in self._busy_until or slots > _MANY_SLOTS // (2 if is_dense else 1):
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
        return any(database.holds(slot) for database in self.opened)

    @property
    def changes(self) -> int:
        """How many changes were made since the start."""
        return sum(database.dirty for database in self.opened)
