"""Durability by quorum under random histories: nodes are killed, frozen, restarted with old disks, cut off in one
direction or both; messages are lost and late; clocks drift; the operator orders failovers. Whatever happens, every
acknowledged write survives, each key's history is linearizable, and no two nodes answered for it at a time.

``SEED=n HISTORIES=1`` replays one; the seed appears in every message.
"""

import os
from itertools import count
from random import Random

import pytest

from shardkv.cluster.orders import DelSlots, Failover
from shardkv.errors import ReplyError
from shardkv.resp.replies import OK
from tests.sim.conftest import NODE_TIMEOUT, WITHOUT_LIST
from tests.sim.disturbances import KEYS, disturb, faults
from tests.sim.durable_world import DurableWorld
from tests.sim.liveness import expect_service
from tests.sim.mutations import OBVIOUS, SUBTLE, Mutation

STEPS = 20
"""One of each shard."""


def isolate_a_primary(world: DurableWorld, dice: Random) -> None:
    """Cut one primary off until the end of the history."""
    world.partition(["n0"], list(world.hosts)[1:])


def live_through(seed: int, replicas: int = 1, steps: int = STEPS, disturb=disturb) -> DurableWorld:
    """Run a random history, then let the cluster recover."""
    syncs = seed % 2 == 0
    world = DurableWorld(3 * (1 + replicas), seed, syncs=syncs, node_timeout=NODE_TIMEOUT, validity_factor=10)
    world.form_shards(3, replicas)
    dice = Random(f"{seed}/history")
    drift = {name: dice.uniform(-0.01, 0.01) for name in world.hosts}
    values = count(1)

    def load(turns: int, stalls: float) -> None:
        for _ in range(turns):
            world.wait(0.05)
            for name, host in world.hosts.items():
                host.skew += 0.05 * drift[name]
            for key in KEYS:
                for name in world.serving(key):
                    pause, slow = (
                        dice.random() * 2 * NODE_TIMEOUT if dice.random() < stalls else 0.0 for _ in range(2)
                    )
                    world.ask(name, key, next(values) if dice.random() < 0.5 else None, pause, slow)

    for _ in range(steps):
        disturb(world, dice)
        load(dice.randrange(5, 60), stalls=0.002)
    world.heal()
    world.restart(*(name for name in world.hosts if name not in world.up()))
    expect_service(world, KEYS)
    world.until(lambda: world.agreed() and all(world.serving(key) for key in KEYS), 120, "peace after the faults")
    load(20, stalls=0.0)
    world.wait(1)
    return world


@pytest.mark.parametrize("number", range(int(os.environ.get("HISTORIES", "12"))))
def test_no_answered_write_is_lost(seed: int, number: int) -> None:
    world = live_through(seed * 1000 + number if "HISTORIES" not in os.environ else seed + number)
    assert not faults(world), f"seed {world.seed}"
    assert sum(operation.ended < float("inf") for operation in world.operations) > 50


@pytest.mark.long
@pytest.mark.parametrize("replicas", [1, 2])
def test_hundreds_of_histories_lose_nothing(seed: int, replicas: int) -> None:
    answered = 0
    for number in range(300):
        world = live_through(seed * 1000 + 100 + number, replicas)
        assert not faults(world), f"seed {world.seed}"
        answered += sum(operation.ended < float("inf") for operation in world.operations)
    print(f"\n300 histories with {replicas} replica(s) a shard: {answered} requests answered, nothing lost or stale")


def test_an_elected_replica_without_the_last_writes_yields_to_a_node_whose_disk_has_them(seed: int) -> None:
    """All copies that have every answered write are killed, and the owner of the slots is none of them."""
    world = DurableWorld(9, seed, syncs=True, node_timeout=NODE_TIMEOUT, validity_factor=10, **WITHOUT_LIST)
    world.form_shards(3, 2)
    world.partition(["n1", "n2", "n3"], [name for name in world.hosts if name not in ("n1", "n2", "n3")])
    for value in range(1, 21):
        world.wait(0.05)
        world.ask("n0", 0, value)
    world.until(lambda: bool(world.view("n3").me.slots), 10, "n3 is elected")
    world.crash("n0", "n6")
    world.heal()
    world.wait(3)
    world.restart("n0", "n6")
    world.until(lambda: bool(world.serving(0)), 60, "the shard is served")
    answered = {operation.value for operation in world.operations if operation.ended < float("inf")}
    assert len(answered) > 10
    assert answered <= set(world.final(0))


