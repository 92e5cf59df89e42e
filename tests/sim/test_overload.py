"""A cluster that is short of CPU loses nothing, does not add to its own load, and recovers by itself."""

from collections import Counter
from random import Random

import pytest
from shardkv_testing.simulation.network import Cluster

from shardkv.cluster.bus.messages import AuthAck, AuthRequest, SyncRequest
from shardkv.cluster.busy import make_chain
from shardkv.cluster.effects import Connect, Disconnect
from shardkv.cluster.events import LinkAccepted, LinkUp, Tick
from shardkv.cluster.machine import ClusterMachine
from shardkv.cluster.settings import Settings
from shardkv.cluster.timing import RENEWAL
from shardkv.cluster.topology.nodes import MASTER, MYSELF, Node
from shardkv.cluster.topology.view import ClusterView
from shardkv.cluster.voters import records
from shardkv.cluster.voters.records import VoterList
from tests.sim.conftest import NODE_TIMEOUT
from tests.sim.outages import faults
from tests.sim.outages.world import OutageWorld
from tests.support.anomalies import contradiction

IDS = [f"{number:040x}" for number in range(60)]
VOTERS, START = IDS[1:4], 1000.0


def large_world(seed, *, quorum=False):
    """n3 is the primary of n9 and n15. None of them is a voter."""
    world = OutageWorld(seed, quorum=quorum, shards=6)
    world.keys.clear()
    return world


def count_lines(world, text):
    return sum(text in line for host in world.hosts.values() for line in host.logs)


class AmongSilentPeers:
    """One of 60 nodes. The others accept its links after these times, and send nothing. None stands for never."""

    def __init__(self, connect, handshake):
        nodes = {
            each: Node(each, ip="10.0.0.1", port=7000 + at, bus_port=17000 + at, flags=MASTER | MYSELF * (not at))
            for at, each in enumerate(IDS)
        }
        view = ClusterView(IDS[0], nodes, voter_list=VoterList(0, 1, tuple(VOTERS), records.VOTERS)).amend(
            IDS[0], shard_id=IDS[0]
        )
        self.machine = ClusterMachine(view, Settings(node_timeout=NODE_TIMEOUT), Random(1), START)
        self.delays = {LinkAccepted: connect, LinkUp: handshake}
        self.now, self.due, self.dialled = START, [], {}
        self.effects = Counter()

    def run(self, seconds):
        end = self.now + seconds
        while self.now < end:
            self.due.sort(key=lambda each: each[0])
            is_link_next = self.due and self.due[0][0] <= self.machine.deadline
            moment, event = self.due.pop(0) if is_link_next else (self.machine.deadline, Tick())
            self.now = max(self.now, moment)
            for effect in self.machine.handle(event, self.now):
                self.effects[type(effect)] += 1
                if isinstance(effect, Connect):
                    self.dialled.setdefault(effect.node, self.now - START)
                    self.due += [(self.now + delay, kind(effect.link)) for kind, delay in self.delays.items() if delay]


@pytest.mark.parametrize(
    ("connect", "handshake", "turn"),
    [(0.0002, 0.005, 0.005), (0.0002, 0.6, 0.6), (None, None, 0.25)],
    ids=["prompt", "overloaded", "unreachable"],
)
def test_the_voters_are_dialled_at_once_and_the_others_a_few_at_a_time(connect, handshake, turn):
    node = AmongSilentPeers(connect, handshake)
    node.run(2.5 * turn)
    assert [node.dialled.pop(voter) for voter in VOTERS] == [0, 0, 0]
    assert sorted(node.dialled.values())[:12] == pytest.approx([0] * 4 + [turn] * 4 + [2 * turn] * 4)
    node.run(60)
    assert len(node.dialled) == len(IDS) - 1


