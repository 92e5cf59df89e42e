"""Corners of queries, JSON documents, aggregations and profiles that the recordings lack."""

from collections.abc import Iterator
from itertools import count
from typing import Any

import pytest
from redis import ResponseError

import shardkv
from shardkv.module import Keyspace

from .shop import ask, pairs

SETUP = [
    "FT.CREATE h SCHEMA t TEXT INDEXEMPTY u TEXT WITHSUFFIXTRIE g TAG n NUMERIC SORTABLE at GEO "
    "v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2",
    "FT.CREATE j ON JSON SCHEMA $.lines[*] AS line TEXT $tags[*] AS tag TAG $.size AS size NUMERIC",
    "HSET far t '' n 3 v AACA",
    "HSET near t ox n 1 v AAAA",
    "HSET middle n 2 v AABA",
    """JSON.SET doc $ '{"tags": ["x"]}'""",
]
KNN = "'*=>[KNN 3 @v $q AS d]' PARAMS 2 q AAAA"


@pytest.fixture
def client() -> Iterator[Any]:
    engine = shardkv.InProcess(search_timeout=0, search_default_dialect=2)
    with engine.client(decode_responses=True, protocol=2) as client:
        for line in SETUP:
            ask(client, line)
        yield client


@pytest.mark.parametrize(
    ("line", "reply"),
    [
        (f"FT.AGGREGATE h {KNN} LIMIT 0 1 LOAD 1 @__key", [1, ["d", "0", "__key", "near"]]),
        ("FT.AGGREGATE h * LIMIT 0 0 SORTBY 1 @n MAX 2", [3]),
        ("FT.AGGREGATE h * NOCONTENT SORTBY 1 @n", [3]),
        ("FT.AGGREGATE h * WITHSORTKEYS SORTBY 2 @n DESC MAX 2", [3, "#3", ["n", "3"], "#2", ["n", "2"]]),
        ("FT.AGGREGATE h ox WITHSORTKEYS NOCONTENT", [1, None]),
        ("FT.SEARCH h ox WITHRAWIDS RETURN 1 n", [1, "near", 2, ["n", "1"]]),
        ("FT.AGGREGATE j * GROUPBY 1 @size DIALECT 3", [1, ["size", None]]),
        ("FT.SEARCH j @tag:{x} NOCONTENT", [1, "doc"]),
        ("FT.SEARCH h %o% NOCONTENT DIALECT 1", [1, "near"]),
        ("""FT.SEARCH h '@t:""' HIGHLIGHT RETURN 1 t""", [1, "far", ["t", "<b></b>"]]),
        ("FT.SEARCH j @tag:{x}}} NOCONTENT DIALECT 1", [1, "doc"]),
        ("FT.EXPLAIN h 42", "42\n"),
        (r"FT.EXPLAIN h '@g:{a\-b}'", "TAG:@g {\n  a\\-b\n}\n"),
    ],
)
def test_a_rare_request_gets_the_reply_of_redis(client: Any, line: str, reply: Any) -> None:
    assert ask(client, line) == reply


@pytest.mark.parametrize(
    ("line", "error"),
    [
        *((f"FT.SEARCH h '@n{sign}2'", "Syntax error") for sign in ("> =", "<>", "!<", "===")),
        ("FT.SEARCH h '@at:[$x 1 1 km]' PARAMS 2 x east", "for parameter `x`"),
        ("FT.SEARCH h '@n:[$x 1]' PARAMS 2 x inf", "Bad lower range"),
        ("FT.SEARCH h @t:*ox", "without WITHSUFFIXTRIE"),
        ("FT.SEARCH j 'red fox' SLOP 1", "undefined ordering"),
        ("FT.SEARCH j * FORMAT EXPAND DIALECT 2", "requires dialect 3"),
        ("FT.ADD h near 1 REPLACE IF exists(@typo) FIELDS n 1", "`typo` not loaded"),
        ("FT.ALTER h SCHEMA ADD " + " ".join(f"t{n} TEXT" for n in range(31)), "Cannot add more fields"),
    ],
)
def test_what_redis_refuses_is_refused(client: Any, line: str, error: str) -> None:
    with pytest.raises(ResponseError, match=error):
        ask(client, line)


@pytest.mark.parametrize(("tags", "found"), [("[true]", 1), ('[["a"]]', 1), ('["a", true]', 0), ('[["a"], ["b"]]', 0)])
def test_several_matches_of_a_tag_path_must_be_strings(client: Any, tags: str, found: int) -> None:
    ask(client, f"JSON.SET doc $.tags '{tags}'")
    assert len(ask(client, "FT.TAGVALS j tag")) == found
    assert client.info("search")["search_fields_tag"] == {"Tag": 2, "IndexErrors": 1 - found}


