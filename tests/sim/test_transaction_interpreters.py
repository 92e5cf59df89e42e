"""The scripts of a coordinator share a few interpreters, and none waits for one forever."""

from collections.abc import Iterator

import pytest

from shardkv.engine.cluster.transactions import interpreter_pool
from tests.sim.transaction_world import TransactionWorld

#: The slots of the keys b and a.
B, A = 3300, 15495
#: Increments its second key as often as its argument says.
SCRIPT = b"local n for i = 1, tonumber(ARGV[1]) do n = redis.call('incr', KEYS[2]) end return n"
FEW = 3


@pytest.fixture
def world(seed: int, monkeypatch: pytest.MonkeyPatch) -> Iterator[TransactionWorld]:
    """Its first shard runs the script without the script lock."""
    monkeypatch.setattr(interpreter_pool, "SOFT_LIMIT", FEW)
    with TransactionWorld(seed) as world:
        world.lag = lambda: 1
        replies: list[object] = []
        world.connect(world.owner(B)).request([[b"EVAL", SCRIPT, b"2", b"b", b"a", b"1"]] * 20, replies.append)
        world.run(10_000, lambda: replies)
        yield world


def begin(world: TransactionWorld, keys: list[str], calls: int) -> list[bytes]:
    """Run the script for each key, from a client of its own. The result gets the replies when they come."""
    replies: list[bytes] = []
    for key in keys:
        words = [b"EVAL", SCRIPT, b"2", b"{b}" + key.encode(), key.encode(), b"%d" % calls]
        world.connect(world.owner(B)).request([words], lambda got: replies.extend(got or [b""]))
    return replies


def interpreters(world: TransactionWorld) -> int:
    return world.owner(B).transactions._scripts._pools[False].size


def test_many_scripts_at_once_take_turns(world: TransactionWorld) -> None:
    replies = begin(world, [f"{{a}}{number}" for number in range(200)], 2)
    world.run(10_000, lambda: len(replies) == 200)
    assert replies == [b":2\r\n"] * 200
    assert interpreters(world) == FEW


def test_scripts_that_wait_for_a_shard_do_not_keep_others_from_running(world: TransactionWorld) -> None:
    stuck = begin(world, [f"{{a}}{number}" for number in range(2 * FEW)], 300)
    world.run(400)
    world.isolate(2, 5000)
    others = begin(world, ["{c}1", "{c}2"], 2)
    world.run(500)
    assert (stuck, others) == ([], [b":2\r\n"] * 2)
    world.run(60_000, lambda: len(stuck) == 2 * FEW)
    assert stuck == [b":300\r\n"] * 2 * FEW
