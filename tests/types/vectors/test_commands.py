"""Vector sets: elements found by how near their vectors are."""

from random import Random

import pytest

from shardkv.persist.aof.rewriting import key_commands
from shardkv.types.vectors.value import VectorSet
from tests.support.engine_client import EngineClient, refused


@pytest.fixture
def kv() -> EngineClient:
    """A client of an engine with three words as vectors."""
    kv = EngineClient()
    for name, vector, attributes in (
        ("king", (9, 1, 0), '{"born":1200,"sex":"m"}'),
        ("queen", (9, 2, 1), '{"born":1250,"sex":"f"}'),
        ("cabbage", (-1, 9, 3), '{"born":2020}'),
    ):
        assert kv("VADD", "words", "VALUES", 3, *vector, name, "SETATTR", attributes) == 1
    return kv


def test_the_nearest_come_first(kv: EngineClient) -> None:
    assert kv("VSIM", "words", "ELE", "king") == ["king", "queen", "cabbage"]
    assert kv("VSIM", "words", "VALUES", 3, 0, 1, 0, "COUNT", 1) == ["cabbage"]
    assert kv("VSIM", "words", "ELE", "king", "EPSILON", 0.1) == ["king", "queen"]
    name, score = kv("VSIM", "words", "ELE", "queen", "COUNT", 1, "WITHSCORES", "TRUTH")
    assert name == "queen"
    assert float(score) > 0.999


def test_filters_choose_by_attributes(kv: EngineClient) -> None:
    assert kv("VSIM", "words", "ELE", "king", "FILTER", ".born < 1300 and .sex != 'm'") == ["queen"]
    assert kv("VSIM", "words", "ELE", "king", "FILTER", ".sex in ['m', 'f']") == ["king", "queen"]
    assert kv("VSIM", "words", "ELE", "king", "FILTER", ".born in [1200, 1250]") == ["king", "queen"]
    assert kv("VSIM", "words", "ELE", "king", "FILTER", "not .sex") == []  # what has no such field is never wanted
    most = 2**63 - 1
    assert kv("VSIM", "words", "ELE", "king", "FILTER", ".sex", "COUNT", most, "EF", most) == ["king", "queen"]
    with refused("ERR syntax error in FILTER expression near: )"):
        kv("VSIM", "words", "ELE", "king", "FILTER", ")")


def test_an_element_can_get_another_vector_and_keeps_its_attributes(kv: EngineClient) -> None:
    assert kv("VADD", "words", "VALUES", 3, 9, 1, 0, "cabbage") == 0
    assert kv("VCARD", "words") == 3
    assert kv("VSIM", "words", "ELE", "cabbage", "EPSILON", 0.001) in (["king", "cabbage"], ["cabbage", "king"])
    assert kv("VGETATTR", "words", "cabbage") == '{"born":2020}'


def test_the_last_element_takes_the_key_with_it(kv: EngineClient) -> None:
    for name in ("king", "queen", "cabbage"):
        assert kv("VREM", "words", name) == 1
    assert kv("EXISTS", "words") == 0


def test_names_come_in_order(kv: EngineClient) -> None:
    assert kv("VRANGE", "words", "-", "+") == ["cabbage", "king", "queen"]
    assert kv("VRANGE", "words", "(cabbage", "[king") == ["king"]
    assert kv("VRANGE", "words", "[king", "(queen") == ["king"]
    kv("VADD", "words", "VALUES", 3, 1, 1, 1, "duke")
    kv("VREM", "words", "king")
    assert kv("VRANGE", "words", "-", "+", 2) == ["cabbage", "duke"]
    assert kv("VRANGE", "words", "[x", "+") == kv("VRANGE", "nothing", "-", "+") == []
    for words, text in (
        (("+", "-"), "'-' can only be used as first argument, '+' only as second"),
        (("a", "+"), "invalid start range format"),
        (("-", "["), "invalid end range format"),
        (("-", "+", "x"), "invalid COUNT value"),
    ):
        with refused(f"ERR {text}"):
            kv("VRANGE", "words", *words)


def test_random_elements_are_different_or_as_many_as_are_asked_for(kv: EngineClient) -> None:
    assert sorted(kv("VRANDMEMBER", "words", 5)) == ["cabbage", "king", "queen"]
    assert len(kv("VRANDMEMBER", "words", -5)) == 5
    assert kv("VRANDMEMBER", "words") in ("cabbage", "king", "queen")


