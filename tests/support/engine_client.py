"""An in-process engine for tests, with a manual clock and a fake world that records calls.

``kv("SET", "name", "ada")`` returns a plain value: a str for strings of either kind (bytes where they are not UTF-8),
int, float, None, list, dict; an error is raised as ``ReplyError``. ``kv.raw(...)`` gives the bytes that a client would
have read.
"""

import errno
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from random import Random
from typing import Any

import pytest

from shardkv.commands.keys.migrate import MigrateBatch, Outcome
from shardkv.config import Config
from shardkv.engine.engine import Engine
from shardkv.engine.fast_path import make_fast_path
from shardkv.errors import ReplyError
from shardkv.keyspace.content_digests import key_digest
from shardkv.keyspace.database import Database
from shardkv.keyspace.slots import key_slot
from shardkv.resp.parser import RequestParser
from shardkv.resp.request_bytes import pack_request
from shardkv.scripting.debugger import Conversation
from shardkv.state.observers.interests import Interest
from shardkv.state.session import Session
from shardkv.state.world import Facts

from .facts import some_facts
from .wire_replies import NULL_ARRAY, Boolean, Double, Map, Members, Push, Refusal, Reply, Verbatim
from .wire_replies import BigNumber as BigNumberReply

type Word = bytes | str | int | float

#: Where the clock of an engine under test begins, in Unix milliseconds.
BEGIN = 1_700_000_000_000


class FakeWorld:
    """A world that records calls and does nothing."""

    def __init__(self) -> None:
        self.asked: list[tuple[str, Any]] = []
        self.woken: list[Session] = []
        self.engine: Engine | None = None
        self.users_file: str | None = None
        self.meanwhile: Callable[[], None] = lambda: None
        self.known: Facts = some_facts(BEGIN)
        self.serving_others = False
        self.disk_full = False
        self.woken_at = 0  #: when the last sleep ended, in Unix milliseconds

    def purge_memory(self) -> None:
        """There is nothing to release."""

    def rewrite_config(self) -> None:
        """CONFIG REWRITE."""
        self.asked.append(("rewrite_config", None))

    def options_changed(self, names: Iterable[str]) -> None:
        """CONFIG SET."""
        self.asked.append(("options_changed", sorted(names)))

    def close(self, session: Session) -> None:
        """Disconnect a client and notify the engine, as a real node does."""
        self.asked.append(("close", session.id))
        if self.engine is not None:
            self.engine.clients.disconnect(session)

    def wake(self, session: Session) -> None:
        """A session has output, or may go on; see ``EngineClient.settle``."""
        self.woken.append(session)

    def finish_clients(self, seconds: float, *, force: bool) -> bool:
        """No reply is ever on its way."""
        return True

    def reopen_ports(self) -> None:
        """There are no ports."""

    def shutdown(self, *, save: bool | None, force: bool) -> None:
        """SHUTDOWN."""
        self.asked.append(("shutdown", (save, force)))

    saving_child: str | None = None

    def save(self) -> None:
        """SAVE."""
        self._saved("save")

    def save_in_background(self) -> None:
        """BGSAVE."""
        self._saved("save_in_background")

    def cancel_saving(self) -> None:
        """BGSAVE CANCEL."""
        self.asked.append(("cancel_saving", None))
        self.saving_child = None

    def _saved(self, verb: str) -> None:
        self.asked.append((verb, None))
        if self.disk_full:
            raise OSError(errno.ENOSPC, "No space left on device")

    def reload(self, *, flush: bool, merge: bool) -> None:
        """DEBUG RELOAD."""
        self.asked.append(("reload", (flush, merge)))

    def rewrite_aof(self) -> None:
        """BGREWRITEAOF."""
        self._saved("rewrite_aof")

    def reload_aof(self) -> None:
        """DEBUG LOADAOF."""
        self.asked.append(("reload_aof", None))

    def migrate(self, batch: MigrateBatch, done: Callable[[Outcome], None]) -> None:
        """MIGRATE: the test supplies the outcome through ``done``."""
        self.asked.append(("migrate", batch))
        self.done = done

    def migrate_now(self, batch: MigrateBatch) -> Outcome:
        """MIGRATE in a transaction or script: always succeeds."""
        self.asked.append(("migrate_now", batch))
        return Outcome(errors=(None,) * len(batch.keys))

    def emptied(self) -> bool:
        """FLUSHALL."""
        self.asked.append(("emptied", None))
        return False

    def serve_others(self) -> None:
        """Called during a long script; runs ``meanwhile`` in place of other clients."""
        self.serving_others = True
        try:
            self.meanwhile()
        finally:
            self.serving_others = False

    talk: Conversation | None = None

    def debug_script(self, session: Session, work: Callable[[Conversation], bytes], *, forked: bool) -> bytes | None:
        """EVAL under the debugger: ``talk`` is the client's side; there is no fork."""
        self.asked.append(("debug_script", forked))
        assert self.talk is not None
        return work(self.talk)

    def sleep(self, seconds: float) -> None:
        """DEBUG SLEEP: advances the stopwatch and the clock without waiting."""
        self.asked.append(("sleep", seconds))
        assert self.engine is not None
        assert isinstance(self.engine.time.stopwatch, Stopwatch)
        self.engine.time.stopwatch.seconds += seconds
        self.woken_at = self.engine.time.now + int(seconds * 1000)

    def part_from(self, nodes: frozenset[str]) -> None:
        """DEBUG PARTITION."""
        self.asked.append(("part_from", nodes))

    def delay_clients(self, seconds: float) -> None:
        """DEBUG DELAY-CLIENTS."""
        self.asked.append(("delay_clients", seconds))

    def secret(self, count: int) -> bytes:
        """Always the same."""
        return bytes(index % 256 for index in range(count))

    def read_users(self) -> str:
        """The test's ``users_file``; if unset, the file does not exist."""
        if self.users_file is None:
            raise FileNotFoundError(2, "No such file or directory")
        return self.users_file

    def write_users(self, text: str) -> None:
        """ACL SAVE."""
        self.users_file = text

    def facts(self) -> Facts:
        """The test's ``known`` facts."""
        return self.known

    def microseconds(self) -> int:
        """The engine's time, including any sleep, plus 7 microseconds."""
        assert self.engine is not None
        return max(self.engine.time.now, self.woken_at) * 1000 + 7

    def log(self, level: str, text: str) -> None:
        """One line of the log."""
        self.asked.append(("log", (level, text)))

    def panic(self, text: str) -> None:
        """Record a fatal error."""
        raise AssertionError(text)


