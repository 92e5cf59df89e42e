"""With a voter list, only the voters accept leaders and record in-sync sets (``voters/acceptors.py``)."""

import pytest

from shardkv.cluster.bus.messages import SyncRequest
from shardkv.cluster.liveness.failure_detection import mark_failed
from shardkv.cluster.orders import ForgetNode, SetVoters
from shardkv.cluster.voters.records import ALL_NODES, SWITCHING, VOTERS
from shardkv.resp.replies import OK
from tests.sim.conftest import NODE_TIMEOUT
from tests.sim.durable_world import DurableWorld
from tests.sim.voter_world import give_voters


class World(DurableWorld):
    """n0 is the primary of n1 and n2."""

    def __init__(self, seed, count, voters):
        super().__init__(count, seed, syncs=True, node_timeout=NODE_TIMEOUT)
        self.jitter = 0
        self.form_shards(1, 2)
        give_voters(self, *voters.split())
        self.until(lambda: self.machine("n0").copies_in_sync == 3, 10, "all copies are in sync")

    def acknowledges(self, name="n0"):
        count = len(self.operations)
        self.ask(name, 0, count)
        self.wait(0.2)
        return len(self.operations) > count and self.operations[-1].ended <= self.now

    def kinds(self):
        return {self.view(name).voter_list.acceptors for name in self.up()}

    def stored_set(self, name):
        return self.hosts[name].disk.in_sync[self.id("n0")]


def test_most_voters_are_enough_without_most_nodes(seed):
    world = World(seed, 7, "n1 n3 n4")
    world.crash("n2", "n4", "n5", "n6")
    world.until(world.acknowledges, NODE_TIMEOUT, "the set has changed")
    world.crash("n0")
    world.until(lambda: world.acknowledges("n1"), 2 * NODE_TIMEOUT, "the replica leads")


def test_other_nodes_learn_of_a_set_without_being_waited_for(seed):
    world = World(seed, 7, "n0 n1 n2")
    for name in ("n3", "n4", "n5", "n6"):
        world.hosts[name].disk_seconds = 3
    world.crash("n2")
    assert world.acknowledges()
    assert world.view("n6").in_sync == world.view("n0").in_sync
    assert not world.hosts["n6"].disk_waited


def test_a_new_voter_counts_only_when_it_has_stored_the_records(seed):
    world = World(seed, 5, "n3")
    world.drops = lambda _, receiver, message: receiver in ("n1", "n4") and isinstance(message, SyncRequest)
    world.crash("n2")
    assert world.acknowledges()
    world.hosts["n4"].disk_seconds = 1.5 * NODE_TIMEOUT
    assert world.order("n1", SetVoters((world.id("n4"),))) == OK
    world.until(lambda: world.id("n4") in world.view("n1").voter_list.ids, 15, "n4 is a voter", 0.01)
    assert world.stored_set("n4") == world.stored_set("n0")


def test_a_change_is_given_up_if_the_new_voter_stores_nothing(seed):
    world = World(seed, 4, "n0 n1")
    world.hosts["n3"].disk_is_full = True
    assert world.order("n0", SetVoters(tuple(map(world.id, ("n0", "n1", "n3"))))) == OK
    world.until(lambda: any("Giving up" in line for line in world.hosts["n0"].logs), 10, "the change ends")
    world.hosts["n3"].disk_is_full = False
    world.wait(NODE_TIMEOUT)
    assert len(world.view("n3").voter_list.ids) == 2
    assert world.acknowledges()


def test_two_voters_go_on_if_the_replacement_of_the_third_fails(seed):
    world = World(seed, 4, "n0 n1 n2")
    world.crash("n2")
    world.wait(2 * NODE_TIMEOUT)
    assert world.order("n0", SetVoters(tuple(map(world.id, ("n0", "n1", "n3"))))) == OK
    world.until(lambda: world.id("n3") in world.view("n0").voter_list.ids, 10, "n3 is a voter", 0.001)
    world.crash("n3")
    assert all(world.acknowledges() for _ in range(20))


