"""One shard on three hosts, of which ``n2`` is slow: who is in the in-sync set, and how long clients wait."""

from dataclasses import replace
from math import inf

import pytest

from shardkv.cluster.bus.messages import SyncRequest
from shardkv.cluster.events import Reconfigured
from shardkv.cluster.orders import Failover, Resign
from shardkv.cluster.phases import Phase
from shardkv.resp.replies import OK
from tests.sim.conftest import NODE_TIMEOUT
from tests.sim.disturbances import KEYS
from tests.sim.durable_world import STEP
from tests.sim.liveness import expect_service
from tests.sim.three_hosts import VALUES, members, nothing_is_lost, three_hosts, until_in_sync

FAR = 0.1


def hosts(seed, **settings):
    world = three_hosts(seed, **{"min_replicas": 1} | settings)
    world.jitter = 0.0
    return world


def write_for(world, seconds, name="n0"):
    """Write steadily, and return the longest wait for a reply."""
    first = len(world.operations)
    for _ in range(round(seconds / 0.01)):
        world.ask(name, 0, next(VALUES))
        world.wait(0.01)
    assert len(world.operations) > first
    return max(min(each.ended, world.now) - each.began for each in world.operations[first:])


def with_a_standby(seed, **settings):
    world = hosts(seed, **settings)
    world.stores["n2"].distance = FAR
    write_for(world, 1)
    assert members(world) == {"n0", "n1"}
    return world


def sets_seen(world, seconds):
    seen = []
    for _ in range(round(seconds / 0.01)):
        write_for(world, 0.01)
        seen += [members(world)] * (members(world) not in seen[-1:])
    return seen


@pytest.mark.parametrize("distance", [0.0, 0.3])
def test_replicas_at_equal_distances_stay_in_the_set(seed, distance):
    world = hosts(seed)
    world.stores["n1"].distance = world.stores["n2"].distance = distance
    assert sets_seen(world, 3) == [{"n0", "n1", "n2"}]


def test_a_far_replica_leaves_the_set_and_is_healthy(seed):
    world = with_a_standby(seed)
    assert write_for(world, 3) < 2 * STEP
    assert world.machine("n2").is_standby
    assert world.machine("n2").standing == (Phase.FOLLOWING, "")
    world.cut(["n0"], ["n2"])
    write_for(world, 1.1 * NODE_TIMEOUT)
    assert not world.machine("n2").is_standby


def test_a_read_waits_only_for_its_own_key(seed):
    world = hosts(seed)
    world.stores["n1"].distance = world.stores["n2"].distance = 0.3
    world.ask("n0", KEYS[0], next(VALUES))
    world.ask("n0", KEYS[0])
    world.ask("n0", KEYS[1])
    world.wait(0.1)
    assert [each.ended < inf for each in world.operations[-3:]] == [False, False, True]


def test_each_departure_makes_the_return_take_longer(seed):
    world, absences = hosts(seed), []
    for _ in range(3):
        world.freeze("n2", 0.2)
        write_for(world, 0.2)
        assert members(world) == {"n0", "n1"}
        began = world.now
        while "n2" not in members(world):
            write_for(world, 0.05)
        absences.append(round(world.now - began))
    assert absences == [1, 2, 4]


@pytest.mark.parametrize("lose", [lambda world: world.crash("n1"), lambda world: world.freeze("n1", 5)])
def test_the_standby_is_admitted_before_the_near_replica_is_dropped(seed, lose):
    world = with_a_standby(seed)
    lose(world)
    first = len(world.operations)
    assert sets_seen(world, 1) == [{"n0", "n1"}, {"n0", "n2"}]
    assert len(world.operations) - first == 100
    assert max(each.ended - each.began for each in world.operations[first : first + 50]) < 0.3
    nothing_is_lost(world)


def test_the_standby_is_admitted_before_the_near_replica_stops(seed):
    world = with_a_standby(seed)
    began = world.now
    while world.order("n1", Resign(world.now - began)):
        write_for(world, 0.1)
    assert world.now - began < 0.5
    assert members(world) == {"n0", "n2"}


def test_the_standby_is_admitted_before_a_planned_failover_to_it(seed):
    world = with_a_standby(seed)
    assert world.order("n2", Failover()) == OK
    world.until(lambda: world.serving(0) == ["n2"], 1, "it takes over", 0.01)
    assert not any("unable to failover" in line for line in world.hosts["n2"].logs)
    nothing_is_lost(world)


def test_the_standby_does_not_delay_the_election_of_the_member(seed):
    for far, near in (("n1", "n2"), ("n2", "n1")):  # one of them has the smaller id
        world = hosts(seed)
        world.stores[far].distance = FAR
        write_for(world, 0.5)
        world.wait(2 * FAR)
        assert members(world) == {"n0", near}
        world.crash("n0")
        expect_service(world)
        assert not any("Start of election delayed" in line for line in world.hosts[near].logs)
        nothing_is_lost(world)


def test_the_shard_waits_when_both_hosts_of_the_set_fail(seed):
    world = with_a_standby(seed)
    world.crash("n0", "n1")
    world.restart("n1")
    world.wait(10 * NODE_TIMEOUT)
    assert not world.serving(0)
    nothing_is_lost(world)


def test_min_replicas_keeps_a_slow_replica_in_the_set(seed):
    world = hosts(seed, min_replicas=2)
    world.stores["n2"].distance = FAR
    assert sets_seen(world, 1) == [{"n0", "n1", "n2"}]


def test_the_only_replica_that_may_be_elected_stays_in_the_set(seed):
    world = hosts(seed)
    world._handle(world.hosts["n1"], Reconfigured(replace(world.hosts["n1"].settings, no_failover=True)))
    world.wait(NODE_TIMEOUT)
    world.stores["n2"].distance = FAR
    assert sets_seen(world, 1) == [{"n0", "n1", "n2"}]


def test_a_distant_replica_joins_under_steady_writes(seed):
    world = hosts(seed, replicas=1, min_replicas=0)
    world.stores["n1"].distance = 0.4
    world.crash("n1")
    until_in_sync(world, 1)
    world.restart("n1")
    assert sets_seen(world, 5) == [{"n0"}, {"n0", "n1"}]


def test_a_new_primary_keeps_the_replies_that_wait_for_its_first_agreement(seed):
    world = hosts(seed, min_replicas=0)
    world.drops = lambda sender, receiver, message: isinstance(message, SyncRequest) and message.term > 0
    assert world.order("n1", Failover()) == OK
    world.until(lambda: world.serving(0) == ["n1"], 1, "it takes over", 0.01)
    world.wait(0.1)
    world.ask("n1", 0, next(VALUES))
    world.wait(0.01)
    [waiting] = world.operations
    world.until(lambda: not world.serving(0), 2, "it refuses further requests", 0.01)
    assert waiting.ended == inf
    world.heal()
    world.until(lambda: waiting.ended < inf, 2 * NODE_TIMEOUT, "the reply is sent")


def test_a_node_that_alone_has_lost_the_primary_says_so(seed):
    world = hosts(seed)
    world.partition(["n0"], ["n1"])
    world.wait(4 * NODE_TIMEOUT)
    assert world.machine("n1").standing.reason.startswith("it cannot reach the primary")
    assert world.machine("n1").has_lost_alone(world.id("n0"))
    assert not world.machine("n2").standing.reason
    world.heal()
    world.until(lambda: not world.machine("n1").standing.reason, 10, "it is ready again")
