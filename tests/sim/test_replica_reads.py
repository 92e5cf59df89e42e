"""Replica reads are never older than ``cluster-replica-max-lag``, whatever crashes, freezes or is cut off."""

from random import Random

import pytest
from shardkv_testing.simulation.network import Cluster

from tests.sim.conftest import NODE_TIMEOUT
from tests.sim.disturbances import KEYS, disturb
from tests.sim.durable_world import DurableWorld

LAG = 0.5
DRIFT = 0.01


def readers(world: DurableWorld, key: int) -> list[str]:
    """The replicas that would answer for a key."""
    found = []
    for name in world.up():
        host = world.hosts[name]
        view = host.routed
        if host.machine is None or view is None or view.state != "ok" or not view.me.is_replica:
            continue
        owner = view.owner_of(key)
        may = world.now + host.skew < host.machine.serves_until and not world.is_frozen(name)
        if may and owner is not None and owner.id == view.me.primary:
            found.append(name)
    return found


def read_on(seed: int, steps: int = 20) -> tuple[int, list[str]]:
    """A history of faults: how many answers replicas gave, and which of them were too old."""
    world = DurableWorld(9, seed, syncs=True, node_timeout=NODE_TIMEOUT, validity_factor=10, replica_max_lag=LAG)
    world.form_shards(3, 2)
    dice = Random(f"{seed}/history")
    written = told = 0
    wrong = []
    for _ in range(steps):
        disturb(world, dice)
        for _ in range(dice.randrange(5, 60)):
            world.wait(0.05)
            for key in KEYS:
                for name in world.serving(key):
                    written += 1
                    world.ask(name, key, written)
                past = world.now - LAG * (1 + DRIFT)
                due = {one.value for one in world.operations if one.key == key and one.ended < past}
                for name in readers(world, key):
                    told += 1
                    if due - {value for there, value in world.stores[name].log if there == key}:
                        wrong.append(f"{name} at {world.now:.2f}")
    return told, wrong


@pytest.mark.extended
@pytest.mark.parametrize("number", range(4))
def test_no_replica_serves_data_older_than_allowed(seed: int, number: int) -> None:
    told, wrong = read_on(seed * 1000 + number)
    assert not wrong, f"seed {seed * 1000 + number}"
    assert told > 100


def test_replicas_answer_nearly_always_while_all_is_well(pairs: Cluster) -> None:
    """One primary writes, and two are idle."""
    for name in pairs.hosts:
        pairs.reconfigure(name, replica_max_lag=LAG)
    pairs.wait(1)
    for _ in range(100):
        pairs.write("n0")
        pairs.wait(0.03)
        assert all(pairs.now < pairs.machine(name).serves_until for name in ("n3", "n4", "n5"))
    pairs.crash("n0")
    pairs.wait(LAG)
    assert pairs.now >= pairs.machine("n3").serves_until
