"""The event loop for clients: one trio task that owns every client socket.

The task waits for the poller's descriptor, then polls directly for up to ``ROUNDS_SECONDS`` before it yields to trio's
other tasks. Under load a round that finds nothing ready waits in the kernel for up to a millisecond, because a pass
through trio's scheduler costs more than a request. A round reads once from each ready socket and runs its requests
(``reading.py``), then sends all replies (``sending.py``). ``rounds.pyx`` is the compiled version of the common case.
It only yields when another task has something to do (``other_tasks.py``). Periodic jobs and the readers of the bus are
called between two rounds, without yielding.
"""

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from math import inf
from typing import TYPE_CHECKING, Final, Protocol

import trio

from shardkv.engine.fast_path import make_fast_path
from shardkv.errors import FAULTS
from shardkv.extensions import is_compiled
from shardkv.state.session import Session
from shardkv.state.wake_up import NEVER

from ..process.clock import stopwatch, unix_ms
from ..process.faults import Faults
from ..process.periodic import HAS_WORK, Rest, scheduler, this_task_is_routine
from .accepting import Acceptor
from .connections import UNREAD_MAX, Connections
from .other_tasks import OtherTasks
from .poller import READ, WRITE, make_poller
from .readers import call_ready_readers
from .reading import Reader
from .sending import Sender

if TYPE_CHECKING:
    from shardkv.engine.cluster.transactions.machine import Machine
    from shardkv.engine.engine import Engine

    from .connection import Connection
    from .rounds import Rounds
    from .tls import Sharing

#: How long clients are served before other tasks get their turn.
ROUNDS_SECONDS: Final = 0.005
#: How long a round waits for a request.
WAIT_SECONDS: Final = 0.001
#: The same while no other task has anything to do.
LONGEST_WAIT: Final = 1.0
#: After so long without a command, a standalone node lets trio do the waiting again.
WAIT_MOST: Final = 0.1
#: Passes through trio's scheduler after a slow round. Setting up a link of the bus, or writing a vote to disk, takes
#: several.
CATCH_UP_PASSES: Final = 16


class Committer(Protocol):
    """The node's ``AofWriter``."""

    def commit(self) -> None:
        """Write what has been recorded."""


class Syncer(Protocol):
    """The node's ``AofSyncer``."""

    is_due: bool

    def start(self) -> bool:
        """Begin the sync that is due. Returns whether it has already ended."""

    def finish(self) -> None:
        """Take the result of a sync."""


