"""Time series: temperatures with one decimal, a sample per second."""

import math
from collections.abc import Iterator
from typing import Final

from tests.bench.modules import Memory, Request, Speed

SERIES: Final = 1000
BEGIN: Final = 1_700_000_000_000


def sample(series: int, number: int) -> tuple[str, int, str]:
    """Key, timestamp and value."""
    return f"sensor:{series}", BEGIN + 1000 * number, f"{20 + 5 * math.sin(series + number / 50):.1f}"


def _filled(series: int, samples: int) -> Iterator[Request]:
    for one in range(series):
        yield "TS.CREATE", f"sensor:{one}", "LABELS", "kind", "temperature", "room", one % 10
        for first in range(0, samples, 100):
            numbers = range(first, min(first + 100, samples))
            yield "TS.MADD", *(word for number in numbers for word in sample(one, number))


def _with_rules() -> Iterator[Request]:
    yield from _filled(SERIES, 0)
    for one in range(SERIES):
        yield "TS.CREATE", f"minutes:{one}"
        yield "TS.CREATERULE", f"sensor:{one}", f"minutes:{one}", "AGGREGATION", "avg", 60_000


def _long_series() -> Iterator[Request]:
    return _filled(10, 1000)


def _many_series() -> Iterator[Request]:
    return _filled(SERIES, 20)


def _add(n: int) -> Request:
    return "TS.ADD", *sample(n % SERIES, n // SERIES)


def _madd(n: int) -> Request:
    return "TS.MADD", *(word for at in range(10 * n, 10 * n + 10) for word in sample(at % SERIES, at // SERIES))


def _range(name: str, *options: str) -> Speed:
    return Speed(name, lambda n: ("TS.RANGE", f"sensor:{n % 10}", "-", "+", *options), _long_series, 1600)


def _by_label(name: str, request: str) -> Speed:
    return Speed(name, lambda _: request.split(), _many_series, 100)


CASES: Final = [
    Speed("TS.ADD", _add, lambda: _filled(SERIES, 0)),
    Speed("TS.ADD with a rule", _add, _with_rules, 60_000),
    Speed("TS.MADD of 10", _madd, lambda: _filled(SERIES, 0), 10_000),
    _range("TS.RANGE of 1,000 samples"),
    _range("TS.RANGE of 1,000 samples in 100 buckets", "AGGREGATION", "avg", "10000"),
    _range("TS.RANGE of 1,000 samples in 17 buckets", "AGGREGATION", "avg", "60000"),
    Speed("TS.GET", lambda n: ("TS.GET", f"sensor:{n % SERIES}"), _many_series),
    _by_label("TS.MGET of 1,000 series", "TS.MGET FILTER kind=temperature"),
    _by_label("TS.MRANGE of 1,000 series of 20 samples", "TS.MRANGE - + FILTER kind=temperature"),
    _by_label("TS.MRANGE with AGGREGATION", "TS.MRANGE - + AGGREGATION avg 5000 WITHLABELS FILTER kind=temperature"),
    _by_label("TS.MRANGE with GROUPBY", "TS.MRANGE - + FILTER kind=temperature GROUPBY room REDUCE avg"),
    Memory("memory per series of 20,000 samples", lambda count: _filled(count, 20_000), 200, most=1.05),
    Memory("memory per series of one sample", lambda count: _filled(count, 1), 20_000),
]
