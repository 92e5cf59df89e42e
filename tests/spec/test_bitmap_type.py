"""The bitmap type and BITRANGEINTARRAY, as the documentation of Redis 8.12 describes them."""

from random import Random
from struct import pack

import pytest

from shardkv.errors import ReplyError
from shardkv.persist.rdb.payload import sealed
from shardkv.persist.rdb.primitives import length_bytes, plain_blob
from tests.support.engine_client import EngineClient, decode_all, refused
from tests.support.lines import BITMAP, ask, assert_copies_equal, snapshot_of

ROARING = "CONFIG SET bitmap-default-roaring yes"


def test_a_write_converts_a_string_and_keeps_its_length_and_expiry(kv: EngineClient) -> None:
    ask(kv, f"SETBIT k 23 0; EXPIRE k 9; {ROARING}")
    sent = kv.propagated()
    assert ask(kv, "BITFIELD k GET u1 0; TYPE k; SETBIT k 0 0; TYPE k") == [[0], "string", 0, "bitmap"]
    assert list(map(b" ".join, sent[1:-1])) == [b"BITCONVERT k", b"SETBIT k 0 0"]
    assert ask(kv, "OBJECT ENCODING k; TTL k; SCAN 0 TYPE bitmap; BITOP NOT n k") == [
        "bitmap-roaring",
        9,
        ["0", ["k"]],
        3,
    ]
    for line in ("GET k", "STRLEN k", "APPEND k x", "INCR k", "PFADD k x"):
        with pytest.raises(ReplyError, match="WRONGTYPE"):
            ask(kv, line)
    assert ask(kv, "SET k x; TYPE k; BITOP OR n k; TYPE n") == ["OK", "string", 1, "bitmap"]
    assert sent[-1] == [b"BITROAROP", b"OR", b"n", b"k"]


def test_a_far_bit_takes_little_memory(kv: EngineClient) -> None:
    ask(kv, f"{ROARING}; SETBIT k {2**32 - 1} 1")
    assert kv("MEMORY", "USAGE", "k") < 1000
    with refused("ERR the reply would have more than 10000000 offsets; use a lower LIMIT"):
        kv("BITRANGEINTARRAY", "k", 0, -1, "ZEROS")


def test_clients_do_not_know_the_replicated_commands(kv: EngineClient) -> None:
    for line in ("BITCONVERT k", "BITROAROP OR k k"):
        with pytest.raises(ReplyError, match="unknown command"):
            ask(kv, line)
    assert "bitconvert" not in kv("COMMAND", "LIST")


def test_events_of_bitmaps_have_a_class_of_their_own(kv: EngineClient, other: EngineClient) -> None:
    other.raw("SUBSCRIBE", "__keyspace@0__:k")
    ask(kv, f"CONFIG SET notify-keyspace-events Kbc; SETBIT k 1 1; {ROARING}; SETBIT k 2 1")
    assert [message[2] for message in decode_all(other.taken())] == [b"type_changed", b"setbit"]


def test_offsets_are_listed_in_a_range(kv: EngineClient) -> None:
    kv("SET", "k", b"\xa0\x00\xfe")
    for arguments, offsets in {
        "k 0 1": [0, 2],
        "k 1 17 BIT": [2, 16, 17],
        "k 0 -1 LIMIT 1": [0, 2],
        "k 0 -1 BIT LIMIT 1": [0],
        "k -1 99 ZEROS": [23],
        "k 0 -1 LIMIT 0": [],
        "k -5 -9": [],
        "none 0 -1 ZEROS": [],
    }.items():
        assert ask(kv, f"BITRANGEINTARRAY {arguments}") == [offsets]
    with pytest.raises(ReplyError, match="LIMIT"):
        ask(kv, "BITRANGEINTARRAY k 0 1 LIMIT -1")


