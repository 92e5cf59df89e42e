"""GROUPBY ... REDUCE: combines the samples that several series have at the same timestamp."""

from collections.abc import Generator
from itertools import zip_longest
from typing import Any, Final

from .aggregation import NEVER, Aggregator
from .samples import SAMPLE, WIDTH, merge

_STEP_BYTES: Final = 8192 * WIDTH


def reduced(runs: list[bytes], kind: int) -> Generator[None, Any, list[bytes]]:
    """Reduces one ascending run per series. Values are combined in the order of ``runs``."""
    work = 0
    while len(runs) > 1:
        pairs, runs = zip_longest(runs[::2], runs[1::2], fillvalue=b""), []
        for first, second in pairs:
            runs.append(merge(first, second))
            work += len(runs[-1]) + 8 * WIDTH
            if work > _STEP_BYTES:
                work = 0
                yield
    aggregator, result = Aggregator(kind, 1, 0), []
    for at in range(0, len(runs[0]), _STEP_BYTES):
        result.append(aggregator.feed(runs[0][at : at + _STEP_BYTES], keep_empty=True))
        yield
    if aggregator.start != NEVER:
        result.append(SAMPLE.pack(aggregator.start, aggregator.result()))
    return result
