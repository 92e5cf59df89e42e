"""Connecting and disconnecting clients."""

from collections.abc import Callable
from typing import Any

from ..batch_time import BatchTime
from ..keys.databases import Databases
from ..observers.observers import Observers
from ..readiness import Readiness
from ..session import Session
from ..sharding.sharding import Sharding
from ..statistics.instruments import Instruments
from ..statistics.stats import Stats
from .access_control import Access
from .limits import ClientLimits
from .sessions import Sessions
from .transactions import Transactions


class Clients:
    """The sessions of one engine, with their permissions, limits and transactions."""

    def __init__(
        self,
        readiness: Readiness,
        time: BatchTime,
        stats: Stats,
        sessions: Sessions,
        sharding: Sharding,
        databases: Databases,
        limits: ClientLimits,
        access: Access,
        observers: Observers,
        transactions: Transactions,
        instruments: Instruments,
    ) -> None:
        self._readiness = readiness
        self._time = time
        self._stats = stats
        self._instruments = instruments
        self._sharding = sharding
        self._databases = databases
        self._observers = observers
        self.sessions = sessions
        self.limits = limits
        self.access = access
        self.transactions = transactions
        self.next_session = 1
        self.on_disconnect: Callable[[Session], None] = lambda session: None  #: called before a session is removed

    def open(self, **facts: Any) -> Session:
        """Register a new client. ``facts`` are fields of ``Session``, such as addresses."""
        facts.setdefault("offered", self._sharding.own_ports)
        session = Session(id=self.next_session, db=self._databases.open(0), created=self._time.now, **facts)
        self.next_session += 1
        session.last_seen, session.notable = self._time.now, self.sessions.notable
        self.access.greet(session)
        self.sessions[session.id] = session
        self._stats.connections += 1
        return session

    def disconnect(self, session: Session) -> None:
        """Remove a disconnected client with its watches, blocking state and subscriptions."""
        session.closed = True
        session.refresh()  # requests that were already read must not run
        self.on_disconnect(session)
        self.sessions.pop(session.id, None)
        self.sessions.notable.discard(session)
        self._observers.monitors.remove(session)
        self.transactions.unwatch(session)
        if session.blocked is not None:
            self._observers.waiting.remove(session)
        self._instruments.end_wait(session)
        self._readiness.pausing.forget(session)
        self.limits.forget(session)
        self._sharding.forget(session)
        if session.tracking is not None or session.subscribed:
            self.forget_messages(session)

    def forget_messages(self, session: Session) -> None:
        """End a session's subscriptions and tracking without notifying it."""
        self._observers.messages.disconnect(session)
        self.limits.weigh(session)
