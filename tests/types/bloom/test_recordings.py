"""The recorded scenarios of Redis Stack 7.4.1; docs/differences.md lists the intended differences."""

from pathlib import Path

import pytest

from tests.support.recordings import Difference, check

KNOWN = {
    "bloom": [Difference("COPY works", "copy rename object", "COPY|BF.EXISTS c")],
    "cuckoo": [
        Difference("chunks are replicated", request="CF.LOADCHUNK", aspect="stream", accept=lambda want, _: not want)
    ],
    "cms": [
        Difference("Redis's expiry cycle happened to run before the request", "expired", aspect="stream|events"),
        Difference("Redis 8.12 takes negative increments", "incrby$", "CMS.INCRBY m a -1|CMS.QUERY m a$"),
    ],
    "topk": [Difference("items are binary safe", "items with zero bytes", accept=lambda _, have: b"a\0" in have)],
    "tdigest": [
        Difference(
            "a single observation has estimates",
            "set one|merge",
            "TDIGEST.(QUANTILE|CDF|TRIMMED_MEAN)",
            accept=lambda want, have: b"nan" in want and b"nan" not in have,
        ),
        Difference(
            "a single observation has rank 0",
            "set one",
            accept=lambda want, have: want.replace(b"%d" % -(2**63), b"0") == have,
        ),
        Difference("a single observation is saved", "set one", "DUMP"),
    ],
}


@pytest.mark.parametrize("name", KNOWN)
def test_replies_events_and_stream_are_those_of_redis_stack(name: str) -> None:
    check(Path(__file__).parent / "recordings" / f"{name}.jsonl.gz", KNOWN[name])