def test_a_small_request_makes_no_large_key(kv: EngineClient) -> None:
    wide = b"\0\0\x80\x3f" * 20_000
    for reduced in (20_000, 20_001):
        with refused("ERR invalid vector specification"):
            kv("VADD", "wide", "REDUCE", reduced, "FP32", wide, "a")
    assert kv("EXISTS", "wide") == 0


def test_a_vector_set_is_a_value_like_others(kv: EngineClient) -> None:
    assert kv("TYPE", "words") == "vectorset"
    assert kv("SCAN", 0, "TYPE", "vectorset") == ["0", ["words"]]
    assert kv("COPY", "words", "copy") == 1
    kv("VREM", "words", "king")
    assert kv("VCARD", "copy") == 3
    assert kv("MEMORY", "USAGE", "copy") > kv("MEMORY", "USAGE", "words") > 500
    payload = kv.raw("DUMP", "copy").split(b"\r\n", 1)[1][:-2]
    kv("RESTORE", "again", 0, payload)
    assert kv("VSIM", "again", "ELE", "king") == ["king", "queen", "cabbage"]
    with refused("WRONGTYPE Operation against a key holding the wrong kind of value"):
        kv("GET", "words")


def test_the_commands_that_make_it_make_it_again(kv: EngineClient) -> None:
    held = kv.db.get(b"words")
    kv("DEL", "words")
    for words in key_commands(b"words", held, None):
        kv(*words)
    assert kv("VSIM", "words", "ELE", "king") == ["king", "queen", "cabbage"]
    assert kv("VGETATTR", "words", "king") == '{"born":1200,"sex":"m"}'


def test_keyspace_events_report_new_keys_only(kv: EngineClient) -> None:
    kv("CONFIG", "SET", "notify-keyspace-events", "KEAn")
    listener = kv.other()
    listener.raw("PSUBSCRIBE", "__keyevent*")
    kv("VADD", "other", "VALUES", 1, 1, "a")
    kv("VSETATTR", "other", "a", "{}")
    kv("VREM", "other", "a")
    told = listener.taken()
    assert told.count(b"pmessage") == 1
    assert b"__keyevent@0__:new" in told


def test_changes_are_propagated_as_they_came_and_what_changes_nothing_is_not(kv: EngineClient) -> None:
    sent = kv.propagated()
    before = len(sent)
    kv("VREM", "words", "nobody")
    kv("VSETATTR", "words", "nobody", "{}")
    with refused("ERR Vector dimension mismatch - got 2 but set has 3"):
        kv("VADD", "words", "VALUES", 2, 1, 2, "king")
    assert len(sent) == before
    kv("VADD", "words", "VALUES", 3, 1, 2, 3, "king")
    kv("VSETATTR", "words", "king", "")
    kv("VREM", "words", "king")
    assert [request[0] for request in sent[before:]][-3:] == [b"VADD", b"VSETATTR", b"VREM"]


def test_nearly_all_of_the_nearest_are_found_while_elements_come_and_go() -> None:
    kv, random = EngineClient(), Random(1)
    for number in range(1500):
        kv("VADD", "v", "VALUES", 8, *(random.gauss(0, 1) for _ in range(8)), number % 1000)
        if number % 3 == 0:
            kv("VREM", "v", random.randrange(1000))
    hits = 0
    for _ in range(50):
        vector = [random.gauss(0, 1) for _ in range(8)]
        found, truth = (kv("VSIM", "v", "VALUES", 8, *vector, *how) for how in ((), ("TRUTH",)))
        hits += len({*found} & {*truth})
    assert hits > 490
    held = kv.db.get(b"v")
    assert isinstance(held, VectorSet)
    held.check()


def test_equal_vectors_stay_linked() -> None:
    kv = EngineClient()
    for number in range(300):
        kv("VADD", "v", "VALUES", 2, 0, 0, number)
    assert len(kv("VSIM", "v", "ELE", 0, "COUNT", 300)) == 300
    for number in range(299):
        kv("VREM", "v", number)
    assert kv("VSIM", "v", "ELE", 299) == ["299"]
