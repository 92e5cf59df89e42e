"""What the recordings cannot show: the behavior of Redis 8, limits, permissions, time, and bad input."""

from math import log, tanh
from random import Random
from typing import Any

import pytest

from shardkv.errors import ReplyError
from shardkv.types.search import service
from shardkv.types.search.query.lexer import MAX_TOKENS
from shardkv.types.search.query.parser import MAX_DEPTH
from shardkv.types.search.query.scorers import SCORERS
from shardkv.types.search.schema_parser import parse_create
from tests.support.engine_client import EngineClient

from . import corpus


@pytest.fixture
def client() -> EngineClient:
    client = EngineClient()
    client(*corpus.create("i"))
    client("HSET", "d1", "body", "École red red", "tags", "Привет", "n", 1, "at", "1,1")
    client("HSET", "d2", "body", "red", "tags", "a} | {b", "n", 2)
    return client


def keys(client: EngineClient, query: str | bytes, *options: Any, index: str = "i") -> Any:
    return client("FT.SEARCH", index, query, "NOCONTENT", "DIALECT", 2, *options)[1:]


def test_the_default_scorer_is_bm25_with_the_parameters_of_redis_8(client: EngineClient) -> None:
    best, second = (log(1.2) * f * 2.2 / (f + 1.2 * (0.25 + 0.75 * length / 2)) for f, length in ((1, 1), (2, 3)))
    for scorer, expected in {
        (): [best, second],
        ("SCORER", "BM25STD.NORM"): [1, second / best],
        ("SCORER", "BM25STD.TANH"): [tanh(best / 4), tanh(second / 4)],
    }.items():
        assert list(map(float, keys(client, "red", "WITHSCORES", *scorer)[1::2])) == pytest.approx(expected)


@pytest.mark.parametrize(
    ("query", "error"),
    [
        ("red @bdy:red", "Unknown field at offset 4 near bdy"),
        ("@body|bdy:red", "Unknown field at offset 6 near bdy"),
        ("ismissing(@bdy)", "Unknown field at offset 10 near bdy"),
        ("@n:red", "Expected a TEXT field at offset 0 near n"),
        ("@n|body:red", "Expected a TEXT field at offset 0 near n"),
        ("@body:{red}", "Expected a TAG field at offset 0 near body"),
        ("@body:[1 2]", "Expected a NUMERIC field at offset 0 near body"),
        ("@body > 1", "Expected a NUMERIC field at offset 0 near body"),
        ("@n:[1 1 5 km]", "Expected a GEO field at offset 0 near n"),
        ("@n:[VECTOR_RANGE 1 $v]", "Expected a VECTOR field at offset 0 near n"),
        ("*=>[KNN 1 @n $v]", "Expected a VECTOR field at offset 10 near n"),
        ("@n:[2 1]", "Invalid numeric range (min > max): @n:[2.000000 1.000000]"),
    ],
)
def test_a_condition_that_does_not_fit_the_schema_is_an_error(client: EngineClient, query: str, error: str) -> None:
    with pytest.raises(ReplyError) as raised:
        keys(client, query, "PARAMS", 2, "v", "abcd")
    assert raised.value.text == error


def test_dialect_1_finds_nothing_in_an_unknown_field(client: EngineClient) -> None:
    assert client("FT.SEARCH", "i", "@bdy:red", "DIALECT", 1) == [0]


def test_case_is_folded_in_all_of_unicode(client: EngineClient) -> None:
    assert keys(client, "école @tags:{ПРИВЕТ} ÉC*") == ["d1"]


def test_a_comparison_sign_without_a_field_separates_words(client: EngineClient) -> None:
    assert keys(client, "red<école @n<2") == ["d1"]


def test_negated_words_are_stemmed_too(client: EngineClient) -> None:
    assert keys(client, "-écoles") == ["d2"]


def test_aliases_are_listed_and_info_has_a_search_section(client: EngineClient) -> None:
    client("FT.ALIASADD", "other", "i")
    assert client("FT.ALIASLIST", "i") == ["other"]
    assert "# search_indexes\r\nsearch_number_of_indexes:1\r\n" in client("INFO", "search")


