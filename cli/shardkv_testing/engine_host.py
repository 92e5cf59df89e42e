"""An engine in this process, with the clients that are connected to it. One request runs at a time, from any thread."""

from __future__ import annotations

import errno
import gc
import os
import time
import weakref
from collections import deque
from collections.abc import Callable, Mapping
from functools import partial
from math import inf
from threading import Condition, Event, RLock, Thread
from typing import TYPE_CHECKING, Final, cast

from shardkv.config import cmdline
from shardkv.engine.embedded import NoWorld
from shardkv.engine.fast_path import make_fast_path
from shardkv.engine.modules.tables import load_config
from shardkv.errors import ReplyError
from shardkv.resp.encoder import encode
from shardkv.resp.parser import RequestParser
from shardkv.state.world import Facts

from . import reuse
from .clock import Clock
from .options import words_of
from .timeouts import RealTimeouts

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
        self.polls = False  #: it waits in an event loop or on a descriptor, not in ``EngineHost.wait``

    @property
    def needs_timer(self) -> bool:
        """Whether time alone can produce a reply for it, which it would not check for itself."""
        session = self.session
        return self.polls and bool(session.held or session.subscribed or session.tracking is not None)


class EngineHost:
    """Executes requests, wakes blocked clients and handles timeouts."""

    def __init__(self, clock: Clock, seed: int, options: Mapping[str, object]) -> None:
        """``seed`` controls randomness (SPOP). ``options`` are those of a node. Raises ConfigFault for others."""
        self.clock = clock
        self.process = os.getpid()
        self.reachable = True
        self.lock = RLock()
        self.news = Condition(self.lock)  #: signalled when a client has data to read
        self.log: deque[str] = deque(maxlen=LOG_LINES)
        self._lines = list(cmdline.parse(words_of(options)).lines) if options else []
        self.clients: dict[Session, Client] = {}
        self._seed = seed
        self._is_default = not (options or seed)  #: any engine with default options will do
        self._expired_at = 0  #: when the expire cycle last ran
        self._passed_at = 0  #: when ``_pass_time`` last had work
        self._timer: Thread | None = None
        self._running = False  #: the thread that holds the lock is inside the engine
        self._leaving: list[Client] = []  #: closed meanwhile, by the garbage collector or a signal handler
        self._adopt(None)
        # No reference cycles: the engine is to be free for the next test as soon as its last client is gone.
        clock.changed = partial(_clock_moved, weakref.ref(self))

    def _adopt(self, engine: reuse.ReusableEngine | None) -> None:
        """Start with a wiped engine: this one, or else a spare one, or else a new one."""
        engine = engine or (reuse.take() if self._is_default else None)
        self.engine = engine = engine or reuse.ReusableEngine(load_config(self._lines), _World(self), self._seed)
        self._world = cast("_World", engine.world)
        self._world.engine = engine
        self._until_fast_path: float = FAST_PATH_AFTER
        self._own()
        self._timeouts = RealTimeouts(engine)
        self._expired_at = self._passed_at = self.clock.milliseconds
        engine.time.begin(self._passed_at)
        if engine.config.cluster_enabled and engine.sharding.cluster is None:
            from .lone_cluster import LoneCluster  # slow to import, and rarely needed

            LoneCluster(engine, self.clock, self._seed)

    def _own(self) -> None:
        """Keep the engine until this host is garbage collected."""
        self._world.attach(self)
        reusable = self.engine if self._is_default else None
        self._ownership = weakref.finalize(self, reuse.retire, id(self), reusable, self.process)
        self._ownership.atexit = False

    def _check_ownership(self) -> None:
        """The ``__del__`` of an object that is collected along with this host may still send commands."""
        if not self._ownership.alive:
            if self._is_default and not reuse.reclaim(id(self), self.engine):
                raise ConnectionResetError(errno.ECONNRESET, "the engine has been garbage collected")
            self._own()

    def reset(self) -> None:
        """Restore the initial state: no clients, keys or scripts, and the original options."""
        with self.lock:
            self._check_ownership()
            self.set_reachable(False)
            self.reachable = True
            self.log.clear()
            self._ownership.detach()
            self._adopt(self.engine if reuse.wipe(self.engine) else None)

    # ---- clients

    @property
    def forked(self) -> bool:
        """Whether this is a forked process's copy, which must not be used."""
        return os.getpid() != self.process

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
        with self.lock:
            self.reachable = reachable
            if not reachable:
                for client in list(self.clients.values()):
                    self.disconnect(client)

    def connect(self, came: Callable[[], None]) -> Client:
        """A new client. Raises ConnectionRefusedError during an outage."""
        with self.lock:
            if not self.reachable:
                raise ConnectionRefusedError(errno.ECONNREFUSED, "Connection refused (the engine's connected is False)")
            self._check_ownership()
            self.engine.time.begin(self.clock.milliseconds)
            number = self.engine.clients.next_session
            session = self.engine.clients.open(address=f"127.0.0.1:{number}", local_address="127.0.0.1:0")
            client = self.clients[session] = Client(self, session, came)
            return client

    def disconnect(self, client: Client) -> None:
        """A client has closed its connection."""
        if self.forked or client.ended:
            return
        with self.lock:
            if not self._ownership.alive:
                client.ended = True
            elif self._running:
                self._leaving.append(client)
            else:
                self._run(self.drop, client)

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
        with self.lock:
            if client.ended:
                raise BrokenPipeError(errno.EPIPE, "the connection has been closed by the engine")
            self._run(self._execute, client, data, self._running)
            if client.polls:
                self.keep_time_for(client)

    def _run(self, work: Callable[..., None], *arguments: object) -> None:
        """Enter the engine and hand out the replies. The caller holds the lock."""
        self._check_ownership()
        outer, self._running = self._running, True
        try:
            work(*arguments)
            self._settle()
            while self._leaving and not outer:
                self.drop(self._leaving.pop())
                self._settle()
        finally:
            self._running = outer

    def _execute(self, client: Client, data: bytes, nested: bool) -> None:
        """``nested``: a finalizer or a signal handler has interrupted another request."""
        self._pass_time()
        session, parser, engine = client.session, client.parser, self.engine
        if self._until_fast_path <= 0 and not nested and parser.between_requests and parser.authenticated:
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
        collecting = gc.isenabled()
        gc.disable()  # a finalizer could delete a key while the fast path holds a borrowed reference to its value
        try:
            return fast_path.feed(session, data)
        finally:
            if collecting:
                gc.enable()

    def _settle(self) -> None:
        """Resume woken clients and deliver replies."""
        engine, woken = self.engine, self._world.woken
        answered: dict[Session, None] = {}
        while woken:
            session, _ = woken.popitem()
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
                self.disconnect(client)
        if engine.keys.databases.free(_never):
            engine.keys.databases.free(_never)

    # ---- time

    def moved(self) -> None:
        """After the clock has moved, process expiries and timeouts and wake waiting clients."""
        with self.lock:
            self._expired_at = self._passed_at = 0
            self._timeouts = RealTimeouts(self.engine)
            self.look()
            for session in list(self.clients):
                self._timeouts.track(session)
            self.news.notify_all()

    def look(self) -> None:
        """Process expiries and timeouts that are due."""
        with self.lock:
            self._run(self._pass_time)
            if not self.clock.manual:
                self._run(self._timeouts.expire)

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
        """Start the timer thread if a client needs it. The caller holds the lock."""
        if self._timer is None and client.needs_timer:
            self._timer = Thread(target=self._keep_time, name="shardkv clock", daemon=True)
            self._timer.start()

    def _keep_time(self) -> None:
        pause = Event()  # tests mock time.sleep
        while not pause.wait(TIMER_SECONDS):
            with self.lock:
                if not any(client.needs_timer for client in list(self.clients.values())):
                    self._timer = None
                    return
                self.look()

    def wait(self, seconds: float | None) -> None:
        """Release the lock until there is new data or the timeout passes (None: until the next check of expiries)."""
        with self.news:
            pause = LOOK_SECONDS if seconds is None else min(LOOK_SECONDS, seconds)
            deadline = self.engine.deadline
            if deadline is not None and not self.clock.frozen:
                pause = min(pause, max(0.0, (deadline - self.clock.milliseconds) / 1000))
            self.news.wait(pause)
            self.look()


def _clock_moved(reference: weakref.ref[EngineHost]) -> None:
    if (host := reference()) is not None:
        host.moved()


def _never() -> bool:
    return False


class _World(NoWorld):
    """The engine's ``World`` for an ordinary process."""

    woken: dict[Session, None]  # type: ignore[assignment]  # each is served once

    def __init__(self, host: EngineHost) -> None:
        super().__init__()
        self.attach(host)

    def attach(self, host: EngineHost) -> None:
        """Serve this host, without keeping it alive."""
        self.woken = {}
        self._host: EngineHost = weakref.proxy(host)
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
        time.sleep(seconds)

    def microseconds(self) -> int:
        """The time of the test's clock."""
        return int(self._host.clock.seconds * 1_000_000)

    def log(self, level: str, text: str) -> None:
        """Keep the line in memory."""
        self._host.log.append(f"{level}: {text}")

    def facts(self) -> Facts:
        """This process, and when the engine was made."""
        return {**super().facts(), "pid": os.getpid(), "started": self._started}
