"""The replica's I/O: one task that connects to the primary and performs the effects of ``ReplicaLink``."""

import socket
import traceback
from collections import deque
from collections.abc import Callable, Iterator
from functools import partial
from typing import Final

import trio

from shardkv.engine.engine import Engine
from shardkv.engine.replication.primary_stream import CannotLog, Diverged, PrimaryFeed, StreamFault
from shardkv.replication.history import WRITTEN_FIELD
from shardkv.replication.replica import ReplicaLink
from shardkv.replication.replica_effects import (
    Chunk,
    Continued,
    Dial,
    Effect,
    FailoverRefused,
    FullSync,
    Hangup,
    Incoming,
    Note,
    Online,
    Send,
    Streamed,
    Transferred,
)
from shardkv.state.replication.replication import Replication

from ..clients.dead_links import probe_when_idle
from ..clients.polled import Polled, send_all
from ..clients.reactor import Reactor
from ..clients.tls import SecureSocket, Tls
from ..cluster.dialling import dial, unwrapped
from ..disk.loading import number
from ..disk.own_files import OwnFiles
from ..process import clock
from ..process.periodic import this_task_is_routine, wake_jobs
from .replica_intake import Intake, IntakeFault
from .retention import Retention

#: Bytes per read, of the stream and of a snapshot.
RECEIVE: Final = 1 << 17
_RECEIVE_SNAPSHOT: Final = 1 << 19


