"""Random documents and queries over a small vocabulary, with a model that says which documents a query matches."""

from collections.abc import Callable
from itertools import pairwise
from random import Random
from typing import Any

from shardkv.values.geo import distance

type Fields = dict[str, Any]
type Query = tuple[str, Callable[[Fields], bool]]

WORDS = ("run", "runs", "running", "fox", "foxes", "box", "école", "red", "reed", "green")
TAGS = ("a", "b", "ab", "abc", "new york")
TYPES = {
    "title": "TEXT WEIGHT 2 SORTABLE",
    "body": "TEXT",
    "tags": "TAG SEPARATOR , INDEXMISSING",
    "n": "NUMERIC SORTABLE",
    "m": "NUMERIC",
    "at": "GEO",
}


def create(name: str, on: str = "HASH") -> list[str]:
    """The FT.CREATE request for keys that start with ``d``."""
    fields = " ".join(f"{'$.' * (on == 'JSON')}{field} AS {field} {kind}" for field, kind in TYPES.items())
    return f"FT.CREATE {name} ON {on} PREFIX 1 d SCHEMA {fields}".split()


def document(rng: Random) -> Fields:
    fields = {
        "title": " ".join(rng.choices(WORDS, k=rng.randint(1, 3))) + " end",
        "body": " ".join(rng.choices(WORDS, k=rng.randint(1, 8))),
        "tags": ",".join(rng.sample(TAGS, 2)),
        "n": rng.randint(-9, 9),
        "m": rng.randint(-18, 18) / 2,
        "at": f"{rng.randint(-5, 5)},{rng.randint(-5, 5)}",
    }
    return dict(rng.sample(sorted(fields.items()), rng.randint(3, 6)))


def hset(key: str, fields: Fields) -> list[str]:
    return ["HSET", key, *(str(word) for pair in fields.items() for word in pair)]


def _words(fields: Fields) -> list[str]:
    return f"{fields.get('title', '')} {fields.get('body', '')}".split()


def _meters(fields: Fields) -> float:
    longitude, latitude = map(float, fields.get("at", "90,0").split(","))
    return distance((longitude, latitude), (1, 1))


def _condition(rng: Random) -> Query:
    (word, other), tag, low = rng.sample(WORDS, 2), rng.choice(TAGS), rng.randint(-9, 9)
    conditions: list[Query] = [
        (word.upper(), lambda doc: word in _words(doc)),
        (f"@body:{word}", lambda doc: word in doc.get("body", "").split()),
        (f'"{word} {other}"', lambda doc: (word, other) in pairwise(_words(doc))),
        (f"{word[:2]}*", lambda doc: any(each.startswith(word[:2]) for each in _words(doc))),
        (f"*{word[-2:]}", lambda doc: any(each.endswith(word[-2:]) for each in _words(doc))),
        (f"w'?{word[1:]}'", lambda doc: any(each[1:] == word[1:] for each in _words(doc))),
        ("%rex%", lambda doc: "red" in _words(doc)),
        (f"@tags:{{{tag}}}", lambda doc: tag in doc.get("tags", "").split(",")),
        ("@tags:{ab*}", lambda doc: "ab" in doc.get("tags", "")),
        ("ismissing(@tags)", lambda doc: "tags" not in doc),
        (f"@n:[({low} {low + 6}]", lambda doc: low < doc.get("n", 99) <= low + 6),
        (f"@m<{low}", lambda doc: doc.get("m", 99) < low),
        ("@at:[1 1 380 km]", lambda doc: _meters(doc) < 380_000),
    ]
    return rng.choice(conditions)


def query(rng: Random, depth: int = 2) -> Query:
    """A query in dialect 2, and whether it matches a document under VERBATIM."""
    if not depth or rng.random() < 0.25:
        return _condition(rng)
    (left, first), (right, second) = query(rng, depth - 1), query(rng, depth - 1)
    combinations: list[Query] = [
        (f"({left} {right})", lambda doc: first(doc) and second(doc)),
        (f"({left} | {right})", lambda doc: first(doc) or second(doc)),
        (f"({left} -{right})", lambda doc: first(doc) and not second(doc)),
        (f"({left} ~{right})", first),
    ]
    return rng.choice(combinations)
