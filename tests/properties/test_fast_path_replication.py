"""The fast path writes the same replication stream as the plain code, and applies one as that does."""

from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st
from shardkv_testing.clock import Clock
from shardkv_testing.lone_cluster import LoneCluster

from shardkv.config import Config
from shardkv.engine.fast_path.replication import aof_marks
from shardkv.engine.replication.primary_stream import Diverged, PrimaryFeed
from shardkv.persist.aof.checksums import Checksum, RunningChecksum
from shardkv.persist.aof.marks import MarkWriter
from shardkv.persist.rdb.libraries import dump_libraries
from shardkv.resp.request_bytes import pack_request
from tests.support.engine_client import EngineClient, FastPathClient

WRITES = (
    "SET a 1 EX 9;MULTI;INCR a;SELECT 2;RPUSH l x y;PEXPIRE l 500;LINSERT l BEFORE y z;PUBLISH c m;EXEC;PUBLISH c m;"
    "MULTI;SADD s m;EXEC;SELECT 0;EVAL redis.call('incr','a')redis.call('hset','h','f',1) 0;"
    "EVAL redis.set_repl(redis.REPL_AOF)redis.call('set','n',1) 0;DEL n;"
    "MSET x 1 y 2;RPUSH p 1 2;RPOPLPUSH p q;DEL x y;MULTI;GET a;EXEC;MULTI;DEL h;FLUSHDB;SET b 1;EXEC"
)
SELECTING = (b"SELECT", b"3"), (b"SET", b"k", b"v")


def requests(text: str) -> list[list[bytes]]:
    return [request.encode().split() for request in text.split(";")]


def stream_of(primary: EngineClient) -> tuple[bytes, int]:
    replication = primary.engine.replication
    replication.history.keep(1 << 20)
    replication.downstream.listen()
    primary.pipeline(*requests(WRITES))
    return replication.history.stream.take(), primary.session.written


def replica(kind: type[EngineClient], *, clustered: bool = False) -> tuple[EngineClient, PrimaryFeed]:
    client = kind()
    if clustered:
        client.engine.config.assign(Config.cluster_databases, 16)
        LoneCluster(client.engine, Clock(), 0)
    client.engine.replication.replicate_from("primary", 1)
    assert client.engine.replication.feed_in is not None
    return client, PrimaryFeed(client.engine, client.engine.replication.feed_in)


def state_of(client: EngineClient) -> object:
    databases = {each.index: {key: each.expiry(key) for key in each} for each in client.engine.keys.databases.opened}
    stats = client.engine.statistics.stats
    return databases, client.engine.replication.history.offset, stats.commands, stats.unexpected_errors


def test_the_stream_is_the_same() -> None:
    assert stream_of(FastPathClient()) == stream_of(EngineClient())


@pytest.mark.parametrize("clustered", [False, True])
@pytest.mark.parametrize("size", [1, 7, 60, 1 << 20])
def test_a_transaction_is_applied_whole_however_the_stream_is_cut(size: int, clustered: bool) -> None:
    failing = b"".join(pack_request(tuple(words)) for words in requests("MULTI;SADD b m;SET c 1;HSET b f v;EXEC"))
    stream = stream_of(EngineClient())[0] + failing
    fast_path, fast_path_feed = replica(FastPathClient, clustered=clustered)
    plain, plain_feed = replica(EngineClient, clustered=clustered)
    for at in range(0, len(stream), size):
        fast_path_feed.feed(stream[at : at + size])
        plain_feed.feed(stream[at : at + size])
        assert state_of(fast_path) == state_of(plain), stream[: at + size]
    assert fast_path.engine.replication.history.offset == len(stream)
    assert fast_path.engine.statistics.stats.unexpected_errors == 2


