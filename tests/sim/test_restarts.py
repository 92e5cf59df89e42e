"""After a power cut has shortened the AOFs of a shard, the copy with the most writes wins, whichever role it had."""

from itertools import count

import pytest

from shardkv.cluster.orders import Failover
from tests.sim import mutations
from tests.sim.durable_world import DurableWorld

NODE_TIMEOUT = 4.0
PRIMARY, REPLICA, SIBLING = "n0", "n3", "n6"


class Shard:
    """The first of three shards, and a client that appends to a key."""

    def __init__(self, seed: int, *, quorum: bool, replicas: int = 1) -> None:
        nodes = 3 * (1 + replicas)
        self.world = DurableWorld(nodes, seed, syncs=False, quorum=quorum, node_timeout=NODE_TIMEOUT)
        self.world.form_shards(3, replicas)
        self.values = count(1)

    def write(self, name: str, times: int) -> list[int]:
        """Write at a node, and return what was acknowledged."""
        before = len(self.world.operations)
        for _ in range(times):
            self.world.ask(name, 0, next(self.values))
        self.world.wait(0.3)
        return [each.value for each in self.world.operations[before:] if each.value and each.ended < float("inf")]

    def power_cut(self, **lost: int) -> None:
        """Nodes die, and lose so many of their last writes."""
        self.world.crash(*lost)
        for name, writes in lost.items():
            self.world.cut_aof(name, max(0, len(self.world.stores[name].log) - writes))

    def final(self) -> list[int]:
        """The key's values once the shard serves again, and its copies agree."""
        world = self.world
        world.until(lambda: bool(world.serving(0)), 60, "the shard serves")
        world.until(lambda: world.stores[PRIMARY].log == world.stores[REPLICA].log, 10, "the copies agree")
        return world.final(0)


@pytest.mark.parametrize("quorum", [False, True], ids=["local", "quorum"])
@pytest.mark.parametrize(
    ("lost", "survive"),
    [
        ({PRIMARY: 1}, 10),
        ({PRIMARY: 99}, 10),
        ({PRIMARY: 5, REPLICA: 2}, 8),
        ({PRIMARY: 2, REPLICA: 5}, 8),
        ({PRIMARY: 5, REPLICA: 3, SIBLING: 1}, 9),
    ],
    ids=str,
)
def test_the_longest_copy_wins(seed: int, quorum: bool, lost: dict[str, int], survive: int) -> None:
    shard = Shard(seed, quorum=quorum, replicas=1 + (SIBLING in lost))
    written = shard.write(PRIMARY, 10)
    shard.power_cut(**lost)
    shard.world.restart(*lost)
    assert shard.final() == written[:survive]


def test_a_replica_that_has_left_the_in_sync_set_wins_against_an_empty_primary(seed: int) -> None:
    shard = Shard(seed, quorum=True)
    world, written = shard.world, shard.write(PRIMARY, 10)
    world.cut([REPLICA], [PRIMARY])
    shard.write(PRIMARY, 1)
    mine, replica = world.view(PRIMARY).me.shard_id, world.id(REPLICA)
    world.until(lambda: not world.view("n1").in_sync[mine].names(replica), 10, "the replica leaves the set")
    shard.power_cut(n0=99)
    world.heal()
    world.restart(PRIMARY)
    assert shard.final()[:10] == written


def shorter_aof(seed: int) -> bool:
    shard = Shard(seed, quorum=False)
    written = shard.write(PRIMARY, 10)
    shard.power_cut(n0=3)
    shard.world.restart(PRIMARY)
    return shard.final() == written


def late_replica(seed: int) -> bool:
    shard = Shard(seed, quorum=False)
    written = shard.write(PRIMARY, 10)
    shard.power_cut(n0=3, n3=0)
    shard.world.restart(PRIMARY)
    shard.world.wait(0.75 * NODE_TIMEOUT)
    shard.world.restart(REPLICA)
    return shard.final() == written


def deposed_primary_with_a_longer_log(seed: int) -> bool:
    shard = Shard(seed, quorum=False)
    world = shard.world
    world.partition([PRIMARY], [name for name in world.hosts if name != PRIMARY])
    shard.write(PRIMARY, 20)
    world.order(REPLICA, Failover(force=True))
    world.until(lambda: REPLICA in world.serving(0), 10, "the replica takes over")
    written = shard.write(REPLICA, 3)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(world, "_replicate", lambda *_: None)
        world.heal()
        world.until(lambda: world.view(PRIMARY).me.is_replica, 10, "the former primary follows, and has not synced")
        shard.power_cut(n3=0)
    world.restart(REPLICA)
    return shard.final() == written


@pytest.mark.parametrize(
    ("keeps_the_writes", "mutation"),
    [
        (shorter_aof, mutations.never_step_aside),
        (late_replica, mutations.wait_for_no_replica),
        (deposed_primary_with_a_longer_log, mutations.compare_offsets_only),
    ],
)
def test_each_rule_of_restarts_is_needed(seed, monkeypatch, keeps_the_writes, mutation) -> None:
    assert keeps_the_writes(seed)
    mutation(monkeypatch)
    assert not keeps_the_writes(seed)
