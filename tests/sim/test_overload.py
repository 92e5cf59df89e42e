"""A cluster that is short of CPU connects and recovers slowly, and does not add to its own load."""

from collections import Counter
from random import Random

import pytest

from shardkv.cluster.bus.messages import AuthAck, AuthRequest, SyncRequest
from shardkv.cluster.busy import make_chain
from shardkv.cluster.effects import Connect, Disconnect, Resolve
from shardkv.cluster.events import LinkAccepted, LinkLost, LinkUp, Ordered, Reconfigured, Tick
from shardkv.cluster.machine import ClusterMachine
from shardkv.cluster.migration.offers import Offer
from shardkv.cluster.nodes import MASTER, MYSELF, Node
from shardkv.cluster.orders import OfferSlots, WithdrawSlots
from shardkv.cluster.retries import RENEWAL
from shardkv.cluster.settings import Settings
from shardkv.cluster.view import ClusterView
from shardkv.cluster.voters.records import VoterList
from tests.sim.conftest import NODE_TIMEOUT
from tests.sim.outages import faults
from tests.sim.outages.world import OutageWorld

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

    def __init__(self, connect, handshake, slots=0):
        nodes = {
            each: Node(each, ip="10.0.0.1", port=7000 + at, bus_port=17000 + at, flags=MASTER | MYSELF * (not at))
            for at, each in enumerate(IDS)
        }
        view = ClusterView(IDS[0], nodes, voter_list=VoterList(0, 1, tuple(VOTERS))).amend(IDS[0], shard_id=IDS[0])
        self.machine = ClusterMachine(view.assign(IDS[0], slots), Settings(node_timeout=NODE_TIMEOUT), Random(1), START)
        self.delays = {LinkAccepted: connect, LinkUp: handshake}
        self.now, self.due, self.dialled = START, [], {}
        self.effects, self.moved = Counter(), ()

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
                    delays = {LinkLost: 0.0002} if effect.node in self.moved else self.delays
                    self.due += [(self.now + delay, kind(effect.link)) for kind, delay in delays.items() if delay]

    def count_effects(self, kind, seconds, *, stalls=False):
        before = self.effects[kind]
        for _ in range(seconds):
            self.now += 1.5 * stalls
            self.run(1)
        return self.effects[kind] - before


@pytest.mark.parametrize(
    ("connect", "handshake", "least", "most"),
    [(0.0002, 0.005, 0, 0.1), (0.06, 0.3, 0, 2), (None, None, 0, 2), (0.0002, 0.05, 5, 120), (0.0002, None, 5, 900)],
    ids=["prompt", "distant", "unreachable", "overloaded", "hung"],
)
def test_the_voters_are_dialled_at_once_and_the_others_as_fast_as_their_hosts_allow(connect, handshake, least, most):
    node = AmongSilentPeers(connect, handshake)
    while len(node.dialled) < len(IDS) - 1 and node.now < START + most:
        node.run(0.1)
    assert [node.dialled[voter] for voter in VOTERS] == [0, 0, 0]
    assert len(node.dialled) == len(IDS) - 1
    assert least < max(node.dialled.values()) < most


@pytest.mark.parametrize(("slots", "is_done"), [(1, True), (0, False)])
def test_a_restarted_primary_dials_all_nodes_without_pauses(slots, is_done):
    node = AmongSilentPeers(0.0002, 0.05, slots)
    node.run(4)
    assert (len(node.dialled) == len(IDS) - 1) == is_done


def test_nodes_that_refuse_connections_are_dialled_seldom_until_the_overload_is_over():
    node = AmongSilentPeers(None, None)
    node.delays = {LinkLost: 0.0002}
    node.run(5)
    node.count_effects(Connect, 2, stalls=True)
    overloaded = node.count_effects(Connect, 10, stalls=True)
    node.run(12 * NODE_TIMEOUT)
    assert 0 < overloaded < node.count_effects(Connect, 10) / 5


