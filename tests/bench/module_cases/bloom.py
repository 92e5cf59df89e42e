"""Benchmark rows of the probabilistic types."""

from collections.abc import Iterator

from tests.bench.modules import Memory, Request, Speed


def _latency(n: int) -> str:
    return f"{n * 7919 % 100_003 / 100:.2f}"


def _skewed(n: int) -> str:
    return f"page:{100_000 // (1 + n * 7919 % 100_003)}"


def _sketches() -> Iterator[Request]:
    yield "BF.RESERVE", "bloom", "0.01", 5_000_000
    yield "CF.RESERVE", "cuckoo", 2_000_000
    yield "CMS.INITBYDIM", "cms", 2000, 5
    yield "TOPK.RESERVE", "top", 50, 2000, 7, "0.925"
    yield "TDIGEST.CREATE", "digest"
    yield "TDIGEST.ADD", "digest", *map(_latency, range(10_000))


CASES = [
    Speed("BF.ADD", lambda n: ("BF.ADD", "bloom", f"user:{n}"), _sketches),
    Speed("BF.EXISTS", lambda n: ("BF.EXISTS", "bloom", f"user:{2 * n}"), _sketches),
    Speed("BF.MADD of 10", lambda n: ("BF.MADD", "bloom", *(f"item:{n}:{i}" for i in range(10))), _sketches, 20_000),
    Speed("CF.ADD", lambda n: ("CF.ADD", "cuckoo", f"user:{n}"), _sketches),
    Speed("CMS.INCRBY", lambda n: ("CMS.INCRBY", "cms", f"user:{n}", 1), _sketches),
    Speed("TOPK.ADD", lambda n: ("TOPK.ADD", "top", _skewed(n)), _sketches),
    Speed("TDIGEST.ADD", lambda n: ("TDIGEST.ADD", "digest", _latency(n)), _sketches),
    Speed("TDIGEST.QUANTILE of 3", lambda n: ("TDIGEST.QUANTILE", "digest", "0.5", "0.9", "0.99"), _sketches),
    Memory(
        "Bloom filter for 1,000 items",
        lambda count: (("BF.INSERT", f"bloom:{n}", "CAPACITY", 1000, "ITEMS", n) for n in range(count)),
        50_000,
    ),
]
