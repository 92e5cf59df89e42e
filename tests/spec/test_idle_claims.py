"""XREADGROUP's CLAIM: idle pending entries come before new ones."""

import pytest

from shardkv.errors import ReplyError
from tests.support.engine_client import EngineClient

READ = ("XREADGROUP", "GROUP", "g", "bob")


@pytest.fixture
def filled(kv: EngineClient) -> EngineClient:
    """A stream of four entries, of which ann has read the first two, 2-0 before 1-0, and one more lies unread."""
    for number in range(1, 5):
        kv("XADD", "x", f"{number}-0", "f", number)
    kv("XGROUP", "CREATE", "x", "g", "0")
    kv("XREADGROUP", "GROUP", "g", "ann", "COUNT", 2, "STREAMS", "x", ">")
    kv.wait(100)
    kv("XCLAIM", "x", "g", "ann", 0, "1-0")
    kv.wait(50)
    return kv


def test_xreadgroup_claim_returns_the_longest_idle_entries_first_and_new_ones_last(filled: EngineClient) -> None:
    assert filled(*READ, "CLAIM", 50, "COUNT", 3, "STREAMS", "x", ">") == [
        ["x", [["2-0", ["f", "2"], 150, 1], ["1-0", ["f", "1"], 50, 2], ["3-0", ["f", "3"], 0, 0]]]
    ]
    assert filled("XPENDING", "x", "g", "-", "+", 9) == [
        ["1-0", "bob", 0, 3],
        ["2-0", "bob", 0, 2],
        ["3-0", "bob", 0, 1],
    ]


def test_xreadgroup_claim_skips_entries_below_the_idle_time(filled: EngineClient) -> None:
    assert filled(*READ, "CLAIM", 51, "COUNT", 1, "STREAMS", "x", ">") == [["x", [["2-0", ["f", "2"], 150, 1]]]]
    filled(*READ, "STREAMS", "x", ">")
    assert filled(*READ, "CLAIM", 51, "STREAMS", "x", ">") is None
    filled.wait(1)
    assert filled(*READ, "CLAIM", 51, "STREAMS", "x", ">") == [["x", [["1-0", ["f", "1"], 51, 2]]]]


def test_xreadgroup_claim_skips_deleted_entries_and_leaves_them_pending(filled: EngineClient) -> None:
    filled("XDEL", "x", "2-0")
    assert filled(*READ, "CLAIM", 0, "COUNT", 1, "STREAMS", "x", ">") == [["x", [["1-0", ["f", "1"], 50, 2]]]]
    assert filled("XPENDING", "x", "g", "-", "+", 1, "ann") == [["2-0", "ann", 150, 1]]


def test_xreadgroup_claim_applies_noack_only_to_new_entries(filled: EngineClient) -> None:
    reply = filled(*READ, "NOACK", "CLAIM", 0, "STREAMS", "x", ">")
    assert [entry[0] for entry in reply[0][1]] == ["2-0", "1-0", "3-0", "4-0"]
    assert [entry[0] for entry in filled("XPENDING", "x", "g", "-", "+", 9)] == ["1-0", "2-0"]


def test_xreadgroup_ignores_claim_when_it_reads_the_history(filled: EngineClient) -> None:
    assert filled("XREADGROUP", "GROUP", "g", "ann", "CLAIM", 0, "COUNT", 1, "STREAMS", "x", "0") == [
        ["x", [["1-0", ["f", "1"]]]]
    ]


def test_xreadgroup_claim_propagates_the_new_owners(filled: EngineClient) -> None:
    told: list[list[bytes]] = []
    filled.engine.replication.propagation.sinks.append(lambda database, words: told.append(words))
    filled(*READ, "CLAIM", 100, "COUNT", 1, "STREAMS", "x", ">")
    time = b"%d" % filled.now
    words = [b"XCLAIM", b"x", b"g", b"bob", b"0", b"2-0", b"TIME", time, b"RETRYCOUNT", b"2"]
    assert [one[:10] for one in told] == [
        [b"MULTI"],
        [b"XGROUP", b"CREATECONSUMER", b"x", b"g", b"bob"],
        words,
        [b"EXEC"],
    ]


def test_a_blocked_xreadgroup_claims_an_entry_once_it_is_idle_long_enough(
    filled: EngineClient, other: EngineClient
) -> None:
    filled(*READ, "STREAMS", "x", ">")
    filled("XACK", "x", "g", "1-0", "2-0", "4-0")  # bob has 3-0, since now
    other.send("XREADGROUP", "GROUP", "g", "eve", "BLOCK", 1000, "CLAIM", 200, "STREAMS", "x", ">")
    filled.wait(199)
    assert other.taken() == b""
    filled.wait(1)
    assert b"3-0" in other.taken()
    other.send("XREADGROUP", "GROUP", "g", "eve", "BLOCK", 150, "CLAIM", 200, "STREAMS", "x", ">")
    filled.wait(150)
    assert other.taken() == b"*-1\r\n"


def test_a_blocked_xreadgroup_claims_an_entry_that_was_delivered_while_it_waited(
    filled: EngineClient, other: EngineClient
) -> None:
    filled("XGROUP", "SETID", "x", "g", "4-0")
    filled("XACK", "x", "g", "1-0", "2-0")
    other.send("XREADGROUP", "GROUP", "g", "eve", "BLOCK", 0, "CLAIM", 100, "STREAMS", "x", ">")
    filled.wait(60)
    filled("XCLAIM", "x", "g", "ann", 0, "4-0", "FORCE")
    filled.wait(99)
    assert other.taken() == b""
    filled.wait(100)
    assert b"4-0" in other.taken()


@pytest.mark.parametrize(
    ("word", "refusal"),
    [("x", "ERR min-idle-time is not an integer"), ("-1", "ERR min-idle-time must be a positive integer")],
)
def test_claim_is_refused_with_an_invalid_idle_time_and_in_xread(filled: EngineClient, word: str, refusal: str) -> None:
    with pytest.raises(ReplyError, match=refusal):
        filled(*READ, "CLAIM", word, "STREAMS", "x", ">")
    with pytest.raises(ReplyError, match="ERR The CLAIM option is only supported by XREADGROUP"):
        filled("XREAD", "CLAIM", word, "STREAMS", "x", "0")


def test_a_blocked_xreadgroup_claims_nothing_while_writes_are_paused(kv, other):
    kv.pipeline(("XADD", "jobs", "1-1", "f", "v"), ("XGROUP", "CREATE", "jobs", "g", 0))
    kv("XREADGROUP", "GROUP", "g", "ann", "STREAMS", "jobs", ">")
    assert other.raw("XREADGROUP", "GROUP", "g", "bob", "BLOCK", 0, "CLAIM", 100, "STREAMS", "jobs", ">") == b""
    kv("CLIENT", "PAUSE", 1000, "WRITE")
    kv.wait(500)
    assert other.taken() == b""
    kv.wait(600)
    kv.wait(100)
    assert b"1-1" in other.taken()
