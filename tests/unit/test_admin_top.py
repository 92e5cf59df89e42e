"""How ``top`` computes rates from two polls and fits them into any window size."""

import re

import pytest
from hypothesis import given
from hypothesis import strategies as st
from shardkv_cli.address import Address
from shardkv_cli.exits import Failure
from shardkv_cli.survey.view import NodeLine
from shardkv_cli.watch.keys import Found
from shardkv_cli.watch.observing import ClusterSample, Node, Reading, SlowCommand
from shardkv_cli.watch.overview import Overview, overview
from shardkv_cli.watch.top_view import DisplayOptions, lines

SHARDS = 40
SLOTS = 16384 // SHARDS + 1


def sight(at: float, calls: int, *, gone: int = -1) -> ClusterSample:
    """40 shards with a replica each, of which primary number n has had n times as many calls."""
    nodes = []
    for number in range(SHARDS):
        slots = (number * SLOTS, min(16383, number * SLOTS + SLOTS - 1))
        for role, follows in (("master", None), ("slave", f"master{number}")):
            address = Address(f"10.0.{number}.{1 if follows is None else 2}", 7000)
            line = NodeLine(
                f"{role}{number}", address.host, 7000, 17000, (role,), follows, 1, True, () if follows else (slots,)
            )
            info = {
                "total_commands_processed": str(calls * number),
                "used_memory": str(1_000_000 + number),
                "master_repl_offset": "5000",
                "slave_repl_offset": "4000",
                "db0": "keys=10,expires=0",
            }
            slow = (SlowCommand(1_700_000_000 + number, 20_000, (b"SET", b"key\x1b", b"x" * 300)),)
            told = Reading(at, info, {"SET": (calls * number, 10 * calls * number)}, slow)
            nodes.append(Node(address, line, Failure("no way there") if number == gone and follows is None else told))
    return ClusterSample(tuple(nodes), "ok")


def text(seen: Overview, width: int, height: int, wishes: DisplayOptions) -> list[str]:
    """The lines without their colours."""
    return [re.sub(r"\x1b\[[0-9;]*m", "", line) for line in lines(seen, width, height, wishes)]


def test_rates_are_those_between_two_looks() -> None:
    seen = overview(sight(10.0, 100), sight(12.0, 300, gone=3))
    assert len(seen.shards) == SHARDS
    assert [shard.primary.operations for shard in seen.shards][:5] == [0, 100, 200, 0, 400]
    assert seen.shards[3].primary.trouble == "no answer"
    assert seen.shards[1].replicas[0].lag == 1000
    # What replicas have copied is not counted again.
    assert seen.commands[0].calls == pytest.approx(sum(100 * n for n in range(SHARDS) if n != 3))
    assert seen.commands[0].each == pytest.approx(10)
    assert seen.served == 16384


def test_a_window_of_80_columns_has_the_busiest_shards_when_asked() -> None:
    seen = overview(sight(10.0, 100), sight(12.0, 300))
    shown = text(seen, 80, 24, DisplayOptions(order="o"))
    assert shown[0].startswith("cluster ok  40 shards  80 nodes  all slots served")
    assert shown[3].split() == ["primary", "slots", "ops/s", "memory", "keys", "clients", "cpu", "lag", "state"]
    assert shown[4].startswith("10.0.39.1:7000")
    assert any(re.fullmatch(r"\.\.\. and \d+ more", line.strip()) for line in shown)
    assert "slow commands" in [line.strip() for line in shown]


@given(st.integers(20, 200), st.integers(5, 100), st.booleans(), st.sampled_from(["", "a remark " * 20]))
def test_top_fits_into_the_window(width: int, height: int, hot: bool, remark: str) -> None:
    seen = overview(sight(10.0, 100), sight(12.0, 300))
    keys = [Found(255, 0, b"key\n" * 50, Address("10.0.0.1", 7000))] if hot else None
    shown = text(seen, width, height, DisplayOptions("s", keys, remark))
    assert len(shown) <= height
    assert max(map(len, shown)) <= width
    assert "\x1b" not in "".join(shown)


def test_the_observers_own_requests_are_left_out() -> None:
    def look(at: float, polls: int, others: int) -> ClusterSample:
        calls = polls + others
        info = {"total_commands_processed": str(calls)}
        own = {"INFO": polls, "SLOWLOG GET": polls}  # the second is not permitted, and the node does not count it
        reading = Reading(at, info, {"INFO": (calls, 10 * calls)}, polls=own)
        return ClusterSample((Node(Address("10.0.0.1", 7000), None, reading),))

    idle, used = overview(look(1, 2, 0), look(2, 4, 0)), overview(look(1, 2, 0), look(2, 4, 5))
    assert (idle.nodes[0].operations, idle.commands) == (0, ())
    assert (used.nodes[0].operations, used.commands[0].calls, used.commands[0].each) == (5, 5, 10)