@pytest.mark.parametrize("size", [9, 4099, 70_000])
@pytest.mark.parametrize("value", [b"v", pack_request((b"EXEC",))], ids=["plain", "like its end"])
def test_a_long_transaction_is_applied_when_its_end_arrives(size: int, value: bytes) -> None:
    writes = [pack_request((b"SET", b"%d" % number, b"v" * 700)) for number in range(100)]
    writes += [pack_request((b"SET", b"last", value))] * 2
    transaction = b"".join([pack_request((b"MULTI",)), *writes, pack_request((b"EXEC",))])
    client, feed = replica(FastPathClient)
    if value == b"v":
        client.engine.answer = None  # type: ignore[assignment]  # all of it stays on the fast path
    stream, cuts = transaction * 2, [0, *range(66_000, 2 * len(transaction), size), 2 * len(transaction)]
    for begin, end in pairwise(cuts):
        feed.feed(stream[begin:end])
        assert client.engine.replication.history.offset == end - end % len(transaction)
        assert client.db.size == (101 if end >= len(transaction) else 0)


def test_a_replica_logs_a_transaction_as_one() -> None:
    logs = []
    for client, feed in (replica(FastPathClient), replica(EngineClient)):
        logs.append(client.propagated())
        feed.feed(stream_of(EngineClient())[0])
    assert logs[0] == logs[1]
    assert [b"EXEC"] in logs[0]


@given(st.lists(st.sampled_from([*WRITES.split(";"), "backlog", "end", "follow", "stream", "promote", "loaded"])))
def test_the_marks_of_the_aof_are_the_same(steps: list[str]) -> None:
    client, compiled, plain = EngineClient(), MarkWriter(), MarkWriter()
    replication = client.engine.replication
    for step in steps:
        if step == "backlog":
            replication.history.keep(1 << 20)
            replication.downstream.listen()
        elif step == "end":
            replication.history.end(replication.downstream.new_id())
            replication.downstream.listen()
        elif step == "follow":
            replication.replicate_from("primary", 1)
        elif step == "stream" and replication.feed_in is not None:
            PrimaryFeed(client.engine, replication.feed_in).feed(b"".join(map(pack_request, SELECTING)))
        elif step == "promote":
            replication.promote()
        elif step == "loaded":
            replication.loaded = 7
        else:
            client.pipeline(*requests(step))
        found = aof_marks(replication, replication.history, replication.propagation, compiled)
        assert found == plain.marks(replication.written(), replication.point())


records = st.binary(max_size=300) | st.binary(max_size=3).map(bytearray)


@given(
    st.builds(Checksum, st.integers(0, 2**62), st.integers(0, 2**32 - 1)),
    st.lists(st.lists(records, max_size=4) | st.integers(63, 66).map([b"ab"].__mul__), max_size=8),
)
def test_the_checksums_of_the_aof_are_the_same(before: Checksum, rounds: list[list[bytes]]) -> None:
    take_annotated = pytest.importorskip("shardkv_node.clients.rounds").take_annotated
    compiled, plain = RunningChecksum(before), RunningChecksum(before)
    pieces: list[bytes] = []
    for recorded in rounds:
        pieces += recorded
        assert take_annotated(compiled, pieces) == plain.annotated(b"".join(recorded))
        assert pieces == []
    assert compiled.end_file() == plain.end_file()


@pytest.mark.parametrize("kind", [FastPathClient, EngineClient])
@pytest.mark.parametrize("text", ["RESTORE cart 0 damaged", "MULTI;SET a 1;RESTORE cart 0 damaged;EXEC"])
def test_a_value_that_cannot_be_stored_ends_the_stream_and_is_named(kind: type[EngineClient], text: str) -> None:
    client, feed = replica(kind)
    with pytest.raises(Diverged, match="'RESTORE' cannot store the key b'cart'"):
        feed.feed(b"".join(pack_request(tuple(words)) for words in requests(f"{text};SET later 1")))
    assert b"later" not in set(client.db)


@pytest.mark.parametrize("restored", [False, True])
def test_a_slow_replica_loads_a_library_without_a_time_limit(restored: bool) -> None:
    code = b"#!lua name=shop\nfor i = 1, 5e6 do end redis.register_function('one', function() return 1 end)"
    client, feed = replica(EngineClient)
    client.engine.time.stopwatch = iter(range(10**9)).__next__  # one second per reading
    words = (b"RESTORE", dump_libraries([code])) if restored else (b"LOAD", code)
    feed.feed(pack_request((b"FUNCTION", *words)))
    assert client.engine.scripts.library_codes() == [code]
