"""The options of the probabilistic types."""

from collections.abc import Sequence
from typing import Final

from ...config.kinds import LONG_MAX, BadValue, Integer, Kind, Memory
from ...config.schema import Option, Table
from ...errors import NotAFloat
from ...resp.numbers import parse_float
from .limits import MAX_BUCKET_SIZE, MAX_EXPANSION, MAX_ITERATIONS, MAX_TABLES

_HIGHEST_RATE: Final = 0.25


class ErrorRate(Kind[float]):
    """A probability between 0 and 1 exclusive."""

    label = "number between 0 and 1"

    def parse(self, words: Sequence[str]) -> float:
        try:
            rate = parse_float(words[0].encode(errors="replace"))
        except NotAFloat:
            raise BadValue("argument couldn't be parsed into a number") from None
        if not 0 < rate < 1:
            raise BadValue("argument must be in the range (0, 1)")
        return min(rate, _HIGHEST_RATE)

    def render(self, value: float) -> str:
        return repr(value)


class BloomOptions(Table, title="probabilistic types"):
    """Defaults for filters that are created without these parameters, and size limits."""

    bf_error_rate = Option(ErrorRate(), 0.01, "The default error rate of a Bloom filter. Above 0.25 means 0.25.")
    bf_initial_size = Option(Integer(1, 2**30), 100, "The default capacity of a Bloom filter.")
    bf_expansion_factor = Option(
        Integer(0, MAX_EXPANSION), 2, "The default expansion of a Bloom filter. 0: it does not grow (NONSCALING)."
    )
    bf_max_value_size = Option(
        Memory(1, LONG_MAX),
        1280 * 1024 * 1024,
        "Maximum size of one Bloom or cuckoo filter, count-min sketch, Top-K or t-digest.",
    )
    cf_bucket_size = Option(Integer(1, MAX_BUCKET_SIZE), 2, "The default bucket size of a cuckoo filter.")
    cf_initial_size = Option(
        Integer(2, 2**30), 1024, "The default capacity of a cuckoo filter; at least twice cf-bucket-size is used."
    )
    cf_max_iterations = Option(
        Integer(1, MAX_ITERATIONS), 20, "The default number of swaps that a cuckoo filter tries before it grows."
    )
    cf_expansion_factor = Option(
        Integer(0, MAX_EXPANSION), 1, "The default expansion of a cuckoo filter. 0: it does not grow."
    )
    cf_max_expansions = Option(Integer(1, MAX_TABLES), 32, "A cuckoo filter with this many sub-filters refuses items.")
