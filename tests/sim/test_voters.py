"""Failover by a majority of voters, and changes of the voter list."""

import pytest

from shardkv.cluster.bus.messages import Ping, Pong
from shardkv.cluster.orders import Failover, ForgetNode, ResetNode, SetVoters
from shardkv.cluster.topology.nodes import FAIL, PFAIL
from shardkv.cluster.voters.records import NO_LIST
from shardkv.resp.replies import OK
from tests.sim.conftest import NODE_TIMEOUT
from tests.sim.voter_world import VoterWorld, give_voters, one_shard


def keeps_writing(world, seconds, step=0.001):
    for _ in range(int(seconds / step)):
        assert world.writer() is not None
        world.wait(step)


# ---- failover


def test_without_voters_the_replicas_of_a_lone_primary_elect_nobody(seed):
    world = VoterWorld(3, seed)
    world.form_shards(1, 2)
    world.crash("n0")
    world.wait(5 * NODE_TIMEOUT)
    assert world.writer() is None


@pytest.mark.parametrize("fault", ["crash", "isolate"])
@pytest.mark.parametrize(("replicas", "witnesses"), [(2, 0), (1, 1)])
def test_one_shard_fails_over_in_a_node_timeout(seed, fault, replicas, witnesses):
    world = one_shard(seed, replicas, witnesses)
    getattr(world, fault)("n0")
    took = world.until(lambda: world.writer() not in (None, "n0"), 10, "a replica serves", every=0.01)
    assert took < NODE_TIMEOUT * 1.2
    world.heal()
    world.restart(*{"n0"} - set(world.up()))
    world.until(world.agreed, 10, "the old primary follows")
    assert world.view("n0").me.primary == world.id(world.writer())
    world.check()


def test_two_shards_fail_over_with_three_voters(seed):
    world = VoterWorld(4, seed)
    world.form_shards(2, 1)
    give_voters(world, "n0", "n1", "n2")
    world.crash("n1")
    world.until(lambda: world.writer(16383) == "n3" and world.writer(0) == "n0", 2 * NODE_TIMEOUT, "n3 takes over")


@pytest.mark.parametrize("lost", ["n1", "n2"])
def test_the_primary_serves_on_without_its_replica_or_the_witness(seed, lost):
    world = one_shard(seed, replicas=1, others=1)
    world.crash(lost)
    keeps_writing(world, 3 * NODE_TIMEOUT, step=0.01)


def test_a_primary_without_a_majority_stops_and_resumes_with_the_first_voter_back(seed):
    world = one_shard(seed)
    world.crash("n1", "n2")
    world.wait(NODE_TIMEOUT)
    assert world.writer() is None
    world.restart("n1")
    world.until(lambda: world.writer() == "n0", 1.5, "n0 serves again")


def test_siblings_that_both_stand_at_once_lose_no_time(seed):
    world = one_shard(seed)
    world.crash("n0")
    world.wait(NODE_TIMEOUT - 0.2)
    for name in ("n1", "n2"):  # each has more than the other one knows of
        world.hosts[name].data.append(1)
    world.drop((Ping, Pong))
    world.wait(0.15)
    for name in ("n1", "n2"):
        world.machine(name)._core.view = world.view(name).flag(world.id("n0"), on=FAIL, off=PFAIL)
    world.wait(0.06)
    for name in ("n1", "n2"):
        world._report_progress(world.hosts[name])
    world.heal()
    world.until(lambda: world.writer() is not None, 0.3, "one of them serves", every=0.01)


def test_a_planned_failover_never_finds_the_cluster_down(seed):
    world = one_shard(seed)
    for successor in ("n1", "n2", "n0"):
        assert world.order(successor, Failover()) == OK
        for _ in range(3000):
            world.wait(0.001)
            assert all(world.view(name).state == "ok" for name in world.hosts)
        assert world.writer() == successor


def test_all_nodes_restart_and_serve_without_waiting_for_leases(seed):
    world = one_shard(seed, node_timeout=15.0)
    world.crash(*world.hosts)
    world.restart(*world.hosts)
    world.until(lambda: world.writer() == "n0", 3, "n0 serves")


def test_takeover_leaves_out_a_lost_majority(seed):
    world = one_shard(seed)
    world.crash("n0", "n1")
    world.wait(3 * NODE_TIMEOUT)
    assert world.order("n2", Failover(takeover=True)) == OK
    assert world.view("n2").voter_list.ids == (world.id("n2"),)
    keeps_writing(world, 3 * NODE_TIMEOUT, step=0.01)
    world.restart("n0")
    world.until(lambda: world.view("n0").me.primary == world.id("n2"), 10, "n0 follows")
    assert world.view("n0").voter_list == world.view("n2").voter_list


def test_a_primary_that_has_lost_its_voters_for_good_is_forced_to_go_on(seed):
    world = one_shard(seed)
    world.crash("n1", "n2")
    world.wait(3 * NODE_TIMEOUT)
    assert "use FORCE" in world.order("n0", SetVoters((world.id("n0"),))).text
    assert world.order("n0", SetVoters((world.id("n0"),), force=True)) == OK
    assert world.writer() == "n0"


# ---- changes


def test_voters_are_given_and_exchanged_quickly_and_without_a_pause(seed):
    world = VoterWorld(5, seed, node_timeout=15.0)
    world.form_shards(1, 4)
    for names in (("n0", "n1", "n2"), ("n2", "n3", "n4")):
        ids = tuple(sorted(map(world.id, names)))
        assert world.order("n1", SetVoters(ids)) == OK
        keeps_writing(world, 1)
        assert {world.view(name).voter_list.ids for name in world.hosts} == {ids}
    world.check()


def test_a_dead_voter_is_replaced_and_only_then_forgotten(seed):
    world = one_shard(seed, replicas=3)
    world.crash("n2")
    world.wait(2 * NODE_TIMEOUT)
    assert "Can't forget a voter" in world.order("n0", ForgetNode(world.id("n2"))).text
    give_voters(world, "n0", "n1", "n3")
    assert world.order("n0", ForgetNode(world.id("n2"))) == OK
    world.crash("n0")
    world.until(lambda: world.writer() is not None, 2 * NODE_TIMEOUT, "a replica serves")


def test_voters_that_would_stop_the_cluster_are_refused(seed):
    world = one_shard(seed, replicas=3)
    world.crash("n2", "n3")
    world.wait(2 * NODE_TIMEOUT)
    before = world.view("n0").voter_list
    for ids, reason in (
        (("0" * 40,), "Unknown node"),
        (map(world.id, ("n0", "n1", "n3")), "cannot become a voter"),
        (map(world.id, ("n0", "n2")), "the cluster would stop"),
    ):
        assert reason in world.order("n0", SetVoters(tuple(ids))).text
    world.wait(1)
    assert world.view("n0").voter_list == before


def test_a_reset_node_has_no_voters_and_a_new_one_learns_them(seed):
    world = one_shard(seed, others=1)
    assert world.order("n3", ResetNode(hard=True, empty=True)) == OK
    assert world.view("n3").voter_list == NO_LIST
    world.meet("n3", "n0")
    world.until(lambda: world.view("n3").voter_list == world.view("n0").voter_list, 5, "it learns the voters")