class ReplicaClient:
    """Serves ``Replication.link`` for as long as there is one."""

    def __init__(
        self,
        engine: Engine,
        reactor: Reactor,
        log: Callable[[str, str], None],
        tls: Tls,
        commit: Callable[[], None],
        files: OwnFiles,
        retention: Retention,
    ) -> None:
        """``commit`` writes the AOF."""
        self._engine = engine
        self._commit = commit
        self._tls = tls
        self._reactor = reactor
        self._log = log
        self._replication: Replication = engine.replication
        self._changed = trio.Event()
        self._scope = trio.CancelScope()
        self._wait = trio.CancelScope()
        self._ended = False  #: the primary has ended the connection
        self._sock: Polled | None = None
        self._intake: Intake | None = None
        self._full_sync = FullSync("", 0)
        self._same_history = False
        self._read_fault = ""  #: the last read error
        self._todo: deque[Effect] = deque()
        self._files = files
        self._retention = retention
        self.loaded: list[Callable[[], None]] = []  #: called when all data have been replaced
        self._unreachable: frozenset[tuple[str, int]] = frozenset()  #: set by DEBUG PARTITION
        self.may_dial: Callable[[], bool] = lambda: True  #: whether the primary's address is confirmed

    def follow(self) -> None:
        """Handle a replaced or removed link. The old link's load ends now, and it has no further effects."""
        self._stop_following()
        self._end_intake()
        self._changed.set()
        self._scope.cancel()

    def break_link(self) -> None:
        """Shut the connection down (CLIENT KILL). The next read detects the loss."""
        if self._sock is not None:
            try:
                self._sock.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass  # already disconnected

    def redial(self) -> None:
        """Give up the connection, or the attempt to make one, and dial again at once."""
        link = self._replication.link
        if link is not None:
            link.restart(clock.stopwatch())
            self.follow()

    def part_from(self, addresses: frozenset[tuple[str, int]]) -> None:
        """Simulate a partition from these addresses (DEBUG PARTITION)."""
        self._unreachable = addresses
        self._stop_following()

    @property
    def _partitioned(self) -> bool:
        """Whether a simulated partition separates this node from its primary."""
        return self._replication.address in self._unreachable

    def resume_stream(self) -> None:
        """Process the buffered stream again, even without new data."""
        self._wait.cancel()

    def send_to_primary(self, data: bytes) -> None:
        """Send a few bytes to the primary without blocking. A dropped acknowledgement is superseded by the next. With
        quorum durability the AOF is written first."""
        if self._engine.config.durability == "quorum":
            self._commit()
        if self._sock is not None and not self._partitioned and not self._engine.readiness.cannot_log:
            try:
                self._sock.send(data)
            except OSError:
                pass  # full or broken; the next read detects the latter

    async def run(self) -> None:
        """Until cancelled."""
        this_task_is_routine()  # It sends an acknowledgement each second.
        while True:
            wake_jobs()
            self._changed = trio.Event()
            link = self._replication.link
            if link is None:
                await self._changed.wait()
                continue
            address = self._replication.address
            assert address is not None
            self._log("notice", f"Connecting to MASTER {address[0]}:{address[1]}")
            with trio.CancelScope() as self._scope:
                try:
                    await self._serve(link, *address)
                finally:
                    self._disconnect()

    async def _serve(self, link: ReplicaLink, host: str, port: int) -> None:
        replication = self._replication
        self._todo.clear()
        while True:
            while self._todo:
                await trio.lowlevel.checkpoint_if_cancelled()  # a wait that had already ended does not raise
                await self._perform(link, effect := self._todo.popleft(), host, port)
                if not isinstance(effect, Send):
                    wake_jobs()
            feed = replication.feed_in
            if feed is not None and feed.paused:
                self._apply(link, b"")
                if self._todo:
                    continue
            self._reactor.flush_woken()
            data = await self._receive(link)
            now = clock.stopwatch()
            self._engine.time.begin(clock.unix_ms())
            if link.streams and self._engine.readiness.cannot_log:
                self._give_up(link, CannotLog())
            elif data is None:
                offset, fsynced = replication.acknowledgeable, replication.downstream.transport.aof_offset()
                self._todo += link.tick(now, offset, replication.offer(), fsynced)
            elif data:
                self._engine.statistics.stats.replication_bytes_in += len(data)
                self._todo += link.received(data, now)
            else:
                self._disconnect()
                self._todo += link.lost(now, "Connection with master lost.")

    async def _receive(self, link: ReplicaLink) -> bytes | None:
        """The next bytes; empty at EOF; None at the link's deadline or if there is other work. Plain stream data is
        applied without returning."""
        wait = max(0.0, link.deadline - clock.stopwatch())
        sock = self._sock
        if sock is None or self._partitioned:
            with trio.move_on_after(wait) as self._wait:
                await trio.sleep_forever()
            return None
        self._ended = False
        with trio.move_on_after(wait) as self._wait:
            if link.streams:
                await self._stream(link, sock)
            while True:
                await trio.lowlevel.wait_readable(sock)
                data = self._read(sock)
                if data is not None:
                    return data
        return b"" if self._ended else None

    async def _stream(self, link: ReplicaLink, sock: Polled) -> None:
        """Let the reactor apply the stream until there is other work. Waking this task for each chunk would cost more
        than applying it."""
        fd = sock.fileno()
        self._reactor.add_reader(fd, lambda: self._take_in(link, sock))
        rounds, upstream = self._reactor.rounds, self._replication.feed_in
        if rounds is not None and upstream is not None:
            disagree = PrimaryFeed(self._engine, upstream).handle_failure
            rounds.follow(
                fd,
                sock if isinstance(sock, SecureSocket) else None,
                link,
                upstream,
                disagree,
                partial(self._give_up, link),
            )
        try:
            await trio.sleep_forever()
        finally:
            self._stop_following()
            self._reactor.remove_reader(fd)

    def _stop_following(self) -> None:
        """Take the stream back from the compiled rounds."""
        if self._reactor.rounds is not None:
            self._reactor.rounds.follow(-1)

    def _take_in(self, link: ReplicaLink, sock: Polled) -> None:
        """Read and apply a chunk of the stream, after what the compiled rounds have left of the previous one."""
        replaced = link is not self._replication.link  # its task has been cancelled, but has not run yet
        if not (replaced or self._todo):
            data = self._read(sock)
            self._ended = data == b""
            self._engine.time.begin(clock.unix_ms())
            if data:
                self._engine.statistics.stats.replication_bytes_in += len(data)
                link.heard(clock.stopwatch())
            self._apply(link, data or b"")
        feed = self._replication.feed_in
        is_over = replaced or self._ended or sock is not self._sock or self._partitioned
        if not (is_over or self._todo or feed is None or feed.paused):
            self._reactor.flush_woken()
            return
        self._stop_following()
        self._reactor.remove_reader(sock.fileno())
        self._reactor.yield_soon()
        self._wait.cancel()

    def _read(self, sock: Polled) -> bytes | None:
        """The received bytes; None for an incomplete TLS record."""
        try:
            data = sock.recv(RECEIVE if self._intake is None else _RECEIVE_SNAPSHOT)
        except BlockingIOError:
            return None
        except OSError as error:
            reason = error.strerror or str(error)
            if reason != self._read_fault:  # logged once across retries
                self._log("warning", f"I/O error reading from MASTER: {reason}")
            self._read_fault = reason
            return b""
        self._read_fault = ""
        return data

    async def _perform(self, link: ReplicaLink, effect: Effect, host: str, port: int) -> None:
        replication = self._replication
        match effect:
            case Streamed(data):
                self._apply(link, data)
            case Send(data):
                await self._send(link, data)
            case Dial():
                await self._dial(link, host, port)
            case Hangup():
                self._disconnect()
            case FullSync(replication_id, _):
                self._same_history = replication_id == replication.history.id
                self._full_sync = effect
            case Incoming(size):
                self._begin_intake(link, size)
            case Chunk(data):
                self._take(link, data)
            case Transferred():
                await self._load(link)
            case Continued(replication_id):
                replication.continued(replication_id)
            case Online():
                replication.online()
            case FailoverRefused(reply):
                replication.failover.refused(reply)
            case Note(level, text):
                self._log(level, text)

    # ---- the connection

    async def _dial(self, link: ReplicaLink, host: str, port: int) -> None:
        reason = "timed out"
        with trio.move_on_after(link.settings.timeout):
            while self._partitioned or self._engine.readiness.cannot_log or not self.may_dial():
                with trio.CancelScope() as self._wait:
                    await trio.sleep_forever()
            try:
                config = self._engine.config
                sock = unwrapped(await dial(config.bind_source_addr, host, port, is_peer=config.cluster_enabled))
                if config.cluster_enabled:
                    probe_when_idle(sock, config)
            except OSError as error:
                reason = _error_text(error)
            else:
                reason = await self._enter(sock)
        now = clock.stopwatch()
        if self._sock is None:
            self._todo += link.lost(now, f"Unable to connect to MASTER {host}:{port}: {reason}")
        else:
            link.settings = self._replication.settings()  # the primary may have said by now which login it takes
            self._todo += link.connected(now)

    async def _enter(self, sock: socket.socket) -> str:
        """Adopt a connected socket, with TLS if configured. Returns the reason if that fails."""
        if not self._engine.config.tls_replication:
            self._sock = sock
            return ""
        try:
            self._sock = await self._tls.enter(sock)
        except OSError as error:
            return f"TLS: {getattr(error, 'reason', None) or _error_text(error)}"
        return ""

    async def _send(self, link: ReplicaLink, data: bytes) -> None:
        if self._sock is None or self._partitioned:
            return
        try:
            with trio.fail_after(link.settings.timeout):
                await send_all(self._sock, data)
        except (OSError, trio.TooSlowError) as error:
            reason = _error_text(error) if isinstance(error, OSError) else "timed out"
            self._todo.clear()
            self._disconnect()
            self._todo += link.lost(clock.stopwatch(), f"Connection with master lost: nothing can be sent: {reason}")

    def _fail(self, link: ReplicaLink, reason: str) -> None:
        """Abandon this connection and its pending effects."""
        self._todo.clear()
        self._todo += link.fail(clock.stopwatch(), reason)

    def _disconnect(self) -> None:
        if self._sock is not None:
            trio.lowlevel.notify_closing(self._sock)
            self._sock.close()
            self._sock = None
        self._end_intake()
        self._replication.offline()
        wake_jobs()

    # ---- the stream

    def _apply(self, link: ReplicaLink, data: bytes) -> None:
        feed = self._replication.feed_in
        if feed is None:
            return
        try:
            PrimaryFeed(self._engine, feed).feed(data)
        except Exception as error:
            self._give_up(link, error)

    def _give_up(self, link: ReplicaLink, error: Exception) -> None:
        """Applying the stream has raised."""
        if isinstance(error, Diverged):
            self._fail(link, str(error))
        elif isinstance(error, CannotLog):
            self._fail(link, "Not following the primary until the disk takes writes again")
        elif isinstance(error, StreamFault):
            self._fail(link, f"Protocol error from master: {error}")
        else:
            # An internal error. It is unknown how much was applied, so request a full sync.
            text = "".join(traceback.format_exception(error)).rstrip()
            self._log("warning", f"=== BUG: a command from the primary raised an exception; please report this\n{text}")
            self._replication.mark_diverged()
            self._fail(link, "A command from the primary could not be executed: starting a full sync")

    # ---- the snapshot

    def _begin_intake(self, link: ReplicaLink, size: int | None) -> None:
        try:
            self._intake = Intake(self._engine, self._files, size, self._log, same_history=self._same_history)
        except OSError as error:
            self._fail(link, f"Opening the temp file needed for MASTER <-> REPLICA synchronization: {error.strerror}")

    def _take(self, link: ReplicaLink, data: bytes) -> None:
        if self._intake is not None:
            try:
                self._intake.take(data)
                link.last_io = clock.stopwatch()  # the time for a large value is not the primary's silence
            except IntakeFault as fault:
                self._fail(link, f"Failed trying to load the MASTER synchronization DB: {fault}")

    async def _load(self, link: ReplicaLink) -> None:
        """Load the snapshot, sending keepalives to the primary meanwhile."""
        intake, replication = self._intake, self._replication
        if intake is None:
            return
        try:
            await self._run_steps(link, intake.prove())
            await self._run_steps(link, self._retention.save_what_is_replaced(intake.remarks))
            await self._run_steps(link, intake.announce())
            intake.accept()
            self._retention.before_full_sync(intake.remarks)
            self._log("notice", "MASTER <-> REPLICA sync: Loading DB in memory")
            replication.replacing()
            await self._run_steps(link, intake.steps())
        except IntakeFault as fault:
            self._end_intake()
            self._fail(link, f"Failed trying to load the MASTER synchronization DB: {fault}")
            return
        selected, written = (
            number(intake.loader.remarks.get(name)) or 0 for name in (b"repl-stream-db", WRITTEN_FIELD)
        )
        self._end_intake()
        sync = self._full_sync
        for callback in self.loaded:  # first, or the old AOF would be marked with the new history
            callback()
        replication.replaced(sync.replication_id, sync.offset, selected, written)
        self._todo.extendleft(reversed(link.loaded(clock.stopwatch(), sync.offset)))

    async def _run_steps(self, link: ReplicaLink, steps: Iterator[float | None]) -> None:
        """Run long steps, serving clients and the link between them. Raises IntakeFault."""
        for pause in steps:
            self._engine.time.begin(clock.unix_ms())
            for effect in link.tick(clock.stopwatch(), 0, None):
                if isinstance(effect, Send):
                    self.send_to_primary(effect.data)
            self._reactor.flush_woken()
            if pause:
                await trio.sleep(pause)
            await trio.lowlevel.checkpoint()  # Unlike a sleep, this notices a cancellation at the last moment.

    def _end_intake(self) -> None:
        if self._intake is not None:
            self._intake.close()
            self._intake = None


def _error_text(error: OSError) -> str:
    """The system's error text for a failed connection."""
    cause = error.__cause__
    if isinstance(cause, OSError):
        error = cause
    elif isinstance(cause, BaseExceptionGroup):
        first = cause.exceptions[0]
        error = first if isinstance(first, OSError) else error
    return error.strerror or str(error)
