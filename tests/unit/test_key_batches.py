"""Batches of keys for atomic slot migration."""

from contextlib import suppress

import pytest

from shardkv.keyspace.slots import key_slot
from shardkv.persist.rdb import key_batches
from shardkv.persist.rdb.faults import RdbFault
from shardkv.persist.rdb.key_batches import load_keys, store_small_keys
from shardkv.persist.rdb.packing import Packing
from shardkv.persist.rdb.payload import sealed
from shardkv.persist.rdb.writer import write_keys
from shardkv.resp.parser import RequestParser
from tests.support.engine_client import EngineClient

SLOT = key_slot(b"a")
STRINGS = {b"{a}empty": b"", b"{a}number": b"-70000", b"{a}long": b"x" * 300}
LATER = 4_000_000_000_000


def dump_keys(kv: EngineClient, keys: list[bytes]) -> bytes:
    return sealed(write_keys(kv.db.values[SLOT], Packing.of(kv.engine.config), keys))


@pytest.mark.parametrize("compiled", [True, False])
def test_a_batch_holds_values_and_expiry_times(compiled: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    if not compiled:
        monkeypatch.setattr(key_batches, "key_loader", None)
    kv = EngineClient()
    config, timed = kv.engine.config, dict.fromkeys((b"{a}list", b"{a}number"), LATER)
    kv.pipeline(*(("SET", *pair) for pair in STRINGS.items()), ("RPUSH", "{a}list", 1))
    kv.pipeline(*(("PEXPIREAT", *pair) for pair in timed.items()))
    payload = dump_keys(kv, [b"{a}list", b"{a}missing", *STRINGS])
    batch = load_keys(payload, config)
    assert {*batch.small_keys, *batch.others} == {b"{a}list", *STRINGS}
    assert all(expires_at == timed.get(key) for key, (_, expires_at) in batch.others.items())
    for end in range(len(payload) - 10):
        with suppress(RdbFault):
            part = load_keys(sealed(payload[:end]), config, with_commands=True)
            assert {*part.small_keys, *part.others} < {b"{a}list", *STRINGS}


def test_small_keys_replace_old_ones_here_and_on_a_replica() -> None:
    source, target, replica = (EngineClient() for _ in range(3))
    source.pipeline(*(("SET", *pair) for pair in STRINGS.items()), ("PEXPIREAT", "{a}number", LATER))
    for request in ("RPUSH {a}l 1", "SADD {a}i 1", "SADD {a}s x", "ZADD {a}z 1 x", "HSET {a}h f v", "EXPIRE {a}h 9"):
        source(*request.split())
    for each in (target, replica):
        each.pipeline(("HSETEX", "{a}long", "EX", 9, "FIELDS", 1, "f", "v"), ("SET", "{a}l", 1, "EX", 9))
    config = source.engine.config
    batch = load_keys(dump_keys(source, list(source.db.values[SLOT])), config, with_commands=True)
    assert replica("DEL", *store_small_keys(batch, target.db, config)) == 2
    replica.pipeline(*RequestParser().feed(bytes(batch.commands)))
    target.db.check()
    for each in (target, replica):
        assert each.contents() == source.contents()
        assert (each("PEXPIRETIME", "{a}number"), each("TTL", "{a}h"), each("TTL", "{a}l")) == (LATER, 9, -1)


def test_a_batch_with_a_repeated_key_is_refused() -> None:
    with pytest.raises(RdbFault, match="repeated"):
        load_keys(sealed(b"\0\1a\1x" * 2), EngineClient().engine.config)
