"""DUMP and RESTORE, as a client sees them."""

import pytest

from shardkv.persist.rdb.faults import RdbFault
from shardkv.persist.rdb.payload import sealed
from shardkv.resp.numbers import INT64_MAX
from tests.support.engine_client import EngineClient, refused
from tests.support.lines import loaded_from

CHECKSUM = "ERR DUMP payload version or checksum are wrong"


def dumped(kv: EngineClient, key: str) -> bytes:
    """The payload of a key, which is not always text."""
    reply = kv.raw("DUMP", key)
    return reply.split(b"\r\n", 1)[1][:-2]


@pytest.fixture
def payload(kv: EngineClient) -> bytes:
    """The payload of a string."""
    kv("SET", "source", "hello")
    return dumped(kv, "source")


def test_dump_gives_the_type_the_value_the_version_and_a_check_sum(payload: bytes) -> None:
    assert payload[:-8] == b"\x00\x05hello\n\x00"


def test_dump_of_a_missing_key_returns_null(kv: EngineClient) -> None:
    assert kv("DUMP", "nothing") is None


def test_restore_recreates_a_dumped_key(kv: EngineClient, payload: bytes) -> None:
    assert kv("RESTORE", "copy", 0, payload) == "OK"
    assert kv("GET", "copy") == "hello"
    assert kv("TTL", "copy") == -1


@pytest.mark.parametrize(
    "setup",
    [
        ("SET", "k", "x" * 1000),
        ("SET", "k", "-12345"),
        ("RPUSH", "k", *range(300)),
        ("RPUSH", "k", "a", "x" * 20000),
        ("SADD", "k", 3, 1, 2),
        ("SADD", "k", "a", "b", 1),
        ("SADD", "k", *(f"member:{number}" for number in range(300))),
        ("ZADD", "k", "inf", "a", "-0", "b", 1.5, "c"),
        ("ZADD", "k", *(word for number in range(300) for word in (number / 3, number))),
        ("HSET", "k", "f", "v", "g", 7),
        ("HSET", "k", *range(2000)),
        ("XADD", "k", "1-1", "f", "v", "g", "w"),
    ],
)
def test_restore_recreates_a_value_of_each_type(kv: EngineClient, setup: tuple[str | int | float, ...]) -> None:
    kv.engine.config.enable_debug_command = "yes"
    kv(*setup)
    kv("RESTORE", "copy", 0, dumped(kv, "k"))
    assert kv("OBJECT", "ENCODING", "copy") == kv("OBJECT", "ENCODING", "k")
    before, after = kv("DEBUG", "DIGEST-VALUE", "k", "copy")
    assert before == after


def test_dump_and_restore_keep_the_expiry_of_hash_fields(kv: EngineClient) -> None:
    kv("HSET", "h", "f", "v", "g", "w")
    kv("HPEXPIRE", "h", 5000, "FIELDS", 1, "f")
    payload = dumped(kv, "h")
    assert payload[-10:-8] == b"\x0c\x00"
    kv("RESTORE", "copy", 0, payload)
    assert kv("HPTTL", "copy", "FIELDS", 2, "f", "g") == [5000, -1]
    kv.wait(5001)
    assert kv("HGETALL", "copy") == ["g", "w"]


def test_restore_counts_the_ttl_from_now(kv: EngineClient, payload: bytes) -> None:
    kv("RESTORE", "copy", 5000, payload)
    assert kv("PTTL", "copy") == 5000


def test_restore_absttl_takes_a_unix_time(kv: EngineClient, payload: bytes) -> None:
    kv("RESTORE", "copy", kv.now + 5000, payload, "ABSTTL")
    assert kv("PTTL", "copy") == 5000


def test_restore_with_a_past_expiry_creates_no_key(kv: EngineClient, payload: bytes) -> None:
    assert kv("RESTORE", "copy", kv.now, payload, "ABSTTL") == "OK"
    assert kv("EXISTS", "copy") == 0


def test_restore_replace_with_a_past_expiry_deletes_the_key(kv: EngineClient, payload: bytes) -> None:
    kv("SET", "copy", "old")
    sent = kv.propagated()
    assert kv("RESTORE", "copy", 1, payload, "ABSTTL", "REPLACE") == "OK"
    assert kv("EXISTS", "copy") == 0
    assert sent == [[b"DEL", b"copy"]]


def test_restore_refuses_an_existing_key_without_replace(kv: EngineClient, payload: bytes) -> None:
    kv("SET", "copy", "old", "PX", 900)
    with refused("BUSYKEY Target key name already exists."):
        kv("RESTORE", "copy", 0, payload)
    kv("RESTORE", "copy", 0, payload, "replace")
    assert kv("GET", "copy") == "hello"
    assert kv("TTL", "copy") == -1


def test_restore_replace_overwrites_a_key_of_another_type(kv: EngineClient, payload: bytes) -> None:
    kv("RPUSH", "copy", "a")
    kv("RESTORE", "copy", 0, payload, "REPLACE")
    assert kv("GET", "copy") == "hello"