def test_a_chinese_word_finds_its_synonyms(client: Any) -> None:
    ask(client, "FT.CREATE c LANGUAGE chinese SCHEMA t TEXT")
    ask(client, "FT.SYNUPDATE c 1 电脑 计算机")
    ask(client, "HSET pc t 我的计算机")
    assert [ask(client, f"FT.SEARCH c 电脑 {option}")[0] for option in ("", "VERBATIM")] == [1, 0]


def profile(client: Any, arguments: str) -> dict[str, Any]:
    return pairs(pairs(ask(client, f"FT.PROFILE h {arguments}")[1])["Shards"][0])


def test_a_profile_names_the_expression_of_each_step(client: Any) -> None:
    steps = profile(client, "AGGREGATE QUERY * APPLY abs(@n) AS a FILTER @a>1")["Result processors profile"]
    assert [pairs(step)["Type"] for step in steps[2:]] == ["Projector - Function abs", "Filter - Predicate >"]


@pytest.mark.parametrize("kind", ["SEARCH", "AGGREGATE"])
def test_a_timeout_is_only_a_warning_in_a_profile(client: Any, kind: str, monkeypatch: pytest.MonkeyPatch) -> None:
    client.config_set("search-on-timeout", "fail")
    assert profile(client, f"{kind} QUERY *")["Warning"] == "None"
    monkeypatch.setattr(Keyspace, "stopwatch", count().__next__)
    assert profile(client, f"{kind} QUERY * TIMEOUT 1")["Warning"] == "Timeout limit was reached"


def test_only_a_matching_part_of_a_union_yields_its_distance(client: Any) -> None:
    query = "'(@v:[VECTOR_RANGE 99 $q]=>{$yield_distance_as: d} @n:[1 1]) | @n:[2 2]' PARAMS 2 q AAAA"
    assert ask(client, f"FT.SEARCH h {query} SORTBY n RETURN 1 d") == [2, "near", ["d", "0"], "middle", []]


def test_a_word_is_not_stemmed_for_a_named_nostem_field(client: Any) -> None:
    ask(client, "FT.CREATE s SCHEMA name TEXT NOSTEM bio TEXT")
    ask(client, "HSET named name mill")
    ask(client, "HSET described bio mill")
    assert ask(client, "FT.SEARCH s @name:mills NOCONTENT") == [0]
    assert ask(client, "FT.SEARCH s @name|bio:mills NOCONTENT") == [1, "described"]


def test_an_escaped_plus_names_a_stem(client: Any) -> None:
    ask(client, "HSET herd t ponies")
    assert ask(client, r"FT.SEARCH h '\+poni' VERBATIM NOCONTENT") == [1, "herd"]


def test_a_summary_without_a_match_is_the_start_of_the_text(client: Any) -> None:
    ask(client, "HSET near t 'one two three four five six, seventeen eighteen'")
    reply = ask(client, "FT.SEARCH h @n==1 RETURN 1 t SUMMARIZE FRAGS 2 LEN 2")
    assert reply == [1, "near", ["t", "one two three four five six,"]]


def test_sorting_by_an_alias_shows_the_sortable_value_unless_it_is_returned(client: Any) -> None:
    ask(client, "FT.CREATE s PREFIX 1 s: SCHEMA city AS town TEXT SORTABLE")
    ask(client, "HSET s:1 city Rome")
    assert ask(client, "FT.SEARCH s * SORTBY town") == [1, "s:1", ["town", "rome", "city", "Rome"]]
    assert ask(client, "FT.SEARCH s * SORTBY town RETURN 1 town") == [1, "s:1", ["town", "Rome"]]


def test_a_profile_counts_what_each_part_of_an_intersection_has_to_check(client: Any) -> None:
    parts = pairs(profile(client, "SEARCH QUERY '@n:[1 3] ox'")["Iterators profile"])["Child iterators"]
    counts = [(part["Type"], part["Counter"], part["Size"]) for part in map(pairs, parts)]
    assert counts == [("TEXT", 1, 1), ("NUMERIC", 1, 3)]


def test_info_shows_megabytes_and_idle_cursors(client: Any) -> None:
    ask(client, "FT.AGGREGATE h * WITHCURSOR COUNT 1")
    info = client.info("search")
    assert info["search_used_memory_indexes_human"] == round(info["search_used_memory_indexes"] / 2**20, 6) > 0
    assert info["search_global_idle_user"] == 1