def test_a_parameter_is_never_read_as_syntax(client: EngineClient) -> None:
    assert keys(client, "@tags:{$p}", "PARAMS", 2, "p", "a} | {b") == ["d2"]
    assert keys(client, "@tags:{$p}", "PARAMS", 2, "p", r"a\} \| \{b") == ["d2"]
    for value in ("*", "re*", "x|red", "-x", "$p", ")", "@n:[1 2]"):
        assert keys(client, '$p | "$p" | $p* | @tags:{$p}', "PARAMS", 2, "p", value) == []


@pytest.mark.parametrize("dialect", [1, 2])
def test_queries_past_the_limits_are_refused(client: EngineClient, dialect: int) -> None:
    deepest = "(red " * (MAX_DEPTH - 1) + "red" + "|x)" * (MAX_DEPTH - 1)
    assert len(keys(client, deepest, "DIALECT", dialect, "WITHSCORES", "SCORER", "TFIDF")) == 4
    for query in (f"({deepest})", "-" * 100_000 + "a"):
        with pytest.raises(ReplyError, match=f"at offset .* nested {MAX_DEPTH} levels"):
            keys(client, query, "DIALECT", dialect)
    with pytest.raises(ReplyError, match=f"limited to {MAX_TOKENS} tokens"):
        keys(client, '"' + "x " * MAX_TOKENS + '"', "DIALECT", dialect)


def test_expansions_are_cut_with_a_warning_and_refused_in_bulk(client: EngineClient) -> None:
    client("HSET", "d3", "body", "reed")
    client("CONFIG", "SET", "search-max-prefix-expansions", 1)
    assert b"+Max prefix expansions limit was reached" in client.other(resp3=True).raw("FT.SEARCH", "i", "re*")
    with pytest.raises(ReplyError, match="search-max-prefix-expansions"):
        keys(client, "re* " * 51)


def test_a_timeout_warns_or_fails_as_configured(client: EngineClient) -> None:
    request = ("FT.SEARCH", "i", "red " * 1000, "TIMEOUT", "1")  # each look at this stopwatch takes a microsecond
    assert client.raw(*request) == b"-Timeout limit was reached\r\n"
    client("CONFIG", "SET", "search-on-timeout", "return")
    assert b"+Timeout limit was reached" in client.other(resp3=True).raw(*request)


@pytest.mark.parametrize(
    ("pattern", "allowed"),
    [
        ("~d*", True),
        ("%R~*", True),
        ("~[cd]*", True),
        ("~d", False),
        ("~d1*", False),
        ("~[d*", False),
        ("%W~d*", False),
    ],
)
def test_a_user_needs_every_key_that_the_index_can_hold(client: EngineClient, pattern: str, allowed: bool) -> None:
    client("ACL", "SETUSER", "u", "on", "nopass", "+@all", pattern)
    client("AUTH", "u", "")
    for line in ("FT.SEARCH i red", "FT.INFO i", "FT.TAGVALS i tags", "FT.CREATE j PREFIX 1 d SCHEMA t TEXT"):
        assert client.raw(*line.split()).startswith(b"-NOPERM") != allowed
    assert (client.raw("FT.DROPINDEX", "i", "DD") == b"+OK\r\n") == (allowed and "%R" not in pattern)


def test_dropping_with_documents_is_replicated_as_deletions(client: EngineClient) -> None:
    stream = client.propagated()
    client("FT.DROPINDEX", "i", "DD")
    lines = [b" ".join(words) for words in stream if words[0] != b"SELECT"]
    assert lines == [b"MULTI", b"DEL d1", b"DEL d2", b"FT._DROPINDEXIFX i _FORCEKEEPDOCS", b"EXEC"]


def test_a_temporary_index_ends_with_its_documents_when_unused(client: EngineClient) -> None:
    client("FT.CREATE", "t", "PREFIX", 1, "d1", "TEMPORARY", 10, "SCHEMA", "body", "TEXT")
    for seconds in (9, 9, 11):
        assert keys(client, "red", index="t") == ["d1"]
        client.wait(seconds * 1000)
        client.engine.keys.services.tick()
    assert (len(client("FT._LIST")), client("KEYS", "*")) == (1, ["d2"])


def test_an_index_that_runs_out_of_ids_is_rebuilt(client: EngineClient) -> None:
    indexes = client.engine.keys.services.get(service.Indexes)
    indexes.indexes[b"i"].last_id = service.LAST_ID
    client("HSET", "d2", "n", 3)
    assert keys(client, "red") == ["d2", "d1"]
    indexes.tick()
    assert (keys(client, "red"), indexes.indexes[b"i"].last_id) == (["d2", "d1"], 2)


