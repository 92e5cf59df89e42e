"""The compiled parts of a live import give what their Python versions give, and its table is a dictionary."""

from contextlib import closing, suppress
from io import BytesIO
from pathlib import Path
from random import Random
from typing import Any
from unittest.mock import patch

import pytest
from hypothesis import given
from hypothesis import strategies as st
from shardkv_cli.exits import Failure
from shardkv_cli.files import snapshot_contents
from shardkv_cli.live import entry_kernels_pure, entry_table, marks, snapshot
from shardkv_cli.live.entry_table import EntryTable
from shardkv_cli.live.reading import Value, decoded

from shardkv.persist.rdb import opcodes
from shardkv.persist.rdb.payload import dump, sealed
from shardkv.persist.rdb.plain_content_pure import plain_content_of
from shardkv.persist.rdb.primitives import length_bytes, short_string
from shardkv.resp.parser import RequestParser
from shardkv.values import listpack
from tests.properties.rdb_values import CONFIG, DIFFERENT, SMALL, VALUE, WORD
from tests.support.engine_client import EngineClient

#: A type and a value. Only Redis writes a set as a listpack.
BODY = st.one_of(
    (SMALL | VALUE).map(lambda value: dump(value, CONFIG)[:-10]),
    DIFFERENT.map(lambda words: bytes((opcodes.SET_LISTPACK,)) + short_string(listpack.encode(list(words)))),
)
PREFIX = st.sampled_from([b"", b"\xfc" + (2**42).to_bytes(8, "little"), b"\xf8" + length_bytes(70), b"\xf9\x07"])


@given(BODY, st.integers(0), st.integers(0, 255))
def test_the_content_of_a_payload_is_that_of_its_value(body: bytes, at: int, byte: int) -> None:
    if content := marks.plain_content(sealed(body, 17)):
        assert content == plain_content_of(decoded(sealed(body, 17)))
        assert marks.common_content(sealed(body), dump(decoded(sealed(body, 17)), CONFIG)) == content
    damaged = bytearray(body)
    damaged[at % len(body)] = byte
    is_same = marks.plain_content(sealed(bytes(damaged))) == content
    assert marks.common_content(sealed(body), sealed(bytes(damaged))) == (content if is_same else None)
    assert marks.plain_content(sealed(body[: at % len(body)])) is None


@pytest.mark.parametrize("count", [1, 20, 70_000])
@pytest.mark.parametrize("command", ["RPUSH", "SADD", "HSET", "ZADD"])
def test_a_mark_is_the_same_in_both_builds(command: str, count: int) -> None:
    kv = EngineClient()
    kv(command, "k", *range(count * 2), -1, "x" * count * 15 if count < 100 else "x" * count)
    value = Value(dump(kv.db.get(b"k"), CONFIG), 5)
    with patch.object(marks, "plain_content", lambda _: None):
        pure = marks.mark_of(value)
    assert (marks.mark_of(value), len(pure)) == (pure, 16)


def test_the_marks_that_records_have_stored_never_change() -> None:
    kv = EngineClient()
    for request in ("SET a 1", "RPUSH b x 1", "SADD c x 1", "HSET d x 1", "ZADD e 1.5 x"):
        kv(*request.split())
    found = [marks.mark_of(Value(dump(kv.db.get(key), CONFIG), -1)).hex() for key in sorted(kv.db)]
    assert " ".join(found) == "c03234fac12ac33c 820158618b18fb75 cf321ba7a20cb447 406dd4ea0fe955cf 90ea1cdce9730388"


def test_streams_are_equal_however_they_are_divided_into_nodes() -> None:
    def payload(node_size: int, changed: int = -1, deleted: int = 7) -> bytes:
        kv = EngineClient()
        kv("CONFIG", "SET", "stream-node-max-entries", node_size)
        for number in range(1, 300):
            kv("XADD", "k", number, "field", number + (number == changed))
        kv("XDEL", "k", deleted)
        return dump(kv.db.get(b"k"), CONFIG)

    others = payload(3), payload(1000), payload(2, changed=50), payload(2, deleted=8)
    assert [marks.same(payload(2), other) for other in others] == [True, True, False, False]


