"""The short ways to a reply (compiled loops, pages of plain hashes, prepared requests) give that of the long way."""

from array import array
from math import inf
from random import Random
from typing import Any

import pytest

from shardkv.types.search.options import SearchOptions
from shardkv.types.search.results import kernels_pure, loops, rows
from shardkv.types.search.results.nearest import NearestPlan
from shardkv.types.search.results.prepared import PARSING_SETTINGS
from shardkv.types.search.results.request import SearchRequest
from shardkv.types.search.service import Indexes
from shardkv.types.search.slicing import finished
from shardkv.types.search.vectors import store
from tests.support.engine_client import EngineClient, encode_words

_OPTIONS = (
    "NOCONTENT;WITHSCORES;WITHSORTKEYS;WITHPAYLOADS;SORTBY d;SORTBY n DESC;SORTBY t;LIMIT 1 2;RETURN 2 t d;"
    "RETURN 3 n AS d;RETURN 3 number other none;RETURN 1 __key;INKEYS 2 k1 k2;FILTER n 0 3;DIALECT 3;DIALECT 2"
)
_QUERIES = ("*=>[KNN 3 @v $q AS d]", "red=>[KNN $k @v $q AS d]", "*=>[KNN 3 @v $q AS $q]", "*=>[KNN 0 @v $q AS d]")
_CHANGES = (
    "CONFIG SET search-max-search-results 2;CONFIG SET search-max-search-results 99;"
    "CONFIG SET search-default-scorer DOCSCORE;CONFIG SET search-default-scorer TFIDF;DEL k3;HSET k4 t blue;"
    "FT.ALTER i SCHEMA ADD other NUMERIC;PEXPIRE k5 1;HPEXPIRE k6 1 FIELDS 1 t;HELLO 2;HELLO 3;PING;PING"
)


@pytest.fixture
def client() -> EngineClient:
    client = EngineClient()
    schema = "t TEXT number AS n NUMERIC v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2"
    client("FT.CREATE", "i", "SCHEMA", *schema.split())
    client("CONFIG", "SET", "search-default-dialect", 2)
    for n in range(8):
        client("HSET", f"k{n}", "t", "red " * n, "other" if n % 3 else "number", f"{n}.50", "v", bytes(array("f", [n])))
    return client


def test_the_chosen_loops_of_replies_equal_the_plain_ones() -> None:
    rng = Random(1)
    numbers = [0.0, -0.0, inf, 1e-4, 0.99999999999996, 9999999999.9999, 0.5 + 2**-13, 1e300]
    numbers += [float(f"{rng.uniform(-10, 10):.{rng.randrange(17)}f}e{rng.randrange(-6, 14)}") for _ in range(5000)]
    hashes = [{rng.choice([b"a", b"b"]): rng.choice([b"", b"1.50", b"x" * 200])} for _ in numbers]
    picks: list[tuple[bytes, Any, bool]] = [(b"d", dict(enumerate(numbers, 1)), True)]
    picks += [(b"a", b"a", True), (b"c", b"b", False)]
    assert loops.number_texts(numbers) == kernels_pure.number_texts(numbers)
    for flag in (False, True):
        replies = []
        for kernels in (loops, kernels_pure):
            fields = kernels.pick_fields(range(len(numbers)), hashes, picks, flag)
            replies.append(kernels.encode_rows([b"", b"+x"], [[{b"a": None}, {}, *fields[2:]], numbers], b"|", flag))
            assert kernels.encode_rows([b""], [[]], b"|", flag) == b""
        assert replies[0].split(b"|") == replies[1].split(b"|")


def test_the_chosen_loop_finds_the_words_that_the_plain_one_finds(client: EngineClient) -> None:
    rng, index = Random(1), client.engine.keys.services.get(Indexes).indexes[b"i"]
    variants = index.text.analyzer.variants(index.schema.fields[b"t"], "english", SearchOptions())
    words = [b"", b"a", b"the", b"tie", b"run", b"runs", b"ran", "école".encode(), b"x" * 128, b"x" * 129 + b"y"]
    for _ in range(300):
        layout = b"\0".join(rng.choices(words, k=rng.choice([0, 1, 60])))
        wanted = dict.fromkeys(rng.sample([*words, b"\x01run"], 2), 1)
        start, end = sorted(rng.choices(range(len(layout) + 1), k=2))
        found: list[Any] = [[], []]
        positions = {
            kernels.find_words(layout, start, end, 7, variants, wanted, its)
            for kernels, its in zip((loops, kernels_pure), found, strict=True)
        }
        assert (len(positions), found[0]) == (1, found[1]), (layout, wanted)


