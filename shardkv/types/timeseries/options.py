"""The ``ts-*`` options: defaults for new series."""

import re
from collections.abc import Sequence
from typing import Final

from ...config.kinds import LONG_MAX, BadValue, Choice, Integer, Kind, Text
from ...config.schema import IMMUTABLE, Option, Table
from ...errors import NotAFloat
from ...resp.numbers import format_double, parse_float
from .aggregation import KINDS

#: Duplicate policies by their number in snapshots. The empty one stands for ``ts-duplicate-policy``.
POLICIES: Final = ("", "block", "last", "first", "min", "max", "sum")
CHUNK_SIZES: Final = range(48, 2**20 + 1, 8)
_UNITS: Final = {"m": 1, "s": 1000, "M": 60_000, "h": 3_600_000, "d": 86_400_000}


def _milliseconds(text: str) -> int:
    if text == "0":
        return 0
    if not re.fullmatch(r"[0-9]{1,19}[msMhd]", text) or (span := int(text[:-1]) * _UNITS[text[-1]]) > LONG_MAX:
        raise BadValue(f"'{text}' is not a duration: a number followed by m (milliseconds), s, M (minutes), h or d")
    return span


def compaction_rules(policy: str) -> list[tuple[int, ...]]:
    """The aggregation, bucket duration, retention and alignment of each rule of a policy. Raises BadValue."""
    rules = []
    for rule in filter(None, policy.split(";")):
        name, *spans = rule.split(":")
        kind = KINDS.get(name.upper().encode(errors="replace"))
        if kind is None or len(spans) not in (2, 3) or not _milliseconds(spans[0]):
            raise BadValue(f"'{rule}' is not a rule of the form aggregation:bucket:retention[:alignment]")
        rules.append((kind, *map(_milliseconds, [*spans, "0"][:3])))
    return rules


class _CompactionPolicy(Text):
    def parse(self, words: Sequence[str]) -> str:
        compaction_rules(words[0])
        return words[0]


class _Difference(Kind[float]):
    label = "number, 0.."

    def parse(self, words: Sequence[str]) -> float:
        try:
            value = parse_float(words[0].encode(errors="replace"))
        except NotAFloat:
            raise BadValue("argument couldn't be parsed into a number") from None
        if value < 0:
            raise BadValue("argument must be greater or equal to 0")
        return value

    def render(self, value: float) -> str:
        return format_double(value).decode()


class SeriesOptions(Table, title="time series"):
    """Defaults for time series."""

    ts_chunk_size_bytes = Option(
        Integer(CHUNK_SIZES[0], CHUNK_SIZES[-1]),
        4096,
        "The CHUNK_SIZE of new time series, a multiple of 8.",
        check=lambda size: None if size in CHUNK_SIZES else "argument must be a multiple of 8",
    )
    ts_compaction_policy = Option(
        _CompactionPolicy(),
        "",
        "Compaction rules for series that TS.ADD, TS.INCRBY or TS.DECRBY create, as "
        "aggregation:bucket:retention[:alignment] separated by semicolons. Units: m (milliseconds), s, M, h, d.",
    )
    ts_duplicate_policy = Option(Choice(*POLICIES[1:]), "block", "The DUPLICATE_POLICY of series that have none.")
    ts_encoding = Option(
        Choice("compressed", "uncompressed"),
        "compressed",
        "The ENCODING of the series that ts-compaction-policy creates.",
    )
    ts_ignore_max_time_diff = Option(Integer(0, LONG_MAX), 0, "The first argument of IGNORE for new time series.")
    ts_ignore_max_val_diff = Option(_Difference(), 0.0, "The second argument of IGNORE for new time series.")
    ts_num_threads = Option(
        Integer(1, 16),
        3,
        "Threads for queries across shards.",
        mutable=IMMUTABLE,
        no_effect="queries run on the main thread, in slices",
    )
    ts_retention_policy = Option(
        Integer(0, LONG_MAX), 0, "The RETENTION of new time series in milliseconds. 0: samples never expire."
    )
