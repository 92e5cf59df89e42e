"""Whatever is written while slots are copied, the target and its replica end with the keys of the source."""

from collections import Counter
from functools import cache, partial
from random import Random

import msgpack
import pytest

from shardkv.cluster.topology.nodes import ALL_SLOTS
from shardkv.commands.cluster.migration.migrateslots import receive
from shardkv.engine.cluster.migration import outgoing_slots
from shardkv.engine.cluster.migration.outgoing_slots import OutgoingSlots
from shardkv.engine.replication.aof_replay import Replay
from shardkv.errors import ReplyError
from shardkv.keyspace.slots import key_slot
from shardkv.persist.aof.records import Recorder
from shardkv.resp.parser import RequestParser
from tests.faults.boundaries.cases import Example, command_examples, split
from tests.support.engine_client import EngineClient

_SCRIPT = "redis.call('INCR','i') redis.set_repl(ARGV[1]) redis.call('INCR','i') redis.call('RPUSH','l',1)"
#: Writes that reach beyond one key of one database, or whose effects are not all propagated.
_FURTHER = [
    *("MOVE l 1", "COPY z z DB 1 REPLACE", "SELECT 1; RPUSH l 1; MOVE l 0; SELECT 0", "PEXPIRE l 3", "PERSIST l"),
    *("MULTI; INCR i; LMOVE l l2 LEFT LEFT; DEL s z; EXEC", "MSET s 1 i 2 w1 3", "SORT l BY w* GET w* STORE l2"),
    *("HSET h a 1; HPEXPIRE h 3 FIELDS 1 a", "HINCRBY h a 1", "TS.ADD raw * 1", "TS.ADD raw * 2", "RENAME sums other"),
    "TS.CREATE raw; TS.CREATE sums; TS.CREATERULE raw sums AGGREGATION sum 2",
    *(f'EVAL "{_SCRIPT}" 0 {targets}' for targets in range(4)),
]


class Migration:
    """Two engines, between which the test carries the requests."""

    def __init__(self, slots: int = ALL_SLOTS) -> None:
        self.source, self.target, self.slots = EngineClient(), EngineClient(), slots
        self.outgoing = outgoing = OutgoingSlots(self.source.engine.context, slots)
        self.restored: Counter[bytes] = Counter()
        self._stream = Recorder()
        self.target.engine.replication.propagation.sinks.append(self._stream.take)
        self.source.engine.observers.report_to_migration(outgoing.note_change)
        self.source.engine.replication.propagation.set_migration_sink(
            lambda database, words: None if database is None else outgoing.note_write(database, words)
        )

    def write(self, line: str) -> None:
        self.source.pipeline(*map(split, line.split("; ")))

    def step(self) -> bool:
        """Send some keys and all writes. Returns whether there were keys to send."""
        had_keys = bool(self.outgoing.copy_some() or self.outgoing.resend_some())
        ctx = self.target.engine.context
        self.target.engine.time.begin(self.source.now + 10)  # its clock is ahead
        while self.outgoing.queued:
            _, _, word, *rest = self.outgoing.take_request()
            self.restored.update(rest[1::4] if word == b"RESTORE" else ())
            assert (
                ctx.commands.apart(self.target.db, [b"CLUSTER"], partial(receive, ctx, self.slots, word, rest)) is None
            )
        return had_keys

    def finish(self) -> None:
        while self.step():
            pass
        replica = EngineClient()
        replica.engine.time.begin(self.target.now, applying_stream=True)
        replay = Replay(replica.engine)
        replay.feed(RequestParser().feed(self._stream.give()))
        assert not replay.refused
        assert not self.outgoing.memory
        assert self.target.contents() == self.source.contents(self.slots)
        assert replica.contents() == self.target.contents()


@cache
def _writing_examples() -> list[Example]:
    look_up = EngineClient().engine.commands.look_up
    commands = [(example, look_up(example.words)) for example in command_examples()]
    return [example for example, command in commands if command and command.keys and command.is_write]


