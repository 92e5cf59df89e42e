"""FT.AGGREGATE, cursors and FT.HYBRID on more rows than one batch holds, against the same computed in Python."""

import inspect
import math
import shlex
import statistics
from collections import Counter
from collections.abc import Iterator
from itertools import count
from random import Random
from typing import Any

import pytest
from redis import ResponseError

import shardkv
from shardkv.module import Keyspace
from shardkv.types.search.aggregate import grouping, kernels_pure, loops
from tests.types.search.shop import CREATE, NEAR, ORDERED_REQUESTS, ask, fill, items, paged, pairs, rows

ITEMS = items(2300)


def filled(size: int) -> Iterator[Any]:
    with shardkv.InProcess(search_timeout=0).client(
        decode_responses=True, encoding_errors="replace", protocol=2
    ) as made:
        ask(made, CREATE)
        fill(made, size)
        yield made


@pytest.fixture(scope="module")
def large() -> Iterator[Any]:
    yield from filled(len(ITEMS))


@pytest.fixture
def small() -> Iterator[Any]:
    yield from filled(100)


@pytest.mark.parametrize(
    ("reducer", "model"),
    [
        ("SUM 1 @price", sum),
        ("AVG 1 @price", statistics.mean),
        ("MIN 1 @price", min),
        ("MAX 1 @price", max),
        ("STDDEV 1 @price", statistics.stdev),
        ("QUANTILE 2 @price 0.5", statistics.median_low),
        ("COUNT_DISTINCT 1 @price", lambda prices: len(set(prices))),
        ("FIRST_VALUE 3 @price BY @price", min),
    ],
)
def test_a_reducer_sees_every_value_of_its_group(large: Any, reducer: str, model: Any) -> None:
    found = rows(large, f"* LOAD 1 @labels APPLY split(@labels) AS label GROUPBY 1 @label REDUCE {reducer} AS r")
    priced = [item for item in ITEMS if "price" in item]
    expected = {label: model([item["price"] for item in priced if label in item["labels"]]) for label in "abcd"}
    assert {row["label"]: float(row["r"]) for row in found} == pytest.approx(expected)


@pytest.mark.parametrize(("offset", "limit"), [(0, 5), (900, 50), (1100, 5000)])
def test_sorting_by_several_keys_puts_missing_values_last(large: Any, offset: int, limit: int) -> None:
    expected = sorted(ITEMS, key=lambda item: item.get("price", math.inf))
    expected.sort(key=lambda item: item["city"].lower(), reverse=True)
    arguments = f"* SORTBY 4 @city DESC @price @id LIMIT {offset} {limit}"
    found = rows(large, arguments)
    assert [int(row["id"]) for row in found] == [item["id"] for item in expected[offset : offset + limit]]
    assert list(paged(large, arguments)) == found


def test_collect_keeps_the_first_rows_of_a_group(large: Any) -> None:
    found = rows(large, "* GROUPBY 0 REDUCE COLLECT 11 FIELDS 2 @id @price SORTBY 2 @id DESC LIMIT 2 2 AS last")
    assert found == [{"last": [["id", "2297", "price", str(ITEMS[2297]["price"])], ["id", "2296"]]}]


@pytest.mark.parametrize("keys", ["2 @a ASC", "2 @a DESC", "4 @a DESC @b ASC", "4 @b ASC @a DESC"])
def test_the_first_rows_with_ties_are_the_start_of_the_whole_order(large: Any, keys: str) -> None:
    steps = f"* APPLY floor(@id/700) AS a APPLY \"format('%s',@id%3)\" AS b SORTBY {keys}"
    assert rows(large, f"{steps} LIMIT 3 20") == rows(large, f"{steps} LIMIT 0 {len(ITEMS)}")[3:23]


@pytest.mark.parametrize("few_groups", [0, 1 << 16])
def test_groups_of_two_properties_come_in_order_of_appearance(large: Any, few_groups: int, monkeypatch: Any) -> None:
    monkeypatch.setattr(grouping, "_FEW_GROUPS", few_groups)
    steps = "* LOAD 1 @id APPLY floor(@id/9) AS a APPLY \"format('%s',@id%2)\" AS b"
    counts = Counter((row["a"], row["b"]) for row in rows(large, steps))
    groups = rows(large, f"{steps} GROUPBY 2 @a @b REDUCE COUNT 0 AS n")
    assert [((row["a"], row["b"]), int(row["n"])) for row in groups] == list(counts.items())


