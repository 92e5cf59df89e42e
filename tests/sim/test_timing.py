"""What the rules of timing are for, where no other test shows it."""

from itertools import pairwise

import pytest
from shardkv_testing.simulation.network import Cluster

from shardkv.cluster.bus.messages import (
    AuthAck,
    LeaseGrant,
    LeaseRequest,
    OffsetRequest,
    Ping,
    Pong,
    StepAside,
    SyncRequest,
)
from shardkv.cluster.effects import Connect, Resolve, Send
from shardkv.cluster.events import Received, Tick
from shardkv.cluster.liveness import failure_detection, gossip
from shardkv.cluster.orders import AddSlots, DelSlots, SetSlotNode
from shardkv.cluster.quorum import selection
from shardkv.cluster.quorum.in_sync import Copy, CopyState
from shardkv.cluster.topology.nodes import FAILING, PFAIL
from tests.sim.conftest import NODE_TIMEOUT, WITHOUT_LIST
from tests.sim.outages import faults
from tests.sim.outages.world import OutageWorld
from tests.sim.voter_world import one_shard


def record(world, name, kind, to=None):
    """Return a list that gets the time of each effect or message of this kind that a node has from now on."""
    times, perform = [], world._perform

    def note(host, effect):
        is_meant = to is None or (isinstance(effect, Send) and host.machine.speaker(effect.link) == world.id(to))
        if host.name == name and is_meant and isinstance(getattr(effect, "message", effect), kind):
            times.append(world.now)
        perform(host, effect)

    world._perform = note
    return times


def pauses(times):
    return [round(later - earlier, 2) for earlier, later in pairwise(times)]


def test_a_lease_ends_well_before_the_voters_promise(seed):
    world = one_shard(seed)
    world.isolate("n0")
    promises, end = world.machine("n1")._core.promises, world.machine("n0").serves_until
    assert promises.reason_to_refuse(world.id("n0"), world.id("n1"), end + 0.04 * NODE_TIMEOUT)


def test_a_lease_always_outlasts_a_silence_of_half_a_node_timeout(seed):
    world = one_shard(seed)
    for _ in range(30):
        world.wait(0.1 * NODE_TIMEOUT)
        assert world.machine("n0").serves_until > world.now + world.hosts["n0"].skew + 0.5 * NODE_TIMEOUT


def test_a_voter_does_not_ping_nodes_that_speak_by_themselves(seed):
    world = one_shard(seed, others=1)
    world.wait(2 * NODE_TIMEOUT)
    pings = record(world, "n1", Ping, to="n3")
    world.wait(10 * NODE_TIMEOUT)
    assert not pings


def test_a_primary_stays_when_its_streams_break_for_a_moment(seed):
    world = OutageWorld(seed, quorum=True)
    requests = record(world, "n0", StepAside)
    faults.lose_data_port(world, "n0")
    for name in ("n1", "n2"):
        world._redial(name)
    world.wait(0.4 * NODE_TIMEOUT)
    assert not requests


@pytest.mark.parametrize(("cut", "patience"), [(0.8, 0.45), (3, 0.72)], ids=["new links", "cut off"])
def test_a_primary_gives_its_replicas_time_to_reconnect_after_a_partition(seed, cut, patience):
    world = OutageWorld(seed, quorum=True)
    faults.lose_data_port(world, "n0")
    for name in ("n1", "n2"):
        world._redial(name)
    renewals = record(world, "n0", SyncRequest)
    world.until(lambda: renewals, NODE_TIMEOUT, "it renews its lease", 0.01)
    world.wait(0.01)
    world.partition(["n0"], ["n1"], ["n2"])
    world.wait(cut * NODE_TIMEOUT)
    world.heal()
    requests = record(world, "n0", StepAside)
    world.until(lambda: len(world.view("n0").reachable_voters()) > 1, NODE_TIMEOUT, "it hears a voter", 0.01)
    assert world.until(lambda: requests, 3 * NODE_TIMEOUT, "it steps down", 0.01) > patience * NODE_TIMEOUT


def test_a_primary_that_has_asked_for_a_successor_takes_no_replica_for_a_while(seed):
    world = OutageWorld(seed, quorum=True)
    requests = record(world, "n0", StepAside)
    world.drops = lambda _, __, message: isinstance(message, StepAside)
    faults.lose_data_port(world, "n0")
    world.until(lambda: requests, 3 * NODE_TIMEOUT, "it steps down", 0.01)
    assert not world.hosts["n0"].gives_sync(world.now, replaces_data=False)
    world.until(
        lambda: world.hosts["n0"].gives_sync(world.now, replaces_data=False), NODE_TIMEOUT, "replicas may sync again"
    )


def test_a_peer_that_accepts_links_but_is_slow_to_answer_gets_ever_more_time(seed):
    world = one_shard(seed)
    world.drops = lambda sender, *_: sender == "n2"
    links, dials = world.machine("n0")._core.peers[world.id("n2")].links, set()
    for _ in range(60):
        world.wait(1)
        dials.add(links.dialled_at)
    assert pauses(sorted(dials))[-1] > 4 * NODE_TIMEOUT


def test_a_voter_that_was_cut_off_does_not_add_its_suspicion_to_a_report(seed):
    world = one_shard(seed, others=1)
    world.partition(["n1"], ["n0", "n2", "n3"])
    world.wait(3 * NODE_TIMEOUT)
    core = world.machine("n1")._core
    peer = core.peers[world.id("n3")]
    peer.failure.reports[world.id("n0")] = core.now
    failure_detection.mark_failed_if_agreed(core, peer)
    assert core.view.nodes[peer.id].flags & FAILING == PFAIL


