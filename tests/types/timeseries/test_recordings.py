"""Time series reply, publish events and propagate as recorded from Redis Stack 7.4."""

from operator import itemgetter
from pathlib import Path

from tests.support.engine_client import decode
from tests.support.recordings import Difference, check
from tests.types.timeseries.asking import with_default_policy


def _adds_one_later_bucket(want: bytes, have: bytes) -> bool:
    return sorted(decode(have), key=itemgetter(0))[:-1] == sorted(decode(want), key=itemgetter(0))


KNOWN = (
    Difference(
        "the default duplicate policy is named, as in Redis 8",
        request="TS.INFO",
        accept=lambda want, have: have == with_default_policy(want),
    ),
    Difference(
        "EMPTY fills the end of a range that a sample lies beyond, as in Redis 8.10",
        request=r"TS.(REV)?RANGE t (1005 1150|1003 1207) .*EMPTY",
        accept=_adds_one_later_bucket,
    ),
    Difference(
        "first and last follow the timestamps, as in Redis 8.10; test_range_order.py has the values",
        "revrange (first|last)$|last over empty buckets$",
        r"TS.REVRANGE .*AGGREGATION (first|last)|TS.RANGE t 20 \d0 AGGREGATION last 10 EMPTY",
    ),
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
        accept=lambda want, have: have == (right := want.replace(b"-1", b"5.5")) or _adds_one_later_bucket(right, have),
    ),
)


def test_time_series_behave_as_recorded() -> None:
    check(Path(__file__).with_name("timeseries.jsonl.gz"), KNOWN)
