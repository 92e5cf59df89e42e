"""A cluster that is short of CPU connects and recovers slowly, and does not add to its own load."""

from random import Random

import pytest

from shardkv.cluster.effects import Connect, Disconnect
from shardkv.cluster.events import LinkAccepted, LinkUp, Tick
from shardkv.cluster.machine import ClusterMachine
from shardkv.cluster.nodes import MASTER, MYSELF, Node
from shardkv.cluster.settings import Settings
from shardkv.cluster.view import ClusterView
from shardkv.cluster.voters.records import VoterList
from tests.sim.conftest import NODE_TIMEOUT
from tests.sim.outages import faults
from tests.sim.outages.world import OutageWorld

IDS = [f"{number:040x}" for number in range(60)]
VOTERS, START = IDS[1:4], 1000.0


class AmongSilentPeers:
    """One of 60 nodes. The others accept its links after these times, and send nothing. None stands for never."""

    def __init__(self, connect, handshake):
        nodes = {
            each: Node(each, ip="10.0.0.1", port=7000 + at, bus_port=17000 + at, flags=MASTER | MYSELF * (not at))
            for at, each in enumerate(IDS)
        }
        view = ClusterView(IDS[0], nodes, voter_list=VoterList(0, 1, tuple(VOTERS))).amend(IDS[0], shard_id=IDS[0])
        self.machine = ClusterMachine(view, Settings(node_timeout=NODE_TIMEOUT), Random(1), START)
        self.delays = {LinkAccepted: connect, LinkUp: handshake}
        self.now, self.due, self.dialled, self.closed = START, [], {}, 0

    def run(self, seconds):
        end = self.now + seconds
        while self.now < end:
            self.due.sort(key=lambda each: each[0])
            is_link_next = self.due and self.due[0][0] <= self.machine.deadline
            moment, event = self.due.pop(0) if is_link_next else (self.machine.deadline, Tick())
            self.now = max(self.now, moment)
            for effect in self.machine.handle(event, self.now):
                self.closed += isinstance(effect, Disconnect)
                if isinstance(effect, Connect):
                    self.dialled.setdefault(effect.node, self.now - START)
                    self.due += [(self.now + delay, kind(effect.link)) for kind, delay in self.delays.items() if delay]


@pytest.mark.parametrize(
    ("connect", "handshake", "least", "most"),
    [(0.0002, 0.005, 0, 0.1), (0.06, 0.3, 0, 2), (None, None, 0, 2), (0.0002, 0.05, 5, 120), (0.0002, None, 5, 600)],
    ids=["prompt", "distant", "unreachable", "overloaded", "hung"],
)
def test_the_voters_are_dialled_at_once_and_the_others_as_fast_as_their_hosts_allow(connect, handshake, least, most):
    node = AmongSilentPeers(connect, handshake)
    while len(node.dialled) < len(IDS) - 1 and node.now < START + most:
        node.run(0.1)
    assert [node.dialled[voter] for voter in VOTERS] == [0, 0, 0]
    assert len(node.dialled) == len(IDS) - 1
    assert least < max(node.dialled.values()) < most


def test_a_node_that_has_stood_still_keeps_silent_links_longer_but_not_for_ever():
    node = AmongSilentPeers(0.0002, 0.005)
    node.run(0.1)
    node.now += 2
    node.run(3 * NODE_TIMEOUT)
    assert not node.closed
    node.run(7 * NODE_TIMEOUT)
    assert node.closed


@pytest.mark.extended
def test_two_replicas_do_not_keep_defeating_each_other_while_the_voters_are_slow(seed):
    world = OutageWorld(seed, quorum=False, shards=2)
    world.keys.clear()
    world.delay = 0.4 * NODE_TIMEOUT
    faults.crash(world, "n0")
    world.until(lambda: any(world.view(name).me.slots for name in ("n2", "n4")), 30 * NODE_TIMEOUT, "one has won")


@pytest.mark.extended
def test_a_node_of_a_large_cluster_learns_of_a_failure_that_it_has_missed_and_of_the_return(seed):
    world = OutageWorld(seed, quorum=False, shards=6)
    world.keys.clear()
    world.crash("n10", "n11")
    world.wait(2 * NODE_TIMEOUT)
    world.restart("n10")
    world.until(lambda: world.failed("n11", "n10"), 6 * NODE_TIMEOUT, "n10 knows of the failure")
    world.restart("n11")
    world.until(world.agreed, 3 * NODE_TIMEOUT, "all know that both are back")
