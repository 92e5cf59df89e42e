"""Nodes that were given no durability agree on quorum, and give it up only for a node that cannot take part."""

from dataclasses import replace

import pytest

from shardkv.cluster.quorum import agreement
from shardkv.cluster.quorum.agreement import Cause
from shardkv.cluster.quorum.wishes import Wish
from tests.sim.conftest import NODE_TIMEOUT
from tests.sim.durable_world import DurableWorld
from tests.sim.liveness import Stuck, expect_service
from tests.sim.rule_checks import disable, expect
from tests.sim.three_hosts import NODES, nothing_is_lost, until_in_sync, write
from tests.sim.voter_world import Violation, give_voters


class DerivingWorld(DurableWorld):
    def causes(self):
        reasons = (self.machine(name).why_no_quorum for name in self.up())
        return {reason and reason.cause for reason in reasons}


def formed(seed, wish=Wish.QUORUM):
    world = DerivingWorld(3, seed, syncs=True, derives=True, node_timeout=NODE_TIMEOUT, wish=wish)
    assert world.causes() == {Cause.NO_VOTERS}
    world.form_shards(1, 2)
    give_voters(world, *NODES)
    world.wait(1)
    return world


def test_a_cluster_gets_quorum_with_its_voters_and_loses_no_write_in_a_partition(seed):
    world = formed(seed)
    until_in_sync(world, 3)
    world.partition(["n0"], ["n1", "n2"])
    for _ in range(40):
        write(world)
    nothing_is_lost(world)


def test_caches_take_part_only_beside_another_node(seed):
    world = formed(seed, Wish.EITHER)
    assert world.causes() == {Cause.CACHES}
    world.reconfigure("n2", wish=Wish.QUORUM)
    until_in_sync(world, 3)


@pytest.mark.parametrize("wish", [Wish.LOCAL, Wish.UNSPOKEN])
def test_a_node_that_cannot_take_part_counts_also_while_it_is_down(seed, wish):
    world = formed(seed)
    world.reconfigure("n2", wish=wish)
    world.wait(0.5)
    world.crash("n2")
    world.wait(3 * NODE_TIMEOUT)
    assert world.causes() == {Cause.REFUSED}
    world.crash("n1")
    world.restart("n1")
    world.wait(NODE_TIMEOUT)
    assert world.causes() == {Cause.REFUSED, Cause.WAITING}
    world.hosts["n2"].settings = replace(world.hosts["n2"].settings, wish=Wish.QUORUM)
    world.restart("n2")
    until_in_sync(world, 3)


def replicas_without_quorum_take_over(seed):
    world = formed(seed)
    for name in "n1", "n2":
        world.reconfigure(name, wish=Wish.LOCAL)
    world.wait(NODE_TIMEOUT)
    world.crash("n0")
    expect_service(world)
    expect(not any(world.hosts[name].settings.quorum for name in NODES), "a node has quorum beside one without")


def a_primary_restarts_with_less_while_its_replicas_are_away(seed):
    world = formed(seed)
    until_in_sync(world, 3)
    write(world, 5)
    world.crash("n0")
    world.cut_aof("n0", 1)
    world.partition(["n0"], ["n1", "n2"])
    world.restart("n0")
    world.wait(0.5)
    expect(world.hosts["n0"].settings.quorum, "the primary has given up quorum, although no node has refused it")
    nothing_is_lost(world)


def a_node_joins_while_another_is_down(seed):
    world = formed(seed)
    until_in_sync(world, 3)
    world.crash("n1")
    world.hosts["n1"].disk = world.hosts["n1"].disk.but(in_sync={})
    world.crash("n2")
    world.restart("n1")
    world.wait(0.1)
    expect(world.causes() == {None}, "a node without records has not taken quorum over from its peers")


STORIES = {
    replicas_without_quorum_take_over: lambda patch: patch.setattr(agreement, "_REFUSALS", {}),
    a_primary_restarts_with_less_while_its_replicas_are_away: disable(agreement, "had_quorum", False),
}


@pytest.mark.parametrize("story", [*STORIES, a_node_joins_while_another_is_down])
def test_each_story_ends_well(story, seed):
    story(seed)


@pytest.mark.parametrize("story", STORIES)
def test_each_story_fails_without_its_rule(story, seed, monkeypatch):
    STORIES[story](monkeypatch)
    with pytest.raises((Violation, Stuck)):
        story(seed)
