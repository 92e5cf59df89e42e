"""``check_module``: the properties that the built-in types have, for any module."""

import gc
import shlex
import tracemalloc
from collections.abc import Iterable, Iterator, Sequence
from random import Random
from typing import Any, Final

from hiredis import Reader

from shardkv.commands.server.digest import digest_value
from shardkv.engine.embedded import Embedded, NoWorld
from shardkv.engine.engine import Engine
from shardkv.engine.modules.resolver import anchored, built_in, resolve
from shardkv.engine.modules.tables import load_config
from shardkv.engine.replication.aof_replay import Replay
from shardkv.errors import ReplyError
from shardkv.keyspace.slots import key_slot
from shardkv.module import Module, Value
from shardkv.persist.aof.rewriting import CommandSnapshot
from shardkv.persist.rdb.faults import RdbFault
from shardkv.persist.rdb.loader import RdbLoader
from shardkv.persist.rdb.payload import dump, load, unsealed
from shardkv.persist.rdb.writer import Snapshot

type Request = str | Sequence[bytes | str | float]
#: The digest and the expiry of each key.
type _State = dict[bytes, tuple[bytes, int | None]]

_START: Final = 1_700_000_000_000
_REPLICA_LAG_MS: Final = 3_600_007
#: Each argument of each request is replaced by these in turn.
_BAD_WORDS: Final = (b"", b"0", b"-1", b"x\xff")
#: Of a long request only the first arguments are varied.
_VARIED: Final = 12
#: ``memory()`` may be off by this share, plus these bytes.
_MEMORY_SHARE: Final = 0.25
_MEMORY_BYTES: Final = 1024


def check_module(module: Module | str, requests: Iterable[Request]) -> None:
    """Run ``requests`` in order, then broken variants of them, and raise AssertionError at the first check that fails.

    ``module`` is a ``Module`` or a name as for ``loadmodule``. A request is a list of words, or a line as for a shell.

    - No request raises a Python error, and one that replies with an error changes nothing.
    - Each change is propagated, stays in the slots of the named keys, and gives the same data on a replica with another
      clock and seed.
    - A snapshot, a rewritten AOF and COPY reproduce the values, and ``memory()`` is within 25 % (plus 1 KB) of what
      they allocate.
    - A user without access to the keys is refused.
    """
    __tracebackhide__ = True
    checker = _Checker(resolve(anchored(module)) if isinstance(module, str) else module)
    parsed = [_words(request) for request in requests]
    for words in parsed:
        _require(
            checker.primary.engine.commands.look_up(words) is not None, f"{_shown(words)}: there is no such command"
        )
        checker.check_request(words)
        checker.check_permissions(words)
    checker.check_persistence()
    checker.check_values()
    checker.check_request([b"SADD", _BAD_WORDS[-1], b"a key of another type"])
    shapes = {(words[0].lower(), len(words)): words for words in parsed}
    for (name, _), words in shapes.items():
        if name.decode() in checker.module.commands:
            for variant in _variants(words):
                checker.check_request(variant)
    checker.check_persistence()


def _words(request: Request) -> list[bytes]:
    words = shlex.split(request) if isinstance(request, str) else request
    return [word if isinstance(word, bytes) else str(word).encode() for word in words]


def _shown(words: list[bytes]) -> str:
    return shlex.join(word[:40].decode(errors="backslashreplace") for word in words)


def _variants(words: list[bytes]) -> Iterator[list[bytes]]:
    for at in range(1, min(len(words), _VARIED)):
        yield words[:at]
        for word in _BAD_WORDS:
            yield [*words[:at], word, *words[at + 1 :]]


def _require(holds: bool, complaint: str) -> None:
    __tracebackhide__ = True
    if not holds:
        raise AssertionError(complaint)


def _differing(one: _State, other: _State) -> list[bytes]:
    return sorted({key for key, _ in one.items() ^ other.items()})


class _Node(NoWorld):
    """An engine with the module, and its log."""

    def __init__(self, module: Module, seed: int) -> None:
        super().__init__()
        self.lines: list[str] = []
        self.engine = Engine(load_config(), self, Random(seed), lambda: 0.0)
        self.engine.time.begin(_START)
        if module not in built_in():
            self.engine.modules.add(module)
        self.db = self.engine.keys.databases.open(0)

    def log(self, level: str, text: str) -> None:
        self.lines.append(text)

    def state(self) -> _State:
        db = self.db
        held = (entry for slot in db.live for entry in db.values[slot].items())
        return {key: (digest_value(db, key, value), db.expiry(key)) for key, value in held}

    def ask(self, *requests: list[bytes]) -> Any:
        """The reply to the last request of a new client, or the first error."""
        client = Embedded(self.engine.time.now, self.engine.rng, engine=self.engine)
        try:
            return [client(*words) for words in requests][-1]
        except ReplyError as error:
            return error

    def obey(self, requests: list[list[bytes]]) -> None:
        """Run requests as a replica or the AOF does, at another time."""
        self.engine.time.begin(self.engine.time.now + _REPLICA_LAG_MS, applying_stream=True)
        Replay(self.engine).feed(requests)