def test_a_node_saves_work_for_as_long_as_the_voters_do_not_finish_its_handshakes():
    node = AmongSilentPeers(0.0002, None)
    node.run(20 * NODE_TIMEOUT)
    assert node.machine.is_short_of_cpu
    node.delays = {LinkLost: 0.0002}
    node.run(60 + 10 * NODE_TIMEOUT)
    assert not node.machine.is_short_of_cpu


def test_a_node_that_is_short_of_cpu_wants_prompt_progress_while_it_offers_slots():
    node, offer = AmongSilentPeers(0.0002, 0.005, slots=1), Offer(1, 1, IDS[-1], "")
    node.run(0.1)
    node.now += 1.5
    for order, is_steady in ((OfferSlots(offer), False), (WithdrawSlots(offer), True)):
        node.machine.handle(Ordered(order, 1), node.now)
        assert (node.machine.is_short_of_cpu, node.machine.steady) == (True, is_steady)


def test_lost_peers_alone_do_not_show_that_cpu_time_is_short():
    node = AmongSilentPeers(0.0002, 0.005)
    node.delays[LinkLost] = 0.3
    node.run(0.5)
    assert node.machine.extra_time_after(1)
    assert not node.machine.is_short_of_cpu


def test_a_node_without_any_link_searches_for_addresses_even_while_it_is_short_of_cpu():
    node = AmongSilentPeers(None, None)
    node.machine.handle(Reconfigured(Settings(node_timeout=NODE_TIMEOUT, seeds=(("seed", 17000),))), START)
    assert node.count_effects(Resolve, 5, stalls=True) > 1


def test_a_node_that_stays_short_of_cpu_searches_for_moved_voters_now_and_then():
    node = AmongSilentPeers(0.0002, 0.005)
    node.moved = VOTERS[:2]
    node.machine.handle(Reconfigured(Settings(node_timeout=NODE_TIMEOUT, seeds=(("seed", 17000),))), START)
    node.count_effects(Resolve, 2, stalls=True)
    assert 0 < node.count_effects(Resolve, 20, stalls=True) < 5
    node.run(10 * NODE_TIMEOUT)
    assert node.count_effects(Resolve, 10) > 5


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


def test_a_node_whose_checks_wait_behind_other_events_keeps_silent_links_longer():
    node = AmongSilentPeers(0.0002, 0.005)
    node.run(0.1)
    for _ in range(200):
        node.now += 0.01
        node.machine.handle(LinkAccepted(-1), node.now)
    node.run(NODE_TIMEOUT)
    assert not node.effects[Disconnect]
    node.run(9 * NODE_TIMEOUT)
    assert node.effects[Disconnect]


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


@pytest.mark.extended
def test_a_replica_of_a_large_cluster_leaves_the_set_only_if_it_stays_behind(seed):
    world = large_world(seed, quorum=True)
    world.jitter = 0  # Otherwise replicas also fall behind at random.
    world.keys.append(8192)
    world.wait(1)
    changes = count_lines(world, "In-sync set")
    world.freeze("n9", 0.08)
    world.wait(1)
    assert count_lines(world, "In-sync set") == changes
    world.freeze("n9", 0.7)
    world.until(lambda: world.machine("n3").copies_in_sync == 2, 0.6, "it has left the set")


@pytest.mark.extended
def test_a_frozen_primary_is_replaced_in_time_although_its_links_are_kept_for_a_while(seed):
    world = large_world(seed)
    world.wait(NODE_TIMEOUT)
    host = world.hosts["n3"]
    accepted = host.accepted
    world.freeze("n3", 20 * NODE_TIMEOUT)
    world.until(lambda: count_lines(world, "election won"), 2 * NODE_TIMEOUT, "a replica has won")
    world.wait(NODE_TIMEOUT)
    assert host.accepted == accepted
    world.until(lambda: host.accepted > accepted, 12 * NODE_TIMEOUT, "a link is replaced")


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
