"""An engine in this process, with the clients that are connected to it. One request runs at a time, from any thread."""

from __future__ import annotations

import errno
import sys
from collections import deque
from collections.abc import Callable, Mapping
from math import inf
from random import Random
from typing import TYPE_CHECKING, Final

from shardkv.config import cmdline
from shardkv.engine.embedded import NoWorld
from shardkv.engine.engine import Engine
from shardkv.engine.fast_path import make_fast_path
from shardkv.engine.modules.tables import load_config, tables_with
from shardkv.errors import ReplyError
from shardkv.resp.encoder import encode
from shardkv.resp.parser import RequestParser
from shardkv.state.world import Facts

from .atomic import Turns
from .clock import Clock
from .options import words_of
from .platforms import monotonic, process_id
from .timeouts import RealTimeouts
from .unpatched import getpid, sleep, start_thread

if TYPE_CHECKING:
    from shardkv.state.session import Session

#: How often a waiting client checks for expired keys and their events.
LOOK_SECONDS: Final = 0.05
#: The same for the timer thread, which looks on behalf of clients that poll.
TIMER_SECONDS: Final = 0.02
#: One step of the expire cycle.
EXPIRE_SECONDS: Final = 0.001
#: After a jump of at least this length the step may take as long, so that DBSIZE and events are up to date.
CATCH_UP_SECONDS: Final = 1.0
#: How many of the last lines of its log are kept.
LOG_LINES: Final = 1000
#: An engine gets the compiled fast path after this many requests: by then it would have saved its set-up time.
FAST_PATH_AFTER: Final = 10_000

tables_with()  # Every engine needs the built-in modules, and an import is quicker while the collector is off.


class Client:
    """A connected client of any transport, with its unread replies."""

    def __init__(self, host: EngineHost, session: Session, came: Callable[[], None]) -> None:
        """``came`` is called when there is something to read for it, or its connection has ended."""
        self.host = host
        self.session = session
        self.parser = RequestParser(max_bulk=host.engine.config.proto_max_bulk_len)
        self.parser.authenticated = session.authenticated
        self.came = came
        self.unread: deque[bytes] = deque()
        self.ended = False
        self.polls = False  #: it waits in an event loop or on a descriptor, not in ``EngineSocket.wait``

    @property
    def needs_timer(self) -> bool:
        """Whether time alone can produce a reply for it, which it would not check for itself."""
        session = self.session
        return self.polls and bool(session.held or session.subscribed or session.tracking is not None)


class _ShortLivedEngine(Engine):
    """Tests make many engines and send few commands to each."""

    short_lived = True