def test_a_repeated_request_is_answered_like_a_new_one(client: EngineClient, monkeypatch: pytest.MonkeyPatch) -> None:
    rng = Random(1)
    for _ in range(100):
        query, options = rng.choice(_QUERIES), " ".join(rng.sample(_OPTIONS.split(";"), 2)).split()
        for _ in range(3):
            blob = bytes(array("f", [rng.uniform(0, 8)] * rng.choice([1] * 9 + [2])))
            words: list[Any] = ["FT.SEARCH", "i", query, "PARAMS", 4, "q", blob, "k", rng.choice("2223"), *options]
            reply = client.raw(*words)
            with monkeypatch.context() as long_way:
                long_way.setattr(rows, "plain_hashes", lambda values: None)
                assert reply == client.raw(*words[:2], query + " " * 300, *words[3:]), words
            client.raw(*rng.choice(_CHANGES.split(";")).split())
            client.wait(1)


@pytest.mark.parametrize("resp3", [False, True])
def test_the_plan_for_nearest_vectors_equals_the_general_stages(resp3: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(store, "GRAPH_FROM", 4)
    monkeypatch.setattr(store, "_WALK_COST", 1)
    rng, client, planned, answer = Random(1), EngineClient(resp3=resp3), [], NearestPlan.answer

    def noted(plan: NearestPlan) -> Any:
        planned.append(answer(plan))
        return planned[-1]

    def vector() -> bytes:
        return bytes(array("f", [rng.randrange(9), rng.randrange(9)]))  # with many equal distances

    monkeypatch.setattr(NearestPlan, "answer", noted)
    schema = "t TEXT n NUMERIC v VECTOR HNSW 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2"
    client("FT.CREATE", "i", "SCHEMA", *schema.split())
    for turn in range(100):
        query = f"*=>[KNN {rng.choice([0, 3, 10])} @v $q {rng.choice(['', 'EF_RUNTIME 3'])} AS d]"
        options = f"DIALECT 2 SORTBY d {rng.choice([*_OPTIONS.split(';'), 'DESC', 'LIMIT 0 0'])} PARAMS 2 q".split()
        for n in range(3):
            key, blob = f"k{3 * turn + n if turn < 30 else rng.randrange(90)}", vector()
            client("HSET", key, "t", "red", "n", n, "v", vector())
            if turn > 60:
                client("PEXPIRE", f"k{rng.randrange(90)}", int(turn > 90))
                client.wait(2)
            reply = client.raw("FT.SEARCH", "i", query, *options, blob)
            assert reply == client.raw("FT.SEARCH", "i", query + " " * 300, *options, blob), (query, options)
    assert sum(reply is not None for reply in planned) > 30


def test_prepared_requests_know_every_option_that_parsing_reads(client: EngineClient) -> None:
    class Watched:
        def __getattr__(self, name: str) -> Any:
            assert name in PARSING_SETTINGS
            return getattr(SearchOptions(), name)

    settings: Any = Watched()
    index = client.engine.keys.services.get(Indexes).indexes[b"i"]
    query = '(a* %b% "c d" @n:[1 2])=>[KNN 3 @v $q AS d]'
    for option in _OPTIONS.split(";"):
        words = encode_words(["FT.SEARCH", "i", query, "PARAMS", 2, "q", "abcd", "DIALECT", 2, *option.split()])
        finished(SearchRequest(index, words, settings, False).parsed())


def test_keys_read_together_have_their_own_values(client: EngineClient) -> None:
    keys = [b"s%d" % n for n in range(40)]
    client("MSET", *(word for key in keys[::3] for word in (key, key)))
    keyspace = client.engine.keys.services.get(Indexes).keyspace
    for db in (0, 1):
        assert keyspace.get_many(db, keys) == [keyspace.get(db, key) for key in keys]


def test_a_script_gets_the_reply_that_a_client_gets(client: EngineClient) -> None:
    for words in (["FT.SEARCH", "i", "red"], ["FT.AGGREGATE", "i", "red", "LOAD", "1", "t"]):
        assert client.raw("EVAL", "return redis.call(unpack(ARGV))", 0, *words) == client.raw(*words)


def test_lengths_beyond_sixteen_bits_count_in_full() -> None:
    client = EngineClient()
    client("FT.CREATE", "i", "SCHEMA", "t", "TEXT", "WEIGHT", 30_000)
    client("HSET", "short", "t", "x y")
    client("HSET", "long", "t", "x y y y")
    found = client("FT.SEARCH", "i", "x", "NOCONTENT", "WITHSCORES", "SCORER", "TFIDF.DOCNORM")
    assert found == [2, "short", "0.5", "long", "0.25"]
