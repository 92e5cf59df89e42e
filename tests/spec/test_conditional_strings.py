"""Conditional writes and deletes of strings."""

import pytest

from tests.support.engine_client import BEGIN, EngineClient, refused


@pytest.fixture
def kv() -> EngineClient:
    """A client of an empty engine."""
    return EngineClient()


def test_digest_returns_the_xxh3_hash_of_a_string(kv: EngineClient) -> None:
    kv("SET", "a", "")
    assert kv("DIGEST", "a") == "2d06800538d394c2"  # the reference implementation's, for no bytes
    kv("SET", "a", "Hello world")
    assert kv("DIGEST", "a") == "b6acb9d84a38ff74"
    assert kv("DIGEST", "nothing") is None
    kv("RPUSH", "list", "x")
    with refused("WRONGTYPE Operation against a key holding the wrong kind of value"):
        kv("DIGEST", "list")


@pytest.mark.parametrize(
    ("condition", "on_equal", "on_other", "on_nothing"),
    [("IFEQ", True, False, False), ("IFNE", False, True, True)],
)
def test_set_and_delex_compare_with_a_value_or_its_digest(
    kv: EngineClient, condition: str, on_equal: bool, on_other: bool, on_nothing: bool
) -> None:
    kv("SET", "a", "one")
    digest = kv("DIGEST", "a")
    for token, word in ((condition, "one"), (condition.replace("IF", "IFD"), digest)):
        for held, holds in (("one", on_equal), ("two", on_other), (None, on_nothing)):
            kv("DEL", "a") if held is None else kv("SET", "a", held)
            assert kv("DELEX", "a", token, word) == int(holds and held is not None)
            kv("DEL", "a") if held is None else kv("SET", "a", held)
            sent = kv.propagated()
            assert kv("SET", "a", "new", token, word) == ("OK" if holds else None)
            assert sent == ([[b"SET", b"a", b"new"]] if holds else [])


def test_delex_without_a_condition_deletes_a_key_of_any_type(kv: EngineClient) -> None:
    kv("RPUSH", "list", "x")
    with refused("ERR Key should be of string type if conditions are specified"):
        kv("DELEX", "list", "IFEQ", "x")
    assert kv("DELEX", "list") == 1
    assert kv("DELEX", "list") == 0
    for words in (("IFEQ",), ("IFEQ", "x", "IFNE", "y")):
        with refused("ERR wrong number of arguments for 'delex' command"):
            kv("DELEX", "list", *words)
    kv("SET", "a", "x")
    with refused("ERR must be exactly 16 hexadecimal characters"):
        kv("DELEX", "a", "IFDEQ", "12")


def test_msetex_is_propagated_as_set_or_mset(kv: EngineClient) -> None:
    sent = kv.propagated()
    assert kv("MSETEX", 2, "a", "1", "b", "2", "EX", 10) == 1
    at = b"%d" % (BEGIN + 10_000)
    assert [words for words in sent if words[0] == b"SET"] == [
        [b"SET", b"a", b"1", b"PXAT", at],
        [b"SET", b"b", b"2", b"PXAT", at],
    ]
    sent.clear()
    assert kv("MSETEX", 1, "a", "3") == 1
    assert sent == [[b"MSET", b"a", b"3"]]
    assert kv("TTL", "a") == -1


def test_msetex_with_a_past_expiry_publishes_events_and_leaves_no_key(kv: EngineClient) -> None:
    """Subscribers are notified."""
    told = kv.events()
    assert kv("MSETEX", 1, "a", "1", "EXAT", 1) == 1
    assert told == [("new", "a"), ("expire", "a"), ("set", "a")]
    assert kv("EXISTS", "a") == 0
