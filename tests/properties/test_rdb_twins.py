"""The compiled and Python code write and load snapshots identically, including damaged ones."""

from collections.abc import Iterator
from contextlib import contextmanager
from math import inf, nan
from random import Random
from struct import pack
from typing import Any
from unittest.mock import Mock, patch

import pytest
from hypothesis import given
from hypothesis import strategies as st

from shardkv.config import Config
from shardkv.engine.modules.tables import load_config
from shardkv.keyspace.database import Database
from shardkv.keyspace.slots import SLOT_COUNT
from shardkv.persist.rdb import loader as loading
from shardkv.persist.rdb import opcodes, payload, rows
from shardkv.persist.rdb import proof as proving
from shardkv.persist.rdb import writer as writing
from shardkv.persist.rdb.codecs import DECODERS
from shardkv.persist.rdb.faults import RdbFault
from shardkv.persist.rdb.loader import RdbLoader
from shardkv.persist.rdb.packing import Packing
from shardkv.persist.rdb.primitives import length_bytes, short_string
from shardkv.persist.rdb.proof import RdbProof
from shardkv.persist.rdb.slot_writer_pure import write_slot
from shardkv.persist.rdb.stream_codec import node_blob
from shardkv.persist.rdb.writer import Snapshot
from shardkv.values import listpack
from shardkv.values.buckets import Elements
from shardkv.values.hashes import HashValue
from shardkv.values.lists import ListValue
from shardkv.values.packs import Collection, IntSet, Pack
from shardkv.values.sets import SetValue
from shardkv.values.streams import StreamValue
from shardkv.values.streams.groups import Group
from shardkv.values.streams.listpacks import read_node
from shardkv.values.streams.nodes import Buffer
from shardkv.values.zsets import ZSetValue
from tests.properties.rdb_values import CONFIG, NOW, ROOMY, SMALL, VALUE, WORD, WORDS, streams
from tests.support.engine_client import EngineClient

PLAIN = (bytes, int, float, bytearray, type(None))

KEY = st.binary(max_size=8) | WORD | st.sampled_from([b"{tag}:%d" % number for number in range(9)])
KEYS = st.dictionaries(KEY, VALUE | SMALL | WORD, max_size=12)
ROW_TYPES = (opcodes.SET, opcodes.HASH, opcodes.ZSET_2)
#: Numbers of members around the limits of compact encodings, and of an order's blocks.
FILLING = st.sampled_from([0, 0, 55, 62, 120, 124, 250, 510])
COUNTERS = (b"-1", b"0", b"1", b"2", b"3", b"4", b"8", b"x", b"%d" % (2**63 - 1), b"%d" % -(2**63))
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
    if isinstance(value, Buffer):
        return Buffer, bytes(value)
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


def proven(data: bytes, config: Config, step: int) -> Any:
    """The result of checking a file."""
    proof = RdbProof(config, 1, len(data), checked=config.rdbchecksum)
    try:
        for start in range(0, len(data), step):
            proof.feed(data[start : start + step])
        proof.feed(b"")
    except RdbFault as found:
        return str(found)
    return proof.offset


def restored(body: bytes, config: Config) -> Any:
    """The complete result of loading a payload."""
    try:
        value = payload.load(body, opcodes.VERSION_FIELD_TIMES, config)
    except RdbFault as found:
        return str(found)
    value.check()
    return anatomy(value), value.memory()


@contextmanager
def python_only() -> Iterator[None]:
    """Turn off the compiled loaders."""
    with (
        patch.object(loading, "load_keys", None),
        patch.object(proving, "check_keys", None),
        patch.object(rows, "large_loader", None),
    ):
        yield


def body_of(kind: int, members: list[bytes], rng: Random, *, descending: bool) -> bytearray:
    """The type and the rows of a set, hash or sorted set. Many scores are equal."""
    entries = [(rng.choice([-inf, -0.0, 0.0, 1.5, inf, rng.random()]), member) for member in members]
    body = bytearray((kind, *length_bytes(len(members))))
    for score, member in sorted(entries, reverse=True) if descending else entries:
        body += short_string(member)
        if kind != opcodes.SET:
            body += short_string(rng.choice(members)) if kind == opcodes.HASH else pack("<d", score)
    return body


