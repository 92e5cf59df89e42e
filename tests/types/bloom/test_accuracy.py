"""The estimates keep their promises, also where Redis Stack's do not."""

from bisect import bisect
from collections import Counter
from math import isfinite
from random import Random

import pytest

from tests.support.engine_client import EngineClient


@pytest.fixture
def kv() -> EngineClient:
    return EngineClient(resp3=True)


def skewed(count: int) -> list[str]:
    rng = Random(1)
    return [str(int(rng.paretovariate(0.5))) for _ in range(count)]


def test_a_grown_bloom_filter_keeps_its_error_rate(kv: EngineClient) -> None:
    kv("BF.INSERT", "k", "CAPACITY", 1000, "ERROR", 0.01, "ITEMS", *range(7000))
    assert all(kv("BF.MEXISTS", "k", *range(7000)))
    assert sum(kv("BF.MEXISTS", "k", *range(10_000, 30_000))) < 0.011 * 20_000


def test_a_cuckoo_filter_shrinks_without_losing_items(kv: EngineClient) -> None:
    kv("CF.INSERT", "k", "ITEMS", *range(4000))
    grown = kv("CF.INFO", "k")["Number of filters"]
    assert all(kv("CF.DEL", "k", item) for item in range(300, 4000))
    assert all(kv("CF.MEXISTS", "k", *range(300)))
    assert kv("CF.INFO", "k")["Number of filters"] < grown


def test_a_count_min_sketch_stays_within_its_error(kv: EngineClient) -> None:
    counts = Counter(skewed(20_000))
    kv("CMS.INITBYPROB", "k", 0.001, 0.001)
    kv("CMS.INCRBY", "k", *(word for item, count in counts.items() for word in (item, str(count))))
    estimates = kv("CMS.QUERY", "k", *counts)
    assert all(0 <= estimate - count <= 20 for estimate, count in zip(estimates, counts.values(), strict=True))


def test_top_k_finds_the_most_frequent_items(kv: EngineClient) -> None:
    items = skewed(20_000)
    kv("TOPK.RESERVE", "k", 8, 50, 5, 0.9)
    kv("TOPK.ADD", "k", *items)
    assert kv("TOPK.LIST", "k") == [item for item, _ in Counter(items).most_common(8)]


def test_a_large_increment_decays_at_the_rate_of_single_ones(kv: EngineClient) -> None:
    kv("TOPK.RESERVE", "k", 1, 1, 1, 0.999)
    kv("TOPK.INCRBY", "k", "old", 2000, "new", 20_000)
    expected_cost = sum(0.999**-count for count in range(1, 2001))
    assert 20_000 - kv("TOPK.COUNT", "k", "new")[0] == pytest.approx(expected_cost, rel=0.07)


def test_top_k_keeps_binary_items_and_decays_after_a_restore(kv: EngineClient) -> None:
    kv("TOPK.RESERVE", "k", 1, 1, 1, 0.9)
    kv("TOPK.ADD", "k", "a\0b")
    kv("RESTORE", "r", 0, kv("DUMP", "k"))
    assert kv("TOPK.INCRBY", "r", "c", 100) == ["a\0b"]


def test_t_digest_quantiles_are_close_in_rank(kv: EngineClient) -> None:
    rng = Random(1)
    values = [rng.lognormvariate(0, 1) for _ in range(20_000)]
    kv("TDIGEST.CREATE", "k")
    kv("TDIGEST.ADD", "k", *values)
    for fraction, tolerance in ((0.001, 0.0003), (0.5, 0.01), (0.99, 0.001)):
        (estimate,) = kv("TDIGEST.QUANTILE", "k", fraction)
        assert bisect(sorted(values), estimate) / len(values) == pytest.approx(fraction, abs=tolerance)


def test_a_single_observation_is_every_quantile(kv: EngineClient) -> None:
    kv("TDIGEST.CREATE", "k")
    kv("TDIGEST.ADD", "k", 5)
    kv("COPY", "k", "c")
    assert kv("TDIGEST.QUANTILE", "c", 0, 0.5, 1) == [5, 5, 5]
    assert kv("TDIGEST.CDF", "c", 4, 5, 6) == [0, 0.5, 1]
    assert kv("TDIGEST.RANK", "c", 5) == kv("TDIGEST.REVRANK", "c", 5) == [0]
    assert kv("TDIGEST.TRIMMED_MEAN", "c", 0.1, 0.9) == 5


def test_the_largest_doubles_do_not_overflow_a_t_digest(kv: EngineClient) -> None:
    kv("TDIGEST.CREATE", "k", "COMPRESSION", 5)
    kv("TDIGEST.ADD", "k", *[1.7e308, -1.7e308] * 200)
    estimates = [*kv("TDIGEST.QUANTILE", "k", 0.1, 0.5, 0.9), kv("TDIGEST.TRIMMED_MEAN", "k", 0, 1)]
    assert all(map(isfinite, estimates))
    assert 0 < kv("TDIGEST.CDF", "k", 0)[0] < 1