def test_compiled_and_plain_loops_give_the_same_replies(large: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    requests = [line for line in ORDERED_REQUESTS if line.startswith("FT.AGGREGATE")]
    compiled = [ask(large, line) for line in requests]
    for name, function in inspect.getmembers(kernels_pure, inspect.isfunction):
        monkeypatch.setattr(loops, name, function)
    assert [ask(large, line) for line in requests] == compiled


@pytest.mark.parametrize(
    "expression",
    ["floor(@id/7)^2-@id%3*2", "!(@id<5||@id>=9)&&@id!=7", "1/@id+sqrt(@id-3)", "exp(@id)", "upper(@city)"],
)
def test_an_expression_over_columns_equals_the_same_row_by_row(large: Any, expression: str) -> None:
    found = rows(large, f"* APPLY {expression} AS a APPLY case(exists(@id),{expression},0) AS b")
    assert len(found) == len(ITEMS)
    assert [row["a"] for row in found] == [row["b"] for row in found]


def test_repeated_scans_see_writes_and_deletions(small: Any) -> None:
    fill(small, 1100)
    for deleted in (0, 100, 600):
        small.delete("none", *(f"item:{number}" for number in range(deleted)))
        small.hset("item:700", "id", 700 + deleted)
        expected = sum(range(deleted, 1100)) + deleted
        assert rows(small, "* GROUPBY 0 REDUCE SUM 1 @id AS s") == [{"s": str(expected)}]


def test_dialect_3_shows_all_values_of_a_sortable_json_field(small: Any) -> None:
    ask(small, "FT.CREATE docs ON JSON SCHEMA $.t AS t TAG SORTABLE")
    small.json().mset([("one", "$", {"t": ["A", "b"]}), ("two", "$", {"t": "C"})])
    assert ask(small, "FT.AGGREGATE docs * SORTBY 1 @t DIALECT 2") == [2, ["t", "A"], ["t", "C"]]
    assert ask(small, "FT.AGGREGATE docs * SORTBY 1 @t DIALECT 3") == [2, ["t", '[["A","b"]]'], ["t", "C"]]


def test_withcount_counts_the_rows_that_pass_the_filters(large: Any) -> None:
    assert ask(large, "FT.AGGREGATE shop * WITHCOUNT FILTER @id%2 LIMIT 1 1") == [1150, ["id", "3"]]


def test_a_timeout_cuts_groups_short_but_not_a_cursor(large: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    ticks = count()
    monkeypatch.setattr(Keyspace, "stopwatch", lambda self: next(ticks) / 1000)  # a millisecond for each look
    slow = "* TIMEOUT 30" + " FILTER @id>=0" * 20
    with pytest.raises(ResponseError, match="Timeout limit"):
        rows(large, slow)
    ask(large, "FT.CONFIG SET ON_TIMEOUT return")
    try:
        assert rows(large, f"{slow} GROUPBY 0 REDUCE COUNT 0 AS n") == [{"n": "1024"}]
        assert len(list(paged(large, f"{slow} FILTER @id%2"))) == 1150
    finally:
        large.config_set("search-on-timeout", "fail")


def test_a_cursor_skips_deleted_documents_and_keeps_rewritten_ones(small: Any) -> None:
    reading = paged(small, "* LOAD 1 @id")
    next(reading)
    small.delete("item:80")
    small.hset("item:90", "price", 1)
    assert [int(row["id"]) for row in reading] == [number for number in range(1, 100) if number != 80]


def test_cursors_are_limited_in_number_and_expire(small: Any) -> None:
    small.config_set("search-index-cursor-limit", 1)
    request = "FT.AGGREGATE shop * WITHCURSOR COUNT 1 MAXIDLE 200000"
    _, cursor = ask(small, request)
    with pytest.raises(ResponseError, match="INDEX_CURSOR_LIMIT of 1"):
        ask(small, request)
    small.clock.advance(seconds=201)
    with pytest.raises(ResponseError, match="Cursor not found"):
        ask(small, f"FT.CURSOR READ shop {cursor}")
    assert ask(small, request)[1]


def test_a_cursor_needs_the_rights_to_its_index(small: Any) -> None:
    _, cursor = ask(small, "FT.AGGREGATE shop * LOAD * WITHCURSOR COUNT 1")
    ask(small, "FT.CREATE own PREFIX 1 own: SCHEMA t TEXT")
    ask(small, "ACL SETUSER default resetkeys ~own:*")
    with pytest.raises(ResponseError, match="permissions"):
        ask(small, f"FT.CURSOR READ own {cursor}")


def test_hybrid_adds_the_reciprocal_ranks_of_both_queries(small: Any) -> None:
    by_text = ask(small, "FT.SEARCH shop red NOCONTENT LIMIT 0 20")[1:]
    by_vector = ask(small, f"FT.SEARCH shop '*=>[KNN 10 @v $q AS d]' SORTBY d NOCONTENT {NEAR} DIALECT 2")[1:]
    rankings = (by_text, by_vector)
    expected = {key: sum(1 / (61 + keys.index(key)) for keys in rankings if key in keys) for key in by_text + by_vector}
    reply = pairs(ask(small, f"FT.HYBRID shop SEARCH red VSIM @v $q LIMIT 0 50 {NEAR}"))
    found = {row["__key"]: float(row["__score"]) for row in map(pairs, reply["results"])}
    assert found == pytest.approx(expected)
    assert list(found.values()) == sorted(found.values(), reverse=True)
    assert reply["total_results"] == len(expected)


def test_the_longest_pipeline_runs_and_a_longer_one_is_refused(small: Any) -> None:
    longest = f"* APPLY {'abs(' * 98}@id{')' * 98} AS a" + " FILTER @a<1" * 127
    assert rows(small, longest) == [{"id": "0", "a": "0"}]
    with pytest.raises(ResponseError, match="at most 128 steps"):
        rows(small, longest + " FILTER 1")


@pytest.mark.parametrize("seed", [1])
def test_damaged_requests_get_a_reply_or_an_error_that_names_the_cause(small: Any, seed: int) -> None:
    rng, requests = Random(seed), list(map(shlex.split, ORDERED_REQUESTS))
    spare = [word for words in requests for word in words] + ["", "-1", "nan", str(2**63 - 1), "WITHCURSOR"] * 6
    errors = []
    for _ in range(1000):
        words = list(rng.choice(requests))
        at, start = rng.randrange(2, len(words) + 1), rng.randrange(len(spare))
        words[at : at + rng.randrange(3)] = spare[start : start + rng.choice((0, 1, 1, 3, 4))]
        try:
            small.execute_command(*words)
        except ResponseError as error:
            errors.append(f"{words}: {error}")
    assert [error for error in errors if "failed with" in error] == []
    assert len(errors) < 950


@pytest.mark.parametrize("steps", ["SORTBY 1 @id MAX 9999", "GROUPBY 1 @text", "GROUPBY 1 @city REDUCE TOLIST 1 @text"])
def test_an_open_cursor_counts_against_maxmemory(small: Any, steps: str) -> None:
    request = f"""FT.AGGREGATE shop * APPLY 'format("%s{"x" * 100_000}", @id)' AS text {steps} WITHCURSOR COUNT 1"""
    _, cursor = ask(small, request)
    assert small.memory_stats()["module.cursors"] == pytest.approx(2 * 100_000 * small.dbsize(), rel=0.6)
    ask(small, f"FT.CURSOR DEL shop {cursor}")
    assert small.memory_stats()["module.cursors"] == 0
    small.config_set("maxmemory", 1)
    with pytest.raises(ResponseError, match="the cursor needs"):
        ask(small, request)
    assert pairs(pairs(ask(small, "FT.INFO shop"))["cursor_stats"])["index_total"] == 0
    assert len(list(paged(small, "* LOAD 1 @id"))) == small.dbsize()