def test_the_first_answers_after_a_new_timeout_count(seed):
    world = OutageWorld(seed, quorum=True)
    world.reconfigure("n0", node_timeout=10)
    world.wait(0.03)
    assert world.machine("n0").serves_until > world.now + world.hosts["n0"].skew + 9


def test_a_tiny_lag_limit_causes_no_flood_of_requests(seed):
    world = one_shard(seed)
    requests = record(world, "n1", OffsetRequest)
    world.reconfigure("n1", replica_max_lag=0.001)
    world.wait(1)
    assert 50 < len(requests) <= 101


def test_a_primary_without_a_lease_asks_less_and_less_often(seed):
    world = one_shard(seed)
    world.crash("n0")
    world.drop(LeaseGrant)
    requests = record(world, "n0", LeaseRequest, to="n1")
    world.restart("n0")
    world.wait(5)
    assert pauses(requests) == sorted(pauses(requests))
    assert (pauses(requests)[0], pauses(requests)[-1]) == (0.05, NODE_TIMEOUT / 4)


def test_a_dead_peer_is_dialled_less_and_less_often(seed):
    world = one_shard(seed)
    dials = record(world, "n0", Connect)
    world.crash("n2")
    world.wait(4)
    assert pauses(dials) == pytest.approx([0.2, 0.4, 0.8, 1, 1], abs=0.02)


def test_searches_for_a_missing_node_become_rare_but_go_on(seed):
    strangers = Cluster(3, seed, node_timeout=NODE_TIMEOUT, **WITHOUT_LIST)
    strangers.form(["n0"])
    searches = record(strangers, "n0", Resolve)
    strangers.reconfigure("n0", seeds=(("seed", 17000),))
    strangers.crash("n2")
    strangers.wait(120)
    assert pauses(searches)[-2:] == [30, 30]


def test_a_burst_of_changes_causes_few_scans_of_the_nodes(cluster, monkeypatch):
    scans, assess = [], failure_detection.assess
    monkeypatch.setattr(failure_detection, "assess", lambda core: scans.append(assess(core)))
    for slot in range(20):
        cluster.order("n2", SetSlotNode(slot, cluster.id("n1"), 0))
    assert len(scans) <= 1


def test_slots_that_are_added_in_a_row_cause_one_broadcast(seed):
    world = one_shard(seed)
    world.order("n0", DelSlots(((0, 19),)))
    pongs = record(world, "n0", Pong, to="n1")
    for slot in range(20):
        world.order("n0", AddSlots(((slot, slot),)))
    world.wait(0.06)
    assert 1 <= len(pongs) <= 2  # One may answer a ping.


def test_a_short_stall_is_noticed_under_a_long_node_timeout(seed):
    world = one_shard(seed, node_timeout=15)
    machine = world.machine("n0")
    machine.handle(Tick(), late := machine.deadline + 0.5)
    assert machine._core.stalled_until == late


@pytest.mark.parametrize(("timeout", "may_idle"), [(1, False), (2, True)])
def test_a_short_node_timeout_needs_prompt_progress(seed, timeout, may_idle):
    assert one_shard(seed, node_timeout=timeout).machine("n0").steady == may_idle


def test_a_lasting_warning_is_seldom_repeated(seed):
    world = one_shard(seed, replicas=1, others=1)
    world.crash("n0", "n1")
    world.restart("n1")
    world.wait(20)
    assert sum("unable to failover" in line for line in world.hosts["n1"].logs) == 2


def test_the_votes_for_a_candidate_that_hears_nothing_soon_end(shards):
    first, second = sorted(("n3", "n6"), key=shards.id)
    shards.drops = lambda _, receiver, message: receiver == first and isinstance(message, AuthAck)
    shards.crash("n0")
    shards.until(lambda: shards.view("n1").last_vote_epoch, 2 * NODE_TIMEOUT, "the first replica stands")
    shards.reconfigure(first, no_failover=True)
    shards.until(lambda: shards.view(second).me.slots, 4, "the other one wins")


@pytest.mark.parametrize(("departures", "ago", "trial"), [(3, 1, 4), (10, 1, 32), (10, 121, 0.1)])
def test_a_replica_must_keep_pace_for_longer_after_recent_departures(seed, departures, ago, trial):
    world = one_shard(seed)
    core, (member, other) = world.machine("n0")._core, (Copy(world.id(name), "") for name in ("n1", "n2"))
    core.as_primary.selection.departures[other.node] = departures, core.now - ago
    for steady, count in (0.9 * trial, 1), (trial, 2):
        states = [CopyState(member, True, True, 0), CopyState(other, True, True, 0, steady=steady)]
        assert len(selection.choose(core, (member,), states)) == count


def test_no_replica_migrates_to_a_primary_whose_replica_returns_soon(shards):
    shards.crash("n3", "n6")
    shards.wait(NODE_TIMEOUT + 4)
    shards.restart("n3")
    shards.wait(4)
    assert len(shards.view("n0").shard_mates) == 2


def test_an_endless_lease_is_refused(seed):
    world = one_shard(seed)
    request = LeaseRequest(world.machine("n0")._core.header, world.now, 100_000)
    world._handle(world.hosts["n1"], Received(-1000, request, world.hosts["n0"].ip, world.hosts["n1"].ip))
    world.crash("n0")
    world.until(world.writer, 2 * NODE_TIMEOUT, "a replica takes over")


def test_only_some_pings_of_each_second_come_with_gossip(strangers):
    for _ in range(2):
        strangers.wait(2)
        assert sum(gossip.may_gossip(strangers.machine("n0")._core) for _ in range(100)) == 32
