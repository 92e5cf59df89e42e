"""Time series reply, publish events and propagate as recorded from Redis Stack 7.4."""

from __future__ import annotations

from pathlib import Path

from tests.support.recordings import Difference, check

KNOWN = (
    Difference("NaN is a value, as in Redis 8.6", "(?i)value -?nan$"),
    Difference("several aggregations are allowed, as in Redis 8.8", request=".* AGGREGATION avg,max"),
    Difference("a value with trailing characters is refused, as in Redis 8", r"""value (0x10|1,5|1_0|"1 "|'1\\0')$"""),
    Difference("a NUL does not end a label", "bytes that are no UTF-8", "TS.QUERYINDEX"),
    Difference("each database has its own label index", "other commands", "TS.QUERYINDEX"),
    Difference(
        "TS.INCRBY is propagated with its timestamp",
        r"add with \*",
        "TS.INCRBY",
        "stream",
        lambda want, have: have == [[*want[0], b"TIMESTAMP", b"<time>"]],
    ),
    Difference(
        "a negative timestamp is refused; in Redis it blocks all later increments",
        "incrby$",
        r"(?i)TS.(IN|DE)CRBY t 1( TIMESTAMP (-5|50|\*|9+)|$)",
    ),
    Difference("the same, read back", "incrby$", "TS.GET", accept=lambda want, _: b":-5\r\n" in want),
    Difference(
        "Redis sums samples that the filter excludes; its TS.RANGE gives 5.5 too",
        "revrange all FILTER_BY_VALUE 0 5 AGGREGATION",
        accept=lambda want, have: have == want.replace(b"-1", b"5.5"),
    ),
)


def test_time_series_behave_as_recorded() -> None:
    check(Path(__file__).with_name("timeseries.jsonl.gz"), KNOWN)
