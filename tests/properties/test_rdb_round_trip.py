"""Values round-trip through RDB, and malformed input raises only RdbFault."""

from collections.abc import Callable
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from shardkv.commands.server.digest import digest_value
from shardkv.keyspace.database import Database
from shardkv.keyspace.slots import SLOT_COUNT
from shardkv.persist.rdb.faults import RdbFault
from shardkv.persist.rdb.loader import RdbLoader
from shardkv.persist.rdb.payload import dump, load, unsealed
from shardkv.persist.rdb.proof import RdbProof
from shardkv.persist.rdb.writer import Snapshot
from shardkv.types.vectors.codes import Coding, singles
from shardkv.types.vectors.projection import Projection
from shardkv.types.vectors.value import VectorSet
from shardkv.values.hashes import HashValue
from shardkv.values.lists import ListValue
from shardkv.values.sets import SetValue
from shardkv.values.stored import encoding
from shardkv.values.streams import StreamValue
from shardkv.values.streams.groups import Group
from shardkv.values.zsets import ZSetValue
from tests.properties.rdb_values import (
    CONFIG,
    NOW,
    VALUE,
    a_config,
)

_ANYWHERE = Database(0, bytearray(SLOT_COUNT))


def digest(value: Any) -> bytes:
    """The DEBUG DIGEST-VALUE of a value."""
    return digest_value(_ANYWHERE, b"k", value)


def state(value: Any) -> Any:
    """State that the digest omits: field TTLs, consumer groups and encodings."""
    if isinstance(value, HashValue):
        return encoding(value), sorted(value.expiries().items())
    if isinstance(value, StreamValue):
        groups = [
            (
                name,
                group.last_id,
                group.entries_read,
                [
                    (id, group.pending[id].owner.name, group.pending[id].time, group.pending[id].count)
                    for id in group.ids
                ],
                [(consumer.name, consumer.seen, consumer.active) for consumer in group.sorted_consumers()],
            )
            for name, group in value.sorted_groups()
        ]
        return value.length, value.last_id, value.max_deleted_id, value.entries_added, groups
    return encoding(value) if isinstance(value, ListValue | ZSetValue) else None


def checked(value: Any) -> Any:
    """Check a value's invariants and return it."""
    if type(value) not in (bytes, int, bytearray):
        value.check()
    return value


@given(VALUE)
def test_a_value_comes_back_from_its_payload(value: Any) -> None:
    payload = dump(value, CONFIG)
    opened = unsealed(payload)
    assert opened is not None
    again = checked(load(*opened, CONFIG))
    assert digest(again) == digest(value)
    assert state(again) == state(value)
    # A second dump is identical, except that deleted stream entries are dropped.
    assert dump(again, CONFIG) == payload or isinstance(value, StreamValue | SetValue | HashValue)


@given(st.dictionaries(st.binary(max_size=8), VALUE, max_size=8), st.integers(1, 300))
def test_a_database_comes_back_from_a_file_in_chunks(values: dict[bytes, Any], step: int) -> None:
    database, copy = (Database(0, bytearray(SLOT_COUNT)) for _ in range(2))
    for place, (key, value) in enumerate(values.items()):
        database.put(key, value)
        if place % 2:
            database.expire_at(key, NOW + place)
        if isinstance(value, HashValue) and value.next_expiry is not None:
            database.hash_times.set(key, value.next_expiry)
    data = b"".join(Snapshot([database], CONFIG, NOW))
    loader = RdbLoader(CONFIG, lambda index: copy, NOW, size=len(data))
    for start in range(0, len(data), step):
        loader.feed(data[start : start + step])
    loader.finish()
    copy.check()
    assert {key: digest(checked(value)) for key, value in copy.items()} == {
        key: digest(value) for key, value in database.items()
    }
    assert [copy.expiry(key) for key in values] == [database.expiry(key) for key in values]


def harmless(body: bytes) -> None:
    """Assert that the bytes give a valid value or RdbFault."""
    for version in (10, 80):
        try:
            value = load(body, version, CONFIG)
        except RdbFault:
            continue
        checked(value)


@given(VALUE, st.data())
def test_damage_anywhere_is_refused_or_gives_a_sound_value(value: Any, data: st.DataObject) -> None:
    body = dump(value, CONFIG)[:-10]
    place = data.draw(st.integers(0, len(body) - 1))
    changed = bytearray(body)
    changed[place] ^= data.draw(st.integers(1, 255))
    harmless(bytes(changed))
    harmless(body[:place])


@given(st.binary(max_size=100))
def test_any_bytes_are_harmless(body: bytes) -> None:
    harmless(body)
    assert unsealed(body) is None


