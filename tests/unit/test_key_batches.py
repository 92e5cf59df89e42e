"""Batches of keys for atomic slot migration."""

from __future__ import annotations

from contextlib import suppress

import pytest

from shardkv.keyspace.slots import key_slot
from shardkv.persist.rdb import key_batches
from shardkv.persist.rdb.faults import RdbFault
from shardkv.persist.rdb.key_batches import dump_keys, load_keys
from shardkv.persist.rdb.payload import sealed
from tests.support.engine_client import EngineClient

SLOT = key_slot(b"a")
STRINGS = {b"{a}empty": b"", b"{a}number": b"-70000", b"{a}long": b"x" * 300}
LATER = 4_000_000_000_000


@pytest.mark.parametrize("compiled", [True, False])
def test_a_batch_holds_values_and_expiry_times(compiled: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    if not compiled:
        monkeypatch.setattr(key_batches, "take_strings", None)
    kv = EngineClient()
    config, timed = kv.engine.config, dict.fromkeys((b"{a}list", b"{a}number"), LATER)
    kv.pipeline(*(("SET", *pair) for pair in STRINGS.items()), ("RPUSH", "{a}list", 1))
    kv.pipeline(*(("PEXPIREAT", *pair) for pair in timed.items()))
    payload = dump_keys(kv.session.db, SLOT, [b"{a}list", b"{a}missing", *STRINGS], config)
    batch = load_keys(payload, config)
    assert (batch.strings, list(batch.others), batch.expiries) == (STRINGS, [b"{a}list"], timed)
    for end in range(len(payload) - 10):
        with suppress(RdbFault):
            assert load_keys(sealed(payload[:end]), config).strings.items() < STRINGS.items()


def test_only_new_strings_are_stored_in_bulk() -> None:
    kv = EngineClient()
    assert kv.session.db.add_strings(SLOT, STRINGS)
    assert not kv.session.db.add_strings(SLOT, {b"{a}new": b"1", b"{a}long": b"2"})
    kv.session.db.check()
    assert (kv("DBSIZE"), kv("STRLEN", "{a}long"), kv("INCR", "{a}number")) == (3, 300, -69999)