def without_replica(seed):
    """Three shards, of which the first has dropped its replica n3 from the in-sync set."""
    world = DurableWorld(6, seed, syncs=True, node_timeout=NODE_TIMEOUT, validity_factor=10)
    world.form_shards(3, 1)
    world.crash("n3")
    world.until(lambda: world.machine("n0").copies_in_sync == 1, 30, "the replica is dropped")
    return world


def test_a_replica_can_take_over_as_soon_as_its_primary_counts_it(seed):
    world = without_replica(seed)
    world.restart("n3")
    world.until(lambda: world.machine("n0").copies_in_sync == 2, 30, "the replica is counted", 0.001)
    world.crash("n0")
    world.until(lambda: world.serving(0) == ["n3"], 30, "the replica serves")


def test_writes_wait_for_a_while_if_the_only_replica_drops_out_as_it_joins(seed):
    world = without_replica(seed)
    world.reconfigure("n0", min_replicas=1)
    world.restart("n3")
    acks = world.stores["n0"].quorum_acks
    world.until(lambda: acks.order.copies, 30, "the replica is joining", 0.001)
    world.crash("n3")
    world.until(lambda: not acks.order.copies, 5, "it has dropped out", 0.01)
    assert acks.order.gathering
    world.until(lambda: not acks.order.gathering, 3, "the wait ends")


def test_a_replica_outside_the_set_says_why_it_does_not_take_over(seed):
    world = without_replica(seed)
    world.crash("n0")
    world.restart("n3")
    refusal = world.order("n3", Failover(force=True))
    assert isinstance(refusal, ReplyError)
    assert "not in the in-sync set" in refusal.text
    assert "TAKEOVER" in refusal.text
    world.wait(2 * NODE_TIMEOUT)
    assert not world.machine("n3").is_in_sync
    assert sum("unable to failover: my copy is not in the in-sync set" in line for line in world.hosts["n3"].logs) == 1


def test_a_primary_without_slots_does_not_overwrite_a_replica_that_may_have_more(seed: int) -> None:
    """Its replica may be the last to have every acknowledged write."""
    world = DurableWorld(6, seed, syncs=True, node_timeout=NODE_TIMEOUT)
    world.form_shards(3, 1)
    assert world.order("n0", DelSlots(((0, 5460),))) == OK
    world.wait(1)
    world.crash("n0")
    world.partition(["n0"], ["n3"])
    world.restart("n0")
    world.wait(3 * NODE_TIMEOUT)
    assert not world.hosts["n0"].gives_sync(world.now, replaces_data=False)
    world.heal()
    world.until(lambda: world.view("n0").me.primary == world.id("n3"), 10, "the replica takes over")


def go_wrong(mutation: Mutation, seed: int, most: int, **history) -> bool:
    """Whether any of the histories shows a violation with a rule disabled."""
    with pytest.MonkeyPatch.context() as patch:
        mutation(patch)
        for number in range(most):
            try:
                found = faults(live_through(seed * 1000 + number, **history))
            except AssertionError:  # without the rule the cluster may not recover
                continue
            if found:
                return True
    return False


@pytest.mark.parametrize("mutation", OBVIOUS)
@pytest.mark.extended
def test_without_a_rule_writes_are_lost(seed: int, mutation: Mutation) -> None:
    assert not faults(live_through(seed * 1000, steps=4, disturb=isolate_a_primary))
    assert go_wrong(mutation, seed, 10, steps=4, disturb=isolate_a_primary)


@pytest.mark.long
@pytest.mark.parametrize("mutation", SUBTLE)
def test_without_a_rule_that_matters_rarely_clients_are_misled(seed: int, mutation: Mutation) -> None:
    assert go_wrong(mutation, seed, 400)
