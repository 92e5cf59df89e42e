"""SORT, as a client sees it."""

from typing import Any

from shardkv.commands.keys.sort import pattern_slot
from shardkv.keyspace.slots import key_slot
from tests.support.engine_client import EngineClient, refused


def test_sort_compares_elements_as_numbers(kv: EngineClient) -> None:
    kv("RPUSH", "l", 10, 9, -1.5, 100)
    assert kv("SORT", "l") == ["-1.5", "9", "10", "100"]
    assert kv("SORT_RO", "l", "DESC") == ["100", "10", "9", "-1.5"]


def test_sort_needs_alpha_for_text(kv: EngineClient) -> None:
    kv("SADD", "s", "pear", "apple")
    with refused("ERR One or more scores can't be converted into double"):
        kv("SORT", "s")
    assert kv("SORT", "s", "ALPHA") == ["apple", "pear"]


def test_sort_orders_equal_numbers_as_text(kv: EngineClient) -> None:
    kv("RPUSH", "l", "1.0", "1", "01")
    assert kv("SORT", "l") == ["01", "1", "1.0"]


def test_sort_limit_returns_a_range(kv: EngineClient) -> None:
    kv("RPUSH", "l", *range(10))
    assert kv("SORT", "l", "LIMIT", 2, 3) == ["2", "3", "4"]
    assert kv("SORT", "l", "LIMIT", 8, -1) == ["8", "9"]
    assert kv("SORT", "l", "LIMIT", 20, 3) == []


def test_sort_by_reads_weights_from_other_keys_and_fields(kv: EngineClient) -> None:
    kv("RPUSH", "l", "a", "b", "c")
    kv("MSET", "weight_a", 3, "weight_b", 1)
    assert kv("SORT", "l", "BY", "weight_*") == ["c", "b", "a"]
    kv("HSET", "info_c", "age", 9)
    assert kv("SORT", "l", "BY", "info_*->age") == ["a", "b", "c"]


def test_sort_get_returns_the_values_of_other_keys(kv: EngineClient) -> None:
    kv("RPUSH", "l", 2, 1)
    kv("SET", "name_1", "one")
    kv("HSET", "info_2", "name", "two")
    got = kv("SORT", "l", "GET", "#", "GET", "name_*", "GET", "info_*->name", "GET", "constant")
    assert got == ["1", "one", None, None, "2", None, "two", None]


def test_sort_by_a_constant_keeps_the_existing_order(kv: EngineClient) -> None:
    kv("RPUSH", "l", 3, 1, 2)
    assert kv("SORT", "l", "BY", "nosort") == ["3", "1", "2"]
    assert kv("SORT", "l", "BY", "nosort", "DESC", "LIMIT", 0, 2) == ["2", "1"]
    kv("ZADD", "z", 1, "b", 2, "a")
    assert kv("SORT", "z", "BY", "nosort", "DESC") == ["a", "b"]


def test_sort_store_orders_a_set_even_by_a_constant(kv: EngineClient) -> None:
    kv("SADD", "s", "c", "a", "b")
    assert kv("SORT", "s", "BY", "nosort", "STORE", "d") == 3
    assert kv("LRANGE", "d", 0, -1) == ["a", "b", "c"]


def test_sort_store_creates_a_list(kv: EngineClient) -> None:
    kv("RPUSH", "l", 3, 1, 2)
    kv("SET", "d", "x", "EX", 100)
    events, sent = kv.events(), kv.propagated()
    assert kv("SORT", "l", "STORE", "d", "GET", "#", "GET", "none_*") == 6
    assert kv("LRANGE", "d", 0, -1) == ["1", "", "2", "", "3", ""]
    assert kv("TTL", "d") == -1
    assert ("sortstore", "d") in events
    assert sent == [[b"SORT", b"l", b"STORE", b"d", b"GET", b"#", b"GET", b"none_*"]]


def test_sort_store_with_an_empty_result_deletes_the_destination(kv: EngineClient) -> None:
    kv("SET", "d", "x")
    assert kv("SORT", "nobody", "STORE", "d") == 0
    assert kv("EXISTS", "d") == 0


def test_sort_converts_a_sorted_set_to_a_skiplist(kv: EngineClient) -> None:
    kv("ZADD", "z", 2, 1, 1, 2)
    assert kv("SORT", "z") == ["1", "2"]
    assert kv("OBJECT", "ENCODING", "z") == "skiplist"


def test_sort_refuses_other_types_and_sort_ro_refuses_store(kv: EngineClient) -> None:
    kv("SET", "s", "x")
    with refused("WRONGTYPE Operation against a key holding the wrong kind of value"):
        kv("SORT", "s")
    with refused("ERR syntax error"):
        kv("SORT_RO", "l", "STORE", "d")


def test_sort_in_a_cluster_refuses_patterns_outside_the_slot_of_the_key(kv: EngineClient) -> None:
    kv("RPUSH", "{x}l", 1)
    kv.engine.sharding.cluster = _Anything()
    denied = "option of SORT denied in Cluster mode when keys formed by the pattern may be in different slots."
    with refused(f"ERR BY {denied}"):
        kv("SORT", "{x}l", "BY", "w_*")
    with refused(f"ERR GET {denied}"):
        kv("SORT", "{x}l", "GET", "{y}*")
    assert kv("SORT", "{x}l", "BY", "{x}w_*", "GET", "#", "GET", "{x}*", "GET", "{x}h*->f") == ["1", None, None]


def test_a_sort_pattern_has_a_slot_only_if_no_wildcard_can_change_it() -> None:
    assert pattern_slot(b"{tag}*") == key_slot(b"tag")
    assert pattern_slot(b"plain") == key_slot(b"plain")
    assert pattern_slot(b"*{tag}") is None
    assert pattern_slot(b"{}*") is None
    assert pattern_slot(b"{}a}*") is None


class _Anything:
    """A cluster port that is never called."""

    def __getattr__(self, name: str) -> Any:
        raise AssertionError(name)


def test_sort_alpha_uses_the_locale_unless_it_stores(kv: EngineClient) -> None:
    kv.engine.keys.collation = lambda text: text.lower().decode()
    kv("RPUSH", "list", "b", "A", "c", "B")
    assert kv("SORT", "list", "ALPHA") == ["A", "b", "B", "c"]
    assert kv("SORT", "list", "ALPHA", "DESC") == ["c", "b", "B", "A"]
    kv("SORT", "list", "ALPHA", "STORE", "stored")
    assert kv("LRANGE", "stored", 0, -1) == ["A", "B", "b", "c"]


def test_sort_accepts_only_decimal_numbers_and_allows_overflow(kv: EngineClient) -> None:
    kv("RPUSH", "l", "1e400", "", 2, "-inf", "1e-400")
    assert kv("SORT", "l") == ["-inf", "", "1e-400", "2", "1e400"]
    for word in ("0x1", " 1", "x"):
        kv("DEL", "l")
        kv("RPUSH", "l", word, 2)
        with refused("ERR One or more scores can't be converted into double"):
            kv("SORT", "l")


def test_sort_orders_thousands_of_numbers_in_mixed_notations(kv: EngineClient) -> None:
    numbers = [str(n * 7919 % 2500) for n in range(2500)] + ["1e3", "1000.0"]
    kv("RPUSH", "l", *numbers)
    assert kv("SORT", "l", "DESC") == sorted(numbers, key=lambda text: (float(text), text), reverse=True)
