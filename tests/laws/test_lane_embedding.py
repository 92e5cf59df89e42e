"""The lane equals the plain commands while strings and hashes cross the size up to which they are embedded."""

from __future__ import annotations

from random import Random

import pytest

from shardkv.engine.packing import NewCollections
from tests.support.engine_client import EngineClient, LaneClient

from . import lane_comparison as common


def a_request(rng: Random) -> list[bytes]:
    key = rng.choice((b"{a}1", b"{a}2", b"{a}" + b"k" * 300))
    field = (b"%d" % rng.randrange(24)) * rng.choice((1, 1, 1, 16))
    short = rng.choice((b"", b"7", b"v" * 31, b"v" * 32, b"v" * 64))
    text = rng.choice((short, b"v" * 1024, b"v" * 1025))
    on_hash = [[b"HSET", field, short]] * 4 + [[b"HSET", field, short, b"1", short], [b"HSETNX", field, short]]
    on_hash += [[b"HINCRBY", field, b"-100"], [b"HDEL", field], [b"HGET", field], [b"HGETALL"], [b"HSCAN", b"0"]]
    on_string = [[b"SET", text], [b"SET", text, b"KEEPTTL"], [b"SETEX", b"9", text], [b"INCR"], [b"GET"], [b"DEL"]]
    on_string += [[b"GETSET", text], [b"STRLEN"], [b"MSET", text, key, short], [b"APPEND", short]]
    on_any = [[b"EXPIRE", b"50"], [b"PERSIST"], [b"TYPE"], [b"PTTL"]]
    is_hash = rng.random() < 0.6
    name, *words = rng.choice((on_hash if is_hash else on_string) + on_any)
    return [name, key + b"h" if is_hash or rng.random() < 0.02 else key, *words]


@pytest.mark.parametrize("seed", range(3))
def test_embedded_values_are_changed_like_objects(seed: int) -> None:
    rng = Random(seed)
    lane, plain = LaneClient(), EngineClient()
    packing = NewCollections(lane.engine)
    for kv in (lane, plain):
        kv("CONFIG", "SET", "maxmemory", 2**40, "hash-max-listpack-entries", 20 if seed == 0 else 128)
    for _ in range(300):
        requests = [a_request(rng) for _ in range(8)]
        assert lane.pipeline(*requests) == plain.pipeline(*requests)
        packing.step(lambda: False)
        assert common.state(lane) == common.state(plain)
    lane.db.check()
    lane("DEL", *lane.db)
    assert lane.db.accounting is not None
    assert lane.db.accounting.used == 0
