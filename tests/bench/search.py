"""Search beside Redis Stack: CPU time of indexing and of fifteen queries, and memory.

A document has 45 words of a Zipf distribution, tags, two numbers and a place; every fifth has a vector.
"""

from array import array
from collections.abc import Iterable, Iterator
from functools import cache
from itertools import accumulate, islice
from random import Random
from statistics import median
from typing import Final

from tests.support.processes import Server

from .figures import Figure
from .measure import Plan, cpu_seconds, resident
from .modules import Request, both_servers, figure, load

DOCUMENTS: Final = 100_000
_TURN: Final = 2000  #: documents
_INSTANCES: Final = 40  #: of a query in one turn
_DIMENSION: Final = 128
_CREATE: Final = (
    "FT.CREATE docs PREFIX 1 doc: SCHEMA title TEXT WEIGHT 2 body TEXT category TAG SORTABLE labels TAG "
    "price NUMERIC SORTABLE year NUMERIC place GEO "
    f"vector VECTOR HNSW 6 TYPE FLOAT32 DIM {_DIMENSION} DISTANCE_METRIC COSINE"
)
#: It is answered when all earlier writes are indexed.
_COUNT: Final = ("FT.SEARCH", "docs", "*", "LIMIT", 0, 0)


@cache
def _words() -> list[str]:
    """The vocabulary, the most frequent word first."""
    rng = Random(1)
    syllables = [consonant + vowel for consonant in "bdfgklmnprstvz" for vowel in "aeiou"]
    endings = ("", "", "", "s", "ing", "ed")
    return ["".join(rng.choices(syllables, k=rng.randint(2, 4))) + rng.choice(endings) for _ in range(30_000)]


def _vector(rng: Random) -> bytes:
    return array("f", [rng.random() - 0.5 for _ in range(_DIMENSION)]).tobytes()


def documents(count: int) -> Iterator[Request]:
    """The requests that store the documents."""
    rng, words = Random(2), _words()
    weights = list(accumulate(1 / rank for rank in range(1, len(words) + 1)))
    for number in range(count):
        text = rng.choices(words, cum_weights=weights, k=45)
        yield (
            *("HSET", f"doc:{number}", "title", " ".join(text[:5]), "body", " ".join(text[5:])),
            *("category", f"c{rng.randrange(20)}", "labels", ",".join(f"l{rng.randrange(200)}" for _ in range(3))),
            *("price", f"{rng.uniform(0, 1000):.2f}", "year", rng.randrange(1950, 2030)),
            *("place", f"{rng.uniform(0, 20):.5f},{rng.uniform(40, 55):.5f}"),
            *(("vector", _vector(rng)) if number % 5 == 0 else ()),
        )


def queries(n: int) -> dict[str, Request]:
    """The ``n``-th instance of each query. The first word is in about 8 % of the documents."""
    common, medium, rare = (_words()[rank + n % 10] for rank in (40, 95, 220))
    nearest = ("PARAMS", 2, "q", _vector(Random(n)), "SORTBY", "d", "RETURN", 2, "title", "d")
    searches: dict[str, Request] = {
        "one word": (common,),
        "two words": (f"{common} {medium}",),
        "any of three words": (f"{common}|{medium}|{rare}",),
        "phrase": (f'"{common} {_words()[9]}"',),
        "prefix": (f"{medium[:3]}*",),
        "fuzzy word": (f"%{medium}%",),
        "tag and range": (f"@category:{{c{n % 20}}} @year:[1990 2010]",),
        "sorted range": (f"@price:[{n % 90 * 10} {n % 90 * 10 + 82}]", "SORTBY", "price", "DESC"),
        "within 100 km": (f"@place:[{5 + n % 10} 48 100 km]",),
        "10 nearest vectors": ("*=>[KNN 10 @vector $q AS d]", *nearest),
        "10 nearest with a tag": (f"@category:{{c{n % 20}}}=>[KNN 10 @vector $q AS d]", *nearest),
    }
    found: dict[str, Request] = {
        name: ("FT.SEARCH", "docs", *words, "SCORER", "BM25STD") for name, words in searches.items()
    }
    reducers = ("REDUCE", "COUNT", 0, "REDUCE", "AVG", 1, "@price")
    found["GROUPBY over all"] = ("FT.AGGREGATE", "docs", "*", "GROUPBY", 1, "@category", *reducers)
    loaded = ("LOAD", 2, "@labels", "@year", "GROUPBY", 1, "@year", "REDUCE", "COUNT", 0)
    found["LOAD and GROUPBY"] = ("FT.AGGREGATE", "docs", "@year:[1950 1981]", *loaded)
    return {name: (*words, "DIALECT", 2, "TIMEOUT", 0) for name, words in found.items()}


