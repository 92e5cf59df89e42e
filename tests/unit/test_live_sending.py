"""Whether the target has done what the source did."""

import pytest
from shardkv_cli.client import Reply
from shardkv_cli.exits import Failure
from shardkv_cli.live.changes import LIBRARIES, Cutter, UnsupportedChange
from shardkv_cli.live.keyless_requests import batches_of
from shardkv_cli.live.sending import agrees, batch_of

from shardkv.errors import ReplyError
from shardkv.resp.request_bytes import pack_request


@pytest.mark.parametrize(
    ("line", "replies", "sound"),
    [
        ("SET a 1", [b"OK"], True),
        ("SET a 1 XX", [None], False),
        ("PEXPIREAT a 99", [5, 1], True),
        ("PEXPIREAT a 99", [-2, 0], False),
        ("PEXPIREAT a 99", [-1, 1], False),  # it was recreated after expiring on the target
        ("HPEXPIREAT h 99 FIELDS 2 f g", [[1, 1]], True),
        ("HPEXPIREAT h 99 FIELDS 2 f g", [[1, -2]], False),
        ("RENAME a b", [ReplyError("ERR no such key")], False),
    ],
)
def test_a_change_is_sound_if_its_keys_were_there(line: str, replies: list[Reply], sound: bool) -> None:
    (change,) = Cutter(0).feed(pack_request(tuple(line.encode().split())))
    assert agrees(batch_of(change), replies) is sound
    assert not agrees(batch_of(change), Failure("gone"))


@pytest.mark.parametrize("words", [[b"FUNCTION", b"LOAD"], [b"function", b"load", b"replace"]])
def test_functions_may_be_sent_twice(words: list[bytes]) -> None:
    """As after an import that was interrupted."""
    (parcel,) = batches_of((0, [*words, code := b"#!lua name=lib\n"]))
    assert parcel.steps == [(0, [b"FUNCTION", b"LOAD", b"REPLACE", code])]


@pytest.mark.parametrize("line", ["#!lua name=lib", "#!js NAME=lib", '#!lua "name=lib"'])
def test_a_library_is_sent_whatever_its_engine(line: str) -> None:
    (parcel,) = batches_of((0, [b"FUNCTION", b"LOAD", f"{line}\nlocal name=other".encode()]))
    assert parcel.names == [(LIBRARIES, b"lib")]


@pytest.mark.parametrize(
    "words", [[b"LOAD", b"#!lua\nlocal name=other"], [b"RESTORE", b"of a later version", b"FLUSH"]]
)
def test_libraries_whose_names_cannot_be_read_are_not_sent(words: list[bytes]) -> None:
    """They could replace or delete somebody else's."""
    with pytest.raises(UnsupportedChange, match="not known here"):
        batches_of((0, [b"FUNCTION", *words]))
