"""A reversed range has the buckets of the forward one, and EMPTY fills wherever samples lie on both sides."""

import pytest

from shardkv.engine.modules.tables import load_config
from tests.support.engine_client import EngineClient, FastPathClient


@pytest.fixture(params=[EngineClient, FastPathClient])
def kv(request):
    kv = request.param(config=load_config())
    kv("TS.CREATE", "price", "LABELS", "kind", "price")
    for time, price in ((100, 10), (150, 11), (200, 20), (250, 21), (400, 40), (450, 41)):
        kv("TS.ADD", "price", time, price)
    return kv


@pytest.mark.parametrize(
    ("query", "buckets"),
    [
        ("- + AGGREGATION first 100", {100: "10", 200: "20", 400: "40"}),
        ("- + AGGREGATION last 100", {100: "11", 200: "21", 400: "41"}),
        ("- + AGGREGATION last 100 EMPTY", {100: "11", 200: "21", 300: "21", 400: "41"}),
        ("260 399 AGGREGATION last 100 EMPTY", {200: "21", 300: "21"}),
        ("260 999 AGGREGATION count 100 EMPTY", {200: "0", 300: "0", 400: "2"}),
        ("260 410 FILTER_BY_VALUE 11 11 AGGREGATION last 100 EMPTY", {}),
        ("260 399 FILTER_BY_TS 150 450 AGGREGATION last 100 EMPTY", {200: "11", 300: "11"}),
    ],
)
def test_both_directions_have_these_buckets(kv, query, buckets):
    rows = [list(row) for row in buckets.items()]
    assert kv("TS.RANGE", "price", *query.split()) == rows
    assert kv("TS.REVRANGE", "price", *query.split()) == rows[::-1]
    assert kv("TS.MREVRANGE", *query.split(), "FILTER", "kind=price") == [["price", [], rows[::-1]]]
