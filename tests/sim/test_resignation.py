"""A primary that is about to stop asks a replica to take over."""

from itertools import count

import pytest
from shardkv_testing.simulation.network import Cluster

from shardkv.cluster.admin.describe import listed_replicas, nodes_text
from shardkv.cluster.orders import AnnounceStop, Resign
from tests.sim.durable_world import DurableWorld


def resign(world: Cluster, name: str) -> float:
    """Seconds until it may stop. Clients write meanwhile."""
    for step in count():
        if step % 10 == 0 and not world.order(name, Resign(step / 100)):
            break
        if world.view(name).me.slots:
            world.write(name)
        world.wait(0.01)
    world.crash(name)
    return step / 100


def test_the_shard_has_a_primary_at_once_and_loses_nothing(shards: Cluster) -> None:
    assert resign(shards, "n0") <= 0.3
    assert sum(bool(shards.view(name).me.slots) for name in ("n3", "n6")) == 1
    shards.wait(1)
    assert not shards.lost()
    shards.check()


@pytest.mark.parametrize(("silent", "other"), [("n3", "n6"), ("n6", "n3")])
def test_a_replica_that_does_not_answer_is_passed_over(shards: Cluster, silent: str, other: str) -> None:
    shards.partition([silent], [name for name in shards.hosts if name != silent])
    assert resign(shards, "n0") <= 1.7  # it also waits for the silent one to hear that it has stepped down
    assert shards.view(other).me.slots
    assert not shards.lost()


def test_it_waits_a_second_at_most_for_an_answer(pairs: Cluster) -> None:
    pairs.partition(["n3"], [name for name in pairs.hosts if name != "n3"])
    assert resign(pairs, "n0") <= 1


def test_it_gives_up_if_the_replica_gets_no_majority(pairs: Cluster) -> None:
    pairs.crash("n1")
    pairs.crash("n2")
    assert resign(pairs, "n0") <= 6
    assert not pairs.view("n3").me.slots


def test_it_stays_until_the_others_know_that_it_has_stepped_down(pairs: Cluster) -> None:
    """A voter that does not know would refuse the successor a lease."""
    pairs.delay = 0.02
    assert pairs.order("n0", Resign()) == 1
    pairs.until(lambda: not pairs.order("n0", Resign(0.1)), 2, "it may stop", every=0.001)
    assert all(pairs.view(name).nodes[pairs.id("n0")].is_replica for name in pairs.hosts)


def test_a_replica_has_nothing_to_wait_for(pairs: Cluster) -> None:
    assert resign(pairs, "n3") == 0


def test_with_quorum_durability_it_stays_until_its_successor_leads(seed: int) -> None:
    world = DurableWorld(6, seed, syncs=True, node_timeout=15.0)
    world.form_shards(3, 1)
    world.wait(2)
    world.delay = 0.005
    assert world.order("n0", Resign()) == 1
    world.until(lambda: not world.order("n0", Resign(0.1)), 1, "it may stop", every=0.001)
    world.crash("n0")
    view = world.view("n3")
    assert view.in_sync[view.me.shard_id].since[1] == view.myself
    world.wait(2)
    assert world.serving(0) == ["n3"]


def test_all_nodes_take_a_stopping_node_without_slots_off_their_maps_until_it_returns(shards: Cluster) -> None:
    def off_the_maps() -> set[frozenset[str]]:
        shards.wait(0.1)
        found = set()
        for name in shards.hosts:
            view, seen = shards.view(name), shards.machine(name).liveness()
            failed = {line.split()[0] for line in nodes_text(view, seen).splitlines() if "fail" in line}
            assert failed.isdisjoint(node.id for _, node in listed_replicas(view, seen))
            assert not any(node.failing for node in view.nodes.values())
            found.add(frozenset(failed))
        return found

    for name in ("n0", "n4", "n5"):
        shards.order(name, AnnounceStop())
    assert off_the_maps() == {frozenset(map(shards.id, ("n4", "n5")))}
    shards.order("n4", AnnounceStop(is_stopping=False))
    shards.crash("n5")
    shards.restart("n5")
    shards.wait(0.5)
    assert off_the_maps() == {frozenset()}


@pytest.mark.parametrize(("stopping", "other"), [("n3", "n6"), ("n6", "n3")])
@pytest.mark.parametrize("seconds_before", [0, 0.1])
def test_a_replica_that_is_about_to_stop_is_passed_over(shards: Cluster, stopping, other, seconds_before) -> None:
    shards.order(stopping, AnnounceStop())
    shards.wait(seconds_before)
    resign(shards, "n0")
    assert shards.view(other).me.slots


def test_it_does_not_wait_if_all_its_replicas_are_about_to_stop(pairs: Cluster) -> None:
    pairs.order("n3", AnnounceStop())
    pairs.wait(0.1)
    assert resign(pairs, "n0") == 0
