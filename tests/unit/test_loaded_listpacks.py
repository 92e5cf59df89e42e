"""Listpacks from a file: those of collections are validated and kept, those of streams decoded at first access."""

import random
from collections.abc import Iterable
from unittest.mock import patch

import pytest

from shardkv.commands.server.digest import digest_all
from shardkv.config import Config
from shardkv.engine.engine import Engine
from shardkv.persist.rdb import opcodes, stream_codec
from shardkv.persist.rdb.faults import RdbFault
from shardkv.persist.rdb.loader import RdbLoader
from shardkv.persist.rdb.primitives import crc64, plain_blob, plain_string
from shardkv.persist.rdb.writer import Snapshot, ending, opening
from shardkv.values import listpack
from shardkv.values.streams import StreamValue
from tests.support.engine_client import BEGIN, EngineClient, FastPathClient, Word

WORDS = [b"c", b"-7", b"a", b"1", b"b", b"2.5"]
BLOB = listpack.encode(WORDS)
ONE_NODE = bytes((1, opcodes.PACKED))
BODIES = {
    b"hash": (opcodes.HASH_LISTPACK, b""),
    b"zset": (opcodes.ZSET_LISTPACK, b""),
    b"list": (opcodes.LIST_QUICKLIST_2, ONE_NODE),
}


def file_of(blob: bytes, names: Iterable[bytes] = BODIES, *, checked: bool = True) -> bytes:
    """An RDB file in which each of these keys has this listpack."""
    parts = [opening(opcodes.VERSION_WRITTEN)]
    for name in names:
        kind, before = BODIES[name]
        parts.append(bytes((kind,)) + plain_string(name) + before + plain_blob(blob))
    body = b"".join(parts) + bytes((opcodes.EOF,))
    return body + ending(crc64(body) if checked else 0)


def load(engine: Engine, data: bytes, config: Config | None = None) -> None:
    """Loads a file into the databases of an engine."""
    loader = RdbLoader(config or engine.config, engine.keys.databases.open, BEGIN)
    loader.feed(data)
    loader.finish()


def test_loaded_listpacks_are_saved_unchanged() -> None:
    kv = EngineClient()
    load(kv.engine, file_of(BLOB))
    assert [kv("HLEN", "hash"), kv("ZCARD", "zset"), kv("LLEN", "list")] == [3, 3, 6]
    kv("CONFIG", "SET", "rdbcompression", "no")
    assert b"".join(Snapshot(kv.engine.keys.databases, kv.engine.config, BEGIN)).count(BLOB) == 3


def test_a_listpack_that_another_writer_has_encoded_otherwise_is_rebuilt() -> None:
    """It has a number as text, one that is wider than needed, no count, and its members out of order."""
    kv = EngineClient()
    load(kv.engine, file_of(listpack.wrap([b"\x817\x02", b"\xf1\x02\x00\x03", b"\x81a\x02", b"\x01\x01"], 0xFFFF)))
    assert (kv("HGET", "hash", 7), kv("LPOS", "list", 2), kv("ZRANGE", "zset", 0, -1)) == ("2", 1, ["a", "7"])


def _wrong_size(blob: bytes) -> bytes:
    return blob[:8] + bytes((blob[8] ^ 1,)) + blob[9:]


@pytest.mark.parametrize(
    ("name", "blob"),
    [
        (b"hash", listpack.encode([b"a", b"1", b"a", b"2"])),
        (b"zset", listpack.encode([b"a", b"1", b"a", b"2"])),
        (b"zset", listpack.encode([b"a", b"1", b"b", b"nan"])),
        (b"zset", listpack.encode([b"a", b"1_0"])),
        (b"hash", _wrong_size(BLOB)),
        (b"zset", _wrong_size(BLOB)),
        (b"list", _wrong_size(BLOB)),
        (b"list", BLOB[:4] + b"\x07" + BLOB[5:]),
    ],
)
@pytest.mark.parametrize("checked", [False, True])
def test_a_damaged_collection_is_refused(name: bytes, blob: bytes, checked: bool) -> None:
    with pytest.raises(RdbFault, match=name.decode()):
        load(EngineClient().engine, file_of(blob, [name], checked=checked))


def stream(kv: EngineClient) -> StreamValue:
    """The stream at ``s``."""
    value = kv.db.get(b"s")
    assert isinstance(value, StreamValue)
    return value


