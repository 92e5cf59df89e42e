"""Search with a million small documents: how costs grow, how long others wait, and what other writes lose."""

import re
import socket
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from itertools import chain
from math import cos, sin, tau
from statistics import median
from threading import Event
from typing import Final

from tests.support.processes import Node, Server
from tests.support.wire import request

from .figures import Figure
from .measure import Plan, cpu_seconds
from .modules import TIMEOUT, Request, load
from .search import microseconds

DOCUMENTS: Final = 1_000_000
MOST_WAIT_MS: Final = 20.0
#: Of the cost per document, with ten times the documents.
MOST_GROWTH: Final = 1.5
MOST_LOSS: Final = 1.05
#: The writer waits for the index this often, or on a busy machine its last wait would outlast the socket's timeout.
_LONGEST_BACKLOG: Final = 50_000
_CREATE: Final = "FT.CREATE i PREFIX 1 d: SCHEMA t TEXT id TAG c TAG SORTABLE n NUMERIC SORTABLE s GEOSHAPE FLAT"
_CPU: Final = re.compile(rb"used_cpu_(?:sys|user):([\d.]+)")


def _search(query: str, *options: str | int) -> Request:
    return ("FT.SEARCH", "i", query, *options, "DIALECT", 2, "TIMEOUT", 0)


def _aggregate(steps: str) -> Request:
    return ("FT.AGGREGATE", "i", "*", *steps.split(), "TIMEOUT", 0)


_INDEXED: Final = _search("*", "LIMIT", 0, 0)
_QUERIES: Final = {
    "one word": _search("a1"),
    "phrase": _search('"a1 b1"'),
    "tag and range": _search("@c:{c1} @n:[0 500000]"),
    "GROUPBY": _aggregate("GROUPBY 1 @c REDUCE AVG 1 @n"),
}


def _documents(start: int, stop: int) -> Iterator[Request]:
    for n in range(start, stop):
        yield "HSET", f"d:{n}", "t", f"a{n % 7} b{n % 11}", "id", n, "c", f"c{n % 20}", "n", n * 7919 % 1_000_003
        if n % _LONGEST_BACKLOG == 0:
            yield _INDEXED
    yield _INDEXED


def _long_work(count: int) -> dict[str, list[Request]]:
    points = 40_000
    polygon = f"POLYGON(({','.join(f'{cos(tau * n / points)} {sin(tau * n / points)}' for n in range(points))}))"
    words = [f"w{n}ing" for n in range(10_000)]
    return {
        "the four queries": list(_QUERIES.values()),
        "a tenth of the documents by score": [_search("a1", "LIMIT", 0, count // 10)],
        "a tenth of the documents by a tag": [_search("*", "SORTBY", "c", "LIMIT", 0, count // 10)],
        "a tenth of the documents from FT.AGGREGATE": [_aggregate(f"SORTBY 1 @n LIMIT 0 {count // 10}")],
        "a group for each document": [_aggregate("GROUPBY 1 @n REDUCE COUNT 0 LIMIT 0 10")],
        "a query of 10,000 tags": [_search(f"@id:{{{'|'.join(map(str, range(10_000)))}}}")],
        "a query of 10,000 words": [_search("|".join(f"b{n}" for n in range(10_000)))],
        "a query of 10,000 words that all occur": [
            *(("HSET", f"d:{word}", "t", word) for word in words),
            _search("|".join(words)),
        ],
        "an expression of 10,000 tokens": [_aggregate(f"LIMIT 0 10 FILTER {'||'.join(['@n==1'] * 2499)}")],
        "10,000 FILTERs": [_search("*", *["FILTER", "n", 0, 100] * 10_000)],
        "a phrase of 600 words": [
            *(("HSET", f"d:ha{n}", "t", "ha " * 300) for n in range(130)),
            _search(f'"{"ha " * 600}"'),
        ],
        "EXPLAINSCORE of 6,000 words": [_search("ha " * 6000, "WITHSCORES", "EXPLAINSCORE", "LIMIT", 0, 1)],
        "indexing a polygon of 40,000 points": [("HSET", "d:shape", "s", polygon), _INDEXED],
        "a query with that polygon": [_search("@s:[INTERSECTS $p]", "PARAMS", 2, "p", polygon)],
        "FT.DROPINDEX DD": [("FT.DROPINDEX", "i", "DD")],
    }


def _longest_wait(server: Server, done: Event) -> float:
    """The server's CPU time from sending a request until it runs, which INFO itself tells: a busy machine adds none."""
    longest = 0.0
    with socket.create_connection((server.host, server.port), TIMEOUT) as link, link.makefile("rb") as replies:
        while not done.wait(0.001):
            link.sendall(request("INFO", "cpu"))
            sent = cpu_seconds(server)
            text = replies.read(int(replies.readline()[1:]) + 2)
            longest = max(longest, sum(map(float, _CPU.findall(text))) - sent)
    return longest * 1000


def _watched(server: Server, name: str, requests: Iterable[Request]) -> Figure:
    done = Event()
    with ThreadPoolExecutor(1) as pool:
        longest = pool.submit(_longest_wait, server, done)
        try:
            load(server, requests)
        finally:
            done.set()
    return Figure(f"longest wait: {name}", "ms", longest.result(), most=MOST_WAIT_MS)


def _costs(server: Server, start: int, stop: int) -> dict[str, float]:
    costs = {"indexed HSET": microseconds(server, _documents(start, stop), stop - start)}
    return costs | {name: microseconds(server, [query] * 5, stop) for name, query in _QUERIES.items()}


def _large_index(count: int) -> Iterator[Figure]:
    tenth, sample = count // 10, count // 50
    with Node(save="") as node:
        load(node, chain([_CREATE.split(), *_QUERIES.values()], _documents(0, tenth - sample)))
        small = _costs(node, tenth - sample, tenth)
        yield _watched(node, "indexing", _documents(tenth, count - sample))
        for name, cost in _costs(node, count - sample, count).items():
            yield Figure(f"cost per document, against a tenth of them: {name}", "µs", cost, small[name], MOST_GROWTH)
        for name, requests in _long_work(count).items():
            yield _watched(node, name, requests)


def _other_writes() -> Iterator[Figure]:
    with Node(save="") as node:
        for name, *rest in (("SET", "v"), ("HSET", "f", "v")):
            writes, ratios = [(name, f"{name}:{n % 1000}", *rest) for n in range(5000)], []
            for _ in range(41):
                without = microseconds(node, writes, 1)
                load(node, [_CREATE.replace("SCHEMA", "SKIPINITIALSCAN SCHEMA").split()])
                ratios.append(microseconds(node, writes, 1) / without)
                load(node, [("FT.DROPINDEX", "i")])
            yield Figure(f"cost outside of an index, against none: {name}", "", median(ratios), most=MOST_LOSS)


def figures(plan: Plan) -> Iterator[Figure]:
    return chain(_large_index(plan.size(DOCUMENTS)), _other_writes())
