"""Aggregations, cursors, suggestions, spelling and FT.CONFIG against the recorded replies of Redis Stack 7.4."""

from typing import Any

from tests.support.recordings import Difference, report
from tests.types.search.recorded import mismatches


def unordered(reply: Any) -> Any:
    if isinstance(reply, dict):
        return {name: unordered(value) for name, value in reply.items()}
    return sorted(map(unordered, reply), key=repr) if isinstance(reply, list) else reply


def answers(reason: str, request: str, part: str) -> Difference:
    return Difference(reason, request=f".*{request}", accept=lambda want, have: part in repr(have))


KNOWN = [
    Difference(
        "Redis lists groups and values in the order of a hash table",
        request=".*(TOLIST|@m DESC|GROUPBY 1 @note)",
        accept=lambda want, have: unordered(want) == unordered(have),
    ),
    Difference(
        "Redis gives SUCCESS as the cause",
        accept=lambda want, have: (
            f"{have}".startswith(f"{want}".replace("SUCCESS", "Expected")) and "SUCCESS" in f"{want}"
        ),
    ),
    answers("Redis 8: reducers skip missing values", "(SUM 1 @item|SUM 1 @n AS|QUANTILE 2 @n)", "'nan'"),
    answers("Redis 8: division by zero", "@n/0", "'inf'"),
    answers("Redis 8: ^ binds tightest", r"4\^2", "'50'"),
    answers("Redis 8 has case()", r"case\(", "'r': 'big'"),
    answers("Redis 8 has SCORER", "SCORER BM25STD", "__score"),
    answers("Redis 8: an unknown dictionary is empty", "DICTDUMP nosuch", "["),
    answers("another hash", "HLL 1 @item", "'n': '6'"),
    answers("counts are exact in dialect 4", "DIALECT 4", "6"),
    answers("only aggregations have cursors", r"SEARCH sales \* WITHCURSOR", "Unknown argument"),
    answers("the number of deleted cursors, never -1", "CURSOR GC", "0"),
    answers("a query has no timeout by default", "GET TIMEOUT", "'0'"),
    answers("the option's own description", "HELP TIMEOUT", "Milliseconds"),
    answers("suggestions can be copied", "COPY s t", "1"),
]


def test_replies_are_the_recorded_ones_but_for_known_differences() -> None:
    found = mismatches("^(aggregate|cursors|suggestions|spelling|dictionaries|config)")
    unexpected = [one for one in found if not any(known.covers(one) for known in KNOWN)]
    assert not unexpected, report(unexpected)
    assert [known.reason for known in KNOWN if not any(map(known.covers, found))] == []
