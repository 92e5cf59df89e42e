"""The event loop wakes up in time for each deadline. The tests look at the wait that it plans, and never wait."""

import select
import socket
from collections.abc import Iterator
from contextlib import closing
from math import inf
from random import Random

import pytest
from shardkv_node.clients.reactor import LONGEST_WAIT, Reactor
from shardkv_node.process.clock import unix_ms
from shardkv_node.process.periodic import HAS_WORK, UNTIL_WOKEN

from shardkv.declaration.flags import Flags
from shardkv.resp.request_bytes import pack_request
from shardkv.state.statistics.stats import Stats
from tests.support.engine_client import EngineClient, FastPathClient, encode_words

#: Requests that block, with their timeout in seconds or in milliseconds.
BLOCKING = (
    "BLPOP k {s}",
    "BRPOP k l {s}",
    "BLMOVE k l LEFT RIGHT {s}",
    "BLMOVEM k l LEFT RIGHT {s}",
    "BRPOPLPUSH k l {s}",
    "BLMPOP {s} 1 k LEFT",
    "BZPOPMIN k {s}",
    "BZPOPMAX k {s}",
    "BZMPOP {s} 1 k MIN",
    "BZMOVE k l MIN {s}",
    "XREAD BLOCK {ms} STREAMS stream $",
    "XREADGROUP GROUP g c BLOCK {ms} STREAMS stream >",
    "TS.READ series $ BLOCK {ms} 1",
    "WAIT 1 {ms}",
    "WAITAOF 0 1 {ms}",
)
PREPARATION = (("XGROUP", "CREATE", "stream", "g", "$", "MKSTREAM"), ("TS.CREATE", "series"))
needs_rounds = pytest.mark.skipif(not hasattr(select, "epoll"), reason="the compiled rounds need epoll")


def timeouts(seed: int) -> list[int]:
    """Milliseconds from 1 to 3,000, of every magnitude."""
    rng = Random(seed)
    return [1, 3000, *(round(3000 ** rng.random()) for _ in range(10)), *(rng.randint(1, 3000) for _ in range(10))]


def words_of(request: str, milliseconds: int) -> list[str]:
    return request.format(s=milliseconds / 1000, ms=milliseconds).split()


def test_every_blocking_command_is_listed() -> None:
    table = EngineClient().engine.commands.names.table
    blocking = {name for name, command in table.items() if Flags.BLOCKING in command.flags}
    assert blocking == {request.split()[0].lower() for request in BLOCKING}


@pytest.mark.parametrize("kind", [EngineClient, FastPathClient])
@pytest.mark.parametrize("request_", BLOCKING)
def test_a_timeout_lowers_the_time_to_wake_up(kind: type[EngineClient], request_: str, seed: int) -> None:
    kv, rng = kind(), Random(seed)
    kv.pipeline(*PREPARATION)
    wake_up, told = kv.engine.readiness.wake_up, list[int]()
    wake_up.on_earlier = lambda: told.append(wake_up.at)
    for milliseconds in timeouts(seed):
        planned = wake_up.at = kv.now + rng.choice((100, 1000, 10_000))
        assert kv.raw(*words_of(request_, milliseconds)) == b""
        deadline = kv.session.blocked.due
        assert deadline - kv.now in (milliseconds, milliseconds + 1)  # A fraction of a second is rounded up.
        assert wake_up.at == min(planned, deadline)
        assert told == ([deadline] if deadline < planned else [])
        told.clear()
        kv.now = deadline
        assert kv.taken()


def test_a_pause_lowers_the_time_to_wake_up() -> None:
    kv = EngineClient()
    kv("CLIENT", "PAUSE", 250, "WRITE")
    assert kv.engine.readiness.wake_up.at == kv.now + 250
    kv.engine.sharding.migrating_keys.pause(b"reader", kv.now + 100)
    assert kv.engine.readiness.wake_up.at == kv.now + 100


class NoOtherTasks:
    """Stands for trio while none of its tasks has anything to do."""

    fd = -1

    def __init__(self) -> None:
        self.runnable: set[object] = set()

    def seconds_to_deadline(self) -> float:
        return inf


class Loop:
    """A reactor with one client, whose rounds the test runs."""

    def __init__(self, listener: socket.socket, client: socket.socket) -> None:
        self.kv, self.client = EngineClient(), client
        self.kv.pipeline(*PREPARATION)
        self.reactor = Reactor(self.kv.engine, lambda level, text: None)
        self.reactor.reception.admit(*listener.accept(), None)
        self.session = list(self.kv.engine.clients.sessions.values())[-1]
        self.rounds = self.reactor.rounds
        self.reactor._others = NoOtherTasks()
        self.rounds.watch(self.reactor._others)
        self.rounds.wait, self.rounds.ends_after_request = 0.001, True

    def serve(self, *requests: list[str]) -> None:
        """Run rounds until the last of the requests blocks. The PING makes them return instead of waiting."""
        self.client.sendall(b"".join(pack_request(tuple(encode_words(words))) for words in (["PING"], *requests)))
        while self.session.blocked is None:
            self.rounds.serve(0.0, 0.0)

    def close(self) -> None:
        self.reactor.close_all()


@pytest.fixture
def loop() -> Iterator[Loop]:
    with (
        socket.create_server(("127.0.0.1", 0)) as listener,
        socket.create_connection(listener.getsockname()) as client,
        closing(Loop(listener, client)) as made,
    ):
        yield made


@needs_rounds
@pytest.mark.parametrize("request_", BLOCKING)
def test_the_compiled_rounds_wait_no_longer_than_a_timeout(loop: Loop, request_: str, seed: int) -> None:
    for milliseconds in timeouts(seed):
        loop.serve(words_of(request_, milliseconds))
        assert loop.rounds.seconds_to_wait() <= min(LONGEST_WAIT, (milliseconds + 2) / 1000)
        loop.kv.engine.observers.waiting.cancel(loop.session, error=False)
        loop.reactor.flush_woken()


@needs_rounds
def test_a_request_that_another_task_resumes_sees_the_present_time(loop: Loop) -> None:
    engine = loop.kv.engine
    loop.serve(["BLPOP", "k", "0"], ["SET", "lock", "1", "PX", "60000"])
    engine.time.begin(engine.time.now - 10_000)
    resumed_at = unix_ms()
    loop.kv.world.microseconds = lambda: resumed_at * 1000
    engine.observers.waiting.cancel(loop.session, error=False)
    loop.reactor.wake(loop.session)
    loop.reactor.flush_woken()
    assert loop.kv.db.expiry(b"lock") >= resumed_at + 60_000


@needs_rounds
def test_the_sweep_does_not_rest_while_a_client_leaves_replies_unread(loop: Loop) -> None:
    assert loop.reactor.rest_of_sweep() == UNTIL_WOKEN
    loop.session.out.append(b"x" * 30_000_000)
    loop.reactor.wake(loop.session)
    loop.reactor.flush_woken()
    for _ in range(3):
        assert loop.reactor.rest_of_sweep() == HAS_WORK
        loop.reactor.sweep()


def test_a_burst_after_an_idle_time_has_the_rate_that_redis_shows() -> None:
    stats = Stats()
    stats.sample(1.0)
    stats.commands += 1600
    stats.sample(10.0)
    assert stats.commands_rate.per_second == pytest.approx(1000)