def a_stream() -> StreamValue:
    """A stream that uses every feature."""
    value = StreamValue()
    for number in range(1, 8):
        value.append(number << 64, [b"f", b"v", *([b"g", b"1"] if number == 3 else [])], max_entries=4, max_bytes=0)
    value.delete([2 << 64])
    group = value.add_group(b"g", Group(5 << 64, 3))
    group.deliver(3 << 64, group.add_consumer(b"c", NOW), NOW)
    return value


def a_timed_hash() -> HashValue:
    """A hash with a field that expires."""
    value = HashValue.of([b"f", b"v", b"g", b"1"], CONFIG)
    value.expire_at(b"g", NOW)
    return value


def a_vector_set() -> VectorSet:
    """A vector set that uses every feature."""
    value = VectorSet(3, Coding.BYTES, 4, Projection.usual(4, 3))
    for number in range(6):
        value.add(b"%d" % number, singles((number, 1, -number)), 20)
    value.describe(b"3", b'{"a":1}')
    return value


SAMPLES: dict[str, Callable[[], Any]] = {
    "integer": lambda: 70000,
    "compressed string": lambda: b"ab" * 100,
    "listpack list": lambda: ListValue.of([b"a", b"-3", b"x" * 70], 5),
    "quicklist": lambda: ListValue.of([b"%d" % number for number in range(9)], 5),
    "intset": lambda: SetValue.collected([b"1", b"70000"], CONFIG),
    "set": lambda: SetValue.collected([b"a", b"b", b"3"], CONFIG),
    "listpack sorted set": lambda: ZSetValue.of({b"a": 1.0, b"b": 2.5}, CONFIG),
    "skiplist": lambda: ZSetValue.of({b"%d" % number: number / 2 for number in range(8)}, CONFIG),
    "listpack hash": lambda: HashValue.of([b"f", b"v", b"g", b"70000"], CONFIG),
    "hash table": lambda: HashValue.of([b"%d" % number for number in range(20)], CONFIG),
    "hash with times": a_timed_hash,
    "stream": a_stream,
    "vector set": a_vector_set,
}


@pytest.mark.parametrize("name", SAMPLES)
def test_every_bit_may_flip_and_the_end_be_anywhere(name: str) -> None:
    body = dump(SAMPLES[name](), CONFIG)[:-10]
    for place in range(len(body)):
        harmless(body[:place])
        for bit in range(8):
            changed = bytearray(body)
            changed[place] ^= 1 << bit
            harmless(bytes(changed))


def test_every_bit_of_a_file_may_flip_and_its_end_be_anywhere() -> None:
    config = a_config()
    config.rdbchecksum = False  # otherwise only the checksum would be tested
    database = Database(0, bytearray(SLOT_COUNT))
    for name, sample in SAMPLES.items():
        database.put(name.encode(), sample())
    data = b"".join(Snapshot([database], config, NOW, [(b"redis-ver", b"7")], [b"#!lua"]))

    def proven(data: bytes) -> bool:
        """Whether a replica would accept this snapshot."""
        proof = RdbProof(config, 1, len(data))
        try:
            proof.feed(data)
            if not proof.done:
                proof.feed(b"")
        except RdbFault:
            return False
        return True

    def fed(data: bytes) -> None:
        databases = [Database(0, bytearray(SLOT_COUNT))]
        loader = RdbLoader(config, databases.__getitem__, NOW, size=len(data))
        try:
            for start in range(0, len(data), 256):
                loader.feed(data[start : start + 256])
            loader.finish()
        except RdbFault:
            assert not proven(data)
        else:
            assert proven(data)
        for _, held in databases[0].items():
            checked(held)

    for place in range(0, len(data), 11):
        fed(data[:place])
        changed = bytearray(data)
        changed[place] ^= 1 << place % 8
        fed(bytes(changed))


def test_no_flipped_bit_and_no_lost_end_gets_past_the_check_sum() -> None:
    database = Database(0, bytearray(SLOT_COUNT))
    for name, sample in SAMPLES.items():
        database.put(name.encode(), sample())
    data = b"".join(Snapshot([database], a_config(), NOW, [(b"redis-ver", b"7")], [b"#!lua"]))

    def load(data: bytes) -> None:
        into = Database(0, database.served)
        loader = RdbLoader(CONFIG, [into].__getitem__, NOW, size=len(data))
        loader.feed(data)
        loader.finish()

    def refused(data: bytes) -> None:
        with pytest.raises(RdbFault):
            load(data)

    for place in range(0, len(data), 3):
        refused(data[:place])
        changed = bytearray(data)
        changed[place] ^= 1 << place % 8
        refused(bytes(changed))