class Stopwatch:
    """A stopwatch that advances a microsecond per reading, so that durations are never zero and always the same."""

    def __init__(self) -> None:
        self.seconds = 0.0

    def __call__(self) -> float:
        self.seconds += 1e-6
        return self.seconds


class EngineClient:
    """One client of an engine in this process. ``other()`` connects a second one to the same engine."""

    #: Whether requests come as bytes to the compiled fast path first, as on a node. ``tests/spec`` runs both ways.
    uses_fast_path = False

    def __init__(self, engine: Engine | None = None, *, resp3: bool = False, config: Config | None = None) -> None:
        if engine is None:
            world = FakeWorld()
            engine = Engine(config or Config(), world, Random(0), Stopwatch())
            world.engine = engine
            engine.time.begin(BEGIN)
        self.engine = engine
        self.session = engine.clients.open()
        self.session.resp3 = resp3
        self.fast_path = None
        if self.uses_fast_path:
            self.fast_path = engine.fast_path or make_fast_path(engine, None, self._read_stopwatch)
            assert self.fast_path is not None, "the data plane is not compiled (make setup compiles it)"

    def _read_stopwatch(self) -> float:
        return self.engine.time.stopwatch()  # a test may have replaced it

    # ---- requests

    def __call__(self, *words: Word) -> Reply:
        """One request; its reply as a plain value. Raises ReplyError for an error reply."""
        return plain(decode(self.raw(*words)))

    def raw(self, *words: Word) -> bytes:
        """One request; the bytes of its reply, empty if it has none (yet)."""
        self.send(*words)
        return self.taken()

    def send(self, *words: Word) -> None:
        """One request; the reply stays in the session."""
        self._run([encode_words(words)])

    def pipeline(self, *requests: Iterable[Word]) -> bytes:
        """Several requests in one batch, and all the bytes they are answered with."""
        self._run([encode_words(words) for words in requests])
        return self.taken()

    def _run(self, requests: list[list[bytes]]) -> None:
        if self.fast_path is None or self.world.serving_others:  # the fast path is in use during a long script
            self.engine.run(self.session, requests)
        elif rest := self.fast_path.feed(self.session, b"".join(pack_request(tuple(words)) for words in requests)):
            self.engine.run(self.session, RequestParser().feed(rest))
        self.settle()

    def taken(self) -> bytes:
        """Remove and return this client's pending output."""
        data = b"".join(self.session.out)
        self.session.out.clear()
        return data

    def other(self, *, resp3: bool = False) -> EngineClient:
        """Another client of the same engine."""
        return EngineClient(self.engine, resp3=resp3)

    def settle(self) -> None:
        """Resume the sessions that were woken, as the node does."""
        woken = self.world.woken
        while woken:
            while woken:
                self.engine.resume(woken.pop(0))
            self.engine.observers.messages.end_round()

    # ---- time and internals

    @property
    def now(self) -> int:
        """The engine's time, in Unix milliseconds."""
        return self.engine.time.now

    @now.setter
    def now(self, at: int) -> None:
        self.engine.tick(at)
        self.settle()

    def wait(self, milliseconds: int) -> None:
        """Let time pass."""
        self.now += milliseconds

    @property
    def world(self) -> FakeWorld:
        """The engine's world."""
        world = self.engine.world
        assert isinstance(world, FakeWorld)
        return world

    @property
    def db(self) -> Database:
        """The database that this client has selected."""
        return self.session.db

    def contents(self, slots: int = -1) -> dict[tuple[int, bytes], int | None]:
        """By database and key, the digest of its value and expiry time. ``slots`` is a bitmap."""
        return {
            (database.index, key): key_digest(key, value, database.expiry(key), 0)
            for database in self.engine.keys.databases.opened
            for key, value in list(database.items())
            if slots >> key_slot(key) & 1
        }

    def propagated(self) -> list[list[bytes]]:
        """From now on everything that replicas would get is appended to the list returned."""
        sent: list[list[bytes]] = []
        self.engine.replication.propagation.sinks.append(lambda database, words: sent.append(words))
        return sent

    def events(self) -> list[tuple[str, str]]:
        """From now on keyspace events are appended to the list returned, as pairs of event and key."""
        told: list[tuple[str, str]] = []
        # A watcher makes the engine report key changes; the fast path leaves them to Python if details are wanted.
        self.engine.clients.transactions.watch(Session(id=-1, db=self.db, created=0), [b""])
        self.engine.observers.interests.declare(Interest.MESSAGES, True)
        self.engine.observers.interests.declare(Interest.DETAILS, True)
        engine: Any = self.engine
        engine.observers.notice = lambda database, key, event: told.append((event, key.decode()))
        return told


