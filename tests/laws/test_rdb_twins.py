"""The compiled and Python code write and load snapshots identically, including damaged ones."""

from __future__ import annotations

from typing import Any
from unittest.mock import patch

from hypothesis import given
from hypothesis import strategies as st

from shardkv.config import Config
from shardkv.engine.modules.tables import load_config
from shardkv.keyspace.database import Database
from shardkv.keyspace.slots import SLOT_COUNT
from shardkv.persist.rdb import loader as loading
from shardkv.persist.rdb import writer as writing
from shardkv.persist.rdb.faults import RdbFault
from shardkv.persist.rdb.loader import RdbLoader
from shardkv.persist.rdb.slot_writer_pure import write_slot
from shardkv.persist.rdb.writer import Snapshot
from shardkv.values.buckets import Elements
from shardkv.values.hashes import HashValue
from shardkv.values.lists import ListValue
from shardkv.values.packs import Collection, IntSet, Pack
from shardkv.values.sets import SetValue
from shardkv.values.zsets import ZSetValue

from .test_rdb_round_trip import DIFFERENT, NOW, SCORE, VALUE, WORD, WORDS

ROOMY = load_config()
PLAIN = (bytes, int, float, bytearray, type(None))

#: Small collections under the usual limits, as most are.
SMALL = st.one_of(
    st.lists(DIFFERENT, min_size=2, max_size=2).map(
        lambda two: HashValue.of([word for pair in zip(*two, strict=False) for word in pair], ROOMY)
    ),
    WORDS.map(lambda words: ListValue.of(words, -2)),
    DIFFERENT.map(lambda words: SetValue.collected(words, ROOMY)),
    st.dictionaries(WORD, SCORE, min_size=1, max_size=14).map(lambda scores: ZSetValue.of(scores, ROOMY)),
)
KEY = st.binary(max_size=8) | WORD | st.sampled_from([b"{tag}:%d" % number for number in range(9)])
KEYS = st.dictionaries(KEY, VALUE | SMALL | WORD, max_size=12)
POLICY = st.sampled_from([b"noeviction", b"allkeys-lru", b"allkeys-lfu"])


def a_database() -> Database:
    """A database without keys."""
    return Database(0, bytearray(SLOT_COUNT))


def filled(values: dict[bytes, Any], embedded: bool) -> Database:
    """A database with these values. Every third has a TTL, and about half of those have expired."""
    database = a_database()
    for place, (key, value) in enumerate(values.items()):
        database.put(key, value.copy() if isinstance(value, Collection) else value)
        database.check_in(embedded)
        if place % 3 == 0:
            database.expire_at(key, NOW + (place % 2 * 2 - 1) * 1000)
    return database


def anatomy(value: Any) -> Any:
    """A value's internal state, field by field."""
    if type(value) in PLAIN or isinstance(value, bytes | int):
        return type(value), value
    if isinstance(value, Pack | IntSet):
        return value.kind, bytes(value)
    if isinstance(value, dict | Elements):
        return [(anatomy(key), anatomy(held)) for key, held in value.items()]
    slots = [name for kind in type(value).__mro__ for name in getattr(kind, "__slots__", ())]
    if slots:
        return type(value), [(name, anatomy(getattr(value, name, None))) for name in slots if name != "account"]
    return type(value), [anatomy(part) for part in value]


def loaded(data: bytes, config: Config, step: int) -> Any:
    """The complete result of loading a file."""
    database = a_database()
    loader = RdbLoader(config, [database].__getitem__, NOW, size=len(data), remembered_max=1000)
    fault = None
    try:
        for start in range(0, len(data), step):
            loader.feed(data[start : start + step])
        loader.finish()
    except RdbFault as found:
        fault = str(found)
    else:
        assert sum(map(len, database.values)) == database.size == loader.keys
    held = [(key, anatomy(value), database.expiry(key)) for key, value in database.items()]
    told = loader.keys, loader.expired, loader.left_out, loader.repairs, loader.checked, loader.offset
    accounting = database.size, database.expiring, database.filled, sorted(database.live), database.access
    return fault, told, accounting, held, sorted(database.hash_times.items())


@given(KEYS, st.booleans(), st.booleans(), POLICY)
def test_a_slot_is_written_the_same(values: dict[bytes, Any], embedded: bool, compressed: bool, policy: bytes) -> None:
    config = load_config()
    config.rdbcompression = compressed
    config.set([(b"maxmemory-policy", policy)])
    database = filled(values, embedded)
    written = b"".join(Snapshot([database], config, NOW))
    with patch.object(writing, "write_slot", write_slot):
        assert b"".join(Snapshot([database], config, NOW)) == written


@given(KEYS, POLICY, st.booleans(), st.booleans(), st.integers(1, 3000), st.data())
def test_a_file_is_loaded_the_same(
    values: dict[bytes, Any], policy: bytes, checked: bool, roomy: bool, step: int, data: st.DataObject
) -> None:
    config = load_config()
    config.set([(b"maxmemory-policy", policy)])
    file = bytearray(b"".join(Snapshot([filled(values, False)], config, NOW)))
    for _ in range(data.draw(st.integers(0, 2))):
        file[data.draw(st.integers(9, len(file) - 1))] = data.draw(st.integers(0, 255))
    if not roomy:
        config = load_config()
        config.set([(name.encode(), b"6") for name in LIMITS])
    config.rdbchecksum = checked
    found = loaded(bytes(file), config, step)
    with patch.object(loading, "load_keys", None):
        assert loaded(bytes(file), config, step) == found


LIMITS = (
    "list-max-listpack-size",
    "hash-max-listpack-entries",
    "hash-max-listpack-value",
    "zset-max-listpack-entries",
    "zset-max-listpack-value",
    "set-max-listpack-entries",
    "set-max-listpack-value",
    "set-max-intset-entries",
)
