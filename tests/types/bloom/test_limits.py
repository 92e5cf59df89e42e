"""Size limits and options, and that replicas agree whatever theirs are."""

import tracemalloc
from struct import pack

import pytest

from shardkv.errors import ReplyError
from tests.support.engine_client import EngineClient, refused

#: Each of these takes more than 10 MB when its number is 10**7.
LARGE = [
    "BF.RESERVE k 0.01 {}",
    "BF.INSERT k CAPACITY {} ITEMS a",
    "CF.RESERVE k {}",
    "CF.INSERTNX k CAPACITY {} ITEMS a",
    "CMS.INITBYDIM k {} 2",
    "TOPK.RESERVE k {}",
    "TOPK.RESERVE k 5 {} 1 0.9",
    "TDIGEST.CREATE k COMPRESSION {}",
]


@pytest.mark.parametrize("template", LARGE)
@pytest.mark.parametrize(
    ("maxmemory", "number", "error"), [("0", 2 * 10**9, "bf-max-value-size"), ("9mb", 10**7, "OOM")]
)
def test_too_large_a_value_is_refused_before_allocating(template: str, maxmemory: str, number: int, error: str) -> None:
    kv = EngineClient()
    kv("CONFIG", "SET", "maxmemory", maxmemory)
    kv(*template.format(100).split())
    kv("DEL", "k")
    tracemalloc.start()
    try:
        with pytest.raises(ReplyError, match=error):
            kv(*template.format(number).split())
        assert tracemalloc.get_traced_memory()[1] < 2_000_000
    finally:
        tracemalloc.stop()
    assert kv("DBSIZE") == 0


def test_a_header_cannot_ask_for_more_than_the_limit() -> None:
    kv = EngineClient()
    with pytest.raises(ReplyError, match="bf-max-value-size"):
        kv("CF.LOADCHUNK", "k", 1, pack("<QQQQHHH", 0, 2**20, 0, 4000, 2, 20, 1))
    with pytest.raises(ReplyError, match="bf-max-value-size"):
        kv("BF.LOADCHUNK", "k", 1, pack("<QIIIQQQddIQB", 0, 1, 5, 2, 2**40, 2**43, 0, 0.01, 9.6, 7, 100, 0))


@pytest.mark.parametrize("prefix", ["BF", "CF"])
def test_items_after_a_refused_growth_are_not_replicated(prefix: str) -> None:
    kv, replica = EngineClient(), EngineClient()
    stream = kv.propagated()
    kv("CONFIG", "SET", "bf-max-value-size", 2000)
    *added, error = kv(f"{prefix}.INSERT", "k", "ITEMS", *range(5000))
    assert "bf-max-value-size" in error.text
    assert kv(f"{prefix}.MEXISTS", "k", *range(len(added))) == [1] * len(added)
    replica.pipeline(*stream)
    assert replica.raw("DUMP", "k") == kv.raw("DUMP", "k")


@pytest.mark.parametrize(
    "line", ["BF.ADD k a", "BF.RESERVE k 0.1 9", "CF.ADD k a", "CF.RESERVE k 99", "CF.INSERT k CAPACITY 4 ITEMS a"]
)
def test_changed_defaults_apply_and_are_replicated(line: str) -> None:
    kv, replica, standard = EngineClient(), EngineClient(), EngineClient()
    stream = kv.propagated()
    kv("CONFIG", "SET", "bf-error-rate", 0.001, "bf-expansion-factor", 0, "cf-bucket-size", 1)
    kv(*line.split())
    standard.raw(*line.split())
    assert b"-" not in replica.pipeline(*stream)
    assert replica.raw("DUMP", "k") == kv.raw("DUMP", "k") != standard.raw("DUMP", "k")


def test_the_default_error_rate_is_checked_and_capped() -> None:
    kv = EngineClient()
    for rate in ("0", "1", "nan", "x"):
        with pytest.raises(ReplyError, match="bf-error-rate"):
            kv("CONFIG", "SET", "bf-error-rate", rate)
    kv("CONFIG", "SET", "bf-error-rate", 0.9)
    assert kv("CONFIG", "GET", "bf-error-rate") == ["bf-error-rate", "0.25"]


def test_an_invalid_capacity_is_refused_for_an_existing_filter() -> None:
    kv = EngineClient()
    kv("CF.ADD", "k", "a")
    with refused("Capacity must be at least (BucketSize * 2)"):
        kv("CF.INSERT", "k", "CAPACITY", 3, "ITEMS", "b")


def test_one_request_cannot_add_sub_filters_without_end() -> None:
    kv = EngineClient()
    assert kv("CF.INSERT", "c", "CAPACITY", 4, "ITEMS", *["a"] * 5000)[-1].text == "Maximum expansions reached"
    with refused("Maximum expansions reached"):
        kv("CF.ADD", "c", "b")
    kv("BF.RESERVE", "b", "1e-320", 1, "EXPANSION", 1)
    assert "out of range" in kv("BF.MADD", "b", *range(100))[-1].text