def two_of_a_stream(seed: int) -> tuple[EngineClient, EngineClient]:
    """Two clients with the same stream of several nodes, some entries deleted: packed in one, decoded in the other."""
    rng = random.Random(seed)
    made = EngineClient()
    made.engine.config.stream_node_max_entries = 7
    for number in range(1, 120):
        more = ("g", rng.randrange(-5000, 5000)) if rng.random() < 0.2 else ()
        made("XADD", "s", f"{number * 3}-{number % 2}", "f", rng.choice(["x", "1", "y" * 70]), *more)
    made("XDEL", "s", *(f"{number * 3}-{number % 2}" for number in rng.sample(range(1, 120), 30)))
    made("XGROUP", "CREATE", "s", "g", "0")
    made("XREADGROUP", "GROUP", "g", "c", "COUNT", 9, "STREAMS", "s", ">")
    data = b"".join(Snapshot(made.engine.keys.databases, Config(), BEGIN))
    unchecked = Config()
    unchecked.assign(Config.rdbchecksum, False)
    kept, read = EngineClient(), EngineClient()
    for client, config in ((kept, Config()), (read, unchecked)):
        client.engine.config.stream_node_max_entries = 7
        with patch.object(stream_codec, "kept_node", stream_codec.kept_node if client is kept else lambda *_: None):
            load(client.engine, data, config)
    assert any(type(node.data) is listpack.Listpack for node in stream(kept).nodes)
    assert all(type(node.data) is not listpack.Listpack for node in stream(read).nodes)
    return kept, read


#: Each reads or changes a stream differently.
ON_STREAMS: list[tuple[Word, ...]] = [
    ("XLEN", "s"),
    ("XRANGE", "s", "-", "+"),
    ("XRANGE", "s", "100", "200", "COUNT", 3),
    ("XREVRANGE", "s", "+", "-", "COUNT", 5),
    ("XREVRANGE", "s", "150", "90"),
    ("XADD", "s", "1000-1", "f", "v"),
    ("XADD", "s", "MAXLEN", "~", 40, "1000-2", "f", "v"),
    ("XADD", "s", "MAXLEN", "=", 33, "1000-3", "f", "v"),
    ("XTRIM", "s", "MINID", "~", "101"),
    ("XTRIM", "s", "MINID", "=", "131"),
    ("XTRIM", "s", "MAXLEN", "~", 50),
    ("XTRIM", "s", "MAXLEN", "=", 50, ),
    ("XDEL", "s", "3-1", "150-0", "153-1", "156-0"),
    ("XREAD", "COUNT", 4, "STREAMS", "s", "77"),
    ("XREADGROUP", "GROUP", "g", "c", "COUNT", 4, "STREAMS", "s", ">"),
    ("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", "0"),
    ("XCLAIM", "s", "g", "d", 0, "3-1", "6-0", "9-1"),
    ("XAUTOCLAIM", "s", "g", "d", 0, "0"),
    ("XINFO", "STREAM", "s"),
    ("XINFO", "STREAM", "s", "FULL"),
    ("XINFO", "GROUPS", "s"),
    ("XSETID", "s", "2000-0"),
    ("COPY", "s", "t", "REPLACE"),
    ("DUMP", "s"),
]  # fmt: skip


@pytest.mark.parametrize("words", ON_STREAMS, ids=lambda words: " ".join(map(str, words[:4])))
def test_a_kept_stream_answers_as_one_that_was_read(words: tuple[Word, ...], seed: int) -> None:
    kept, read = two_of_a_stream(seed)
    rng = random.Random(seed)
    for then in (words, *rng.sample(ON_STREAMS, 4)):
        assert kept.raw(*then) == read.raw(*then), then
    saved = [b"".join(Snapshot(client.engine.keys.databases, Config(), BEGIN)) for client in (kept, read)]
    assert digest_all(kept.engine.keys.databases) == digest_all(read.engine.keys.databases)
    for client in (kept, read):
        stream(client).check()
    again = [EngineClient(), EngineClient()]
    for client, data in zip(again, saved, strict=True):
        load(client.engine, data)
        assert digest_all(client.engine.keys.databases) == digest_all(kept.engine.keys.databases)


@pytest.mark.parametrize("client", [EngineClient, FastPathClient])
def test_a_damaged_stream_is_refused_without_a_checksum_and_reported_with_one(client: type[EngineClient]) -> None:
    made = EngineClient()
    made("XADD", "s", "1-1", "field", "value")
    body = b"".join(Snapshot(made.engine.keys.databases, Config(), BEGIN))[:-8]
    damaged = body.replace(b"\x85value\x06", b"\x85value\x07")
    assert damaged != body
    with pytest.raises(RdbFault):
        load(EngineClient().engine, damaged + ending(0))
    kv = client()
    load(kv.engine, damaged + ending(crc64(damaged)))
    assert kv("XLEN", "s") == 1
    for words in (("XRANGE", "s", "-", "+"), ("XADD", "s", "*", "a", "b"), ("XDEL", "s", "1-1")):
        assert kv.raw(*words).startswith(b"-ERR The value of the key is damaged: ")
    assert kv("DEL", "s") == 1