def microseconds(server: Server, requests: Iterable[Request], count: int) -> float:
    """The server's CPU time for these requests, divided by ``count``."""
    before = cpu_seconds(server)
    load(server, requests)
    return (cpu_seconds(server) - before) / count * 1e6


def _writes(servers: list[Server], count: int) -> Iterator[Figure]:
    for server in servers:
        load(server, [_CREATE.split(), *documents(1), *queries(0).values()])  # code that is loaded now is not data
    before = {server: resident(server) for server in servers}
    taken, rest = dict.fromkeys(servers, 0.0), documents(count)
    while some := list(islice(rest, _TURN)):
        for server in servers:
            taken[server] += microseconds(server, [*some, _COUNT], count)
    yield figure("indexed HSET", "µs", 1.5, *taken.values())
    grown = [(resident(server) - before[server]) / count for server in servers]
    yield figure("memory of a document with its index", "bytes", 1.2, *grown)


def _queries(servers: list[Server], rounds: int) -> Iterator[Figure]:
    turns = [[queries(turn * _INSTANCES + n) for n in range(_INSTANCES)] for turn in range(rounds)]
    for name in queries(0):
        taken = [
            [microseconds(server, [each[name] for each in turn], _INSTANCES) for server in servers] for turn in turns
        ]
        yield figure(name, "µs", 1.0, *map(median, zip(*taken, strict=True)))


def _articles(servers: list[Server], rounds: int) -> Iterator[Figure]:
    """Queries whose cost is not in the matching, on 1,000 articles of 300 words."""
    rng, words = Random(3), _words()[:5000]
    create = ("FT.CREATE", "articles", "PREFIX", 1, "article:", "SCHEMA", "slug", "TAG", "body", "TEXT")
    writes = [
        ("HSET", f"article:{n}", "slug", f"slug{n}", "body", " ".join(rng.choices(words, k=300))) for n in range(1000)
    ]
    for server in servers:
        load(server, [create, *writes, ("FT.SEARCH", "articles", "*")])
    cases: list[tuple[str, float, list[Request]]] = [
        ("one article by its tag", 2.5, [(f"@slug:{{slug{n}}}",) for n in range(1000)]),
        ("10 articles with snippets", 3.0, [(word, "SUMMARIZE", "HIGHLIGHT") for word in words[:200]]),
    ]
    for name, most, searches in cases:
        requests = [("FT.SEARCH", "articles", *search) for search in searches]
        taken = [[microseconds(server, requests, len(requests)) for server in servers] for _ in range(rounds)]
        yield figure(name, "µs", most, *map(median, zip(*taken, strict=True)))


def figures(plan: Plan) -> Iterator[Figure]:
    """Measures shardkv and, if ``SHARDKV_REDIS_STACK`` is set, Redis Stack. They take turns, since the speed of a
    shared machine changes from minute to minute."""
    with both_servers() as servers:
        yield from _writes(servers, plan.size(DOCUMENTS))
        yield from _queries(servers, plan.rounds)
        yield from _articles(servers, plan.rounds)
