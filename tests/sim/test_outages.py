"""A sample of the search in ``tests/sim/outages``, and the proof that the search needs each of the rules for staying
up."""

from random import Random

import pytest

from shardkv.cluster import machine, message_handling, serving
from shardkv.cluster.bus.messages import AuthAck, AuthRequest, StepAside
from shardkv.cluster.events import LinkLost
from shardkv.cluster.failover import election, manual_failover, tail
from shardkv.cluster.failover.replica_staleness import ReplicaStaleness
from shardkv.cluster.liveness import links
from shardkv.cluster.orders import Failover
from shardkv.cluster.quorum import leading, replies
from shardkv.cluster.topology.view import ClusterView
from shardkv.cluster.voters import ballots, leases
from shardkv.replication.stuck_link import SilenceWatch
from tests.sim import mutations
from tests.sim.conftest import NODE_TIMEOUT
from tests.sim.outages import faults, search
from tests.sim.outages.search import Case
from tests.sim.outages.stories import change_the_set, move_a_slot
from tests.sim.outages.world import MOVING
from tests.sim.rule_checks import disable


def run(function, case):
    return function(case, search.healthy_world(case))


@pytest.mark.parametrize("durability", ["quorum", "local"])
@pytest.mark.parametrize("count", [1, pytest.param(3, marks=pytest.mark.extended)])
def test_two_hosts_serve_whatever_happens_to_the_third(seed, durability, count):
    dice = Random(f"{seed}/{count}")
    for story in search.stories(seed, durability):
        events = run(search.count_events, story)
        first = dice.choice(search.first_of_pairs(story, events))
        pairs = search.pairs(first, run(search.count_changes, first))
        for case in dice.sample(search.single_faults(story, events), count) + dice.choices(pairs, k=count):
            assert not run(search.find_violation, case), f"python -m tests.sim.outages --replay '{case}'"


@pytest.mark.parametrize(("fault", "event"), [("slow_down_disk", 0), ("stall_for_long", 0), ("stall_for_long", 2)])
def test_writes_resume_when_the_replica_of_a_manual_failover_is_delayed(fault, event):
    assert not run(search.find_violation, Case(1, "quorum", "failover", "n1", fault, event))


@pytest.mark.parametrize("event", range(8, 14))
def test_writes_resume_when_the_winner_of_a_manual_failover_dies_before_a_replica_has_connected(event):
    assert not run(search.find_violation, Case(91, "local", "failover", "n1", "crash", event))


@pytest.mark.extended
@pytest.mark.parametrize(
    "case",
    [
        "3 1 quorum cancellation n1 split_network 8",
        "6 1 quorum migration n0 split_network 10",
        pytest.param("10 7 quorum standby n1 lose_incoming_packets 28", marks=pytest.mark.long),
        "3 7 local migration n0 lose_incoming_packets 5",
        "1 7 quorum failover n1 lose_one_peer_and_data_port 5",
        "3 1 quorum change n2 forget_connections 23",
        "3 1 quorum standby n1 lose_incoming_packets 17",
        "3 1 local migration n0 lose_one_peer 4",
        "3 1 local steady n0 lose_incoming_packets 6",
        "1 1 quorum failover n1 lose_one_peer_and_data_port 10 slow_down_disk 12",
        "1 9 quorum failover n1 lose_one_peer 10 lose_data 9",
    ],
)
def test_writes_resume_when_only_some_packets_get_through(case):
    assert not run(search.find_violation, Case.parse(case))


@pytest.mark.extended
@pytest.mark.parametrize("fault", ["vanish 0", "lose_data_port 10", "forget_all_connections 6"])
def test_an_earlier_stall_delays_no_failover_in_a_large_cluster(fault):
    assert not run(search.find_violation, Case.parse(f"6 1 quorum stalled n0 {fault}"))