class Reactor:
    """Serves all clients. ``log(level, text)`` writes a line."""

    def __init__(self, engine: Engine, log: Callable[[str, str], None]) -> None:
        self._engine = engine
        self._faults = Faults(log)
        self._poller = make_poller()
        self._connections = connections = Connections(engine, self._poller, log)
        self._sender = Sender(engine, connections)
        self._reader = Reader(engine, connections, self._sender, log)
        self.reception = Acceptor(engine, self._poller, log, connections.add, connections.by_fd.__len__)
        self.await_copies = self._sender.await_copies
        self.record_slow_command = self._sender.record_slow_command
        self._woken, self._postponed = connections.woken, connections.postponed
        self._callbacks: dict[int, Callable[[], None]] = {}  #: for descriptors other than clients and listeners
        self._syncer: Syncer | None = None
        self._syncer_fd = -1
        self._stream = engine.replication.history.stream.pieces  #: writes not yet sent to replicas
        self.send_forwarded: Callable[[], None] | None = None  #: sends the requests that are forwarded to other nodes
        self.on_turn: Callable[[], object] = tuple  #: is called whenever the loop has come round
        self.has_forwarded = False  #: there are such requests
        self.transactions: Machine | None = None  #: is told of the ends of rounds
        self._nobody = Session(id=0, db=engine.context.db, created=0)  #: is woken to have a round ended
        self._serving = False  #: a client's command may be running, so other clients must not be resumed
        self._wait = WAIT_SECONDS
        self.round_seconds = 0.0  #: how long the last round took, unless it was compiled
        self.delay = 0.0  #: seconds before clients are served (DEBUG DELAY-CLIENTS)
        self.single_rounds = False  #: other tasks get a turn after each round, because their work is piling up
        self._yield_reasons: dict[str, None] = {}  #: reasons why other tasks must not be kept waiting
        self._sleep: trio.CancelScope | None = None  #: while ``run`` lets trio wait
        self._wake_up = engine.readiness.wake_up
        self._wake_up.on_earlier = self._shorten_wait
        self._others: OtherTasks | None = None
        self.rounds = connections.rounds = self._compiled_rounds()
        self._serve = self._serve_round if self.rounds is None else self.rounds.serve
        if engine.config.io_threads > 1:
            self._start_threads(engine.config.io_threads - 1, log)  # the option counts the main thread

    def _compiled_rounds(self) -> Rounds | None:
        """Give the engine its fast path and create the compiled rounds, as far as they are available."""
        fast_path = make_fast_path(self._engine, self._reader)
        if fast_path is None or not is_compiled(".rounds", __package__):  # without epoll the reader feeds the fast path
            return None
        from .rounds import Rounds

        return Rounds(fast_path, self._engine, self._poller.fileno(), self, self._connections, self._sender)

    def _start_threads(self, count: int, log: Callable[[str, str], None]) -> None:
        if self.rounds is None:
            log("warning", "io-threads has no effect: I/O threads need Linux and the compiled data plane")
            return
        try:
            self.rounds.start_threads(count)
        except OSError as error:
            log("warning", f"Cannot start I/O threads, continuing without them: {error.strerror}")

    @property
    def threads_active(self) -> bool:
        """Whether an I/O thread serves any client."""
        return self.rounds is not None and self.rounds.threaded > 0

    @property
    def clients(self) -> int:
        """How many clients are connected."""
        return len(self._connections.by_fd)

    @property
    def holds_replies(self) -> bool:
        """Whether a reply waits for replicas or for the disk."""
        return bool(self._sender.held.queue)

    @property
    def has_woken(self) -> bool:
        """Whether a session waits for ``flush_woken``."""
        return bool(self._woken)

    def commit_to(self, aof: Committer | None) -> None:
        """Write this AOF before each round's replies are sent. None: there is no AOF."""
        self._sender.commit = None if aof is None else aof.commit
        if self.rounds is not None:
            self.rounds.commit_to(aof)

    def sync_with(self, syncer: Syncer) -> None:
        """Begin the syncs of the AOF between rounds, so that each covers all writes that have arrived."""
        self._syncer = syncer
        if self.rounds is not None:
            self.rounds.syncer = syncer

    def await_syncs_at(self, fd: int) -> None:
        """This descriptor becomes readable when a sync has ended; -1 takes that back. Raises OSError."""
        if fd < 0:
            self._poller.unregister(self._syncer_fd)
        else:
            self._poller.register(fd, READ)
        self._syncer_fd = fd
        if self.rounds is not None:
            self.rounds.syncer_fd = fd

    def check_lease_with(self, check: Callable[[], None]) -> None:
        """Call this function before each round's replies are sent."""
        self._sender.check_lease = check

    def close_all(self) -> None:
        """Send what the sockets accept, and close them. Listeners close first, so that no client reconnects."""
        self.reception.close()
        if self.rounds is not None:
            self.rounds.stop_threads()
        self.end_round()
        for connection in list(self._connections.by_fd.values()):
            with suppress(OSError):
                connection.push(UNREAD_MAX)
            self._connections.drop(connection)
        self._connections.handshakes.close()
        self._poller.close()

    # ---- the loop

    async def run(self) -> None:
        """Serve clients until cancelled."""
        engine = self._engine
        stats = engine.statistics.stats
        jobs = scheduler()
        self._connections.wake_jobs = jobs.wake
        jobs.before_work = self._note_time
        this_task_is_routine()
        self._others = None if self.rounds is None else OtherTasks.find(self._poller)
        busy, commands, active_until = False, stats.commands, 0.0
        while True:
            if await self._watch_other_tasks(self._waits_itself(active_until)) or busy or self._postponed:
                await trio.lowlevel.checkpoint()
            else:
                with trio.move_on_after(max(0.0, self._plan_wake_up(inf))) as self._sleep:
                    await trio.lowlevel.wait_readable(self._poller.fileno())
                self._sleep = None
            self._set_wait(0.0 if self._yield_reasons or self.delay else WAIT_SECONDS)
            if self.delay:
                await trio.sleep(self.delay)
            while True:
                self.on_turn()
                self._serving = True
                seconds = 0.0 if self.delay or self.single_rounds else ROUNDS_SECONDS
                if self.rounds is not None:
                    self.rounds.ends_after_request = jobs.awaits_requests
                busy = self._serve_for(seconds, self._wait if busy else 0.0)
                self._serving = False
                if stats.commands != commands:
                    jobs.note_requests()
                if (deadline := engine.deadline) is not None and unix_ms() >= deadline:
                    self.tick()
                if busy or stats.commands != commands:
                    commands, active_until = stats.commands, stopwatch() + WAIT_MOST
                if not (self._waits_itself(active_until) and self._stands_in_for_trio(active_until, busy=busy)):
                    break
            if (seconds := self._last_round_seconds()) > 2 * ROUNDS_SECONDS:
                await self._let_others_catch_up(seconds / 4)

    def _waits_itself(self, active_until: float) -> bool:
        """Whether the compiled rounds wait in trio's place. In a cluster, the bus keeps waking even an idle node."""
        if self._engine.sharding.cluster is not None and not (self._yield_reasons or self.delay):
            return True
        return stopwatch() < active_until

    def _last_round_seconds(self) -> float:
        """How long the last round took, once."""
        timed = self.rounds or self
        seconds, timed.round_seconds = timed.round_seconds, 0.0
        return seconds

    @staticmethod
    async def _let_others_catch_up(seconds: float) -> None:
        """With one pass between slow rounds, a peer would wait for many of them, and the node would seem dead."""
        until = stopwatch() + seconds
        for _ in range(CATCH_UP_PASSES):
            await trio.lowlevel.checkpoint()
            if stopwatch() >= until:
                return

    def _stands_in_for_trio(self, active_until: float, *, busy: bool) -> bool:
        """If readers and periodic jobs are all that trio would call next, call them, which saves a pass through it."""
        others, rounds = self._others, self.rounds
        if others is None or rounds is None or not others.watched or not self._wait or self._postponed:
            return False
        has_io = rounds.tasks_have_io
        if others.runnable or (has_io and (not call_ready_readers() or others.have_io())):
            return False
        has_worked = scheduler().call_due(rounds.serve_waiting if stopwatch() < active_until else tuple) or has_io
        may_go_on = has_worked or (busy and not others.have_io())
        if not may_go_on or self._postponed or rounds.round_seconds > 2 * ROUNDS_SECONDS:
            return False
        return bool(self._wait) and not others.runnable and others.seconds_to_deadline() > 0

    async def _watch_other_tasks(self, active: bool) -> bool:
        """Let the compiled rounds do all waiting while clients are active. Returns whether they do."""
        others, rounds = self._others, self.rounds
        if others is None or rounds is None:
            return False
        others.on_step = self.on_turn  # One pass through trio can have dozens of TLS handshakes.
        if active != others.watched:
            rounds.watch(others if active else None)
            if active:
                await others.begin()
            else:
                others.end()
        return active

    def wake_jobs(self) -> None:
        """The compiled rounds have run Python code, have received much, have held a reply for long, or have seen a sync
        end that concerns a job."""
        self._connections.wake_jobs()
        if self.rounds is not None:
            self.rounds.forget_deadline()

    def seconds_to_deadline(self) -> float:
        """Until the engine or another task is due, while those are watched."""
        assert self._others is not None
        return self._plan_wake_up(min(self._others.seconds_to_deadline(), LONGEST_WAIT))

    def _plan_wake_up(self, seconds: float) -> float:
        """Note when the loop will wake up: after these seconds, or at the engine's deadline. Returns the seconds."""
        now, deadline = unix_ms(), self._engine.deadline
        if deadline is not None:
            seconds = min(seconds, (deadline - now) / 1000)
        self._wake_up.at = NEVER if seconds == inf else min(NEVER, now + round(seconds * 1000))
        return seconds

    def _shorten_wait(self) -> None:
        """Plan the wake-up again, because a deadline comes before it."""
        if self._sleep is not None:
            self._sleep.cancel()
        if self.rounds is not None:
            self.rounds.forget_deadline()

    def _note_time(self) -> None:
        self._engine.time.note(unix_ms())

    def _serve_for(self, seconds: float, wait: float) -> bool:
        """Run rounds for ``seconds``, waiting ``wait`` for the first request. Returns whether work never ran out."""
        until = stopwatch() + seconds
        while True:
            served = self._serve(0.0 if self._postponed else wait, until)
            if self._syncer is not None and self._syncer.is_due:
                self.end_round()
            if self._postponed:
                self._engine.time.begin(unix_ms())
                self._reader.serve_postponed()
                self.end_round()
            elif not served:
                return False
            if stopwatch() >= until:
                return True
            wait = self._wait

    def _serve_round(self, wait: float, until: float) -> bool:
        """Run one round; False if nothing was ready within ``wait`` seconds. ``Rounds.serve`` repeats to ``until``."""
        ready = self._poller.poll(wait)
        if not ready:
            return False
        began = stopwatch()
        self._engine.time.begin(unix_ms())
        for fd, bits in ready:
            self.handle(fd, bits)
        self.end_round()
        self.round_seconds = stopwatch() - began
        return True

    def handle(self, fd: int, bits: int) -> None:
        """Handle a descriptor's events."""
        if fd == self._syncer_fd and self._syncer is not None:
            self._syncer.finish()
            return
        connection = self._connections.by_fd.get(fd)
        if connection is None or not connection.session.is_replica:
            self._connections.wake_jobs()
        if connection is None:
            if (callback := self._callbacks.get(fd)) is not None:
                self._serving = False
                callback()
                self._serving = True
            elif fd in self._connections.handshakes.queues:
                self._connections.handshakes.step(fd)
            else:
                self.reception.accept(fd, self.rounds is None or self.rounds.crowded)
            return
        try:
            if bits & WRITE:
                self._sender.flush(connection)
            if bits & ~WRITE and not connection.session.closed:
                self._reader.receive(connection)
                if bits & ~(READ | WRITE) and not connection.session.closed:
                    connection.rearm()  # the end of input is still to be read
        except FAULTS as error:
            self._connections.abort(connection, error)
        if connection.session.closed:
            self._connections.wake_jobs()

    def end_round(self) -> None:
        """Serve the sessions that were woken, then send all replies.

        Sending them together lets one AOF write and fsync cover all. It is also cheaper: only the first reply has to
        wake a client process on another core. Replicas come first, so that an acknowledged write has been sent to them
        if this process is killed.
        """
        self._end_round()
        while self.transactions is not None and self._engine.scripts.running is None:
            if not (self.transactions.on_round_end() or self._nobody in self._woken):
                break
            self._end_round()

    def _end_round(self) -> None:
        if self._woken:
            self._reader.serve_woken()
        replicated = bool(self._stream)
        if replicated:
            self._engine.replication.flush()
            self._reader.serve_woken()
        if self.has_forwarded and self.send_forwarded is not None:
            self.has_forwarded = False
            self.send_forwarded()
            if self.transactions is not None:
                self.transactions.send()
        self._sender.end_round(replicated)
        if self._syncer is not None and self._syncer.is_due and self._syncer.start():
            self._end_round()

    # ---- other tasks

    def tick(self) -> None:
        """Process the engine's timeouts and send the resulting replies."""
        self._connections.wake_jobs()
        with self._faults.contained("Handling timeouts"):
            self._engine.tick(unix_ms())
        self.flush_woken()

    def sweep(self) -> None:
        """Check listeners and connections. Call it ten times a second, except for ``rest_of_sweep``."""
        self.reception.look()
        self._connections.sweep()

    def rest_of_sweep(self) -> Rest:
        """When ``sweep`` could next find something to do."""
        return HAS_WORK if self.reception.is_waiting else self._connections.rest_of_sweep()

    def flush_woken(self) -> None:
        """Send what was queued from outside the loop (timers, the bus). Inside a command this is left to the end of
        its round."""
        if self._serving:
            return
        if self._woken:
            self._connections.wake_jobs()
        self._serving = True
        try:
            if self._woken:
                self._engine.time.catch_up()  # Waiting requests may run now, long after the last round.
            if self.rounds is not None and self._woken:
                self.rounds.send_woken()
            self.end_round()
        finally:
            self._serving = False
        # Resumed requests may have left a pipeline or other work unfinished.
        if self._sleep is not None and (deadline := 0 if self._postponed else self._engine.deadline) is not None:
            self._wake_up.no_later_than(deadline)

    def yield_soon(self) -> None:
        """A request has given another task work: do not wait for clients before that task's turn."""
        self._set_wait(0.0)

    def keep_yielding(self, why: str, on: bool) -> None:
        """Like ``yield_soon``, for as long as this reason is on."""
        if on:
            self._yield_reasons[why] = None
            self._set_wait(0.0)
        else:
            self._yield_reasons.pop(why, None)

    def _set_wait(self, seconds: float) -> None:
        self._wait = seconds
        if self.rounds is not None:
            self.rounds.wait = seconds

    # ---- busy scripts

    def serve_meanwhile(self) -> None:
        """Serve the other clients from inside a long-running script."""
        running = self._engine.scripts.running
        self._engine.time.begin(unix_ms())
        if self._engine.fast_path is not None:
            self._engine.fast_path.give_way()
        ready = dict(self._poller.poll(0))
        for recalled in () if self.rounds is None else self.rounds.recall_all():
            if bits := recalled.buffered_events():
                ready[recalled.session.fd] = bits | ready.get(recalled.session.fd, 0)
        for fd, bits in ready.items():
            connection = self._connections.by_fd.get(fd)
            if connection is not None and running is not None and connection.session is running.session:
                connection.rearm()  # it is read when the script has ended
            elif fd not in self._callbacks:  # those may change keys
                self.handle(fd, bits)
        self.end_round()

    # ---- other descriptors

    def add_reader(self, fd: int, readable: Callable[[], None], give_up: Callable[[], None] | None = None) -> None:
        """Call ``readable`` during a round whenever the descriptor is readable. If it raises, ``give_up`` closes the
        connection and fails its requests. Without that, the node stops."""
        self._callbacks[fd] = readable if give_up is None else partial(self._call_contained, readable, give_up)
        self._poller.register(fd, READ)

    def _call_contained(self, readable: Callable[[], None], give_up: Callable[[], None]) -> None:
        try:
            readable()
        except FAULTS as error:
            self._faults.report("Reading from another node", error)
            give_up()

    def poll_writable(self, fd: int, on: bool) -> None:
        """Set whether the callback is also called when the descriptor is writable."""
        self._poller.modify(fd, READ | WRITE if on else READ)

    def remove_reader(self, fd: int) -> None:
        """Stop polling a descriptor. Call this before closing it."""
        if self._callbacks.pop(fd, None) is not None:
            self._poller.unregister(fd)

    # ---- sessions

    def wake(self, session: Session) -> None:
        """A session has output or can continue. It is served at the end of the round, or by ``flush_woken``."""
        self._woken[session] = None

    def send_at_once(self, sessions: list[Session]) -> None:
        """``wake`` for output that depends on no write of this round, so that it need not wait for its end."""
        for session in sessions if self.rounds is None else self.rounds.send_at_once(sessions):
            self._woken[session] = None

    def note_forwarded(self, session: Session) -> None:
        """A client's request is forwarded to another node. All such requests are sent at the end of the round."""
        self.has_forwarded = True
        self._woken[session] = None  # makes the compiled rounds call end_round

    def request_end_of_round(self) -> None:
        """``note_forwarded`` without a client."""
        self.has_forwarded = True
        self._woken[self._nobody] = None

    def connection_of(self, session: Session) -> Connection:
        """The connection of the current client, for direct use of its socket."""
        connection = self._connections.by_session[session.id]
        if connection.recall is not None:
            connection.recall()
        return connection

    def duplicate(self, session: Session) -> Sharing | None:
        """A duplicate of a client's socket, which the caller closes; None if the client is gone."""
        return self.connection_of(session).duplicate() if session.id in self._connections.by_session else None

    def has_left(self, session: Session) -> bool:
        """Whether a client has closed its side, and is only kept for the requests that it has sent."""
        connection = self._connections.by_session.get(session.id)
        return connection is not None and bool(connection.ended)

    @property
    def is_in_round(self) -> bool:
        """Whether a request may be running."""
        return self._serving

    @property
    def is_finishing(self) -> bool:
        """Whether the last replies of some connection are still to reach its client."""
        return self._connections.is_finishing

    def finish(self, session: Session) -> None:
        """Close a client's connection between two requests. During a round that is not possible, and it closes now."""
        connection = self._connections.by_session.get(session.id)
        if connection is None or self._serving:
            self.close(session)
        else:
            self._connections.finish(connection)

    def close(self, session: Session) -> None:
        """Close a client's connection now."""
        connection = self._connections.by_session.get(session.id)
        if connection is not None:
            self._connections.drop(connection)