def restores_in(data: bytes, *, replace: bool = True) -> list[Any]:
    found = []
    for database, keys, requests in snapshot.Restores(BytesIO(data), replace=replace):
        for key, words in zip(keys, RequestParser().feed(b"".join(requests)), strict=True):
            payload = words.pop(3)
            found.append((database, key, words, payload[-10:-8], marks.mark_of(Value(payload, -1))[-32:]))
    return found


def names_in(data: bytes, chunk: int) -> list[tuple[int, bytes]]:
    """The keys that the verification of a backup finds."""
    with patch.object(snapshot_contents, "CHUNK", chunk), patch.object(Path, "open", return_value=BytesIO(data)):
        portions = list(snapshot_contents.keys_of(Path(), None, snapshot_contents.Contents()))
    return [(database, key) for database, keys in portions for key in keys]


@given(st.lists(st.tuples(PREFIX, WORD, BODY), max_size=6), st.integers(1, 300), st.booleans())
def test_cut_keys_are_restored_like_decoded_ones(
    keys: list[tuple[bytes, bytes, bytes]], chunk: int, replace: bool
) -> None:
    records = [prefix + body[:1] + short_string(key) + body[1:] for prefix, key, body in keys]
    data = b"".join((b"REDIS0017", *records[:3], b"\xfe\x02", *records[3:], b"\xff", bytes(8)))
    with patch.object(snapshot, "cut_keys", None):
        expected = restores_in(data, replace=replace)
    with patch.object(snapshot, "CHUNK", chunk):
        assert restores_in(data, replace=replace) == expected
    assert names_in(data, chunk) == [each[:2] for each in expected]
    assert len(expected) == len(keys)
    with suppress(Failure):
        list(snapshot.Restores(BytesIO(data[:chunk] + b"\xc3" + data[chunk + 1 :])))  # for the sanitizers
    with pytest.raises(Failure, match="cannot be read"):
        restores_in(data[:-9])


@given(st.integers(-2, 2**20), st.lists(st.binary(max_size=9) | st.binary(min_size=120, max_size=260)))
def test_names_have_the_same_hashes(database: int, keys: list[bytes]) -> None:
    assert entry_table.kernels.name_hashes(database, keys) == entry_kernels_pure.name_hashes(database, keys)


@pytest.mark.parametrize("kernels", [entry_table.kernels, entry_kernels_pure], ids=["used", "pure"])
def test_the_table_has_the_last_entry_of_each_hash(kernels: Any, seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(entry_table, "RECENT_BYTES", 20_000)
    monkeypatch.setattr(entry_table, "kernels", kernels)
    rng, model = Random(seed), {}
    hashes = [rng.choice((b"", b"\xff\xff", b"\0\0\0")) + rng.randbytes(12) for _ in range(3000)]
    hashes = [each[:12] for each in hashes]
    with closing(EntryTable()) as table:
        for _ in range(30):
            some = rng.choices(hashes, k=200)
            contents = [bytes((rng.randrange(3),)) + rng.randbytes(rng.choice((0, 8, 40))) for _ in some]
            table.add(kernels.framed_entries(some, contents))
            model |= zip(some, contents, strict=True)
            some = rng.choices(hashes, k=rng.choice((1, 100)))
            assert table.find(some) == [model.get(each, b"") for each in some]
        whole = b"".join(table.parts())
    assert list(entry_kernels_pure.entries_in(whole)) == sorted(map(b"".join, model.items()))
    size, ones = kernels.whole_entries(whole + whole[:5], 3, 1)
    assert (size, ones) == (len(whole), sorted(each for each in model if model[each][0] == 1))
    others = kernels.entries_except(whole, kernels.framed_entries(ones, [b""] * len(ones)))
    assert [entry[:12] for entry in entry_kernels_pure.entries_in(others)] == sorted(model.keys() - set(ones))
    with pytest.raises(ValueError, match="not an entry"):
        kernels.whole_entries(whole, 2, 1)
