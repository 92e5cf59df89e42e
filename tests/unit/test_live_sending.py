"""Whether the target has done what the source did."""

from __future__ import annotations

import pytest
from shardkv_cli.client import Reply
from shardkv_cli.exits import Failure
from shardkv_cli.live.changes import Cutter
from shardkv_cli.live.sending import agrees, batch_of, with_replace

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


@pytest.mark.parametrize(
    ("line", "sent"),
    [
        ("FUNCTION LOAD code", "FUNCTION LOAD REPLACE code"),
        ("function load replace code", "function load replace code"),
        ("FUNCTION RESTORE dump", "FUNCTION RESTORE dump REPLACE"),
        ("FUNCTION RESTORE dump APPEND", "FUNCTION RESTORE dump REPLACE"),
        ("FUNCTION RESTORE dump flush", "FUNCTION RESTORE dump flush"),
        ("FUNCTION DELETE lib", "FUNCTION DELETE lib"),
    ],
)
def test_functions_may_be_sent_twice(line: str, sent: str) -> None:
    """As after an import that was interrupted."""
    assert with_replace(line.encode().split()) == sent.encode().split()