class FastPathClient(EngineClient):
    """A client that always uses the fast path."""

    uses_fast_path = True

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self._parser = RequestParser()

    def feed(self, data: bytes) -> bytes:
        """Send bytes; returns the replies."""
        if rest := self.fast_path.feed(self.session, data):
            self.engine.run(self.session, self._parser.feed(rest))
        self.settle()
        return self.taken()


def encode_words(words: Iterable[Word]) -> list[bytes]:
    """A request as the engine takes it."""
    return [word if isinstance(word, bytes) else str(word).encode() for word in words]


@contextmanager
def refused(text: str) -> Iterator[None]:
    """Assert that the block raises exactly this error."""
    with pytest.raises(ReplyError) as caught:
        yield
    assert caught.value.text == text


def decode(data: bytes) -> Reply:
    """The one reply that the bytes hold. Raises AssertionError when they hold none, or more."""
    reply, rest = _decode(data, 0)
    assert rest == len(data), f"more than one reply: {data!r}"
    return reply


def decode_all(data: bytes) -> list[Reply]:
    """All replies that the bytes hold."""
    replies = []
    at = 0
    while at < len(data):
        reply, at = _decode(data, at)
        replies.append(reply)
    return replies


def _decode(data: bytes, at: int) -> tuple[Reply, int]:
    end = data.find(b"\r\n", at)
    assert end >= 0, f"no whole reply: {data[at:]!r}"
    kind, rest = data[at : at + 1], data[at + 1 : end]
    at = end + 2
    if kind in (b"$", b"="):
        if rest == b"-1":
            return None, at
        end = at + int(rest)
        assert data[end : end + 2] == b"\r\n", "a bulk string without its end"
        body = data[at:end]
        return (body if kind == b"$" else Verbatim(body[:3], body[4:])), end + 2
    if kind in _AGGREGATES:
        if rest == b"-1":
            return NULL_ARRAY, at
        items = []
        for _ in range(int(rest) * (2 if kind == b"%" else 1)):
            item, at = _decode(data, at)
            items.append(item)
        return _AGGREGATES[kind](items), at
    return _LINES[kind](rest), at


_AGGREGATES: dict[bytes, Callable[[list[Reply]], Reply]] = {
    b"*": list,
    b"~": lambda items: Members(tuple(items)),
    b">": lambda items: Push(tuple(items)),
    b"%": lambda items: Map(tuple(zip(items[::2], items[1::2], strict=True))),
}
_LINES: dict[bytes, Callable[[bytes], Reply]] = {
    b"+": lambda rest: rest.decode(),
    b"-": lambda rest: Refusal(rest.decode("utf-8", "surrogateescape")),
    b":": int,
    b"_": lambda rest: None,
    b",": lambda rest: Double(rest.decode()),
    b"(": lambda rest: BigNumberReply(rest.decode()),
    b"#": lambda rest: Boolean(rest == b"t"),
}


def plain(reply: Reply) -> Any:
    """A decoded reply as plain Python values. Raises ReplyError for an error that is not inside another reply."""
    if isinstance(reply, Refusal):
        raise ReplyError(reply.text)
    return _plain(reply)


def _plain(reply: Reply) -> Any:
    match reply:
        case bytes():
            try:
                return reply.decode()
            except UnicodeDecodeError:
                return reply
        case list():
            return [_plain(item) for item in reply]
        case Members():
            return {_plain(item) for item in reply}
        case Map():
            return {_plain(name): _plain(value) for name, value in reply.pairs}
        case Double():
            return reply.value
        case BigNumberReply():
            return int(reply.digits)
        case Boolean():
            return reply.value
        case Verbatim():
            return reply.text.decode()
        case Refusal():
            return ReplyError(reply.text)
        case _ if reply is NULL_ARRAY:
            return None
    return reply