class EngineHost:
    """Executes requests, wakes blocked clients and handles timeouts. Whatever touches the engine takes a turn."""

    def __init__(self, clock: Clock, seed: int, options: Mapping[str, object]) -> None:
        """``seed`` controls randomness (SPOP). ``options`` are those of a node. Raises ConfigFault for others."""
        self.clock, self.seed, self.options = clock, seed, options
        self._lines = list(cmdline.parse(words_of(options)).lines) if options else []
        self._begin()
        clock.changed = self.moved

    def _begin(self) -> None:
        self.process = getpid()
        self.turns = Turns(self._stop_script)
        self.reachable = True
        self.log: deque[str] = deque(maxlen=LOG_LINES)
        self.clients: dict[Session, Client] = {}
        self._has_timer = False
        self._leaving: list[Client] = []  #: closed in the middle of a request
        self._make_engine()

    def _make_engine(self) -> None:
        world = _World(self)
        world.engine = engine = _ShortLivedEngine(load_config(self._lines), world, Random(self.seed), monotonic)
        self.engine, self._world = engine, world
        self._used = False
        self._until_fast_path: float = FAST_PATH_AFTER
        self._timeouts = RealTimeouts(engine)
        self._expired_at = self.clock.milliseconds  #: when the expire cycle last ran
        self._passed_at = self._expired_at  #: when ``_pass_time`` last had work
        engine.time.begin(self._passed_at)
        if engine.config.cluster_enabled:
            from .lone_cluster import LoneCluster  # slow to import, and rarely needed

            LoneCluster(engine, self.clock, self.seed)

    def reset(self) -> None:
        """Close all connections, and continue with a new engine."""
        self.turns.run(self._reset)

    def _reset(self) -> None:
        self._set_reachable(False)
        self.reachable = True
        if self._used:
            self.log.clear()
            interpreter = self.engine.scripts.release_interpreter()  # it costs more than all the rest of an engine
            self._make_engine()
            self.engine.scripts.spare_interpreter = interpreter

    def stop_sharing(self) -> None:
        """In a forked process: continue with a new engine of its own. The copied one may be in any state."""
        for client in self.clients.values():
            client.ended = True
            client.unread.clear()
        self.clock.original = None
        self.clock.reset()
        self._begin()

    def _stop_script(self) -> bool:
        script = self.engine.scripts.running
        if script is None or script.killed:
            return False
        self.engine.scripts.overtime.abandon()
        return True

    # ---- clients

    @property
    def forked(self) -> bool:
        """Whether this is a forked process's copy, which must not be used."""
        return (process_id.known or getpid()) != self.process

    @property
    def has_logins(self) -> bool:
        """Whether a password or a user has been configured."""
        return not self.engine.clients.access.users.default.is_passwordless or self.has_users

    @property
    def has_users(self) -> bool:
        """Whether there is a user other than the default one."""
        users = self.engine.clients.access.users
        return any(user is not users.default for user in users)

    def set_reachable(self, reachable: bool) -> None:
        """End an outage, or begin one, which closes all connections."""
        self.turns.run(self._set_reachable, reachable)

    def _set_reachable(self, reachable: bool) -> None:
        self.reachable = reachable
        if not reachable:
            self._leaving += self.clients.values()
            self._settle()

    def connect(self, came: Callable[[], None]) -> Client:
        """A new client. Raises ConnectionRefusedError during an outage."""
        return self.turns.run(self._connect, came)

    def _connect(self, came: Callable[[], None]) -> Client:
        if not self.reachable:
            raise ConnectionRefusedError(errno.ECONNREFUSED, "Connection refused (the engine's connected is False)")
        self._used = True
        self.engine.time.begin(self.clock.milliseconds)
        number = self.engine.clients.next_session
        session = self.engine.clients.open(address=f"127.0.0.1:{number}", local_address="127.0.0.1:0")
        client = self.clients[session] = Client(self, session, came)
        return client

    def disconnect(self, client: Client) -> None:
        """A client has closed its connection."""
        if client.ended or self.forked or sys.is_finalizing():
            return
        if self.turns.inside:
            self._leaving.append(client)
        else:
            self.turns.run(self._disconnect, client)

    def _disconnect(self, client: Client) -> None:
        self._leaving.append(client)
        self._settle()

    def drop(self, client: Client) -> None:
        """End a connection from inside the engine."""
        if self.clients.pop(client.session, None) is not None:
            self.engine.clients.disconnect(client.session)
            client.ended = True
            client.came()
            client.came = lambda: None  # ends the cycle with its socket

    def receive(self, client: Client, data: bytes) -> None:
        """Run what a client has sent. Raises BrokenPipeError if its connection has ended or is another process's."""
        if self.forked:
            raise BrokenPipeError(errno.EPIPE, "the connection belongs to the parent process")
        self.turns.run(self._receive, client, data)

    def _receive(self, client: Client, data: bytes) -> None:
        if client.ended:
            raise BrokenPipeError(errno.EPIPE, "the connection has been closed by the engine")
        self._execute(client, data)
        self._deliver()
        if self._leaving:
            self._settle()
        if client.polls:
            self.keep_time_for(client)

    def _execute(self, client: Client, data: bytes) -> None:
        self._pass_time()
        session, parser, engine = client.session, client.parser, self.engine
        if self._until_fast_path <= 0 and parser.between_requests and parser.authenticated:
            data = self._feed_fast_path(session, data)
        if data and (requests := parser.feed(data)):
            self._until_fast_path -= len(requests)
            engine.run(session, requests)
        while not parser.authenticated and session.authenticated:
            parser.authenticated = True
            requests = parser.feed(b"")
            if requests:
                engine.run(session, requests)
        if parser.fault is not None:
            session.out.append(encode(ReplyError(f"ERR {parser.fault}"), session.resp3))
            session.close_after_reply = True
        self._world.woken[session] = None

    def _feed_fast_path(self, session: Session, data: bytes) -> bytes:
        """Run requests on the fast path, which is created at the first call. Returns the input that it leaves."""
        fast_path = self.engine.fast_path or make_fast_path(self.engine, None)
        if fast_path is None:
            self._until_fast_path = inf
            return data
        if len(data) > self.engine.config.proto_max_bulk_len:  # only the parser enforces that limit
            return data
        return fast_path.feed(session, data)

    def _settle(self) -> None:
        """Deliver replies, and end the connections that have been closed."""
        self._deliver()
        while self._leaving:
            self.drop(self._leaving.pop())
            self._deliver()

    def _deliver(self) -> None:
        """Resume woken clients and hand out their replies."""
        engine, woken = self.engine, self._world.woken
        answered: dict[Session, None] = {}
        while woken:
            session, _ = woken.popitem()
            if session.waiting:
                engine.resume(session)
            answered[session] = None
            if not woken:
                engine.observers.messages.end_round()
        for session in answered:
            client = self.clients.get(session)
            if client is None:
                continue
            if session.blocked is not None or not engine.readiness.skips_checks:
                self._timeouts.track(session)
            if session.out:
                client.unread.append(b"".join(session.out))
                session.out.clear()
                client.came()
            if session.close_after_reply:
                self._leaving.append(client)
        if engine.keys.databases.free(_never):
            engine.keys.databases.free(_never)

    # ---- time

    def moved(self) -> None:
        """After the clock has moved, process expiries and timeouts and wake waiting clients."""
        if not self.forked:
            self.turns.run(self._moved)

    def _moved(self) -> None:
        self._used = True
        self._expired_at = self._passed_at = 0
        self._timeouts = RealTimeouts(self.engine)
        self._look()
        for session, client in list(self.clients.items()):
            self._timeouts.track(session)
            client.came()

    def look(self) -> float:
        """Process expiries and timeouts that are due. Returns the seconds after which to look again."""
        return self.turns.run(self._look)

    def _look(self) -> float:
        self._pass_time()
        self._settle()
        if not self.clock.manual:
            self._timeouts.expire()
            self._settle()
        deadline = self.engine.deadline
        if deadline is None or self.clock.frozen:
            return LOOK_SECONDS
        return min(LOOK_SECONDS, max(0.0, (deadline - self.clock.milliseconds) / 1000))

    def _pass_time(self) -> None:
        engine, now = self.engine, self.clock.milliseconds
        if (
            now == self._passed_at == engine.time.now
            and engine.keys.memory.deadline is None
            and engine.readiness.skips_checks
        ):
            return
        deadline = engine.deadline
        if deadline is not None and now >= deadline:
            engine.tick(now)
        self._passed_at = now
        elapsed = abs(now - self._expired_at) / 1000  # a patched time may jump back
        if elapsed * engine.config.hz >= 1:
            engine.keys.expiring.step(now, CATCH_UP_SECONDS if elapsed >= CATCH_UP_SECONDS else EXPIRE_SECONDS)
            self._expired_at = now
        engine.time.begin(now)

    def keep_time_for(self, client: Client) -> None:
        """Start the timer thread if a client needs it. The caller has the turn."""
        if not self._has_timer and client.needs_timer:
            start_thread(self._keep_time)
            self._has_timer = True

    def _keep_time(self) -> None:
        sleep(TIMER_SECONDS)
        while self.turns.run(self._look_for_clients):
            sleep(TIMER_SECONDS)

    def _look_for_clients(self) -> bool:
        """Returns whether the timer thread is still needed."""
        self._has_timer = any(client.needs_timer for client in self.clients.values())
        if self._has_timer:
            self._look()
        return self._has_timer


