"""The table of client connections: registration with the poller, output limits, idle timeouts, closing."""

from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from shardkv.state.faults import contained, note_memory_error

from ..platforms import unacknowledged
from ..process.clock import stopwatch, unix_ms
from ..process.periodic import HAS_WORK, UNTIL_WOKEN, Rest
from .handshakes import Handshakes
from .late_closes import LateCloses
from .poller import READ, WRITE

if TYPE_CHECKING:
    from shardkv.engine.engine import Engine
    from shardkv.state.session import Session

    from .connection import Connection
    from .poller import Poller
    from .rounds import Rounds

#: A client with this many bytes of unread replies is not read from, whatever its output limit.
UNREAD_MAX: Final = 64 * 1024 * 1024
#: Each sweep checks a tenth of the connections, and at least this many.
SWEEP_MIN: Final = 32
#: A connection whose input has ended is closed after this long without progress of its requests or replies.
LINGER_SECONDS: Final = 1.0


class Connections:
    """All client connections, and which of them have work pending. ``log(level, text)`` writes a line."""

    def __init__(self, engine: Engine, poller: Poller, log: Callable[[str, str], None]) -> None:
        self._engine = engine
        self._config = engine.config
        self._stats = engine.statistics.stats
        self._poller = poller
        self._log = log
        self.by_fd: dict[int, Connection] = {}
        self.by_session: dict[int, Connection] = {}
        self.answered: list[Connection] = []  #: have replies to send at the end of the round
        self.woken: dict[Session, None] = {}  #: have new output, or waiting requests that can run now
        self.postponed: dict[Session, None] = {}  #: their pipelines continue after other clients' turns
        self.writers = 0  #: connections that wait for their socket to become writable
        self.rounds: Rounds | None = None
        self.wake_jobs: Callable[[], object] = tuple  #: the reactor sets it when it begins to run
        self._unswept: list[Connection] = []
        self._sweep_size = SWEEP_MIN
        self._needs_pass = False  #: a connection that the last sweep has passed may linger, or have unsent replies
        self._late_closes = LateCloses()
        self.handshakes = Handshakes(poller, self.drop)

    def add(self, connection: Connection) -> None:
        """Start serving a new client."""
        fd = connection.sock.fileno()
        self.by_fd[fd] = connection
        self.by_session[connection.session.id] = connection
        if connection.session.secure:  # level-triggered: one read returns one TLS record
            self._poller.register(fd, 0)
            self.handshakes.add(fd, connection)
            connection.follow = self._poller.modify
        else:
            self._poller.register(fd, self._poller.followed)
            connection.follow = self._poller.follow
        if self.rounds is not None:
            self.rounds.add(fd, connection)

    def drop(self, connection: Connection) -> None:
        """Close a connection and end its session."""
        session = connection.session
        if session.closed:
            return
        fd = connection.sock.fileno()
        if not connection.ended:
            self._stop_polling(fd)
        elif connection.interest:
            self._poller.unregister(fd)
        if connection.is_finishing:
            self._late_closes.close(connection.sock, resets=bool(session.relay))
        else:
            connection.sock.close()
        connection.discard_unsent()
        self.writers -= bool(connection.interest & WRITE)
        del self.by_fd[fd]
        del self.by_session[session.id]
        self.woken.pop(session, None)
        self.postponed.pop(session, None)
        self._engine.clients.disconnect(session)

    def _stop_polling(self, fd: int) -> None:
        if self.rounds is not None:
            self.rounds.drop(fd)
        self.handshakes.discard(fd)
        self._poller.unregister(fd)

    def end_input(self, connection: Connection) -> None:
        """A client has closed its side. It stays connected for the requests that one server would have run by now. A
        relay also closes its side when it stops, and its client then still waits for replies."""
        session = connection.session
        if session.closed or connection.ended:
            return
        connection.is_finishing = bool(session.relay)
        if connection.is_finishing or (not connection.unsent and self._has_more(connection)):
            self._read_no_more(connection)
        else:
            self.drop(connection)

    def finish(self, connection: Connection) -> None:
        """Close a connection between two requests. Those that have begun get their replies, except for a blocked one,
        which is withdrawn."""
        if not connection.ended:
            connection.is_finishing = True
            connection.session.waiting.clear()
            self._read_no_more(connection)

    @property
    def is_finishing(self) -> bool:
        """Whether the last replies of some connection are still to reach its client."""
        self._late_closes.sweep()
        return bool(self._late_closes) or any(connection.is_finishing for connection in self.by_fd.values())

    def _read_no_more(self, connection: Connection) -> None:
        self._stop_polling(connection.sock.fileno())
        self.writers -= bool(connection.interest & WRITE)
        connection.interest, connection.ended = 0, stopwatch()
        self.linger(connection)
        if connection.unsent or self._has_more(connection):
            self.watch(connection)
        else:
            self.drop(connection)

    def linger(self, connection: Connection) -> None:
        """Keep a client without further input for its remaining requests, or else only for its replies."""
        connection.ended = stopwatch()
        self._ask_for_sweep()
        if connection.is_finishing:
            self._engine.observers.waiting.withdraw(connection.session)
        if not self._has_work(connection):
            connection.session.close_after_reply = True
            connection.session.refresh()

    def _has_more(self, connection: Connection) -> bool:
        return bool(connection.held or connection.session.out) or self._has_work(connection)

    def _has_work(self, connection: Connection) -> bool:
        """Whether a client's requests wait only for other nodes, for locks or for their turn. Another node may answer a
        blocked request before it learns that this is withdrawn."""
        session = connection.session
        if session.blocked is not None:
            return connection.is_finishing or not session.blocked.waits_for_others
        return bool(session.waiting) and self._engine.readiness.pausing.until is None

    def watch(self, connection: Connection) -> None:
        """Enforce a client's output limit, and update the events that it is polled for."""
        session = connection.session
        session.unsent_peak = max(session.unsent_peak, session.unsent)
        limits = self._engine.clients.limits
        limits.weigh(session)
        connection.count_unsent()
        if connection.unsent and limits.output_exceeded(session, stopwatch()):
            limits.cut_off(session)
            return
        if self._config.maxmemory_clients:
            limits.evict()
            if session.closed:
                return
        must_wait = session.unsent >= UNREAD_MAX or connection.held_before_input or session in self.postponed
        interest = 0 if connection.ended or (must_wait and not session.is_replica) else READ
        if connection.unsent:
            interest |= WRITE
            if not connection.interest & WRITE:
                self._ask_for_sweep()
        if interest != connection.interest:
            self.writers += bool(interest & WRITE) - bool(connection.interest & WRITE)
            connection.interest = interest
            if not connection.ended:
                connection.rearm()
            elif interest:
                self._poller.register(connection.sock.fileno(), interest)
            else:
                self._poller.unregister(connection.sock.fileno())

    # ---- unexpected exceptions

    def report_bug(self, session: Session, error: BaseException) -> None:
        """Log the exception, and close the client after an error reply."""
        note_memory_error(error)
        import traceback

        self._stats.unexpected_errors += 1
        text = "".join(traceback.format_exception(error)).rstrip()
        self._log(
            "warning", f"=== BUG: {session.last_command} of client id={session.id} raised; please report this\n{text}"
        )
        with contained(self._log, "=== BUG: replicas and the AOF may lack a change. Propagating it"):
            self._engine.recover(session)
        self._stats.count_error("ERR")
        session.out.append(b"-ERR internal error\r\n")
        session.close_after_reply = True
        session.refresh()

    def abort(self, connection: Connection, error: BaseException) -> None:
        """Log the exception and close the client at once. Other clients are not affected."""
        self.report_bug(connection.session, error)
        self.drop(connection)

    # ---- periodic checks

    def _ask_for_sweep(self) -> None:
        self._needs_pass = True
        self.wake_jobs()

    def rest_of_sweep(self) -> Rest:
        """When ``sweep`` could next find something to do. A pass over all connections takes ten calls, so there is no
        rest during one. Only requests make clients larger."""
        if self._unswept or self._is_pass_due or self._late_closes:
            return HAS_WORK
        return Rest(under_requests=0.0) if self._config.maxmemory_clients else UNTIL_WOKEN

    @property
    def _is_pass_due(self) -> bool:
        return bool(self._needs_pass or self._config.timeout)

    def sweep(self) -> None:
        """Close idle clients, and apply soft output limits."""
        self._late_closes.sweep()
        if self._config.maxmemory_clients:
            self._engine.clients.limits.evict()
        timeout = self._config.timeout
        now = unix_ms()
        for connection in self._next_to_sweep():
            session = connection.session
            if session.closed:
                continue
            self._needs_pass |= bool(connection.ended or connection.unsent)
            if connection.ended and self._has_lingered(connection):
                self.drop(connection)
            elif connection.is_finishing and session.blocked is not None:
                self._engine.observers.waiting.withdraw(session)  # A forwarded request may have blocked only now.
            elif timeout and _may_time_out(session) and now - session.last_seen > timeout * 1000:
                self._log("verbose", "Closing idle client")
                self.drop(connection)
            elif connection.unsent:
                self.watch(connection)

    def _has_lingered(self, connection: Connection) -> bool:
        """Whether a connection without further input has made no progress for too long."""
        if connection.is_finishing and connection.unsent:
            with suppress(OSError):  # A socket becomes writable only when its client has taken megabytes.
                before, connection.unacknowledged = connection.unacknowledged, unacknowledged(connection.sock)
                connection.ended = connection.ended if before == connection.unacknowledged else stopwatch()
        seconds = stopwatch() - connection.ended
        return seconds > LINGER_SECONDS and (seconds > self._config.shutdown_timeout or not self._awaits(connection))

    def _awaits(self, connection: Connection) -> bool:
        """Whether a client still reads, and other nodes hold up its reply. A primary that has exited will not answer.
        A relay's client may have given up, and its requests must not run long after that."""
        if not connection.is_finishing or connection.unsent:
            return False
        if not self._has_work(connection):
            return True
        return not connection.session.relay and self._engine.sharding.reaches_all_primaries

    def _next_to_sweep(self) -> list[Connection]:
        """The next tenth of the connections: checking ten thousand at once would delay requests."""
        if not self._unswept and self._is_pass_due:
            self._needs_pass = False
            self._unswept = list(self.by_fd.values())
            self._sweep_size = max(SWEEP_MIN, len(self._unswept) // 10 + 1)
        batch = self._unswept[-self._sweep_size :]
        del self._unswept[-self._sweep_size :]
        return batch


def _may_time_out(session: Session) -> bool:
    return session.kind == "normal" and session.blocked is None and not session.unlimited
