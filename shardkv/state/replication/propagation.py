"""Propagates writes to the AOF and the replicas.

A write is propagated as it was received, or as given to ``Context.replicate``. All effects of one request, such as
expired keys and the commands of a script, collect in ``pending``. They are sent when the request ends, wrapped in MULTI
and EXEC if there are several.

A *sink* gets a command with its database (None for MULTI and EXEC) and emits its own SELECT. Sinks in ``listeners``
also get commands that change no data, such as PUBLISH: replicas do, the AOF does not.
"""

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Final

from hiredis import Reader

from ...extensions import SharedField
from ...keyspace.database import Database
from ...persist.aof.records import Recorder
from ...replication.history import History
from ...resp.request_bytes import pack_request
from ..call import Call
from .key_scopes import LookUp
from .synced_writes import SyncedWrites

if TYPE_CHECKING:
    from ..keys.databases import Databases
    from ..session import Session

type Sink = Callable[[Database | None, list[bytes]], None]

#: Propagation targets, as the bits of redis.set_repl.
AOF, REPLICAS, EVERYBODY = 1, 2, 3
#: Slot migrations get every write, since a key must arrive as it is.
_MIGRATIONS: Final = 4

_MULTI: Final = [b"MULTI"]
_EXEC: Final = [b"EXEC"]


class Propagation:
    """Collects the effects of the running request. ``sinks`` is empty without an AOF or a backlog."""

    __slots__ = (
        "_databases",
        "_history",
        "audience",
        "diverges",
        "encoded",
        "listeners",
        "migration_sink",
        "pending",
        "recorder",
        "sinks",
        "stream_sink",
        "synced",
    )

    def __init__(self, history: History, databases: Databases, look_up: LookUp) -> None:
        self._history = history
        self._databases = databases
        self.sinks: list[Sink] = []
        self.listeners: SharedField[list[Sink]] = []  #: the sinks that also get PUBLISH
        self.stream_sink: SharedField[Sink | None] = None  #: the one that feeds the replication stream
        self.migration_sink: Sink | None = None  #: the one that follows the writes to migrating slots
        self.recorder: SharedField[Recorder | None] = None  #: the AOF's, if its ``take`` is among the sinks
        self.synced: SharedField[SyncedWrites] = SyncedWrites(lambda: history.offset, look_up)
        #: optional functions of sinks, for many encoded commands in one database
        self.encoded: dict[Sink, Callable[[Database, bytes], None]] = {}
        self.audience: SharedField[int] = EVERYBODY  #: the current targets; see redis.set_repl
        #: a script has used that, so the AOF and the stream may have different writes
        self.diverges: SharedField[bool] = False
        #: database number, command and targets
        self.pending: SharedField[list[tuple[int, list[bytes], int]]] = []

    def set_migration_sink(self, sink: Sink | None) -> None:
        """Add or, with None, remove the sink of slot migrations."""
        if self.migration_sink is not None:
            self.sinks.remove(self.migration_sink)
        self.migration_sink = sink
        if sink is not None:
            self.sinks.append(sink)

    def set_audience(self, targets: int) -> None:
        """``redis.set_repl``."""
        self.audience = targets if targets & AOF or self.migration_sink is None else targets | _MIGRATIONS

    def send_deletions(self, database: Database, keys: Sequence[bytes], *, lazily: bool) -> None:
        """Propagate the deletion of expired or evicted keys at once."""
        if self.sinks and keys:
            verb = deletion(lazily=lazily)
            self.send_encoded(database, b"".join([pack_request((verb, key)) for key in keys]))

    def send_encoded(self, database: Database, data: bytes) -> None:
        """Feed independent commands, encoded in RESP, to the log and the replicas at once."""
        requests: list[list[bytes]] = []
        for sink in self.sinks:
            take = self.encoded.get(sink)
            if take is not None:
                take(database, data)
                continue
            if not requests:
                reader = Reader()
                reader.feed(data)
                while words := reader.gets():
                    requests.append(words)
            for words in requests:
                sink(database, words)

    def add(self, database: Database, words: list[bytes]) -> None:
        """Add an effect of the running request."""
        if self.sinks and self.audience:
            self.pending.append((database.index, words, self.audience))

    def add_message(self, database: Database, words: list[bytes]) -> None:
        """Add a command for replicas only."""
        if self.listeners:
            self.pending.append((database.index, words, REPLICAS))

    def add_effects(self, ctx: Call, words: list[bytes]) -> None:
        """Add a write: the request itself, or its replacements."""
        if not self.sinks or not self.audience:
            return
        if ctx.effects is None:
            self.pending.append((ctx.db.index, words, self.audience))
        else:
            self.pending += [(index, effect, self.audience) for index, effect in ctx.effects]

    def send_effects(self, ctx: Call, words: list[bytes]) -> None:
        """Propagate a finished request with all pending effects."""
        if ctx.dirty:
            ctx.db.dirty += ctx.dirty
            self.add_effects(ctx, words)
        self.flush(together=not ctx.command.roams)
        if self.sinks:
            self.note_write(ctx.session)

    def note_write(self, session: Session) -> None:
        """Make a client's WAIT and WAITAOF cover all that has been propagated so far."""
        session.written, session.aof_period = self._history.offset, self.synced.period

    def flush(self, *, together: bool = True) -> None:
        """Send the pending effects, as one transaction if ``together``."""
        pending = self.pending
        if not pending:
            return
        self.pending = []
        databases = self._databases
        between = together and len(pending) > 1
        if between:
            for sink in self.sinks:
                sink(None, _MULTI)
        for index, words, audience in pending:
            database = databases[index]
            for sink in self.sinks if audience == EVERYBODY else self._sinks_of(audience):
                sink(database, words)
        if between:
            for sink in self.sinks:
                sink(None, _EXEC)

    def _sinks_of(self, audience: int) -> list[Sink]:
        if audience == AOF:
            return [sink for sink in self.sinks if sink not in self.listeners]
        sinks = self.listeners if audience & REPLICAS else []
        return [*sinks, self.migration_sink] if audience & _MIGRATIONS and self.migration_sink is not None else sinks


def deletion(*, lazily: bool) -> bytes:
    """The command that propagates an expired or evicted key."""
    return b"UNLINK" if lazily else b"DEL"