def _never() -> bool:
    return False


class _World(NoWorld):
    """The engine's ``World`` for an ordinary process."""

    woken: dict[Session, None]  # type: ignore[assignment]  # each is served once

    def __init__(self, host: EngineHost) -> None:
        super().__init__()
        self.woken = {}
        self._host = host
        self._started = host.clock.milliseconds

    def wake(self, session: Session) -> None:
        """It is served when the running request has ended."""
        self.woken[session] = None

    def close(self, session: Session) -> None:
        """The session ends."""
        client = self._host.clients.get(session)
        if client is not None:
            self._host.drop(client)

    def save(self) -> None:
        """There is no disk: SAVE and BGSAVE record a successful save but write nothing."""
        engine = self.engine
        engine.readiness.snapshots.stored(engine.time.now // 1000, engine.keys.databases.changes)

    def save_in_background(self) -> None:
        """As ``save``."""
        self.save()

    def sleep(self, seconds: float) -> None:
        """DEBUG SLEEP, which blocks all clients."""
        until = monotonic() + seconds
        while (left := until - monotonic()) > 0:
            sleep(min(left, LOOK_SECONDS))  # in steps, between which an overdue signal is handled

    def microseconds(self) -> int:
        """The time of the test's clock."""
        return int(self._host.clock.seconds * 1_000_000)

    def log(self, level: str, text: str) -> None:
        """Keep the line in memory."""
        self._host.log.append(f"{level}: {text}")

    def facts(self) -> Facts:
        """This process, and when the engine was made."""
        return {**super().facts(), "pid": getpid(), "started": self._started}
