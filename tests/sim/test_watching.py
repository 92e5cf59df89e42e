"""With voters, a node pings only a few others, and still learns of all."""

import pytest

from shardkv.cluster.orders import Failover, SendPublish
from tests.sim.conftest import NODE_TIMEOUT
from tests.sim.outages import faults
from tests.sim.outages.world import OutageWorld
from tests.sim.voter_world import give_voters


def messages_per_second(world):
    """Return what a voter sends, and the mean of the other nodes."""

    def counts():
        return [sum(world.machine(name).messages_sent().values()) for name in world.hosts]

    world.keys.clear()
    world.wait(2 * NODE_TIMEOUT)
    before = counts()
    world.wait(4)
    sent = [(after - earlier) / 4 for earlier, after in zip(before, counts(), strict=True)]
    return sent[0], sum(sent[3:]) / len(sent[3:])


@pytest.mark.extended
@pytest.mark.parametrize("quorum", [False, True])
def test_only_the_messages_of_voters_grow_with_the_cluster(seed, quorum):
    small, large = (messages_per_second(OutageWorld(seed, quorum=quorum, shards=shards)) for shards in (4, 8))
    assert large[0] < 2.2 * small[0]
    assert large[1] < 1.25 * small[1]


@pytest.fixture
def world(seed):
    """n3 is the primary of n7 and n11. None of them is a voter, and n4 belongs to another shard."""
    made = OutageWorld(seed, quorum=False, shards=4)
    made.keys.clear()
    made.wait(NODE_TIMEOUT)
    return made


def test_a_node_that_has_missed_a_failover_learns_of_it_from_a_voter(world):
    world.cut(["n3", "n7", "n11"], ["n4"])
    world.order("n7", Failover())
    world.wait(0.3)
    world.heal()
    assert not world.agreed()
    world.until(world.agreed, 2 * NODE_TIMEOUT, "n4 knows the new primary")


def test_all_nodes_learn_that_a_node_has_failed_and_has_returned(world):
    others = [name for name in world.hosts if name != "n7"]
    world.partition(["n7"], others)
    world.until(lambda: all(world.failed("n7", name) for name in others), 2 * NODE_TIMEOUT, "it has failed")
    world.wait(3 * NODE_TIMEOUT)
    world.heal()
    world.until(world.agreed, 3 * NODE_TIMEOUT, "it is back")


def test_a_publisher_replaces_its_dead_links(world):
    world.dead_links.update(world.hosts["n7"].links.values())

    def arrives():
        world.order("n7", SendPublish(b"news", b"text", sharded=False))
        return world.hosts["n4"].delivered

    world.until(arrives, 2 * NODE_TIMEOUT, "a message arrives")


def test_no_node_counts_as_failed_when_a_partition_of_all_hosts_ends(world):
    world.wait(faults.split_network(world, "n0") + 3 * NODE_TIMEOUT)
    assert [line for host in world.hosts.values() for line in host.logs if "as failing" in line] == []


@pytest.mark.parametrize("name", ["n0", "n7"])
def test_all_nodes_learn_a_new_port_of_a_node_that_does_not_ping_them(world, name):
    def is_known():
        return all(world.view(other).nodes[world.id(name)].tls_port == 7443 for other in world.hosts)

    world.reconfigure(name, announce_tls_port=7443)
    world.until(is_known, 5 * NODE_TIMEOUT, "all know the port")


def publish_everywhere(world):
    """Return how many of the messages arrive."""
    for name in world.hosts:
        world.order(name, SendPublish(b"news", b"text", sharded=False))
    world.wait(0.5)
    return sum(len(host.delivered) for host in world.hosts.values())


def test_idle_links_survive_a_firewall(world):
    world.firewall_seconds = 2 * NODE_TIMEOUT
    world.wait(4 * NODE_TIMEOUT)
    assert publish_everywhere(world) == 12 * 11


def test_dead_links_are_replaced_although_nothing_is_sent_on_them(world):
    world.firewall_seconds = 0.75 * NODE_TIMEOUT
    world.until(lambda: world.dead_links, 2 * NODE_TIMEOUT, "the firewall forgets links")
    world.firewall_seconds = float("inf")
    world.wait(4 * NODE_TIMEOUT)
    assert publish_everywhere(world) == 12 * 11


def test_an_idle_shard_exchanges_only_the_pings_between_its_primary_and_each_replica(seed):
    world, sent = OutageWorld(seed, quorum=True, shards=2), set()
    world.keys.clear()
    world.wait(3 * NODE_TIMEOUT)
    world.drops = lambda sender, receiver, message: sent.add((sender, receiver, type(message).__name__))
    world.wait(NODE_TIMEOUT)
    assert {kind for *ends, kind in sent if ends == ["n1", "n3"]} == {"Ping", "Pong"}
    assert not [kind for *ends, kind in sent if ends == ["n3", "n5"]]


def test_a_voter_learns_a_new_port_of_a_primary_that_only_asks_for_leases(strangers):
    strangers.form()
    give_voters(strangers, "n0")
    strangers.wait(3 * NODE_TIMEOUT)
    strangers.reconfigure("n1", announce_port=7443)
    strangers.until(lambda: strangers.view("n0").nodes[strangers.id("n1")].port == 7443, NODE_TIMEOUT, "n0 knows it")
