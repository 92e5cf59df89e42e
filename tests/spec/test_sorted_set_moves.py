"""ZMOVE, BZMOVE and ZMOVEMEMBER, as the documentation of Redis 8.12 describes them."""

import pytest

from shardkv.errors import ReplyError
from tests.support.engine_client import EngineClient
from tests.support.lines import ask, assert_copies_equal


@pytest.mark.parametrize(
    ("line", "moved"),
    [
        ("ZMOVE s d MIN", "a"),
        ("ZMOVE s d max COUNT 9", "cba"),
        ("BZMOVE s d MAX 0 COUNT 2", "cb"),
        ("ZMOVE s d BYSCORE (1 inf", "bc"),
        ("ZMOVE s d BYSCORE 2 3 COUNT 1", "b"),
        ("ZMOVE s d BYSCORE 3 1", ""),
        ("ZMOVEMEMBER s d MEMBERS 4 c x a c", "ca"),
        ("ZMOVEMEMBER s d NX MEMBERS 2 a b", "a"),
        ("ZMOVEMEMBER s d MEMBERS 2 a b XX", "b"),
        ("ZMOVEMEMBER s none XX MEMBERS 1 a", ""),
        ("BZMOVE s s MIN 0", ""),
    ],
)
def test_the_chosen_members_move_with_their_scores(kv: EngineClient, line: str, moved: str) -> None:
    sent, scores = kv.propagated(), {"a": "1", "b": "2", "c": "3"}
    ask(kv, "ZADD s 1 a 2 b 3 c; ZADD d 9 b")
    assert ask(kv, line) == [[[member, scores[member]] for member in moved] or None]
    assert kv("ZRANGE", "s", 0, -1) == sorted(scores.keys() - set(moved))
    assert [kv("ZSCORE", "d", member) for member in moved] == [scores[member] for member in moved]
    assert_copies_equal(kv, sent)


def test_a_refused_move_changes_nothing(kv: EngineClient) -> None:
    ask(kv, "ZADD s 1 a; SET text x")
    assert kv.raw("ZMOVE", "none", "text", "MIN") == b"*-1\r\n"
    for line, text in {
        "ZMOVE s text MIN": "WRONGTYPE",
        "ZMOVE s d MIN COUNT 0": "count should be greater than 0",
        "ZMOVE s d BYSCORE a b": "min or max is not a float",
        "ZMOVE s d BYSCORE 1": "syntax error",
        "BZMOVE s d MIN -1": "timeout is negative",
        "ZMOVEMEMBER s d NX XX MEMBERS 1 a": "syntax error",
    }.items():
        with pytest.raises(ReplyError, match=text):
            ask(kv, line)
    assert ask(kv, "ZCARD s; EXISTS d") == [1, 0]


def test_bzmove_waits_for_a_member(kv: EngineClient) -> None:
    waiting = kv.other(resp3=True)
    assert waiting.raw("BZMOVE", "s", "d", "MIN", 1) == b""
    events = kv.events()
    kv("ZADD", "s", 1.5, "a")
    assert waiting.taken() == b"*1\r\n*2\r\n$1\r\na\r\n,1.5\r\n"
    assert events[2:] == [("zpopmin", "s"), ("del", "s"), ("new", "d"), ("zadd", "d")]
    waiting.send("BZMOVE", "s", "d", "MIN", 1)
    kv.wait(1001)
    assert waiting.taken() == b"_\r\n"


def test_an_unchanged_destination_does_not_break_a_watch(kv: EngineClient) -> None:
    assert ask(kv, "ZADD s 1 a; ZADD d 1 a; WATCH d; ZMOVE s d MIN; MULTI; EXEC")[-1] == []