def test_a_primary_says_in_time_that_the_voters_record_no_set(seed):
    world = World(seed, 5, "n0 n3 n4")
    world.wait(1)
    for name in ("n3", "n4"):
        world.hosts[name].disk_is_full = True
    world.freeze("n2", 100)
    assert not world.acknowledges()
    world.until(lambda: world.machine("n0").standing.reason, 1.8 * NODE_TIMEOUT, "it is not ready")
    assert world.stores["n0"].quorum_acks.order.refuses_all
    assert world.cut_off == 1
    world.hosts["n3"].disk_is_full = False
    world.until(world.acknowledges, NODE_TIMEOUT, "it serves again")


@pytest.mark.parametrize("down", [(), ("n4",)])
def test_a_stored_list_without_acceptors_is_switched_to_the_voters_under_writes(seed, down):
    world = World(seed, 5, "n0 n1 n2")
    world.crash(*world.hosts)
    for name, host in world.hosts.items():
        host.disk = host.disk.but(voter_list=host.disk.voter_list._replace(acceptors=ALL_NODES))
        if name not in down:
            world.restart(name)
    assert world.kinds() == {ALL_NODES}
    world.until(lambda: any(map(world.acknowledges, ("n0", "n1", "n2"))), 3 * NODE_TIMEOUT, "the shard serves")
    primary = next(name for name in world.up() if world.view(name).me.slots)
    assert all(world.acknowledges(primary) for _ in range(90))
    assert world.kinds() == {VOTERS}


@pytest.mark.parametrize("lost", ["n3 n4", "n2 n3 n4"])
def test_forced_voters_count_alone_once_most_nodes_have_told_their_records(seed, lost):
    world = World(seed, 5, "n0 n3 n4")
    world.crash(*lost.split())
    world.wait(2 * NODE_TIMEOUT)
    assert world.order("n0", SetVoters((world.id("n0"),), force=True)) == OK
    world.wait(NODE_TIMEOUT)
    assert (world.kinds(), world.acknowledges()) == ({SWITCHING}, "n2" not in lost)
    for name in ("n3", "n4"):
        assert world.order("n0", ForgetNode(world.id(name))) == OK
    world.until(lambda: world.kinds() == {VOTERS}, 15, "the voters count alone")
    assert world.acknowledges()


def test_the_forced_voters_of_a_new_cluster_count_alone_at_once(strangers):
    strangers.join([])
    strangers.wait(NODE_TIMEOUT)
    assert strangers.order("n0", SetVoters(tuple(map(strangers.id, strangers.hosts)), force=True)) == OK
    assert strangers.view("n0").voter_list.acceptors == VOTERS


def test_a_forgotten_replica_that_starts_again_stays_out_of_the_set(seed):
    world = World(seed, 3, "n0 n1")
    world.crash("n2")
    assert world.order("n0", ForgetNode(world.id("n2"))) == OK
    world.wait(NODE_TIMEOUT)
    world.restart("n2")
    world.wait(2 * NODE_TIMEOUT)
    assert (world.stores["n2"].linked, world.machine("n0").copies_in_sync) == ("n0", 2)


def test_a_primary_that_cannot_store_its_demotion_refuses_instead_of_holding_replies(seed):
    world = World(seed, 3, "n0 n1 n2")
    world.hosts["n0"].disk_is_full = True
    acks = world.stores["n0"].quorum_acks
    world.until(lambda: acks.order.refuses_all, 2 * NODE_TIMEOUT, "it refuses")
    assert not acks.holds
    world.hosts["n0"].disk_is_full = False
    world.until(lambda: world.stores["n0"].linked and not acks.order.refusal, 2 * NODE_TIMEOUT, "it is a replica")


def test_the_only_voter_stays_until_another_has_joined_even_if_it_is_marked_as_failed(seed):
    world = World(seed, 3, "n0")
    assert world.order("n1", SetVoters((world.id("n2"),))) == OK
    core = world.machine("n1")._core
    mark_failed(core, core.peers[world.id("n0")])
    world.until(lambda: world.view("n0").voter_list.ids == (world.id("n2"),), 10, "the vote has moved")
