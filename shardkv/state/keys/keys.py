"""The data set, and operations on whole databases."""

from collections.abc import Callable
from typing import Any

from ...keyspace.database import Database
from ..clients.sessions import Sessions
from ..modules.services import Services
from ..observers.observers import Observers
from .compaction import Compaction
from .databases import Databases
from .expiration import Expiring
from .key_sizes import KeySizes
from .maxmemory import MemoryLimit


class Keys:
    """The databases with the parts that remove or index their keys."""

    def __init__(
        self,
        sessions: Sessions,
        databases: Databases,
        observers: Observers,
        expiring: Expiring,
        memory: MemoryLimit,
        services: Services,
        sizes: KeySizes,
        compaction: Compaction,
    ) -> None:
        self._sessions = sessions
        self._observers = observers
        self.databases = databases
        self.expiring = expiring
        self.memory = memory
        self.services = services
        self.sizes = sizes
        self.compaction = compaction
        self.collation: Callable[[bytes], Any] | None = None  #: the sort key for SORT ALPHA; None compares bytes
        #: called with a description when all keys of a database change at once
        self.on_replaced: Callable[[str], None] = lambda what: None
        databases.on_open += [memory.adopt, expiring.opened]

    def swap(self, first: int, second: int) -> None:
        """SWAPDB. Clients keep their database number. Raises ReplyError if an index is out of range."""
        one, two = self.databases.open(first), self.databases.open(second)
        if one is two:
            return
        self.on_replaced("Databases were swapped")
        self._observers.watches.exchanged(one, two)
        one.index, two.index = second, first
        self.databases[first], self.databases[second] = two, one
        self.expiring.swapped(first, second)
        self.services.swapped(first, second)
        for session in self._sessions.values():
            if session.db is one:
                session.db = two
            elif session.db is two:
                session.db = one
        if self._observers.waiting:
            self._observers.waiting.exchanged(one, two)

    def flushed(self, database: Database | None) -> None:
        """Notify watches, blocked clients, caches and services before a database (None: all) is emptied."""
        self.on_replaced("Data was flushed")
        self._observers.messages.flushed()
        for held in self.databases.opened if database is None else [database]:
            self._observers.watches.flushed(held)
            self._observers.waiting.flushed(held)
            self.services.emptied(held.index)

    def empty(self) -> None:
        """Delete all keys without propagating that."""
        self.flushed(None)
        for database in self.databases.opened:
            database.clear()