@pytest.mark.parametrize(("story", "step"), [("3 7 quorum", 7), ("3 8 local", 12)])
def test_a_successor_prevails_over_a_claim_that_was_still_on_its_way_to_the_disk(story, step):
    assert not run(search.find_violation, Case.parse(f"{story} migration n0 slow_down_disk {step}"))


@pytest.mark.parametrize(
    "case",
    [
        "1 9 quorum failover n1 stall_for_long 0",
        "3 9 quorum migration n0 slow_down_disk 12",
        "3 10 quorum failover n0 lose_data 3",
        "1 11 quorum change n0 forget_all_connections 0",
    ],
)
def test_a_running_primary_leaves_no_replica_ahead_of_its_successor(case):
    assert not run(search.find_violation, Case.parse(case))


@pytest.mark.parametrize("waits", [True, False])
def test_a_candidate_waits_for_writes_that_are_on_their_way_to_a_sibling(seed, waits):
    """The candidate has fetched all that its sibling has so far. The primary is running, and may have sent more."""
    world = search.healthy_world(Case(seed, "quorum", "steady"))
    core = world.machine("n1")._core
    primary, sibling = core.peers[world.id("n0")], core.peers[world.id("n2")]
    primary.announced.position = sibling.announced.position = core.position
    primary.announced.offset, sibling.announced.offset = core.data.offset + waits, core.data.offset
    tail._fetch(core, sibling)
    tail.end_fetch_if_done(core)
    assert (tail.wait_for_tail(core) is not None) == waits
    core.now += NODE_TIMEOUT / 2
    tail.end_fetch_if_done(core)
    assert tail.wait_for_tail(core) is None


def test_a_replica_stops_taking_over_when_its_primary_stops_asking(seed):
    world = search.healthy_world(Case(seed, "quorum", "steady"))
    world.drops = lambda sender, _, message: isinstance(message, AuthRequest)
    faults.lose_data_port(world, "n0")

    def has_logged(text):
        return any(text in line for name in ("n1", "n2") for line in world.hosts[name].logs)

    world.until(lambda: has_logged("taking over"), 2 * NODE_TIMEOUT, "a replica is asked", 0.01)
    world.drops = lambda sender, _, message: isinstance(message, AuthRequest | StepAside)
    world.wait(NODE_TIMEOUT / 2 + 0.2)
    assert has_logged("Manual failover timed out")


def test_bus_links_that_keep_breaking_do_not_keep_a_primary_without_replicas_in_place(seed):
    world = search.healthy_world(Case(seed, "quorum", "steady"))
    faults.lose_data_port(world, "n0")
    for _ in range(9):
        world.wait(NODE_TIMEOUT / 3)
        for number in list(world.hosts["n0"].links):
            world._close(world.hosts["n0"], number)
            world._handle(world.hosts["n0"], LinkLost(number))
    assert world.view("n0").me.is_replica


def resumes_after_a_write_to_the_standby(seed, fetch_seconds=None):
    """Only the standby gets the last write of a primary, which then restarts without data and steps aside."""
    world = search.healthy_world(Case(seed, "quorum", "standby"))
    world.fetch_seconds = fetch_seconds or world.fetch_seconds
    change_the_set(world)
    world.wait(0.6)
    world.write_to_one_replica("n0", "n2")
    world.cut_aof("n0", 0)
    world.crash("n0")
    world.restart("n0")
    world.wait(2 * NODE_TIMEOUT)
    return world.has_written_since(world.now - search.LONGEST_PAUSE)


def test_no_replica_needs_a_full_sync_when_a_primary_steps_aside_just_after_a_write(seed, monkeypatch):
    with monkeypatch.context() as patch:
        disable(tail, "_ask_for_offsets", None)(patch)
        failing = next(each for each in range(seed, seed + 20) if not resumes_after_a_write_to_the_standby(each))
    assert resumes_after_a_write_to_the_standby(failing)


def test_a_new_bus_link_to_the_restarted_primary_does_not_interrupt_the_fetch(seed):
    assert resumes_after_a_write_to_the_standby(seed, fetch_seconds=0.2 * NODE_TIMEOUT)