def test_bit_commands_answer_as_for_strings(kv: EngineClient, seed: int) -> None:
    plain, rng, sent = EngineClient(), Random(seed), kv.propagated()
    ask(kv, ROARING)
    lines = (
        "SET K V; SETBIT K N B; GETBIT K N; BITCOUNT K N N U; BITCOUNT K; BITPOS K B; BITPOS K B N N U; BITOP NOT K K; "
        "BITOP O K K K; BITOP O K K K K; BITFIELD K INCRBY W N N GET W N; BITFIELD K OVERFLOW FAIL SET W N N; "
        "BITRANGEINTARRAY K N N U LIMIT 9; BITRANGEINTARRAY K N N U LIMIT 9 ZEROS"
    )
    pools = {
        "K": "abc",
        "B": "01",
        "N": [-9, -1, 0, 1, 7, 30, 8191, 65530, 65536, 140_000],
        "U": ["BIT", "BYTE"],
        "W": ["u3", "i1", "i16", "i64"],
        "O": ["AND", "OR", "XOR", "ONE", "DIFF", "DIFF1", "ANDOR"],
        "V": [b"", 12, b"\xff" * 512, b"\xff" * 9000, rng.randbytes(9000)],
    }
    for line in rng.choices(lines.split(";"), k=1000):
        words = [rng.choice(pools.get(word, [word])) for word in line.split()]
        assert kv.raw(*words) == plain.raw(*words), words
    assert_copies_equal(kv, sent)


def runs(*pairs: int, upper: int = 0) -> bytes:
    """A bucket with one container of runs, each a start and a length minus one."""
    count = len(pairs) // 2
    return pack(f"<IIBHHH{len(pairs)}H", upper, 12347, 1, 0, sum(pairs[1::2]) + count - 1, count, *pairs)


def payload(length: int, *buckets: bytes) -> bytes:
    return sealed(b"\x21" + length_bytes(length) + plain_blob(pack("<Q", len(buckets)) + b"".join(buckets)), 16)


def test_the_format_of_redis_is_read_and_written(kv: EngineClient) -> None:
    assert ask(kv, f"{ROARING} rdbcompression no; SETBIT k 1 1; SETBIT k 9 1; DUMP k")[-1] == BITMAP
    assert snapshot_of(kv).startswith(b"REDIS0017")
    kv("RESTORE", "far", 0, payload(2**59, runs(3, 1), runs(0, 0, upper=7)))
    assert ask(kv, "BITRANGEINTARRAY far 0 -1; BITCOUNT far") == [[3, 4, 7 << 32], 3]
    with pytest.raises(ReplyError, match="too long to be inverted"):
        kv("BITOP", "NOT", "n", "far")
    assert [kv("RESTORE", "empty", 0, payload(0)), kv("TYPE", "empty")] == ["OK", "bitmap"]


def test_an_invalid_bitmap_is_refused(kv: EngineClient) -> None:
    for name, wrong in {
        "a bit beyond the length": payload(1, runs(8, 0)),
        "too long": payload(2**60),
        "touching runs": payload(9, runs(0, 1, 2, 1)),
        "a run beyond its container": payload(2**20, runs(65535, 1)),
        "trailing bytes": payload(9, runs(0, 1) + b"x"),
        "truncated": payload(9, runs(0, 1)[:-1]),
        "buckets out of order": payload(2**40, runs(0, 1, upper=1), runs(0, 1)),
        "containers out of order": payload(2**20, pack("<3I4H2I2H", 0, 12346, 2, 1, 0, 0, 0, 24, 26, 1, 1)),
        "a container twice": payload(2**20, pack("<3I4H2I2H", 0, 12346, 2, 1, 0, 1, 0, 24, 26, 1, 1)),
        "values out of order": payload(9, pack("<3I2HI2H", 0, 12346, 1, 0, 1, 16, 2, 1)),
        "a wrong cardinality": payload(8192, pack("<3I2HI", 0, 12346, 1, 0, 5000, 16) + b"\xff" * 8192),
    }.items():
        assert kv.raw("RESTORE", "k", 0, wrong) == b"-ERR Bad data format\r\n", name
