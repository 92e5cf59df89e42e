"""The fast path and the ungated path cache the node's state. Whatever changes it, they answer as the gates do."""

from collections.abc import Iterator
from random import Random

import pytest

from shardkv.engine.fast_path import make_fast_path
from shardkv.state.readiness import CheckReason
from tests.support import wire
from tests.support.engine_client import EngineClient

#: Requests that change the state of the node or of their client, each with the one that undoes it.
SWITCHES = (
    ("REPLICAOF primary.invalid 1", "REPLICAOF NO ONE"),
    ("CLIENT PAUSE 20 WRITE", "CLIENT UNPAUSE"),
    ("CLIENT PAUSE 6 ALL", "CLIENT PAUSE 12 WRITE"),
    ("CONFIG SET min-replicas-to-write 1", "CONFIG SET min-replicas-to-write 0"),
    ("CONFIG SET maxmemory 1", "CONFIG SET maxmemory 0"),
    ("CONFIG SET maxmemory 1gb", "CONFIG SET maxmemory 0"),
    ("CONFIG SET replica-ignore-maxmemory no", "CONFIG SET replica-ignore-maxmemory yes"),
    ("CONFIG SET replica-serve-stale-data no", "CONFIG SET replica-serve-stale-data yes"),
    ("CONFIG SET replica-read-only no", "CONFIG SET replica-read-only yes"),
    ("CONFIG SET notify-keyspace-events EAmn", "CONFIG SET notify-keyspace-events E"),
    ("CONFIG SET slowlog-log-slower-than 0", "CONFIG SET slowlog-log-slower-than 10000"),
    ("CONFIG SET hash-max-listpack-entries 0", "CONFIG SET hash-max-listpack-entries 128"),
    ("ACL SETUSER default -incr", "ACL SETUSER default +@all"),
    ("CLIENT TRACKING ON", "CLIENT TRACKING OFF"),
    ("CLIENT REPLY OFF", "CLIENT REPLY ON"),
    ("MONITOR", "RESET"),
    ("WATCH a h", "UNWATCH"),
    ("MULTI", "EXEC"),
    ("SELECT 1", "SELECT 0"),
)
REQUESTS = (
    "SET a 1", "SET a 2 PX 15", "GET a", "MGET a b", "INCR a", "PTTL a", "EXISTS a h", "DEL a h", "HSET h f 1",
    "HGET h f", "OBJECT ENCODING h", "RPUSH l 1", "BLPOP l 0.02", "DBSIZE", "SWAPDB 0 1", "FLUSHDB", "HELLO 3",
    "EVAL return(redis.call('incr',KEYS[1])) 1 a", "EVAL return(redis.call('get',KEYS[1])) 1 a", "SCRIPT FLUSH",
    "XGROUP CREATE x g 0 MKSTREAM",
    "EVAL #!lua\0return(1) 0", "EVAL #!lua\1flags=allow-oom\0return(redis.call('incr','a')) 0",
    "PUBLISH c m", "PING", "LMOVE l m LEFT LEFT",
)  # fmt: skip
_BLANKS = {0: "\n", 1: " "}  #: inside a word


def history(seed: int) -> Iterator[tuple[int, str]]:
    """Requests, each with the number of its client. Only a few switches are used, so that the node often skips
    checks."""
    rng = Random(seed)
    switches = rng.sample(SWITCHES, 5)
    for _ in range(300):
        yield rng.randrange(2), rng.choice(rng.choice(switches) if rng.random() < 0.3 else REQUESTS)


def transcript(seed: int, way: str) -> Iterator[object]:
    """For each request: what all clients received, and what was propagated."""
    kv = EngineClient(resp3=True)
    clients, stream = [kv, kv.other(), kv.other()], kv.propagated()
    clients[2].send("PSUBSCRIBE", "*")
    fast_path = make_fast_path(kv.engine, None, lambda: 0.0) if way == "fast_path" else None
    kv.engine.readiness.require_checks(CheckReason.LOCKED_SHARD, way == "gates")  # without locks it refuses nothing
    for number, request in history(seed):
        client, words = clients[number], [word.translate(_BLANKS).encode() for word in request.split()]
        if fast_path is None or fast_path.feed(client.session, wire.request(*words)):
            client.send(*words)
        kv.engine.replication.downstream.check_min_replicas()
        kv.settle()
        kv.wait(2)
        yield number, request, [each.taken() for each in clients], list(stream)
        stream.clear()


@pytest.mark.parametrize("way", ["fast_path", "ungated"])
def test_shortcuts_follow_every_change_of_state(way: str) -> None:
    for seed in range(25):
        for have, want in zip(transcript(seed, way), transcript(seed, "gates"), strict=True):
            assert have == want, f"seed {seed}"


@pytest.mark.parametrize("scripted", [False, True])
def test_nothing_is_evicted_inside_a_transaction_or_script(scripted: bool) -> None:
    kv = EngineClient()
    make_fast_path(kv.engine, None, lambda: 0.0)
    kv("CONFIG", "SET", "maxmemory", "4mb", "maxmemory-policy", "allkeys-random")
    stream = kv.propagated()
    requests = (("SET", "a", "1"), ("SETRANGE", "b", "8000000", "x"), ("PING",), ("EXISTS", "a", "b"))
    if scripted:
        calls = " ".join(f"last = redis.call(unpack({{{', '.join(map(repr, words))}}}))" for words in requests)
        assert kv("EVAL", f"local last {calls} return last", 0) == 2
    else:
        assert kv.pipeline(["MULTI"], *requests, ["EXEC"]).endswith(b":2\r\n")
    assert [words[0] for words in stream] == [b"MULTI", b"SET", b"SETRANGE", b"EXEC"]


def test_a_writable_replica_tracks_expiries_set_in_a_transaction() -> None:
    kv = EngineClient()
    make_fast_path(kv.engine, None, lambda: 0.0)
    kv("REPLICAOF", "primary.invalid", 1)
    kv("CONFIG", "SET", "replica-read-only", "no")
    kv.pipeline(["MULTI"], ["SET", "a", 1, "PX", 10], ["EXEC"])
    assert "slave_expires_tracked_keys:1\r\n" in kv.engine.info(["stats"])


@pytest.mark.parametrize("request_", [b"SET a 2", b"EXEC"])
def test_an_open_transaction_notices_that_memory_ran_out(request_: bytes) -> None:
    kv = EngineClient()
    fast_path = make_fast_path(kv.engine, None, lambda: 0.0)
    kv.pipeline(["CONFIG", "SET", "maxmemory", "4mb"], ["MULTI"], ["SET", "a", 1])
    kv.other()("SETRANGE", "b", 8_000_000, "x")
    if fast_path is None or fast_path.feed(kv.session, wire.request(*request_.split())):
        kv.send(*request_.split())
    assert b"OOM command not allowed" in kv.taken()
