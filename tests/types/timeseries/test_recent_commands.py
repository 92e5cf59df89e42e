"""What Redis 8.6 to 8.10 added to time series. No recording covers it; the values are worked out from the samples."""

import pytest

from shardkv.errors import ReplyError
from tests.support.engine_client import EngineClient, decode, plain
from tests.types.timeseries.asking import ask, samples


@pytest.fixture
def client() -> EngineClient:
    made = EngineClient()
    ask(made, "TS.CREATE a LABELS k 1 x y; TS.MADD a 1 2 a 2 nan a 3 4 a 11 nan; TS.ADD b 3 7 LABELS k 2")
    return made


@pytest.mark.parametrize(
    ("query", "reply"),
    [
        ("TS.RANGE a - + AGGREGATION avg 10", [[0, "3"]]),
        ("TS.RANGE a - + AGGREGATION twa 10 EMPTY", [[0, "3"], [10, "NaN"]]),
        ("TS.REVRANGE a - + AGGREGATION count,countnan,max 10", [[10, "0", "1", "NaN"], [0, "2", "1", "4"]]),
        ("TS.NRANGE 2 a b 1 3", [[1, ["2", "NaN"]], [2, ["NaN", "NaN"]], [3, ["4", "7"]]]),
        ("TS.NREVRANGE 2 a b - + COUNT 1 AGGREGATION countall,sum sum 10", [[10, ["1", "0", "NaN"]]]),
        ("TS.MRANGE 1 1 EXCLUDEEMPTY FILTER k=(1,2)", [["a", [], [[1, "2"]]]]),
        ("TS.MRANGE 2 3 FILTER k=1 GROUPBY k REDUCE count", [["k=1", [], [[2, "0"], [3, "1"]]]]),
        ("TS.QUERYLABELS LABELS", ["k", "x"]),
        ("TS.QUERYLABELS VALUES k FILTER x=y", ["1"]),
        ("ACL SETUSER u on nopass +@all ~b; AUTH u x; TS.QUERYLABELS VALUES k", ["2"]),
        ("TS.READ a 3 MAX_COUNT 1", [[3, "4"]]),
        ("TS.READ b +", [[3, "7"]]),
        ("TS.READ none -", []),
        ("TS.ADD b 3 nan ON_DUPLICATE last; TS.GET b", [3, "7"]),
        ("TS.ADD a 11 5 ON_DUPLICATE first; TS.GET a", [11, "5"]),
    ],
)
def test_a_query_has_this_reply(client: EngineClient, query: str, reply: object) -> None:
    assert ask(client, query) == reply


@pytest.mark.parametrize(
    ("query", "reason"),
    [
        ("TS.INCRBY a 1", "NaN value"),
        ("TS.ADD b 3 nan ON_DUPLICATE sum", "value is NaN"),
        ("TS.CREATERULE a b AGGREGATION min,max 5", "exactly one"),
        ("TS.NRANGE 2 a b - + AGGREGATION min 5", "equal to numkeys"),
        ("TS.MRANGE - + AGGREGATION min,max 5 FILTER k=1 GROUPBY k REDUCE sum", "multiple aggregators"),
        ("TS.READ a - BLOCK 0 3 MAX_COUNT 2", "<= MAX_COUNT"),
    ],
)
def test_a_request_is_refused_with_its_reason(client: EngineClient, query: str, reason: str) -> None:
    with pytest.raises(ReplyError, match=reason):
        ask(client, query)


def test_a_long_join_has_every_row_once(client: EngineClient) -> None:
    for key, step in (("a", 2), ("b", 3)):
        client("TS.MADD", *(word for time in range(12, 3000, step) for word in (key, time, time)))
    rows = [[time, ["NaN" if time % step else str(time) for step in (2, 3)]] for time in range(12, 3000)]
    assert ask(client, "TS.NRANGE 2 a b 12 +") == [row for row in rows if row[1] != ["NaN", "NaN"]]


def test_a_rule_skips_buckets_with_only_nan(client: EngineClient) -> None:
    ask(client, "TS.CREATE d; TS.CREATERULE b d AGGREGATION sum 10; TS.MADD b 10 1 b 20 nan b 30 2 b 40 nan")
    assert samples(client, "TS.RANGE d - + LATEST") == {10: 1, 30: 2}


@pytest.mark.parametrize(
    ("then", "milliseconds", "reply"),
    [("TS.ADD b 5 2", 0, [[4, "1"], [5, "2"]]), ("PING", 101, [[4, "1"]]), ("DEL b", 0, [])],
)
def test_a_read_waits_for_enough_samples(client: EngineClient, then: str, milliseconds: int, reply: object) -> None:
    client.send("TS.READ", "b", "$", "BLOCK", 100, 2)
    ask(client.other(), "TS.ADD b 4 1")
    assert not client.taken()
    ask(client.other(), then)
    client.wait(milliseconds)
    assert plain(decode(client.taken())) == reply
