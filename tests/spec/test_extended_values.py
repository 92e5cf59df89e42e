"""Arrays, idempotent producers and released entries: what depends on time, and the RDB versions that hold them."""

import pytest

from shardkv.config import Config
from shardkv.persist.rdb.faults import RdbFault
from shardkv.persist.rdb.payload import sealed
from shardkv.persist.rdb.primitives import plain_blob
from shardkv.persist.rdb.reader import RdbReader
from shardkv.persist.rdb.writer import version_for
from shardkv.values import listpack
from tests.support.engine_client import EngineClient, refused
from tests.support.old_rdb import make_file


def test_snapshots_have_the_lowest_version_that_holds_the_data(kv: EngineClient) -> None:
    for line, version in (
        ("XADD s 1 f v", 10),
        ("XGROUP CREATE s g 0", 10),
        ("XNACK s g FAIL IDS 1 1 FORCE", 14),
        ("XACK s g 1", 10),
        ("XADD s IDMP p i * f v", 13),
        ("RENAME s t", 13),
        ("ARSET a 0 x", 14),
        ("DEL t", 14),
        ("MOVE a 1", 14),
        ("SWAPDB 0 1", 14),
        ("SET a x", 10),
    ):
        kv(*line.split())
        assert version_for(kv.engine.keys.databases) == version, line
        kv.wait(61_000)
        kv.engine.keys.expiring.step(kv.now, 1.0)
        assert version_for(kv.engine.keys.databases) == version, line
    assert not any(database.extended for database in kv.engine.keys.databases.opened)


def test_xadd_idmp_ids_expire_even_in_an_idle_stream(kv: EngineClient) -> None:
    add = ("XADD", "s", "IDMP", "p", "i", "*", "f", "v")
    first = kv(*add)
    kv.wait(99_000)
    assert kv(*add) == first
    kv.wait(1000)
    assert kv(*add) != first
    before = kv("MEMORY", "USAGE", "s")
    kv.wait(100_000)
    assert kv.engine.keys.expiring.has_work
    kv.engine.keys.expiring.step(kv.now, 1.0)
    assert kv("MEMORY", "USAGE", "s") < before
    kv.engine.time.begin(kv.now, applying_stream=True)
    kv(*add)  # how Redis propagates a duplicate
    assert kv("XLEN", "s") == 2


def test_xnack_wakes_a_consumer_that_waits_to_claim(kv: EngineClient) -> None:
    kv("XADD", "s", "1-1", "f", "v")
    kv("XGROUP", "CREATE", "s", "g", 0)
    kv("XREADGROUP", "GROUP", "g", "ann", "STREAMS", "s", ">")
    bob = kv.other()
    assert not bob.raw("XREADGROUP", "GROUP", "g", "bob", "BLOCK", 0, "CLAIM", 60_000, "STREAMS", "s", ">")
    kv("XNACK", "s", "g", "FAIL", "IDS", 1, "1-1")
    assert b"1-1" in bob.taken()


NAMES, VALUES = b"\2\1a\1b", b"\1x\1y"
PACKED_VALUES = plain_blob(listpack.encode([b"7", b"x", b"y"]))


@pytest.mark.parametrize("names", [b"\1" + NAMES, b"\0" + plain_blob(listpack.encode([b"a", b"b"]))])
@pytest.mark.parametrize(("kind", "values"), [(b"\x1d", PACKED_VALUES), (b"\x1f", VALUES)])
def test_restore_accepts_a_payload_with_a_hash_template(
    kv: EngineClient, names: bytes, kind: bytes, values: bytes
) -> None:
    kv("RESTORE", "h", 0, sealed(kind + names + values, 15))
    assert kv("HGETALL", "h") == list("axby")
    with refused("ERR Bad data format"):
        kv("RESTORE", "other", 0, sealed(kind + b"\1\1\1a" + values, 15))


def test_a_snapshot_with_hash_templates_is_loaded() -> None:
    keys = b"\x1e\1k" + PACKED_VALUES + b"\x20\1l\7" + VALUES
    reader = RdbReader(Config())
    events = [event for byte in make_file(b"\xf2\7" + NAMES + keys, 15) for event in reader.feed(bytes((byte,)))]
    assert [event[1].as_dict() for event in events if isinstance(event, tuple)] == [{b"a": b"x", b"b": b"y"}] * 2
    with pytest.raises(RdbFault, match="template is not in the file"):
        list(RdbReader(Config()).feed(make_file(keys, 15)))


def test_arop_keeps_the_sign_of_zero_as_redis_does(kv: EngineClient) -> None:
    kv("ARSET", "a", 0, "0", "-0", "5")
    assert [kv("AROP", "a", 0, 1, name) for name in ("MIN", "MAX", "SUM")] == ["0", "0", "0"]
    assert [kv("AROP", "a", 1, 1, name) for name in ("MIN", "MAX", "SUM")] == ["-0", "-0", "-0"]
    assert [kv("AROP", "a", 1, 2, name) for name in ("MIN", "MAX", "SUM")] == ["-0", "5", "5"]


def test_arlastitems_reaches_the_elements_beyond_a_gap(kv: EngineClient) -> None:
    kv.pipeline(["ARINSERT", "a", "x", "y", "z", "last"], ["ARDEL", "a", 1, 3])
    assert kv("ARLASTITEMS", "a", 9) == ["x", None, "z", None]
    kv("ARSET", "a", 2**40, "far")
    assert kv.raw("ARLASTITEMS", "a", 2**40) == b"-ERR range exceeds maximum of 1000000 items\r\n"
