"""Transactions, as a client sees them."""

import pytest

from shardkv.errors import ReplyError
from tests.support.engine_client import EngineClient, refused


def test_multi_queues_commands_and_exec_runs_them(kv: EngineClient, other: EngineClient) -> None:
    assert kv("MULTI") == "OK"
    assert kv("SET", "name", "ada") == "QUEUED"
    assert kv("GET", "name") == "QUEUED"
    assert other("GET", "name") is None
    assert kv("EXEC") == ["OK", "ada"]


def test_exec_of_an_empty_transaction_returns_an_empty_array(kv: EngineClient) -> None:
    kv("MULTI")
    assert kv("EXEC") == []


def test_exec_continues_after_a_command_fails(kv: EngineClient) -> None:
    kv("SET", "name", "ada")
    kv("MULTI")
    kv("INCR", "name")
    kv("SET", "after", "1")
    failed, then = kv("EXEC")
    assert isinstance(failed, ReplyError)
    assert failed.text == "ERR value is not an integer or out of range"
    assert then == "OK"


def test_discard_forgets_what_was_queued(kv: EngineClient) -> None:
    kv("MULTI")
    kv("SET", "name", "ada")
    assert kv("DISCARD") == "OK"
    assert kv("GET", "name") is None


@pytest.mark.parametrize("words", [["NOSUCH"], ["GET"], ["SHUTDOWN"]])
def test_a_command_refused_in_multi_aborts_exec(kv: EngineClient, words: list[str]) -> None:
    kv("MULTI")
    with pytest.raises(ReplyError):
        kv(*words)
    kv("SET", "name", "ada")
    with refused("EXECABORT Transaction discarded because of previous errors."):
        kv("EXEC")
    assert kv("GET", "name") is None


def test_misplaced_transaction_commands_are_refused_without_aborting(kv: EngineClient) -> None:
    with refused("ERR EXEC without MULTI"):
        kv("EXEC")
    with refused("ERR DISCARD without MULTI"):
        kv("DISCARD")
    kv("MULTI")
    with refused("ERR MULTI calls can not be nested"):
        kv("MULTI")
    with refused("ERR WATCH inside MULTI is not allowed"):
        kv("WATCH", "name")
    assert kv("EXEC") == []


def test_select_in_a_transaction_applies_to_the_following_commands(kv: EngineClient) -> None:
    kv("MULTI")
    kv("SELECT", 2)
    kv("SET", "name", "ada")
    kv("EXEC")
    assert kv("GET", "name") == "ada"
    kv("SELECT", 0)
    assert kv("GET", "name") is None


# ---- WATCH


def test_exec_fails_if_a_watched_key_has_changed(kv: EngineClient, other: EngineClient) -> None:
    kv("WATCH", "stock")
    other("SET", "stock", "3")
    kv("MULTI")
    kv("SET", "bought", "1")
    assert kv.raw("EXEC") == b"*-1\r\n"
    assert kv("GET", "bought") is None


def test_a_transaction_can_be_retried_after_watch_has_aborted_it(kv: EngineClient, other: EngineClient) -> None:
    kv("WATCH", "stock")
    other("SET", "stock", "3")
    kv("MULTI")
    kv("EXEC")
    kv("WATCH", "stock")
    kv("MULTI")
    kv("GET", "stock")
    assert kv("EXEC") == ["3"]


@pytest.mark.parametrize("words", [["FLUSHALL"], ["FLUSHDB"], ["SWAPDB", "0", "1"], ["DEL", "stock"]])
def test_any_removal_of_a_watched_key_aborts_exec(kv: EngineClient, other: EngineClient, words: list[str]) -> None:
    kv("SET", "stock", "3")
    kv("WATCH", "stock")
    other(*words)
    kv("MULTI")
    assert kv("EXEC") is None


def test_flushall_does_not_break_the_watch_of_a_missing_key(kv: EngineClient, other: EngineClient) -> None:
    kv("WATCH", "stock")
    other("FLUSHALL")
    kv("MULTI")
    assert kv("EXEC") == []


@pytest.mark.parametrize("words", [["FLUSHALL"], ["FLUSHDB"], ["SWAPDB", "0", "1"], ["GET", "stock"]])
def test_watch_treats_an_already_expired_key_as_missing(
    kv: EngineClient, other: EngineClient, words: list[str]
) -> None:
    kv("SET", "stock", "3", "PX", 10)
    kv.wait(20)
    kv("WATCH", "stock")
    other(*words)
    kv("MULTI")
    assert kv("EXEC") == []


@pytest.mark.parametrize(("milliseconds", "broken"), [(1000, True), (10, False)])
def test_swapdb_breaks_the_watch_of_a_key_that_it_brings_in(
    kv: EngineClient, other: EngineClient, milliseconds: int, broken: bool
) -> None:
    other("SELECT", 1)
    other("SET", "stock", "4", "PX", milliseconds)
    kv("SET", "stock", "3", "PX", 10)
    kv.wait(20)
    kv("WATCH", "stock")
    other("SWAPDB", 0, 1)
    kv("MULTI")
    assert kv("EXEC") == (None if broken else [])


def test_a_key_that_expires_breaks_the_watch(kv: EngineClient) -> None:
    kv("SET", "stock", "3", "PX", 10)
    kv("WATCH", "stock")
    kv.wait(20)
    kv("MULTI")
    assert kv("EXEC") is None


def test_unwatch_and_discard_forget_the_watches(kv: EngineClient, other: EngineClient) -> None:
    for forget in (["UNWATCH"], ["MULTI"]):
        kv("WATCH", "stock")
        other("SET", "stock", "3")
        kv(*forget)
        if forget == ["MULTI"]:
            kv("DISCARD")
        kv("MULTI")
        assert kv("EXEC") == []


def test_exec_propagates_its_writes_as_one_transaction(kv: EngineClient) -> None:
    sent = kv.propagated()
    kv("MULTI")
    kv("SET", "a", "1")
    kv("GET", "a")
    kv("INCR", "a")
    kv("EXEC")
    assert sent == [[b"MULTI"], [b"SET", b"a", b"1"], [b"INCR", b"a"], [b"EXEC"]]


def test_an_exec_that_is_refused_ends_the_watches_even_outside_multi(kv: EngineClient, other: EngineClient) -> None:
    kv("WATCH", "stock")
    with refused("EXECABORT Transaction discarded because of: wrong number of arguments for 'exec' command"):
        kv("EXEC", "now")
    other("SET", "stock", 1)
    kv("MULTI")
    assert kv("EXEC") == []


def test_exec_returns_large_strings_among_its_other_replies(kv: EngineClient) -> None:
    large = "x" * 100_000
    kv("SET", "a", large)
    kv.pipeline(["MULTI"], ["GET", "a"], ["MGET", "b", "a"], ["APPEND", "a", "y"], ["GETDEL", "a"])
    assert kv("EXEC") == [large, [None, large], 100_001, large + "y"]