def test_a_schema_survives_being_written_as_a_request() -> None:
    request = (
        b"FT.CREATE a PREFIX 2 x y FILTER @n>3 LANGUAGE irish LANGUAGE_FIELD l SCORE 0.1 SCORE_FIELD s PAYLOAD_FIELD p "
        b"MAXTEXTFIELDS TEMPORARY 9 NOHL NOFIELDS NOFREQS STOPWORDS 1 le INDEXALL ENABLE SCHEMA t AS u TEXT NOSTEM "
        b"WEIGHT 3 PHONETIC dm:fr WITHSUFFIXTRIE INDEXEMPTY INDEXMISSING SORTABLE UNF g TAG SEPARATOR ; CASESENSITIVE "
        b"n NUMERIC SORTABLE NOINDEX s GEOSHAPE FLAT"
    )
    schema = parse_create(request.split())
    assert parse_create(schema.words()) == schema


def test_the_profile_counts_the_documents_of_each_part(client: EngineClient) -> None:
    client("FT.CONFIG", "SET", "_PRINT_PROFILE_CLOCK", "false")
    results, (_, [shard], _, _) = client("FT.PROFILE", "i", "SEARCH", "QUERY", "-@n:[2 5]", "NOCONTENT")
    inner = ["Type", "NUMERIC", "Term", "2 - 5", "Counter", 1, "Size", 1]
    assert (results, shard[3]) == ([1, "d1"], ["Type", "NOT", "Counter", 1, "Child iterator", inner])


@pytest.mark.parametrize("count", [1500, pytest.param(60_000, marks=pytest.mark.long)])
def test_mutated_queries_get_results_or_a_plain_error(client: EngineClient, count: int) -> None:
    rng = Random(count)
    pieces = [bytes([sign]) for sign in b"()[]{}|-~*%\"'@$:;\\=>< \0\xff"]
    pieces += [b"$p", b"inf", b"1e999", b"the", b'""', b"=>{$weight:$p}", b"=>{$slop:1}", b"=>[KNN $p @n $p]"]
    for _ in range(count):
        query = bytearray(corpus.query(rng)[0].encode())
        for _ in range(rng.randrange(3)):
            at = rng.randint(0, len(query))
            query[at : at + rng.randrange(3)] = rng.choice(pieces)
        options = f"DIALECT {rng.randint(1, 4)} SCORER {rng.choice(list(SCORERS))} WITHSCORES EXPLAINSCORE SUMMARIZE"
        value = rng.choice(["", "2", "-inf", "nan", "1e308", "red"])
        name = rng.choice(["FT.SEARCH", "FT.SEARCH", "FT.EXPLAIN"])
        reply = client.raw(name, "i", bytes(query), *options.split(), "PARAMS", 2, "p", value)
        assert not reply.startswith(b"-ERR"), (query, options, value)  # as an exception in a command is reported
        assert not reply.startswith(b"-Syntax") or b"at offset" in reply


def test_deleted_documents_stop_counting_against_maxmemory_before_they_are_swept(client: EngineClient) -> None:
    def of_documents() -> int:
        indexes = client.engine.keys.services.get(service.Indexes)
        return indexes.memory() - sum(index.own_memory() for index in indexes.indexes.values())

    before = of_documents()
    client("DEL", "d1")
    assert of_documents() == before // 2


@pytest.mark.parametrize(
    ("query", "found"),
    [
        *((query, 1) for query in ("图书*", "*运动*", "*书馆", "黑色运动鞋", "图书馆男士", "适合iph*")),
        *((query, 0) for query in ("书图*", "白色运动鞋", '"黑色运动鞋"', "男运色鞋", "适合sam*")),
    ],
)
def test_chinese_is_found_by_patterns_and_without_blanks(query, found):
    client = EngineClient()
    client("FT.CREATE", "shop", "LANGUAGE", "chinese", "SCHEMA", "title", "TEXT")
    client("HSET", "article", "title", "黑色的男士运动鞋 适合图书馆 iphone")
    assert client("FT.SEARCH", "shop", query, "LIMIT", 0, 0, "DIALECT", 2) == [found]
