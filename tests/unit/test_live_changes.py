"""Splitting a replication stream into changes: their offsets, keys and handling."""

import pytest
from hypothesis import given
from hypothesis import strategies as st
from shardkv_cli.live.changes import Change, Cutter, Treatment, UnsupportedChange, written_by

from shardkv.resp.request_bytes import pack_request


def stream(*lines: str) -> bytes:
    """Requests as a primary sends them."""
    return b"".join(pack_request(tuple(line.encode().split())) for line in lines)


def told(changes: list[Change]) -> list[tuple[list[str], list[tuple[int, str]], Treatment]]:
    """Changes without their positions."""
    return [
        (
            [b" ".join(words).decode() for _, words in change.steps],
            [(database, key.decode()) for database, key in change.names],
            change.treatment,
        )
        for change in changes
    ]


def test_a_change_knows_its_keys_with_their_database() -> None:
    changes = Cutter(0).feed(stream("SELECT 3", "SET a 1", "XGROUP CREATE x g $", "SINTERSTORE to one other"))
    assert told(changes) == [
        (["SET a 1"], [(3, "a")], Treatment.AS_IT_IS),
        (["XGROUP CREATE x g $"], [(3, "x")], Treatment.AS_IT_IS),
        (["SINTERSTORE to one other"], [(3, "to"), (3, "one"), (3, "other")], Treatment.READ_ANEW),
    ]
    assert written_by(changes[2].steps[0]) == [(3, b"to")]


@pytest.mark.parametrize("command", ["PFCOUNT key", "PFDEBUG TODENSE key", "BITFIELD key SET u8 0 1"])
def test_a_command_that_is_replicated_only_if_it_has_changed_its_key_counts_as_a_write(command: str) -> None:
    assert written_by((0, command.encode().split())) == [(0, b"key")]


def test_a_transaction_is_one_change_in_as_many_parts_as_there_are_treatments() -> None:
    data = stream("MULTI", "INCR a", "LPUSH b 1", "FUNCTION FLUSH", "SET c 1", "EXEC", "FLUSHALL")
    assert told(Cutter(0).feed(data)) == [
        (["INCR a", "LPUSH b 1"], [(0, "a"), (0, "b")], Treatment.AS_IT_IS),
        (["FUNCTION FLUSH"], [], Treatment.EVERYWHERE),
        (["SET c 1"], [(0, "c")], Treatment.AS_IT_IS),
        (["FLUSHALL"], [], Treatment.EMPTIES),
    ]


def test_a_multi_key_command_becomes_one_change_per_key() -> None:
    assert told(Cutter(0).feed(stream("MSET a 1 b 2", "DEL a b"))) == [
        (["SET a 1"], [(0, "a")], Treatment.AS_IT_IS),
        (["SET b 2"], [(0, "b")], Treatment.AS_IT_IS),
        (["DEL a"], [(0, "a")], Treatment.AS_IT_IS),
        (["DEL b"], [(0, "b")], Treatment.AS_IT_IS),
    ]


def test_the_place_is_never_inside_a_transaction() -> None:
    """Another run could not resume there."""
    cutter = Cutter(100)
    before = stream("PING", "SELECT 1", "SET a 1")
    cutter.feed(before + stream("SELECT 2", "MULTI", "SET b 1"))
    assert (cutter.offset, cutter.database) == (100 + len(before + stream("SELECT 2")), 2)
    (change,) = cutter.feed(stream("SET c 1", "EXEC"))
    assert change.begin == (100 + len(before + stream("SELECT 2")), 2)
    assert change.end == cutter.offset


@given(st.lists(st.integers(1, 60)))
def test_imported_changes_do_not_depend_on_how_the_bytes_are_split(sizes: list[int]) -> None:
    data = stream(
        "SELECT 1", "SET a 1", "MULTI", "INCR a", "EXEC", "PING", "DEL a b", "REPLCONF GETACK *", "APPEND c x"
    )
    whole, parts = Cutter(7), Cutter(7)
    expected = whole.feed(data)
    found, at = [], 0
    for size in [*sizes, len(data)]:
        found += parts.feed(data[at : at + size])
        at += size
    assert found == expected
    assert parts.offset == whole.offset == 7 + len(data)


@pytest.mark.parametrize("data", [stream("NEWER a 1"), b"*1\r\n$x\r\n", stream("SET")])
def test_a_stream_that_cannot_be_followed_is_reported(data: bytes) -> None:
    with pytest.raises(UnsupportedChange):
        Cutter(0).feed(data)
