"""A request that outlasts its primary's lease is acknowledged only if that node is still the primary afterwards.

The time passes while the engine propagates the write, where no command notices it. So only the check before the
replies can keep that promise, and only if the engine has learned of the lease in time.
"""

import pytest

from shardkv.extensions import PURE
from shardkv.keyspace.slots import key_slot
from tests.sim.elected_world import NODE_TIMEOUT, ElectedWorld, Member

#: The keys ``b`` and ``a`` belong to the first and the last shard.
SLOT = key_slot(b"b")
SCRIPT = "return(redis.call('SET',KEYS[1],'slow'))"
#: Seconds after the end of the lease: before any node suspects the primary, and after its replica has taken over.
BRIEF, LONG = 0.005, 5 * NODE_TIMEOUT
WAYS = {
    "plain": ["SET b slow"],
    "through the gates": ["CLIENT NO-TOUCH ON", "SET b slow"],
    "compiled": ["SET b slow"],
    "in MULTI": ["MULTI", "SET b slow", "EXEC"],
    "in a script": [f"EVAL {SCRIPT} 1 b"],
    "across shards": ["MSET b slow a other"],
    "in a script across shards": [f"EVAL {SCRIPT} 2 b a"],
}


class WithoutQuorum(ElectedWorld):
    has_quorum = False


def slow_down(world: ElectedWorld, primary: Member, seconds: float) -> None:
    """Let the next write of the value ``slow`` end so long after the lease."""
    left = [seconds]

    def sink(database: object, words: list[bytes]) -> None:
        if left and words[0].upper() in (b"SET", b"MSET") and b"slow" in words:
            world.stand_still(primary, primary.host.machine.serves_until - world.cluster.now + left.pop())

    primary.engine.replication.propagation.sinks.append(sink)


def write_slowly(kind: type[ElectedWorld], way: str, seed: int, *, is_replaced: bool) -> bytes | None:
    """The reply to the write, or None if its client was disconnected."""
    with kind(seed, fast_paths=way == "compiled" and not PURE) as world:
        primary = world.owner(SLOT)
        client, (*before, request) = world.connect(primary), WAYS[way]
        assert not before or world.ask(client, *before)
        slow_down(world, primary, LONG if is_replaced else BRIEF)
        replies = world.ask(client, request)
        world.settle()
        assert (world.owner(SLOT) is not primary) == is_replaced
        return replies and replies[0]


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("kind", [WithoutQuorum, ElectedWorld])
def test_a_primary_that_is_replaced_meanwhile_does_not_acknowledge_the_write(kind, way, seed) -> None:
    assert write_slowly(kind, way, seed, is_replaced=True) is None


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("kind", [WithoutQuorum, ElectedWorld])
def test_a_primary_that_renews_its_lease_acknowledges_the_write(kind, way, seed) -> None:
    assert write_slowly(kind, way, seed, is_replaced=False).endswith(b"+OK\r\n")


def test_the_engine_has_each_new_lease_before_the_next_report_of_progress(seed) -> None:
    """After a stall the engine waits for the machine's next lease. A slow request may come as soon as there is one."""
    with WithoutQuorum(seed) as world:
        primary = world.owner(SLOT)
        client = world.connect(primary)
        world.cluster.resting.add(primary.host.name)
        slow_down(world, primary, BRIEF)
        assert world.ask(client, "SET b slow") == [b"+OK\r\n"]
        slow_down(world, primary, LONG)
        assert world.ask(client, "SET b slow") is None


def test_a_node_does_not_spin_in_the_last_millisecond_of_its_lease(seed) -> None:
    """The engine counts whole milliseconds, so for it that lease is over already."""
    with WithoutQuorum(seed) as world:
        primary = world.owner(SLOT)
        world.cluster.freeze(primary.host.name, LONG)
        world.cluster.wait(primary.host.machine.serves_until - world.cluster.now - 0.0005)
        world.now = primary.engine.time.lease + 1
        planned = len(world._events)
        primary.bridge.before_replies()
        assert (primary.engine.time.lease, len(world._events)) == (world.now, planned)