class _Checker:
    def __init__(self, module: Module) -> None:
        self.module = module
        self.primary, self._replica = _Node(module, 1), _Node(module, 2)
        self._stream: list[list[bytes]] = []
        self._state: _State = {}
        self.primary.engine.replication.propagation.sinks.append(lambda database, words: self._stream.append(words))
        self.primary.ask(_words("ACL SETUSER limited on nopass +@all"))

    def _keys(self, words: list[bytes]) -> list[bytes]:
        command = self.primary.engine.commands.look_up(words)
        return [] if command is None else [words[at] for at in command.key_positions(words) if at < len(words)]

    def check_request(self, words: list[bytes]) -> None:
        primary, shown = self.primary, _shown(words)
        reply = primary.ask(words)
        log = "\n".join(primary.lines)
        _require("Traceback" not in log, f"{shown}: a Python error; refuse bad input with ReplyError\n{log}")
        before, self._state = self._state, primary.state()
        if changed := _differing(before, self._state):
            _require(not isinstance(reply, ReplyError), f"{shown}: replied with an error, but changed {changed}")
            _require(bool(self._stream), f"{shown}: changed {changed} without ctx.touch")
            slots = set(map(key_slot, self._keys(words)))
            outside = [key for key in changed if slots and key_slot(key) not in slots]
            _require(not outside, f"{shown}: changed {outside}, in a hash slot that it does not name")
        if self._stream:
            self._replica.obey(self._stream)
            self._stream.clear()
            self._compare(self._replica, f"{shown}: time and randomness need ctx.replicate; a replica")

    def _compare(self, other: _Node, what: str) -> None:
        differing = _differing(self.primary.state(), other.state())
        _require(not differing, f"{what} differs at {differing}")

    def check_permissions(self, words: list[bytes]) -> None:
        if self._keys(words):
            reply = self.primary.ask(_words("AUTH limited any"), words)
            _require(isinstance(reply, ReplyError), f"{_shown(words)}: runs for a user without access to its keys")

    def check_persistence(self) -> None:
        engine = self.primary.engine
        restarted = _Node(self.module, 3)
        loader = RdbLoader(restarted.engine.config, restarted.engine.keys.databases.open, _START, keep_expired=True)
        try:
            for chunk in Snapshot(
                engine.keys.databases, engine.config, _START, module_data=engine.keys.services.records()
            ):
                loader.feed(chunk)
            loader.finish()
        except (RdbFault, OSError) as fault:
            raise AssertionError(f"a snapshot cannot be saved and loaded: {fault}") from None
        restarted.engine.keys.services.read(loader.module_data, engine.modules.tables.services)
        self._compare(restarted, "a loaded snapshot")

        rewritten, reader = _Node(self.module, 4), Reader()
        reader.feed(b"".join(CommandSnapshot(engine.keys.databases, module_data=engine.keys.services.requests())))
        rewritten.obey(list(iter(reader.gets, False)))
        self._compare(rewritten, "a rewritten AOF")

    def check_values(self) -> None:
        db, config = self.primary.db, self.primary.engine.config
        for key, value in db.items():
            if isinstance(value, Value):
                value.check()
                payload = unsealed(dump(value, config, key))
                assert payload is not None
                copy = value.copy()
                same = copy is not value and digest_value(db, key, copy) == self._check_restored(key, payload)
                _require(same, f"COPY of {key!r} differs from DUMP and RESTORE")

    def _check_restored(self, key: bytes, payload: tuple[bytes, int]) -> object:
        """Load a value and compare its ``memory()`` with what it holds. Returns its digest."""
        tracing = tracemalloc.is_tracing()
        tracemalloc.start()
        try:
            value = load(*payload, self.primary.engine.config)
            estimated = value.memory(None)
            gc.collect(1)
            held = tracemalloc.get_traced_memory()[0]
            digest = digest_value(self.primary.db, key, value)
            del value
            gc.collect(1)
            held -= tracemalloc.get_traced_memory()[0]
        finally:
            if not tracing:
                tracemalloc.stop()
        close = abs(estimated - held) <= held * _MEMORY_SHARE + _MEMORY_BYTES
        _require(close, f"memory() of {key!r} is {estimated} bytes, but it holds {held}")
        return digest
