"""All nodes of a cluster get new addresses at once. ``SEED=n MOVES=1`` replays one random scenario."""

import os
from random import Random

import pytest
from shardkv_testing.simulation.network import BUS_PORT, Cluster

from tests.sim.conftest import NODE_TIMEOUT


def seeds(*names: str) -> tuple[tuple[str, int], ...]:
    return tuple((name, BUS_PORT) for name in names)


def pairs_with(seed: int, *names: str, **settings: object) -> Cluster:
    """Three primaries ``n0 n1 n2`` with a replica each, ``n3 n4 n5``, which look for each other by these names."""
    world = Cluster(6, seed, node_timeout=NODE_TIMEOUT, seeds=seeds(*names), **settings)
    world.form_shards(3, 1)
    for name in ("n0", "n1", "n2") * 5:
        assert world.write(name)
    world.wait(1)
    return world


def new_addresses(world: Cluster) -> dict[str, str]:
    return {name: f"10.1.0.{number}" for number, name in enumerate(world.hosts)}


def whole(world: Cluster) -> bool:
    """Whether all agree, and each replica has its own primary's data."""
    followers = [host for host in world.hosts.values() if host.machine is not None and host.machine.view.me.is_replica]
    by_id = {world.id(name): name for name in world.hosts}
    return world.agreed() and all(host.copy_of == by_id[host.following or ""] for host in followers)


def verify(world: Cluster) -> None:
    world.check()
    assert world.lost() == []
    for host in world.hosts.values():
        if host.copy_of is not None:
            assert host.data == world.hosts[host.copy_of].data


@pytest.mark.parametrize("names", [("n0", "n1", "n2", "n3", "n4", "n5"), ("n4",)])
def test_nodes_that_have_all_moved_meet_again(seed: int, names: tuple[str, ...]) -> None:
    world = pairs_with(seed, *names)
    world.crash(*world.hosts)
    world.move(new_addresses(world))
    world.restart(*world.hosts)
    took = world.until(lambda: whole(world), 2 * NODE_TIMEOUT, "the nodes have met again")
    verify(world)
    assert took < 2 * NODE_TIMEOUT
    assert {node.ip for node in world.view("n3").nodes.values()} == set(new_addresses(world).values())


def test_nodes_that_swap_addresses_never_sync_from_the_wrong_primary(seed: int) -> None:
    world = pairs_with(seed, *(f"n{number}" for number in range(6)))
    places = {name: host.ip for name, host in world.hosts.items()}
    names = list(places)
    world.crash(*names)
    world.move(dict(zip(names, [places[name] for name in names[1:] + names[:1]], strict=True)))
    world.restart(*names)
    copied: set[tuple[str, str | None]] = set()
    while not whole(world):
        world.wait(0.01)
        copied |= {(host.name, host.copy_of) for host in world.hosts.values()}
        assert world.now < 1_700_000_300, "it takes for ever"
    verify(world)
    assert copied <= {*((name, None) for name in names), ("n3", "n0"), ("n4", "n1"), ("n5", "n2")}


def test_host_names_lead_to_those_that_no_seed_names(seed: int) -> None:
    """The one seed is gone for good; each node has announced a name."""
    world = pairs_with(seed, "gone")
    for name in world.hosts:
        world.reconfigure(name, announce_hostname=f"{name}.kv")
    world.wait(NODE_TIMEOUT)
    world.crash(*world.hosts)
    world.move(new_addresses(world))
    world.restart(*world.hosts)
    world.until(lambda: whole(world), 2 * NODE_TIMEOUT, "the nodes have met again")
    verify(world)


def test_without_seeds_they_stay_apart(pairs: Cluster) -> None:
    pairs.crash(*pairs.hosts)
    pairs.move(new_addresses(pairs))
    pairs.restart(*pairs.hosts)
    pairs.wait(20 * NODE_TIMEOUT)
    assert {pairs.view(name).state for name in pairs.hosts} == {"fail"}


def test_seeds_that_belong_to_another_cluster_by_now_merge_nothing(seed: int) -> None:
    """Two clusters swap addresses, so each probes the other's nodes."""
    world = Cluster(6, seed, node_timeout=NODE_TIMEOUT, seeds=seeds(*(f"n{number}" for number in range(6))))
    world.meddled = True  # each slot is there twice
    one, two = ["n0", "n1", "n2"], ["n3", "n4", "n5"]
    for names in (one, two):
        world.introduce(names)
    world.until(lambda: world.agreed(one) and world.agreed(two), 20, "two clusters stand")
    places = [host.ip for host in world.hosts.values()]
    world.crash(*one, *two)
    world.move(dict(zip(one + two, places[3:] + places[:3], strict=True)))
    world.restart(*one, *two)
    world.until(lambda: world.agreed(one) and world.agreed(two), 2 * NODE_TIMEOUT, "each has found itself")
    world.wait(10 * NODE_TIMEOUT)
    for names in (one, two):
        assert {frozenset(world.view(name).nodes) for name in names} == {frozenset(map(world.id, names))}
    assert any("Ignoring unknown node" in line for line in world.hosts["n0"].logs)


def move_about(seed: int) -> Cluster:
    """All nodes change address during a partition and restart in random order at random times."""
    dice = Random(f"{seed}/moves")
    names = [f"n{number}" for number in range(6)]
    world = pairs_with(seed, *dice.sample(names, dice.randrange(1, 7)))
    for round_ in range(2):
        dice.shuffle(names)
        world.crash(*names)
        ips = [host.ip for host in world.hosts.values()] + [f"10.{round_ + 1}.0.{number}" for number in range(3)]
        world.move(dict(zip(names, dice.sample(ips, 6), strict=True)))
        if dice.random() < 0.7:
            side = dice.sample(names, dice.randrange(1, 6))
            world.partition(side, [name for name in names if name not in side])
        world.loss = dice.choice([0.0, 0.1, 0.3])
        for name in names:
            world.restart(name)
            world.wait(dice.random() * NODE_TIMEOUT / 5)
        world.wait(dice.random() * 4 * NODE_TIMEOUT)
        world.heal()
        world.until(lambda: whole(world), 30, "the nodes have met again")
        for name in world.up():
            world.write(name)
        world.wait(1)
    return world


@pytest.mark.extended
@pytest.mark.parametrize("number", range(int(os.environ.get("MOVES", "40"))))
def test_in_any_order_and_through_partitions_they_meet_again(seed: int, number: int) -> None:
    verify(move_about(seed * 1000 + number if "MOVES" not in os.environ else seed + number))
