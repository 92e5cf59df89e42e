"""BLESS, as the documentation of Redis 8.12 describes it."""

from struct import pack

import pytest

from shardkv.config import Config
from shardkv.errors import ReplyError
from shardkv.persist.rdb.payload import with_blessing
from tests.spec.full_node import OUT, told
from tests.support.engine_client import BEGIN, EngineClient, refused
from tests.support.lines import BITMAP, ask, assert_copies_equal, loaded_from, snapshot_of

POLICIES = [name for name in Config.maxmemory_policy.kind.choices if name != "noeviction"]


def test_a_flag_is_set_read_and_cleared(kv: EngineClient) -> None:
    kv("SET", "k", 1)
    events = kv.events()
    assert ask(kv, "BLESS GET k; BLESS SET k no-evict; BLESS SET k NO-EVICT; BLESS GET k") == [[], 1, 0, ["NO-EVICT"]]
    assert told(kv, "stats", "blessed_keys") == "1"
    assert ask(kv, "BLESS CLEAR k NO-EVICT; BLESS CLEAR k NO-EVICT") == [1, 0]
    assert events == [("bless", "k"), ("unbless", "k")]
    with refused("ERR no such key"):
        kv("BLESS", "GET", "none")
    with refused("ERR syntax error"):
        kv("BLESS", "SET", "k", "OTHER")


@pytest.mark.parametrize(
    ("before", "change", "blessed"),
    [
        ("SET k 1", "SET k 2; INCR k; RESTORE k 0 <bitmap> REPLACE", "k"),
        ("SET k 1", "DEL k; SET k 1", ""),
        ("SET k 1", "FLUSHDB; SET k 1", ""),
        ("SET k 1", "RENAME k n; COPY n c", "n"),
        ("MSET k 1 n 2", "RENAME n k", ""),
        ("MSET k 1 n 2", "COPY n k REPLACE", ""),
        ("RPUSH k a", "LPOP k; RPUSH k a", ""),
        ("RPUSH k a", "LMOVE k k LEFT RIGHT; LMOVEM k k LEFT RIGHT", "k"),
        ("SADD k a", "SUNIONSTORE k k; SORT k BY x* ALPHA STORE k", "k"),
        ("HSET k a 1", "HIMPORT PREPARE f b; HIMPORT SET k f 2", "k"),
        ("TDIGEST.CREATE k", "TDIGEST.MERGE k 1 k", "k"),
    ],
)
def test_a_blessing_lasts_until_its_key_is_removed(kv: EngineClient, before: str, change: str, blessed: str) -> None:
    sent = kv.propagated()
    ask(kv, f"{before}; BLESS SET k NO-EVICT; {change}")
    assert kv("BLESS", "SCAN", 0, "NO-EVICT") == ["0", list(blessed)]
    assert_copies_equal(kv, sent)


def test_a_blessed_key_moves_between_databases_and_still_expires(kv: EngineClient) -> None:
    assert ask(kv, "SET k 1 PX 5; BLESS SET k NO-EVICT; MOVE k 1; SWAPDB 0 1; BLESS GET k")[-1] == ["NO-EVICT"]
    kv.engine.keys.expiring.step(kv.now + 6, 1)
    assert told(kv, "stats", "blessed_keys") == "0"


def test_a_snapshot_has_the_flag_after_the_expiry_and_dump_omits_it() -> None:
    record = b"\xfc" + pack("<q", BEGIN + 5) + b"\xf1\0\1k\1v"
    for step in (1, 99):
        kv = loaded_from(b"REDIS0017\xfe\0" + record + b"\0\1n\1v\xff" + bytes(8), step)
        assert ask(kv, "BLESS GET k; BLESS GET n; PTTL k") == [["NO-EVICT"], [], 5]
    assert record in snapshot_of(kv)
    assert kv("DUMP", "k") == kv("DUMP", "n")


