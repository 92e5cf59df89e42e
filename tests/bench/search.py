"""Search beside Redis Stack: CPU time of indexing and of twelve queries, and memory.

A document has 45 words of a Zipf distribution, tags, two numbers and a place; every fifth has a vector.
"""

from __future__ import annotations

from array import array
from collections.abc import Callable, Iterable, Iterator
from functools import cache
from itertools import accumulate, chain
from random import Random
from typing import Final

from tests.support.processes import Server

from .modules import Request, Row, both_servers, cpu_seconds, load, resident_bytes

DOCUMENTS: Final = 100_000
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
        "sorted range": (f"@price:[{n * 10} {n * 10 + 82}]", "SORTBY", "price", "DESC"),
        "within 100 km": (f"@place:[{5 + n % 10} 48 100 km]",),
        "10 nearest vectors": ("*=>[KNN 10 @vector $q AS d]", *nearest),
        "10 nearest with a tag": (f"@category:{{c{n % 20}}}=>[KNN 10 @vector $q AS d]", *nearest),
    }
    found: dict[str, Request] = {
        name: ("FT.SEARCH", "docs", *words, "SCORER", "BM25STD") for name, words in searches.items()
    }
    reducers = ("REDUCE", "COUNT", 0, "REDUCE", "AVG", 1, "@price")
    found["GROUPBY over all"] = ("FT.AGGREGATE", "docs", "*", "GROUPBY", 1, "@category", *reducers)
    return {name: (*words, "DIALECT", 2, "TIMEOUT", 0) for name, words in found.items()}


def _microseconds(server: Server, requests: Iterable[Request], count: int) -> float:
    before = cpu_seconds(server)
    load(server, requests)
    return (cpu_seconds(server) - before) / count * 1e6


def _measure(server: Server, count: int, repeats: int) -> Iterator[Row]:
    load(server, [_CREATE.split(), *documents(1), *queries(0).values()])  # code that is loaded now is not data
    before = resident_bytes(server)
    yield Row("indexed HSET", "µs", 1.5, _microseconds(server, chain(documents(count), [_COUNT]), count))
    yield Row("memory of a document with its index", "bytes", 1.2, (resident_bytes(server) - before) / count)
    instances = list(map(queries, range(repeats)))
    for name in instances[0]:
        yield Row(name, "µs", 1.0, _microseconds(server, [each[name] for each in instances], repeats))


def compare(count: int, repeats: int, tell: Callable[[str], None]) -> list[Row]:
    """Measures shardkv and, if ``SHARDKV_REDIS_STACK`` is set, Redis Stack."""
    results = []
    with both_servers() as running:
        for server in running:
            tell(f"{type(server).__name__}: {count:,} documents")
            results.append(list(_measure(server, count, repeats)))
    return [
        Row(row.name, row.unit, row.most, row.ours, *(each.ours for each in others))
        for row, *others in zip(*results, strict=True)
    ]