@pytest.mark.parametrize(
    ("shards", "quorum"),
    [(2, True), pytest.param(6, True, marks=pytest.mark.extended), pytest.param(6, False, marks=pytest.mark.long)],
)
def test_nodes_that_were_starved_serve_again_within_three_node_timeouts(seed, shards, quorum):
    world = OutageWorld(seed, quorum=quorum, shards=shards)
    world.full_sync_seconds = 0
    processor = world.share_processor(world.hosts, 0.3 / shards)
    world.wait(8 * NODE_TIMEOUT)
    assert world.refusals
    assert max(world.machine(name).lateness for name in world.hosts) > NODE_TIMEOUT / 4
    processor.seconds_per_event = 0.0001
    world.wait(3 * NODE_TIMEOUT)
    for key in world.keys:
        assert world.longest_pause(key, world.now - 0.5) < 0.25
        assert not (quorum and contradiction(world.operations, key, world.final(key)))
    assert max(world.machine(name).lateness for name in world.hosts) < 0.05


def test_a_restarted_node_is_dialled_again_although_an_earlier_dial_hangs(seed):
    world = OutageWorld(seed, quorum=False)
    world.keys.clear()
    world.crash("n2")
    world.until(lambda: world.failed("n2", "n0"), 2 * NODE_TIMEOUT, "it has failed")
    world.reconfigure("n0", node_timeout=15)
    world.restart("n2")
    world.freeze("n2", 10)
    world.wait(3)
    world.dead_links.update(world.hosts["n2"].links.values())
    world.crash("n2")
    world.restart("n2")
    world.until(lambda: not world.failed("n2", "n0"), 0.5, "it is back")


def test_a_dial_that_hangs_is_given_up_although_gossip_shows_that_the_peer_runs(seed, monkeypatch):
    world = Cluster(6, seed, node_timeout=NODE_TIMEOUT)
    world.form_shards(3, 1)
    core, dial, hanging = world.machine("n3")._core, world._dial, []
    peer = core.peers[world.id("n4")]

    def let_the_first_hang(host, life, order):
        if hanging:
            dial(host, life, order)
        else:
            hanging.append(order)

    def hear_of_it():
        peer.pings.pong_received = core.now
        return peer.links.is_up

    monkeypatch.setattr(world, "_dial", let_the_first_hang)
    world.until(lambda: not peer.pings.unanswered_since, 1, "no ping is on its way")
    world.hosts["n3"].links.pop(peer.links.outbound)
    core.lose(peer.links.outbound)
    world.until(hear_of_it, 2 * NODE_TIMEOUT, "it has dialled again")
    assert [order.node for order in hanging] == [peer.id]


@pytest.mark.extended
def test_a_new_leader_that_waits_for_its_replicas_asks_only_them_and_the_voters(seed):
    world, asked = large_world(seed, quorum=True), set()

    def note(sender, receiver, message):
        if isinstance(message, SyncRequest) and not message.term and world.view(sender).me.slots:
            asked.add(receiver)

    world.drops = note
    world.crash("n3")
    world.wait(2 * NODE_TIMEOUT)
    assert world.serving(8192)
    assert asked - {"n3", "n9", "n15"} == {"n0", "n1", "n2"}


def test_an_idle_primary_does_not_wake_up_to_check_on_answers_that_have_come(seed, monkeypatch):
    world, ticks = OutageWorld(seed, quorum=True, shards=3), Counter()
    world.keys.clear()
    world.jitter, handle = 0, world._handle
    world.wait(NODE_TIMEOUT)

    def count_ticks(host, event):
        ticks[host.name] += isinstance(event, Tick)
        return handle(host, event)

    monkeypatch.setattr(world, "_handle", count_ticks)
    world.wait(3 * NODE_TIMEOUT)
    renewals = 3 / RENEWAL
    assert renewals <= ticks["n0"] < 1.75 * renewals


def test_a_single_stall_does_not_make_a_node_keep_silent_links_longer():
    node = AmongSilentPeers(0.0002, 0.005)
    node.run(0.1)
    node.now += 3
    node.run(NODE_TIMEOUT)
    assert node.effects[Disconnect]


def test_a_node_whose_timers_wait_behind_other_events_suspects_its_peers_later():
    node = AmongSilentPeers(0.0002, 0.005)
    node.run(0.1)
    while node.now < START + NODE_TIMEOUT + 0.01:
        node.now += 0.01
        node.machine.handle(LinkAccepted(-1), node.now)
    node.machine.handle(Tick(), node.now)
    assert node.machine.view.reachable_voters() == VOTERS
    node.run(NODE_TIMEOUT)
    assert not node.machine.view.reachable_voters()