def test_a_silent_replica_delays_the_successor_of_a_restarted_primary_only_briefly(seed):
    world = search.healthy_world(Case(seed, "quorum", "steady"))
    successor, silent = ("n1", "n2") if world.machine("n1").is_in_sync else ("n2", "n1")
    host = world.hosts[successor]
    world.freeze(silent, 10 * NODE_TIMEOUT)
    faults.lose_data(world, "n0")
    world.until(lambda: any("taking over" in line for line in host.logs), 1, "the successor is asked", 0.01)
    world.wait(host.settings.watch_interval + 0.05)
    assert any("Starting a failover election" in line for line in host.logs)


@pytest.mark.parametrize("is_discounted", [True, False])
def test_a_replica_does_not_become_stale_while_its_restarted_primary_serves_nobody(seed, monkeypatch, is_discounted):
    world = search.healthy_world(Case(seed, "local", "restart"))
    if not is_discounted:
        disable(ReplicaStaleness, "discount", None)(monkeypatch)
    faults.lose_data_port(world, "n0")
    world.wait(0.1)
    world.reconfigure("n0", writable_delay=10 * NODE_TIMEOUT)
    world.wait(faults.restart(world, "n0") + 2 * NODE_TIMEOUT)
    world.crash("n0")
    world.wait(2 * NODE_TIMEOUT)
    assert world.has_written_since(world.now - search.LONGEST_PAUSE) == is_discounted


def test_a_primary_that_is_cut_off_as_it_is_elected_again_does_not_displace_the_next(seed):
    world = search.healthy_world(Case(seed, "local", "failover"))
    world.drops = lambda _, receiver, message: isinstance(message, AuthAck) and receiver == "n1"
    world.order("n1", Failover())
    shard = world.view("n0").me.shard_id
    assert world.run_until(lambda: world.view("n0").elected_in(shard), world.now + 5 * NODE_TIMEOUT)
    world.heal()
    faults.vanish(world, "n0")
    world.wait(3 * NODE_TIMEOUT)
    [successor] = world.serving(0)
    assert world.view(successor).elected_in(shard) > world.view("n0").elected_in(shard)


def test_primaries_whose_manual_failovers_time_out_together_are_elected_again_once(seed):
    world = search.healthy_world(Case(seed, "local", "failover", shards=3))
    world.keys.clear()
    world.drops = lambda _, receiver, message: isinstance(message, AuthAck) and receiver in ("n3", "n4", "n5")
    for name in ("n3", "n4", "n5"):
        world.order(name, Failover())
    world.wait(world.hosts["n0"].settings.manual_failover_timeout + 2 * NODE_TIMEOUT)
    for name in ("n0", "n1", "n2"):
        assert sum("Elected again" in line for line in world.hosts[name].logs) == 1
        assert not world.machine(name).standing.reason


def shrink_the_set_freely(patch):
    patch.setattr(leading, "_keep_enough", lambda core, noted, replicas: replicas)


def delay_all_messages_for_a_set(patch):
    patch.setattr(ClusterView, "_leaders_beside", lambda view, other: view.in_sync)


def judge_a_link_by_any_message(patch):
    patch.setattr(links, "_unanswered_since", lambda peer: max(peer.pings.unanswered_since, peer.arrivals.last))


def report_no_open_vote(patch):
    for module in (election, leases, message_handling):
        patch.setattr(module, "open_vote", lambda core, shard: 0)


