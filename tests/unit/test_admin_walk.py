"""Key scans keep to the requested rate and find the top keys."""

from typing import Any, cast

import trio
import trio.testing
from hypothesis import example, given
from hypothesis import strategies as st
from shardkv_cli.address import Address
from shardkv_cli.client import Client
from shardkv_cli.watch.keys import Found, Highest
from shardkv_cli.watch.walk import Route, pages

NODE = Address("127.0.0.1", 7000)


class Keys:
    """A fake node that returns its keys ``count`` at a time."""

    address = NODE

    def __init__(self, keys: int) -> None:
        self._keys = keys

    async def ask(self, *words: Any) -> Any:
        """SCAN, and nothing else."""
        assert words[0] == "SCAN"
        start, count = int(words[1]), int(words[-1])
        end = min(start + count, self._keys)
        found = [b"%d" % number for number in range(start, end)] if "MATCH" not in words else []
        return [b"%d" % (end if end < self._keys else 0), found]


def test_keys_are_walked_no_faster_than_asked_for() -> None:
    async def walk(rate: int, match: str | None) -> tuple[float, int]:
        start = trio.current_time()
        route = Route(rate, 100, match, False)
        found = [len(page.keys) async for page in pages(cast(Client, Keys(1000)), [0], route)]
        return trio.current_time() - start, sum(found)

    for rate, match, seconds, keys in ((100, None, 9, 1000), (0, None, 0, 1000), (50, "x*", 18, 0)):
        taken, found = trio.run(walk, rate, match, clock=trio.testing.MockClock(autojump_threshold=0))
        assert (round(taken, 3), found) == (seconds, keys)


@given(st.lists(st.tuples(st.integers(0, 30), st.integers(0, 60))), st.integers(1, 5))
@example([(0, 0), (0, 1), (0, 3), (1, 4), (1, 2)], 1)
def test_the_top_keys_are_each_listed_once(told: list[tuple[int, int]], limit: int) -> None:
    ranks = {key: rank for rank, key in reversed(told)}  # a key has one rank
    highest = Highest(limit)
    for _, key in told:
        highest.add(Found(ranks[key], 0, b"%02d" % key, NODE))
    wanted = sorted((-rank, b"%02d" % key) for key, rank in ranks.items())[:limit]
    assert [(-one.rank, one.key) for one in highest.ranked()] == wanted