def _run(migration: Migration, requests: list[list[bytes]]) -> None:
    for words in requests:
        migration.source.raw(*words)
        migration.source.engine.observers.waiting.cancel(migration.source.session, error=False)


@pytest.fixture(autouse=True, params=["python", "compiled"])
def small_steps(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(EngineClient, "uses_fast_path", request.param == "compiled")
    monkeypatch.setattr(outgoing_slots, "REQUEST_ITEMS", 1)


def test_every_write_has_the_same_effect_on_the_target() -> None:
    migration = Migration()
    for example in _writing_examples():
        for requests in (example.setup, [example.words], example.use):
            _run(migration, requests)
            while migration.step():
                pass
            assert migration.target.contents() == migration.source.contents(), example.words
        _run(migration, [[b"DEL", key] for _, key in migration.source.contents()])
    migration.finish()


@pytest.mark.parametrize("story", range(8))
def test_writes_may_come_at_any_moment(seed: int, story: int) -> None:
    rng = Random(f"{seed}/{story}")
    migration = Migration(rng.getrandbits(16384) if story % 2 else ALL_SLOTS)
    for turn in range(400):
        if rng.random() < 0.5:
            example = rng.choice(_writing_examples())
            _run(migration, [*example.setup, example.words])
        else:
            migration.write(rng.choice(_FURTHER))
        migration.source.wait(1)
        if rng.random() < 0.1:
            migration.source.engine.keys.expiring.step(migration.source.now, 1)
        if turn > 50 and rng.random() < 0.4:
            migration.step()
    migration.finish()


@pytest.mark.parametrize(
    ("write", "most"),
    [
        ("ZINCRBY {a}z 1 ada; XADD {a}x * f v; RPUSH {a}l 1; INCR {a}n", 1),
        ("LMOVE {a}l {a}m LEFT RIGHT; LMOVE {a}m {b}l LEFT RIGHT", 2),
        ("TS.ADD {a}raw * 1", 2),
    ],
)
def test_large_keys_are_not_sent_again_for_each_write(write: str, most: int) -> None:
    migration = Migration()
    for key in ("{a}l", "{a}m", "{b}l"):
        migration.source("RPUSH", key, *range(5000))
    migration.source("ZADD", "{a}z", *range(2000))
    migration.write("TS.CREATE {a}raw; TS.CREATE {a}sums; TS.CREATERULE {a}raw {a}sums AGGREGATION sum 1")
    for _ in range(50):
        migration.source.wait(1)
        migration.write(write)
        migration.step()
    migration.finish()
    assert max(migration.restored.values()) <= most


def test_keys_in_transit_neither_expire_nor_are_evicted() -> None:
    kv = EngineClient()
    for tag in "ab":
        kv.pipeline(("SET", f"{{{tag}}}s", 1, "PX", 1), ("HSETEX", f"{{{tag}}}h", "PX", 1, "FIELDS", 1, "f", 1))
    kv.engine.keys.databases.in_transit.add(key_slot(b"a"))
    kv.engine.keys.expiring.step(kv.now + 10, 1)
    kv.pipeline(("SET", "b", 1), ("CONFIG", "SET", "maxmemory-policy", "allkeys-random", "maxmemory", 1), ("GET", "b"))
    assert kv.contents().keys() == {(0, b"{a}s"), (0, b"{a}h")}
    kv.engine.keys.databases.in_transit.clear()
    kv.engine.keys.expiring.step(kv.now + 10, 1)
    assert not kv.contents()


@pytest.mark.parametrize(
    "packed", [b"", b"\xc1", b"\x01", msgpack.packb({b"a": 9, b"b": 256}), msgpack.packb({"a": 9})]
)
def test_malformed_counters_of_migrating_keys_change_nothing(packed: bytes) -> None:
    target = EngineClient()
    target("CONFIG", "SET", "maxmemory-policy", "allkeys-lfu")
    target("SET", "a", 1)
    with pytest.raises(ReplyError, match="Bad data format"):
        receive(target.engine.context, ALL_SLOTS, b"USAGE", [b"0", b"FREQ", packed])
    assert target("OBJECT", "FREQ", "a") == 5
