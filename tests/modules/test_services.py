"""The change feed, and commands that run in slices."""

from random import Random

import pytest

from tests.support.engine_client import EngineClient

WRITES = (
    "SET {0} v", "SET {0} v PX 5", "MSET {0} 1 {1} 2", "DEL {0} {1}", "GETDEL {0}", "INCR {0}", "HSET {0} f v",
    "HDEL {0} f", "HPEXPIRE {0} 5 FIELDS 1 f", "RPUSH {0} v", "LPOP {0}", "LMOVE {0} {1} LEFT LEFT", "SADD {0} v",
    "SMOVE {0} {1} v", "RENAME {0} {1}", "COPY {0} {1}", "MOVE {0} 1", "PEXPIRE {0} 5", "BITOP NOT {0} {1}",
    "SUNIONSTORE {0} {1}", "XGROUP CREATE {0} g $ MKSTREAM", "SAMPLE.PUSH {0} v", "SWAPDB 0 1", "FLUSHDB",
    "EVAL redis.call('set',KEYS[1],1) 1 {0}", "MULTI;SET {0} v;DEL {1};EXEC",
)  # fmt: skip


def test_an_index_follows_any_history_of_writes(kv: EngineClient, seed: int) -> None:
    rng = Random(seed)
    kv("SET", "a0", "there before")
    kv("SAMPLE.INDEX", "a")
    for _ in range(1500):
        line = rng.choice(WRITES).format(*rng.choices(["a0", "a1", "a2", "b0"], k=2))
        kv.pipeline(*map(str.split, line.split(";")))
        kv.wait(1)
        kv.engine.keys.expiring.step(kv.now, 0)
        assert kv("SAMPLE.NAMES") == sorted(kv("KEYS", "a*")), line


def test_evicted_keys_leave_the_index(kv: EngineClient) -> None:
    kv("CONFIG", "SET", "maxmemory", "3mb", "maxmemory-policy", "allkeys-random")
    kv("SAMPLE.INDEX", "a")
    for number in range(60):
        kv("SET", f"a{number}", "x" * 100_000)
        assert kv("SAMPLE.NAMES") == sorted(kv("KEYS", "*"))
    stats = kv("MEMORY", "STATS")
    assert stats[stats.index("module.names") + 1] == 100 * kv("DBSIZE") < 6000


@pytest.fixture
def sliced(kv: EngineClient) -> EngineClient:
    """A client of an engine that is scheduled as a node's is."""
    kv.engine.keys.services.scheduler = lambda: None
    return kv


def finish(kv: EngineClient) -> bytes:
    for _ in range(10):
        kv.wait(20)
    return kv.taken()


def test_others_are_served_between_the_slices_of_a_command(sliced: EngineClient) -> None:
    stream = sliced.propagated()
    assert sliced.pipeline(["SAMPLE.SLOWSET", "a", 3], ["GET", "a"]) == b""
    assert sliced.other()("SET", "a", "first") == "OK"
    assert finish(sliced) == b"$-1\r\n$1\r\n3\r\n"
    assert stream == [[b"SET", b"a", b"first"], [b"SAMPLE.SLOWSET", b"a", b"3"]]
    assert "cmdstat_sample.slowset:calls=1," in sliced("INFO", "commandstats")
    [entry] = sliced("SLOWLOG", "GET")
    assert entry[2] >= 30_000


def test_a_transaction_is_never_sliced(sliced: EngineClient) -> None:
    assert sliced.pipeline(["MULTI"], ["SAMPLE.SLOWSET", "a", 3], ["EXEC"]).endswith(b"*1\r\n$-1\r\n")


def test_a_later_slice_is_not_taken_for_a_transaction(sliced: EngineClient) -> None:
    assert sliced.pipeline(["MULTI"], ["SAMPLE.SLOWWAIT", "a"], ["EXEC"]).endswith(b"cannot wait\r\n")
    assert (sliced.raw("SAMPLE.SLOWWAIT", "a"), finish(sliced)) == (b"", b"")
    sliced.other()("SET", "a", 1)
    assert sliced.taken() == b"$5\r\nwoken\r\n"
    assert "cmdstat_sample.slowwait:calls=2," in sliced("INFO", "commandstats")
    assert "blocked_clients:0" in sliced("INFO", "clients")


def test_a_sliced_write_waits_for_the_end_of_a_pause(sliced: EngineClient) -> None:
    other = sliced.other()
    sliced.raw("SAMPLE.SLOWSET", "a", 3)
    other("CLIENT", "PAUSE", 100_000, "WRITE")
    assert (finish(sliced), other("GET", "a")) == (b"", None)
    other("CLIENT", "UNPAUSE")
    assert (finish(sliced), other("GET", "a")) == (b"$-1\r\n", "3")


def test_an_error_in_a_later_slice_is_answered(sliced: EngineClient) -> None:
    assert sliced.raw("SAMPLE.SLOWSET", "a", 1) == b""
    assert finish(sliced).startswith(b"-ERR 'sample.slowset' failed with ZeroDivisionError")


def test_a_command_whose_reply_is_not_awaited_is_never_sliced(sliced: EngineClient) -> None:
    replies = sliced.pipeline(["CLIENT", "REPLY", "SKIP"], ["SAMPLE.SLOWSET", "a", 3], ["GET", "a"])
    assert replies == b"$1\r\n3\r\n"
