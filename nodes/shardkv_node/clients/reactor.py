"""The data plane: every client socket of the node, owned by one trio task.

The task waits for the poller's own descriptor, then polls it itself for up to ``ROUNDS_SECONDS`` before it goes back to
trio, so that the bus, the timers and the other tasks are never starved. While clients keep it busy a round that finds
nothing ready waits in the kernel for the next request (a millisecond at most): going through trio's scheduler for each
would cost more than the request. For each ready socket: one ``recv``, all complete requests, one ``send``. What a
socket does not take stays with its connection until it is writable again.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from math import inf
from typing import TYPE_CHECKING, Final

import trio

from shardkv.engine.engine import Engine
from shardkv.errors import ReplyError
from shardkv.resp.encoder import encode
from shardkv.state.session import Session

from ..process.clock import stopwatch, unix_ms
from ..process.periodic import set_shortest_interval
from .accepting import Reception
from .connection import SEND, SEND_LEAST, Connection
from .fast_rounds import make_rounds
from .held_replies import HeldReplies
from .poller import READ, WRITE, make_poller

if TYPE_CHECKING:
    from shardkv.config import Config
    from shardkv.engine.replication.answers import Answers

    from .tls import Sharing

#: How long clients are served before other tasks get their turn.
ROUNDS_SECONDS: Final = 0.005
#: How long a round waits for a request.
WAIT_SECONDS: Final = 0.001
#: One read. Larger than a pipeline, small enough that nobody holds the node for long.
RECEIVE: Final = 32768
#: A client that leaves this many bytes of replies unread is not read from until it takes some, whatever its output
#: limit says.
UNREAD_MAX: Final = 64 * 1024 * 1024
#: Requests of one client that are carried out before their replies are sent; of a long pipeline first fewer, for nobody
#: knows how large their replies are.
PORTION: Final = 64
FIRST_PORTION: Final = 4
#: How long a client with a long pipeline is served before it is the turn of others, in seconds.
TURN_SECONDS: Final = 0.002
#: A tenth of all connections is looked after in each sweep, and no fewer than this.
SWEPT_LEAST: Final = 32


class Reactor:
    """All client connections. ``log(level, text)`` writes a line."""

    def __init__(self, engine: Engine, log: Callable[[str, str], None]) -> None:
        self._engine = engine
        self._config: Config = engine.config
        self._stats = engine.stats
        self._observer = engine.observer
        self._log = log
        self._poller = make_poller()
        self._connections: dict[int, Connection] = {}
        self._by_session: dict[int, Connection] = {}
        self.reception = Reception(engine, self._poller, log, self._take, self._connections.__len__)
        self._guests: dict[int, Callable[[], None]] = {}
        self._woken: dict[Session, None] = {}
        self._postponed: dict[Session, None] = {}  #: those whose pipelines go on when others have had their turn
        self._stream = engine.replication.history.stream.pieces  #: what replicas have not been sent yet
        self._answered: list[Connection] = []
        self._takers = 0  #: clients that have replies still to be sent
        self._commit: Callable[[], None] | None = None
        self.send_errands: Callable[[], None] | None = None  #: sends what clients have asked of other nodes
        self._errands = False  #: there is something to send so
        self._held: HeldReplies | None = None
        self._in_vain: dict[Connection, None] = {}  #: who has waited for a reply that never comes
        self._patience = WAIT_SECONDS
        self.delay = 0.0  #: how long clients wait before they are served, by order of DEBUG DELAY-CLIENTS
        self._hurries: dict[str, None] = {}  #: why other tasks must not wait
        self._sleep: tuple[trio.CancelScope, float | None] | None = None  #: while ``run`` waits, with its deadline
        self._unswept: list[Connection] = []
        self._portion = SWEPT_LEAST
        self._fast = make_rounds(engine, self, self._poller, self._answered, self._woken, self._postponed)
        self._serve = self._serve_round if self._fast is None else self._fast.serve

    # ---- set-up

    @property
    def clients(self) -> int:
        """How many clients are connected."""
        return len(self._connections)

    def hold_replies(self, commit: Callable[[], None] | None) -> None:
        """Call ``commit`` at the end of each round, before its replies leave: what they promise is made to last. None:
        they promise nothing."""
        self._commit = commit
        if self._fast is not None:
            self._fast.commits = commit is not None

    def hold_until_safe(self, answers: Answers | None, *, abandon: bool) -> None:
        """Let replies to clients leave when ``answers`` says so, or at once (None). ``abandon``: those that wait now
        never do; their clients are disconnected at the end of the round."""
        held = self._held
        if held is not None and (abandon or answers is None):
            for connection, data in held.all():
                if abandon:
                    self._in_vain[connection] = None
                else:
                    self._let_go(connection, data)
        if answers is None or held is None:
            self._held = None if answers is None else HeldReplies(answers)
        if self._fast is not None:
            self._fast.holds = answers is not None

    def may_answer(self) -> bool:
        """Whether what was just made for clients may be sent at once."""
        return self._held is None or self._held.may_leave()

    def hasten(self) -> None:
        """Another task has been given something to do by a request: no round waits for clients before its turn."""
        self._wait_for(0.0)

    def _wait_for(self, seconds: float) -> None:
        """So long a round waits for a request."""
        self._patience = seconds
        if self._fast is not None:
            self._fast.patience = seconds

    def hurry(self, why: str, on: bool) -> None:
        """The same for as long as there is this reason for it."""
        if on:
            self._hurries[why] = None
            self._wait_for(0.0)
        else:
            self._hurries.pop(why, None)

    def close_all(self) -> None:
        """Let nobody in any more, send what can be sent at once, and close every connection: who has seen its own end
        is not let in by a node that is about to go."""
        self.reception.close()
        self._end_round()
        for connection in list(self._connections.values()):
            with suppress(OSError):
                connection.push(UNREAD_MAX)
            self._drop(connection)
        self._poller.close()

    # ---- the loop

    async def run(self) -> None:
        """Serve clients until cancelled."""
        engine = self._engine
        busy = False
        while True:
            deadline = engine.deadline
            if busy or self._postponed:
                await trio.lowlevel.checkpoint()
            else:
                with trio.move_on_after(inf if deadline is None else max(0.0, (deadline - unix_ms()) / 1000)) as scope:
                    self._sleep = scope, deadline
                    await trio.lowlevel.wait_readable(self._poller.fileno())
                self._sleep = None
            if not busy:
                set_shortest_interval(0.0)
            self._wait_for(0.0 if self._hurries or self.delay else WAIT_SECONDS)
            if self.delay:
                await trio.sleep(self.delay)
            busy = self._rounds(0.0 if self.delay else ROUNDS_SECONDS, self._patience if busy else 0.0)
            if engine.deadline is not None and unix_ms() >= engine.deadline:
                self.tick()

    def tick(self) -> None:
        """Let the engine end what has lasted long enough, and send what that makes."""
        self._engine.tick(unix_ms())
        self.flush_woken()

    def _rounds(self, seconds: float, wait: float) -> bool:
        """Serve clients for so long, and wait ``wait`` seconds for the first; whether there was work to the end."""
        until = stopwatch() + seconds
        while True:
            served = self._serve(0.0 if self._postponed else wait, until)
            if self._postponed:
                self._engine.begin(unix_ms())
                self._take_turn()
                self._end_round()
            elif not served:
                return False
            if stopwatch() >= until:
                return True
            wait = self._patience

    def _serve_round(self, wait: float, until: float) -> bool:
        """One round, with a request of ``wait`` seconds for it to begin; whether anybody was ready. The compiled rounds
        have the same interface, and go on until ``until``."""
        ready = self._poller.poll(wait)
        if not ready:
            return False
        self._engine.begin(unix_ms())
        for fd, bits in ready:
            self.attend_to(fd, bits)
        self._end_round()
        return True

    def attend_to(self, fd: int, bits: int) -> None:
        """A descriptor is ready."""
        connection = self._connections.get(fd)
        if connection is None:
            self._others(fd)
            return
        try:
            if bits & WRITE:
                self._flush(connection)
                if connection.session.closed:
                    return
            if bits & ~WRITE:
                self._receive(connection)
                if bits & ~(READ | WRITE) and not connection.session.closed:
                    connection.follow(fd, connection.interest)  # the end is still to be read
        except Exception as error:
            self.raised(connection, error)

    # ---- what the compiled rounds ask for

    def raised(self, connection: Connection, error: Exception) -> None:
        """Whatever one client has brought about, it costs nobody else anything."""
        self._bug(connection.session, error)
        self._drop(connection)

    def leave(self, connection: Connection, data: bytes) -> None:
        """Go on with what a client has sent."""
        try:
            self._take_in(connection, data)
        except Exception as error:
            self.raised(connection, error)

    def answered(self, connection: Connection) -> None:
        """Replies wait in a session, or it ends."""
        session = connection.session
        if session.out:
            self._answered.append(connection)
        elif session.close_after_reply and not connection.unsent and not connection.held:
            self._drop(connection)

    def gone(self, connection: Connection) -> None:
        """A client has closed its connection."""
        self._drop(connection)

    def settle(self) -> None:
        """What replies promise is made to last, and those that wait in sessions are sent."""
        self._end_round()

    def send_out(self, connection: Connection) -> None:
        """Send what waits in a session."""
        self._send(connection)

    def _end_round(self) -> None:
        """Serve who was woken, then send the replies of all.

        That replies leave together at the end lets one write (and sync) of a log go before all of them. It is also
        much cheaper: the first one that is sent wakes its client, at the price of an interrupt to another core, and
        then that client is awake for the others, and reads them in one go.

        Replicas come first: what a client is told is done is on its way to them, should this process be killed then.
        """
        if self._woken:
            self._serve_woken()
        shared = bool(self._stream)
        if shared:
            self._engine.replication.flush()
            self._serve_woken()
        if self._errands and self.send_errands is not None:
            self._errands = False
            self.send_errands()
        if self._commit is not None:
            self._commit()
        if self._held is not None:
            for connection, data in self._held.due():
                rest = data if self._fast is None else self._fast.let_go(connection, data)
                if rest:
                    self._let_go(connection, rest)
        while self._in_vain:
            self._drop(self._in_vain.popitem()[0])
        if not self._answered:
            return
        answered = self._answered.copy()
        self._answered.clear()
        if shared:
            answered.sort(key=_is_no_replica)
        for connection in answered:
            if connection.session.out and not connection.session.closed:
                try:
                    self._send(connection)
                except Exception as error:
                    self._bug(connection.session, error)
                    self._drop(connection)

    def serve_meanwhile(self) -> None:
        """A script runs for long: take what clients have sent, all but the one that runs it. Called from within its
        request."""
        running = self._engine.scripts.running
        self._engine.begin(unix_ms())
        if self._engine.lane is not None:
            self._engine.lane.give_way()
        for fd, bits in self._poller.poll(0):
            connection = self._connections.get(fd)
            if connection is None:
                if fd not in self._guests:  # those change keys
                    self.reception.accept(fd)
                continue
            if running is not None and connection.session is running.session:
                connection.follow(fd, connection.interest)  # it is read from when the script has ended
                continue
            try:
                if bits & WRITE:
                    self._flush(connection)
                if bits & ~WRITE and not connection.session.closed:
                    self._receive(connection)
                    if bits & ~(READ | WRITE) and not connection.session.closed:
                        connection.follow(fd, connection.interest)
            except Exception as error:
                self._bug(connection.session, error)
                self._drop(connection)
        self._end_round()

    def connection_of(self, session: Session) -> Connection:
        """The connection of a client that is served now."""
        return self._by_session[session.id]

    def abandon_script(self) -> None:
        """The node stops: the running script ends, whatever it has done."""
        self._engine.scripts.overtime.abandon()

    # ---- descriptors that are no clients'

    def attend(self, fd: int, readable: Callable[[], None]) -> None:
        """Call ``readable`` in the midst of a round whenever there is something to be read."""
        self._guests[fd] = readable
        self._poller.register(fd, READ)

    def attend_to_writing(self, fd: int, on: bool) -> None:
        """Call it also, or no more, when there is room for what is to be written."""
        self._poller.modify(fd, READ | WRITE if on else READ)

    def dismiss(self, fd: int) -> None:
        """Attend to it no more. To be called before it is closed."""
        if self._guests.pop(fd, None) is not None:
            self._poller.unregister(fd)

    def _others(self, fd: int) -> None:
        """Somebody is at the door, or one that is attended to has something to say."""
        readable = self._guests.get(fd)
        if readable is None:
            self.reception.accept(fd)
        else:
            readable()

    # ---- one connection

    def _take(self, connection: Connection) -> None:
        """Serve a new client."""
        fd = connection.sock.fileno()
        self._connections[fd] = connection
        self._by_session[connection.session.id] = connection
        self._poller.register(fd, READ)
        if connection.session.secure:  # TLS may hold back what the kernel has given
            connection.follow = self._poller.modify
            return
        connection.follow = self._poller.follow
        connection.follow(fd, READ)
        if self._fast is not None:
            self._fast.take(fd, connection)

    def _receive(self, connection: Connection) -> None:
        try:
            data = connection.receive(RECEIVE)
        except BlockingIOError:
            return
        except OSError:
            data = b""
        if not data:
            self._drop(connection)
            return
        stats = self._stats
        stats.bytes_in += len(data)
        stats.reads += 1
        if len(data) == RECEIVE:
            connection.follow(connection.sock.fileno(), connection.interest)  # there may be more
        if connection.kept:
            data = connection.kept + data
            connection.kept = b""
        session, lane = connection.session, self._engine.lane
        # The lane is not reentrant, and a busy script serves other clients from inside it.
        if lane and lane.accepts(session) and connection.parser.settled and self._engine.scripts.running is None:
            session.query_pending = 0
            connection.kept = lane.feed(session, data, connection)
            session.query_pending += len(connection.kept)
            self.answered(connection)
        else:
            self._take_in(connection, data)

    def _take_in(self, connection: Connection, data: bytes) -> None:
        """Carry out what a client has sent."""
        session, parser = connection.session, connection.parser
        requests = parser.feed(data)
        if len(requests) > PORTION:
            if session.held:
                self._engine.hold_back(session, requests)
            else:
                session.waiting.extend(requests)
                self._go_on(connection)
            if session.closed:
                return
        elif requests:
            try:
                self._engine.run(session, requests)
            except Exception as error:
                self._bug(session, error)
            if not parser.authenticated:
                self._know_better(connection)
        if not parser.settled:
            self._unsettled(connection)
        elif session.query_pending:
            session.query_pending = 0
            self._engine.limits.weigh(session)
            if session.bulky:
                self._engine.observer.came(session)
        self.answered(connection)

    def _go_on(self, connection: Connection) -> None:
        """Carry out what waits in a session, in portions, and send in between: a long pipeline of large replies must
        not be held in memory as a whole. A client that leaves too much unread goes on when it has taken some."""
        session = connection.session
        portion = FIRST_PORTION
        until = stopwatch() + TURN_SECONDS
        while session.waiting and not session.held and not session.close_after_reply and not session.closed:
            if session.unsent >= UNREAD_MAX:
                return
            try:
                self._engine.resume(session, portion)
            except Exception as error:
                self._bug(session, error)
            if not connection.parser.authenticated:
                self._know_better(connection)
            if not session.waiting:
                return
            if sum(map(len, session.out)) <= RECEIVE:
                portion = min(2 * portion, PORTION)
            else:
                portion = max(portion // 4, 1)
                if self._commit is not None:
                    self._commit()
                self._send(connection)
            if stopwatch() >= until and not session.closed:
                self._postponed[session] = None
                self._watch(connection)
                return

    def _take_turn(self) -> None:
        """Go on with the pipeline that has waited longest."""
        session = next(iter(self._postponed))
        del self._postponed[session]
        connection = self._by_session.get(session.id)
        if connection is None:
            return
        self._go_on(connection)
        if session not in self._postponed:
            self._finish(connection)
            if not session.closed:
                self._watch(connection)

    def _know_better(self, connection: Connection) -> None:
        """What is too large for a stranger may be allowed to whom AUTH has just made known: go on with what the parser
        held back."""
        session, parser = connection.session, connection.parser
        while not parser.authenticated and session.authenticated:
            parser.authenticated = True
            requests = parser.feed(b"")
            if requests:
                try:
                    self._engine.run(session, requests)
                except Exception as error:
                    self._bug(session, error)

    def _unsettled(self, connection: Connection) -> None:
        """Part of a request stays in the parser, or the stream is broken (which is told after all replies before
        it)."""
        session, parser = connection.session, connection.parser
        if parser.fault is not None:
            if session.waiting or session.held:
                return
            self._fault(connection, parser.fault)
            return
        session.query_pending = parser.pending
        self._engine.observer.expect(session, parser.pending)
        session.last_seen = self._engine.now  # who sends a large request slowly is not idle
        if not self._engine.limits.bound_input(session) and self._config.maxmemory_clients:
            self._engine.limits.evict()

    def _bug(self, session: Session, error: Exception) -> None:
        import traceback

        self._stats.unexpected_errors += 1
        text = "".join(traceback.format_exception(error)).rstrip()
        self._log(
            "warning", f"=== BUG: {session.last_command} of client id={session.id} raised; please report this\n{text}"
        )
        session.out.append(b"-ERR internal error\r\n")
        session.close_after_reply = True

    def _fault(self, connection: Connection, fault: str) -> None:
        session = connection.session
        self._stats.protocol_faults += 1
        self._log("verbose", f"Protocol error ({fault}) from client: id={session.id} addr={session.address}")
        if not session.close_after_reply:
            session.out.append(encode(ReplyError(f"ERR {fault}"), session.resp3))
            session.close_after_reply = True

    def hold(self, replies: list[tuple[Connection, bytes]]) -> None:
        """Hold replies that the compiled rounds have made, after ``may_answer`` has said no."""
        assert self._held is not None
        self._held.keep(replies)

    def _let_go(self, connection: Connection, data: bytes) -> None:
        """Send a reply that was held. What has gathered since, or is held yet, comes later."""
        session = connection.session
        if session.closed:
            return
        later, session.out[:] = session.out.copy(), (data,)
        if session.plain and not later:
            self._send_now(connection)  # nothing that could end it
            return
        closing = session.close_after_reply
        session.close_after_reply = closing and not later and not connection.held
        try:
            self._send_now(connection)
        except Exception as error:
            self.raised(connection, error)
        if not session.closed:
            session.close_after_reply = closing
            session.out += later
            if not connection.interest & READ:
                self._watch(connection)

    def _send(self, connection: Connection) -> None:
        """Send what has gathered in the session, or hold it until it is safe."""
        held = self._held
        if held is None or connection.session.is_replica:
            self._send_now(connection)
            return
        if self._stream:
            self._engine.replication.flush()
        if held.may_leave():
            self._send_now(connection)
            return
        held.keep([(connection, b"".join(connection.session.out))])
        connection.session.out.clear()
        if connection.held >= UNREAD_MAX:
            self._watch(connection)

    def _send_now(self, connection: Connection) -> None:
        """Send what has gathered in the session; keep what the socket does not take."""
        session = connection.session
        out = session.out
        if connection.unsent:
            self._keep(connection)
            return
        if len(out) == 1:
            data = out[0]
        elif sum(map(len, out)) <= SEND:
            data = b"".join(out)
        else:
            self._keep(connection)
            return
        if len(data) >= self._observer.long_output and not self._engine.limits.admits(connection.session, len(data)):
            return
        out.clear()
        try:
            sent = connection.send(data)
        except BlockingIOError:
            sent = 0
        except OSError:
            self._drop(connection)
            return
        stats = self._stats
        stats.bytes_out += sent
        stats.writes += 1
        session.last_seen = self._engine.now  # the time that a client was blocked or paused is not idle time
        if sent == len(data):
            if session.close_after_reply:
                self._drop(connection)
            return
        connection.unsent.append(data)
        connection.unsent_at = sent
        session.unsent = len(data) - sent
        self._watch(connection)

    def _keep(self, connection: Connection) -> None:
        """Put what has gathered in the session behind what is to be sent, and send more of that."""
        size = sum(map(len, connection.session.out))
        if size < self._observer.long_output or self._engine.limits.admits(connection.session, size):
            connection.keep(size)
            self._flush(connection)

    def _flush(self, connection: Connection) -> None:
        """Send more of what was kept, as much as it is this client's turn for."""
        session = connection.session
        try:
            pushed = connection.push(max(SEND_LEAST, SEND // max(1, self._takers)))
        except OSError:
            self._drop(connection)
            return
        if pushed:
            self._stats.bytes_out += pushed
            session.last_seen = self._engine.now  # who takes a large reply slowly is not idle
        if not connection.unsent:
            session.unsent = 0
            if session.close_after_reply and not connection.held:
                self._drop(connection)
                return
        if session.waiting and session.unsent < UNREAD_MAX:
            self.wake(session)
        self._watch(connection)

    def _watch(self, connection: Connection) -> None:
        """Ask the poller for what matters now, and hold the client to its output limit."""
        session = connection.session
        if session.unsent > session.unsent_peak:
            session.unsent_peak = session.unsent
            self._stats.peak_output = max(self._stats.peak_output, session.unsent)
        limits = self._engine.limits
        limits.weigh(session)
        if connection.unsent and limits.output_exceeded(session, stopwatch()):
            limits.cut_off(session)
            return
        if self._config.maxmemory_clients:
            self._engine.limits.evict()
            if session.closed:
                return
        unread = session.unsent + connection.held
        interest = READ if (unread < UNREAD_MAX and session not in self._postponed) or session.is_replica else 0
        if connection.unsent:
            interest |= WRITE
        if interest != connection.interest:
            self._takers += bool(interest & WRITE) - bool(connection.interest & WRITE)
            connection.interest = interest
            connection.follow(connection.sock.fileno(), interest)

    def _drop(self, connection: Connection) -> None:
        """Close a connection and forget its session."""
        session = connection.session
        if session.closed:
            return
        fd = connection.sock.fileno()
        self._poller.unregister(fd)
        if self._fast is not None:
            self._fast.drop(fd)
        connection.sock.close()
        self._takers -= bool(connection.interest & WRITE)
        del self._connections[fd]
        del self._by_session[session.id]
        self._woken.pop(session, None)
        self._postponed.pop(session, None)
        self._engine.leave(session)

    # ---- what the engine asks for

    def wake(self, session: Session) -> None:
        """A session has output, or requests to go on with: served at the end of the round, or at once by ``kick``."""
        self._woken[session] = None

    def note_errand(self, session: Session) -> None:
        """A client has asked something of another node. That leaves at the end of the round, with what others ask."""
        self._errands = True
        self._woken[session] = None  # so that the round has an end, though nobody is answered

    def _serve_woken(self) -> None:
        while self._woken:
            session = next(iter(self._woken))
            del self._woken[session]
            connection = self._by_session.get(session.id)
            if connection is not None:
                self._go_on(connection)
                self._finish(connection)
            if not self._woken:
                self._engine.end_round()

    def _finish(self, connection: Connection) -> None:
        """After requests that had waited: what was broken behind them, and what is to be sent."""
        session = connection.session
        if session.closed:
            return
        if connection.parser.fault is not None:
            self._unsettled(connection)
        self.answered(connection)

    def flush_woken(self) -> None:
        """Send what was queued from outside the loop (timers, the bus)."""
        self._end_round()
        # The requests that went on may have left a pipeline unfinished, or begun a wait with an earlier end.
        if self._sleep is not None and (self._postponed or self._engine.deadline != self._sleep[1]):
            self._sleep[0].cancel()

    def duplicate(self, session: Session) -> Sharing | None:
        """A second descriptor of a client's socket, to be closed by the caller; None if the client is gone."""
        connection = self._by_session.get(session.id)
        return None if connection is None else connection.sock.dup()

    def close(self, session: Session) -> None:
        """Close a client's connection now."""
        connection = self._by_session.get(session.id)
        if connection is not None:
            self._drop(connection)

    # ---- once a while

    def sweep(self) -> None:
        """Close idle clients, apply soft output limits and changed options; called about ten times a second."""
        self.reception.look()
        if self._config.maxmemory_clients:
            self._engine.limits.evict()
        timeout = self._config.timeout
        now = unix_ms()
        for connection in self._next_swept():
            session = connection.session
            if session.closed:
                continue
            connection.parser.max_bulk = self._config.proto_max_bulk_len
            if timeout and self._idle(session) and now - session.last_seen > timeout * 1000:
                self._log("verbose", "Closing idle client")
                self._drop(connection)
            elif connection.unsent:
                self._watch(connection)

    def _next_swept(self) -> list[Connection]:
        """The next tenth of the connections: ten thousand idle ones must not hold up the others ten times a second."""
        if not self._unswept:
            self._unswept = list(self._connections.values())
            self._portion = max(SWEPT_LEAST, len(self._unswept) // 10 + 1)
        portion = self._unswept[-self._portion :]
        del self._unswept[-self._portion :]
        return portion

    @staticmethod
    def _idle(session: Session) -> bool:
        return session.kind == "normal" and session.blocked is None


def _is_no_replica(connection: Connection) -> bool:
    return not connection.session.is_replica