RULES = [
    (shrink_the_set_freely, "quorum steady n0", faults.lose_data_port),
    (disable(serving, "resign_if_unfollowed", None), "quorum steady n0", faults.lose_data_port),
    (delay_all_messages_for_a_set, "quorum change n0", faults.slow_down_disk),
    (disable(election, "wait_for_tail", None), "quorum standby n0", faults.crash_while_sending),
    (judge_a_link_by_any_message, "quorum steady n0", faults.forget_dialled_links),
    (disable(SilenceWatch, "finds_dead", False), "quorum steady n0", faults.forget_streams),
    (disable(manual_failover, "_has_lost_successor", False), "quorum failover n1", faults.crash),
    (disable(serving, "allow_time_to_ask", None), "quorum steady n0", faults.stall_all),
    (disable(machine, "receive_hint", None), "quorum steady n0", faults.run_slow_request),
    (report_no_open_vote, "local failover n1", faults.vanish_for_long),
]


@pytest.mark.extended
@pytest.mark.parametrize(("mutation", "where", "fault"), RULES)
def test_the_search_finds_an_outage_without_a_rule(seed, monkeypatch, mutation, where, fault):
    cases = (Case(seed + more, *where.split(), fault.__name__, event) for more in range(5) for event in range(12))
    with monkeypatch.context() as patch:
        mutation(patch)
        found = next((case for case in cases if run(search.find_violation, case)), None)
    assert found is not None
    assert not run(search.find_violation, found), str(found)


@pytest.mark.extended
@pytest.mark.parametrize("durability", ["quorum", "local"])
def test_all_shards_of_a_host_keep_the_promise(seed, durability):
    for story in search.stories(seed, durability, shards=3):
        case = Random(str(story)).choice(search.single_faults(story, run(search.count_events, story), 1))
        assert not run(search.find_violation, case), f"python -m tests.sim.outages --replay '{case}'"


def drop_relayed_requests(patch):
    receive = message_handling.receive_step_aside

    def receive_own(core, sender, request):
        return sender == core.view.me.primary and receive(core, sender, request)

    patch.setattr(message_handling, "receive_step_aside", receive_own)


def give_one_vote_for_all_shards(patch):
    def has_voted(core, shard, epoch, candidate):
        return epoch <= core.view.last_vote_epoch and (epoch, candidate) not in core.as_id.votes.last_votes.values()

    patch.setattr(election, "choose_epoch", lambda core, primary: core.view.current_epoch + 1)
    patch.setattr(ballots, "_has_voted", has_voted)


@pytest.mark.long
@pytest.mark.parametrize(
    ("mutation", "where"),
    [
        (mutations.end_doubts_by_time, "3 {} local migration n1 run_slow_request"),
        (mutations.end_doubts_by_command, "3 {} quorum cancellation n1 run_slow_request"),
        (drop_relayed_requests, "1 {} quorum standby n0 lose_one_peer_and_data_port"),
        (disable(machine, "discount_stall", None), "1 {} quorum steady n0 run_slow_requests"),
        (disable(replies, "_may_renew_late", False), "1 {} local steady n0 run_slow_request"),
        (give_one_vote_for_all_shards, "10 {} quorum steady n0 crash_beside_slow_disks"),
    ],
)
def test_the_search_finds_lost_writes_and_outages_of_several_shards(seed, monkeypatch, mutation, where):
    cases = (Case.parse(f"{where.format(seed + more)} {event}") for more in range(10) for event in range(8))
    with monkeypatch.context() as patch:
        mutation(patch)
        found = next((case for case in cases if run(search.find_violation, case)), None)
    assert found is not None
    assert not run(search.find_violation, found), str(found)


@pytest.mark.extended
@pytest.mark.parametrize("is_checked", [True, False])
def test_slots_stay_in_service_if_their_target_has_lost_its_replicas(seed, monkeypatch, is_checked):
    world = search.healthy_world(Case(seed, "quorum", "migration", shards=3))
    if not is_checked:
        mutations.give_slots_to_any_target(monkeypatch)
    world.crash("n4", "n7")
    world.wait(2 * NODE_TIMEOUT)
    move_a_slot(world)
    world.wait(NODE_TIMEOUT)
    assert (world.longest_pause(MOVING, world.now - NODE_TIMEOUT) < search.LONGEST_PAUSE) == is_checked