@given(KEYS, st.booleans(), st.booleans(), POLICY)
def test_a_slot_is_written_the_same(values: dict[bytes, Any], embedded: bool, compressed: bool, policy: bytes) -> None:
    config = load_config()
    config.rdbcompression = compressed
    config.set([(b"maxmemory-policy", policy)])
    database = filled(values, embedded)
    written = b"".join(Snapshot([database], config, NOW))
    with patch.object(writing, "write_slot", write_slot):
        assert b"".join(Snapshot([database], config, NOW)) == written


@given(
    st.sampled_from(["lru", "lrm", "lfu"]), st.integers(0, 3), st.lists(st.integers(0, 10**7), min_size=1, max_size=9)
)
def test_each_key_is_written_with_its_own_idle_time_or_frequency(policy: str, decay: int, waits: list[int]) -> None:
    kv = EngineClient()
    kv("CONFIG", "SET", "maxmemory", "1gb", "maxmemory-policy", f"allkeys-{policy}", "lfu-decay-time", decay)
    keys = [b"{a}%d" % number for number in range(len(waits))]
    for key, wait in zip(keys, waits, strict=True):
        kv.pipeline(*[("INCR", key)] * (1 + wait % 5))
        kv.wait(wait)
    numbers = [kv("OBJECT", "FREQ" if policy == "lfu" else "IDLETIME", key) for key in keys]
    written = b"".join(Snapshot([kv.db], kv.engine.config, kv.engine.time.now))
    for key, number in zip(keys, numbers, strict=True):
        mark = bytes((opcodes.FREQ, number)) if policy == "lfu" else bytes((opcodes.IDLE,)) + length_bytes(number)
        assert mark + bytes((opcodes.STRING,)) + short_string(key) in written
    with patch.object(writing, "write_slot", write_slot):
        assert b"".join(Snapshot([kv.db], kv.engine.config, kv.engine.time.now)) == written


@given(VALUE)
def test_a_value_is_dumped_the_same(value: Any) -> None:
    dumped = payload.dump(value, ROOMY)
    with patch.object(payload, "write_value", None):
        assert payload.dump(value, ROOMY) == dumped


def a_long_stream(words: list[bytes], *, grouped: bool) -> StreamValue:
    """A stream with an entry for each word, and one that is too long for the compiled writer."""
    value = StreamValue()
    for number, word in enumerate([*words, b"x" * 20_000, b"last"], 1):
        value.append(number << 64, [b"field", word], max_entries=100, max_bytes=4096)
    if grouped:
        group = value.add_group(b"group", Group(1 << 64, 1))
        group.deliver(1 << 64, group.add_consumer(b"reader", NOW), NOW, 1)
    return value


@pytest.mark.skipif(writing.write_slot is write_slot, reason="not compiled")
def test_large_values_and_slots_are_written_the_same_in_small_chunks() -> None:
    rng = Random(1)
    words = [rng.randbytes(100) for _ in range(4000)]
    values: dict[bytes, Any] = {
        b"list": ListValue.of([*words, b"x" * 16_378, b"y" * 20_000], -2),
        b"set": SetValue.of(words, ROOMY),
        b"hash": HashValue.of(words + words[::-1], ROOMY),
        b"zset": ZSetValue.of({word: word[0] for word in words}, ROOMY),
        b"stream": a_long_stream(words, grouped=False),
        b"grouped": a_long_stream(words, grouped=True),
        **{b"{tag}%d" % number: word for number, word in enumerate(words)},
    }
    database = filled(values, True)
    chunks = list(Snapshot([database], ROOMY, NOW))
    assert max(map(len, chunks)) < 4 * writing.CHUNK
    dumped = [payload.dump(value, ROOMY) for value in values.values()]
    with patch.object(writing, "write_slot", write_slot), patch.object(payload, "write_value", None):
        assert b"".join(Snapshot([database], ROOMY, NOW)) == b"".join(chunks)
        assert [payload.dump(value, ROOMY) for value in values.values()] == dumped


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
    found = loaded(bytes(file), config, step), proven(bytes(file), config, step)
    with python_only():
        assert (loaded(bytes(file), config, step), proven(bytes(file), config, step)) == found


def test_a_sorted_set_takes_the_same_memory_however_full_its_last_block_is() -> None:
    for count in range(130, 260):
        members = [b"%d" % number for number in range(count)]
        body = bytes(body_of(opcodes.ZSET_2, members, Random(count), descending=True))
        found = restored(body, CONFIG)
        with python_only():
            assert restored(body, CONFIG) == found, count