def test_a_refused_restore_changes_nothing(kv: EngineClient, payload: bytes) -> None:
    kv("SET", "copy", "old", "PX", 900)
    sent = kv.propagated()
    for words, text in (
        ((0, payload[:-1] + b"x", "REPLACE"), CHECKSUM),
        ((0, b"", "REPLACE"), CHECKSUM),
        ((0, sealed(b"\x00\x05hello", 18), "REPLACE"), CHECKSUM),
        ((0, sealed(b"\x00\x06hello"), "REPLACE"), "ERR Bad data format"),
        ((0, sealed(b"\x00\x05hello?"), "REPLACE"), "ERR Bad data format"),
        ((0, sealed(b""), "REPLACE"), "ERR Bad data format"),
        ((0, sealed(b"\x07\x05hello"), "REPLACE"), "ERR Bad data format"),
        ((0, sealed(b"\x02\x00"), "REPLACE"), "ERR Bad data format"),
        ((0, sealed(b"\x02\x02\x01a\x01a"), "REPLACE"), "ERR Bad data format"),
        ((-1, payload, "REPLACE"), "ERR Invalid TTL value, must be >= 0"),
        (("x", payload, "REPLACE"), "ERR value is not an integer or out of range"),
        ((0, payload, "REPLACE", "IDLETIME", -1), "ERR Invalid IDLETIME value, must be >= 0"),
        ((0, payload, "REPLACE", "FREQ", 256), "ERR Invalid FREQ value, must be >= 0 and <= 255"),
        ((0, payload, "REPLACE", "FREQ"), "ERR syntax error"),
        ((0, payload, "REPLACE", "FREQ", 1, "IDLETIME", 1), "ERR syntax error"),
        ((0, payload, "REPLACE", "AGAIN"), "ERR syntax error"),
    ):
        with refused(text):
            kv("RESTORE", "copy", *words)
    assert kv("GET", "copy") == "old"
    assert kv("PTTL", "copy") == 900
    assert sent == []


def test_restore_idletime_sets_the_idle_time(kv: EngineClient, payload: bytes) -> None:
    kv("RESTORE", "copy", 0, payload, "IDLETIME", 1000)
    assert kv("OBJECT", "IDLETIME", "copy") == 1000


def test_restore_freq_sets_the_frequency_under_an_lfu_policy(kv: EngineClient, payload: bytes) -> None:
    kv("CONFIG", "SET", "maxmemory-policy", "allkeys-lfu")
    kv("RESTORE", "copy", 0, payload, "FREQ", 3)
    assert kv("OBJECT", "FREQ", "copy") == 3


def test_restore_is_propagated_with_absttl(kv: EngineClient, payload: bytes) -> None:
    sent = kv.propagated()
    kv("RESTORE", "one", 0, payload)
    kv("RESTORE", "two", 5000, payload, "REPLACE")
    kv("RESTORE", "three", kv.now + 1, payload, "ABSTTL")
    at = b"%d" % (kv.now + 5000)
    assert sent == [
        [b"RESTORE", b"one", b"0", payload],
        [b"RESTORE", b"two", at, payload, b"REPLACE", b"ABSTTL"],
        [b"RESTORE", b"three", b"%d" % (kv.now + 1), payload, b"ABSTTL"],
    ]


def test_restore_publishes_the_events_of_a_new_key(kv: EngineClient, payload: bytes) -> None:
    told = kv.events()
    kv("RESTORE", "copy", 5000, payload)
    assert told == [("new", "copy"), ("restore", "copy")]


def test_restore_asking_recreates_a_dumped_key(kv: EngineClient, payload: bytes) -> None:
    sent = kv.propagated()
    assert kv("RESTORE-ASKING", "copy", 0, payload) == "OK"
    assert kv("GET", "copy") == "hello"
    assert sent == [[b"RESTORE-ASKING", b"copy", b"0", payload]]


def test_restore_refuses_a_ttl_that_overflows(kv: EngineClient) -> None:
    kv("SET", "k", "v")
    with refused("ERR invalid expire time in 'restore' command"):
        kv("RESTORE", "k", INT64_MAX, kv("DUMP", "k"), "REPLACE")
    assert kv("GET", "k") == "v"


def test_a_payload_without_a_checksum_is_restored_and_replicated_with_one(kv: EngineClient) -> None:
    kv("RPUSH", "a", "x")
    kv("FUNCTION", "LOAD", "#!lua name=shop\nredis.register_function('one', function() return 1 end)")
    value, libraries, sent = dumped(kv, "a"), kv("FUNCTION", "DUMP"), kv.propagated()
    kv("RESTORE", "b", 0, value[:-8] + bytes(8))
    kv("FUNCTION", "RESTORE", libraries[:-8] + bytes(8), "FLUSH")
    assert kv("LRANGE", "b", 0, -1) == ["x"]
    assert sent[-2:] == [[b"RESTORE", b"b", b"0", value], [b"FUNCTION", b"RESTORE", libraries, b"FLUSH"]]
    with refused("ERR Bad data format"):
        kv("RESTORE", "c", 0, value[:3] + value[-10:-8] + bytes(8))


def test_a_snapshot_with_a_value_of_an_unknown_type_names_its_key() -> None:
    with pytest.raises(RdbFault, match="unknown value type 99, in the key b'cart'"):
        loaded_from(b"REDIS0011\x63\4cart\1x\xff" + bytes(8), 100)