@pytest.mark.extended
def test_two_replicas_do_not_keep_defeating_each_other_while_the_voters_are_slow(seed):
    world = OutageWorld(seed, quorum=False, shards=2)
    world.keys.clear()
    world.delay = 0.4 * NODE_TIMEOUT
    faults.crash(world, "n0")
    world.until(lambda: any(world.view(name).me.slots for name in ("n2", "n4")), 30 * NODE_TIMEOUT, "one has won")


@pytest.mark.extended
def test_a_node_of_a_large_cluster_learns_of_a_failure_that_it_has_missed_and_of_the_return(seed):
    world = large_world(seed)
    world.crash("n10", "n11")
    world.wait(2 * NODE_TIMEOUT)
    world.restart("n10")
    world.until(lambda: world.failed("n11", "n10"), 6 * NODE_TIMEOUT, "n10 knows of the failure")
    world.restart("n11")
    world.until(world.agreed, 3 * NODE_TIMEOUT, "all know that both are back")


@pytest.mark.extended
def test_a_lost_host_causes_one_election_for_each_primary_and_no_search_for_addresses(seed, monkeypatch):
    world, searches = large_world(seed), []
    monkeypatch.setattr(world, "_resolve", lambda *details: searches.append(details))
    for name in world.hosts:
        world.reconfigure(name, seeds=(("seed", 17000),))
    world.wait(NODE_TIMEOUT)
    faults.crash(world, "n0")
    world.delay = 0.1 * NODE_TIMEOUT
    world.until(lambda: count_lines(world, "election won") == 2, 4 * NODE_TIMEOUT, "both shards have a primary")
    assert count_lines(world, "Starting a failover election") == 2
    assert not searches


@pytest.mark.extended
def test_a_replica_does_not_wait_for_ever_for_a_sibling_that_gets_no_votes(seed):
    world = large_world(seed)
    world.wait(NODE_TIMEOUT)
    better, other = sorted(("n9", "n15"), key=world.id)
    world.drops = lambda sender, _, message: sender == better and isinstance(message, AuthRequest)
    world.crash("n3")
    for second in range(30):
        world.after(second, world.freeze, other, 0.7)
    world.until(lambda: world.view(other).me.slots, 12 * NODE_TIMEOUT, "the other replica has won")


def test_votes_that_come_after_their_election_make_the_next_one_longer(seed, monkeypatch):
    """With a backlog, the pong of an earlier ping looks as if the voter had passed over the request for its vote."""
    world = OutageWorld(seed, quorum=False)
    world.keys.clear()
    world.reconfigure("n2", no_failover=True)
    send = world._send

    def delay_votes(host, effect):
        world.after(1.5 * NODE_TIMEOUT * isinstance(effect.message, AuthAck), send, host, effect)

    world.crash("n0")
    monkeypatch.setattr(world, "_send", delay_votes)
    world.until(lambda: world.view("n1").me.slots, 12 * NODE_TIMEOUT, "the replica has won")


def test_a_new_chain_of_hints_counts_even_if_a_slow_request_follows_at_once(seed):
    world = OutageWorld(seed, quorum=False)
    world.reconfigure("n0", hint_chains=1)
    world.jitter = 0  # An older header must not arrive after the new one.
    world.wait(0.1)
    world._chains["n0"] = chain = iter(make_chain(b"another secret", 100))
    world.reconfigure("n0", last_hint=next(chain), hint_chains=2)
    world.compute("n0", 2 * NODE_TIMEOUT)
    world.wait(3 * NODE_TIMEOUT)
    assert not count_lines(world, "election won")


def test_a_handshake_that_takes_longer_than_a_node_timeout_ends_at_last():
    node = AmongSilentPeers(0.0002, 1.5 * NODE_TIMEOUT)
    node.run(5 * NODE_TIMEOUT)
    assert node.machine.messages_sent()["ping"]


def test_links_that_bring_no_answer_are_replaced_less_and_less_often():
    node = AmongSilentPeers(0.0002, 0.005)
    node.run(12 * NODE_TIMEOUT)
    assert 3 <= node.effects[Disconnect] / len(IDS) <= 5