@given(st.sampled_from(ROW_TYPES), WORDS, FILLING, st.booleans(), st.booleans(), st.data())
def test_a_large_collection_is_loaded_the_same(
    kind: int, words: list[bytes], more: int, descending: bool, roomy: bool, data: st.DataObject
) -> None:
    rng = Random(data.draw(st.integers()))
    members = words if data.draw(st.booleans()) else list(dict.fromkeys(words))
    members += [rng.choice([b"%d", b"member:%d", b"long" * 70 + b"%d"]) % (1000 + number) for number in range(more)]
    body = body_of(kind, members, rng, descending=descending)
    match data.draw(st.sampled_from(["whole", "whole", "cut", "byte", "nan", "count"])):
        case "cut":
            del body[rng.randrange(1, len(body)) :]
        case "byte":
            body[rng.randrange(1, len(body))] = rng.choice([0x80, 0x81, 0xC3, rng.randrange(256)])
        case "nan":
            body[max(1, len(body) - 8) :] = pack("<d", nan)
        case "count":
            count = rng.choice([0, len(members) - 1, len(members) + 1, 2**32, 2**63 - 1, 2**64 - 1])
            body[1 : 1 + len(length_bytes(len(members)))] = length_bytes(count)
    config = ROOMY if roomy else CONFIG
    file, step = b"REDIS0010\xfe\0" + body[:1] + b"\1k" + body[1:] + b"\xff" + bytes(8), rng.randrange(50, 3000)
    found = restored(bytes(body), config), loaded(file, config, step)
    with python_only():
        assert (restored(bytes(body), config), loaded(file, config, step)) == found


@given(st.lists(st.tuples(WORD, WORD, st.sampled_from([*COUNTERS, b"%d" % (1 << 48), b"%d" % NOW, b"07"])), max_size=3))
def test_a_small_hash_with_field_times_is_loaded_the_same(fields: list[tuple[bytes, bytes, bytes]]) -> None:
    packed = listpack.encode([word for row in fields for word in row])
    body = bytes((opcodes.HASH_LISTPACK_TIMES,)) + bytes(8) + length_bytes(len(packed)) + packed
    found = restored(body, ROOMY)
    with patch.object(rows, "adopt", return_value=None):
        assert restored(body, ROOMY) == found


@given(WORDS, st.integers(1, 4), st.integers())
def test_a_list_of_many_nodes_is_loaded_the_same(words: list[bytes], fill: int, seed: int) -> None:
    rng, body = Random(seed), payload.dump(ListValue.of(words * 2, fill), ROOMY)[:-10]
    at = rng.randrange(1, len(body))
    bodies = body, body[:at], body[:at] + rng.randbytes(1) + body[at + 1 :]
    found = [restored(body, ROOMY) for body in bodies]
    with python_only():
        assert [restored(body, ROOMY) for body in bodies] == found


@pytest.mark.skipif(rows.large_loader is None, reason="not compiled")
@given(streams(), st.integers())
def test_compiled_code_accepts_only_stream_nodes_that_can_be_decoded(value: StreamValue, seed: int) -> None:
    rng = Random(seed)
    for node in value.nodes:
        blob = node_blob(node, Packing.of(Config()))
        assert rows.find_last_id(node.first, blob) == read_node(node.first, blob).last
        for _ in range(30):
            elements = listpack.decode(blob)
            at = rng.randrange(len(elements) + 1)
            elements[at : at + rng.choice([0, 1, 1, 1])] = rng.choices(COUNTERS, k=rng.choice([0, 1, 1, 1]))
            damaged = listpack.encode(elements)
            if (last := rows.find_last_id(node.first, damaged)) is not None:
                assert read_node(node.first, damaged).last == last


@pytest.mark.skipif(rows.large_loader is None, reason="not compiled")
@pytest.mark.parametrize("kind", ROW_TYPES)
def test_a_collection_of_many_chunks_is_built_once_and_in_compiled_code(kind: int) -> None:
    body = bytes(body_of(kind, [b"member:%d" % number for number in range(17_000)], Random(1), descending=True))
    file = b"REDIS0010" + body[:1] + b"\1k" + body[1:] + b"\xff" + bytes(8)
    assert rows.read_large(kind, body, 1, lambda *_: True, ROOMY) is not None
    decode = Mock(wraps=DECODERS[kind])
    with patch.dict(DECODERS, {kind: decode}):
        found = loaded(file, ROOMY, 16_384)
    assert (found[0], decode.call_count) == (None, 1)
    with python_only():
        assert loaded(file, ROOMY, len(file)) == found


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
