"""A small catalogue for the tests of aggregations, and requests whose replies do not depend on sharding."""

import shlex
from array import array
from collections.abc import Iterator
from random import Random
from typing import Any

CREATE = (
    "FT.CREATE shop PREFIX 1 item: SCHEMA title TEXT city TAG SORTABLE labels TAG id NUMERIC SORTABLE price NUMERIC "
    "v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2"
)
WORDS = ["red", "blue", "shoes", "jacket", "winter", "garden"]
#: Eight letters are a vector of two float32, both about 12.
NEAR = "PARAMS 2 q AAAAAAAA"


def items(count: int) -> list[dict[str, Any]]:
    """Every seventh has no price. All titles differ in length, and so in their scores."""
    rng = Random(1)
    return [
        {
            "id": number,
            "title": " ".join(rng.sample(WORDS, 2)) + " x" * (number % 200),
            "city": rng.choice(["Paris", "par", "Rome", "oslo"]),
            "labels": ",".join(rng.sample("abcd", 2)),
            "v": array("f", [rng.uniform(0, 24), rng.uniform(0, 24)]).tobytes(),
            **({"price": rng.randrange(50)} if number % 7 else {}),
        }
        for number in range(count)
    ]


def fill(client: Any, count: int) -> None:
    """Write the items."""
    with client.pipeline(transaction=False) as pipeline:
        for item in items(count):
            pipeline.hset(f"item:{item['id']}", mapping=item)
        pipeline.execute()


def ask(client: Any, line: str) -> Any:
    """The reply to a request that is written as in a shell."""
    return client.execute_command(*shlex.split(line))


def at(node: Any, line: str, **login: str) -> Any:
    """The same from one node, in RESP2."""
    with node.client(protocol=2, **login) as client:
        return ask(client, line)


def pairs(flat: list[Any]) -> dict[Any, Any]:
    """A RESP2 map."""
    return dict(zip(flat[::2], flat[1::2], strict=True))


def rows(client: Any, arguments: str) -> list[dict[Any, Any]]:
    """The rows of an FT.AGGREGATE."""
    return list(map(pairs, ask(client, f"FT.AGGREGATE shop {arguments}")[1:]))


def paged(client: Any, arguments: str) -> Iterator[dict[Any, Any]]:
    """The same through a cursor."""
    page, cursor = ask(client, f"FT.AGGREGATE shop {arguments} WITHCURSOR COUNT 70")
    yield from map(pairs, page[1:])
    while cursor:
        page, cursor = ask(client, f"FT.CURSOR READ shop {cursor}")
        yield from map(pairs, page[1:])


_REDUCERS = ("SUM", "AVG", "MIN", "MAX", "COUNT_DISTINCT", "COUNT_DISTINCTISH", "HLL")
ORDERED_REQUESTS = [
    f"FT.AGGREGATE shop * GROUPBY 1 @city {' '.join(f'REDUCE {name} 1 @price' for name in _REDUCERS)} SORTBY 1 @city",
    "FT.AGGREGATE shop * GROUPBY 0 REDUCE QUANTILE 2 @price 0.3 REDUCE FIRST_VALUE 4 @title BY @id DESC",
    "FT.AGGREGATE shop red GROUPBY 0 REDUCE STDDEV 1 @price AS s APPLY floor(@s*1000) AS s",
    "FT.AGGREGATE shop * GROUPBY 2 @price @city REDUCE COUNT 0 SORTBY 2 @price @city MAX 500",
    "FT.AGGREGATE shop * GROUPBY 1 @city REDUCE TOLIST 1 @price AS p GROUPBY 1 @p REDUCE COUNT 0 SORTBY 1 @p",
    "FT.AGGREGATE shop * GROUPBY 0 REDUCE RANDOM_SAMPLE 2 @id 9 AS s GROUPBY 1 @s GROUPBY 0 REDUCE COUNT 0",
    "FT.AGGREGATE shop * LOAD 1 labels APPLY split(@labels) AS l GROUPBY 1 @l REDUCE COUNT 0 SORTBY 1 @l",
    "FT.AGGREGATE shop * SORTBY 3 @city DESC @id LIMIT 30 60 LOAD 2 @city @__key",
    "FT.AGGREGATE shop * SORTBY 1 @id MAX 20 GROUPBY 0 REDUCE SUM 1 @price",
    "FT.AGGREGATE shop * GROUPBY 0 REDUCE COLLECT 11 FIELDS 2 @id @price SORTBY 2 @id DESC LIMIT 1 8",
    "FT.AGGREGATE shop * LIMIT 5 20 GROUPBY 0 REDUCE COUNT 0",
    "FT.AGGREGATE shop * WITHCOUNT FILTER @id>9 LIMIT 0 0",
    "FT.AGGREGATE shop * WITHSORTKEYS SORTBY 2 @id DESC MAX 3",
    "FT.AGGREGATE shop red|shoes ADDSCORES SORTBY 3 @__score DESC @id",
    f"FT.AGGREGATE shop '@city:{{rome}}=>[KNN 7 @v $q AS d]' LOAD 1 @title SORTBY 1 @id {NEAR} DIALECT 2",
    f"FT.HYBRID shop SEARCH red VSIM @v $q COMBINE LINEAR 4 ALPHA 1 BETA 2 {NEAR}",
    f"FT.HYBRID shop SEARCH red VSIM @v $q RANGE 2 RADIUS 30 FILTER @city:{{rome}} SORTBY 1 @id LIMIT 0 50 {NEAR}",
    "FT.SEARCH shop red WITHSCORES NOCONTENT LIMIT 3 9",
    f"FT.SEARCH shop '*=>[KNN 5 @v $q AS d]' SORTBY d RETURN 1 d {NEAR} DIALECT 2",
    "FT.SPELLCHECK shop 'shoe red wintr'",
    "FT.TAGVALS shop labels",
]