def test_restore_gives_no_blessing_to_a_user_who_may_not_bless(kv: EngineClient) -> None:
    ask(kv, "ACL SETUSER app on nopass ~* +@all -bless; AUTH app x")
    with pytest.raises(ReplyError, match="NOPERM"):
        kv("RESTORE", "k", 0, with_blessing(BITMAP))


def test_a_scan_returns_every_blessed_key_in_bounded_pages(kv: EngineClient) -> None:
    keys = [f"{tag}{number}" for tag in ("", "{one}") for number in range(1500)]
    kv.pipeline(
        ["SET", "{one}", 1], *(words for key in keys for words in (["SET", key, 1], ["BLESS", "SET", key, "NO-EVICT"]))
    )
    cursor, found = 0, []
    while cursor != "0":
        cursor, page = kv("BLESS", "SCAN", cursor, "NO-EVICT", "COUNT", 100)
        assert len(page) < 1500
        found += page
    assert sorted(found) == sorted(keys)


def add_blessed(kv: EngineClient, number: int) -> None:
    ask(kv, f"MULTI; SET b{number} {'x' * 10_000} EX 10; BLESS SET b{number} NO-EVICT; EXEC")


@pytest.mark.parametrize("policy", POLICIES)
def test_blessed_keys_stay_and_may_exceed_the_limit_by_a_quarter(kv: EngineClient, policy: str) -> None:
    kv("CONFIG", "SET", "maxmemory", 1 << 30, "maxmemory-policy", policy)
    for number in range(100):
        add_blessed(kv, number)
    kv("CONFIG", "SET", "maxmemory", limit := int(told(kv, "memory", "used_memory")) + 300_000)
    for number in range(200):
        kv.wait(10)
        kv("SET", number, "x" * 10_000, "EX", 99)
    assert int(told(kv, "memory", "used_memory")) < 1.03 * limit
    with refused(OUT):
        for number in range(100, 1000):
            kv.engine.keys.memory.measure()
            add_blessed(kv, number)
    kv("DISCARD")
    assert 1.2 * limit < int(told(kv, "memory", "used_memory")) < 1.3 * limit
    assert kv("EXISTS", *(f"b{each}" for each in range(number))) == number
    kv.pipeline(*(["BLESS", "CLEAR", f"b{each}", "NO-EVICT"] for each in range(number)))
    assert kv("SET", "k", 1) == "OK"


def test_a_pipeline_of_writes_cannot_exceed_what_blessings_allow(kv: EngineClient) -> None:
    kv("CONFIG", "SET", "maxmemory", 1 << 30, "maxmemory-policy", "volatile-lru")
    add_blessed(kv, 0)
    kv("CONFIG", "SET", "maxmemory", limit := int(told(kv, "memory", "used_memory")) + 1_000_000)
    replies = kv.pipeline(*(["SET", number, "x" * 1000] for number in range(3000)))
    assert 1.2 * limit < int(told(kv, "memory", "used_memory")) < 1.3 * limit
    assert replies.splitlines()[-1].startswith(b"-OOM")


def test_reads_do_not_search_again_for_what_only_a_blessing_holds(kv: EngineClient, monkeypatch) -> None:
    kv.pipeline(*(["SET", number, "x" * 1000] for number in range(100)))
    add_blessed(kv, 0)
    kv("CONFIG", "SET", "maxmemory", 1, "maxmemory-policy", "volatile-lru")
    for _ in range(40):
        kv("GET", 1)
    with monkeypatch.context() as patch:
        patch.setattr("shardkv.state.keys.eviction.RESTING_SECONDS", float("inf"))
        patch.setattr("shardkv.keyspace.sampling.Drawing.choose", lambda *_: pytest.fail("it searches"))
        assert kv("GET", 1) == "x" * 1000
    kv("BLESS", "CLEAR", "b0", "NO-EVICT")
    assert kv("EXISTS", "b0") == 0
