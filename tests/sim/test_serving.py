"""One shard on three hosts, with quorum durability: who serves when, under slow requests, disks and starts.

Each rule has a history that it decides and a mutation that shows it. ``SEED=n HISTORIES=1`` replays a random history.
"""

from dataclasses import replace
from random import Random

import pytest

from shardkv.cluster import serving
from shardkv.cluster.bus.messages import SyncRequest
from shardkv.cluster.failover import comparison, election
from shardkv.cluster.failover.position import Position
from shardkv.cluster.liveness import gossip
from shardkv.cluster.migration import slot_claims
from shardkv.cluster.phases import Phase
from shardkv.cluster.quorum import leading, replies
from shardkv.cluster.topology import leaders
from shardkv.cluster.topology.nodes import FAILING
from shardkv.state.replication.held_replies import HeldReplies
from tests.sim.conftest import NODE_TIMEOUT
from tests.sim.disturbances import KEYS, disturb, faults
from tests.sim.durable_world import DurableWorld
from tests.sim.liveness import Stuck, expect_service
from tests.sim.rule_checks import disable, expect, histories
from tests.sim.three_hosts import NODES, VALUES, nothing_is_lost, three_hosts, until_in_sync, write
from tests.sim.voter_world import Violation, give_voters

# ---- one election


def test_an_election_from_the_crash_to_the_first_reply(seed):
    """The trace to which docs/architecture.md refers."""
    world = three_hosts(seed)
    heard = {name: len(world.hosts[name].logs) for name in NODES}
    epoch = world.view("n0").current_epoch
    world.crash("n0")
    assert expect_service(world) < NODE_TIMEOUT + 0.5
    (winner,) = world.serving(0)
    (voter,) = {"n1", "n2"} - {winner}
    until_in_sync(world, 2)

    def trace(name):
        text = "\n".join(world.hosts[name].logs[heard[name] :]).replace(" ()", "")
        for node, role in (("n0", "OLD"), (winner, "WINNER"), (voter, "VOTER")):
            text = text.replace(world.id(node), role)
        return [
            line for line in text.splitlines() if not line.startswith(("Node", "***", "Marking", "FAIL", "Start of"))
        ]

    assert trace(winner) == [
        f"Starting a failover election for epoch {epoch + 1}.",
        "Phase: campaigning",
        f"Failover election won: I'm the new master, epoch {epoch + 1}.",
        "This primary has no lease from a majority of the voters: refusing writes until it has.",
        "Cluster state changed: fail",
        "Phase: awaiting-lease (most voters have not confirmed that it is the primary)",
        "Cluster state changed: ok",
        "Phase: awaiting-leadership (no majority of nodes agrees which copies are in sync)",
        f"This node leads its shard as of epoch {epoch + 2}.",
        f"In-sync set of epoch {epoch + 2}, change 1: WINNER",
        "Phase: serving",
        f"In-sync set of epoch {epoch + 2}, change 2: WINNER, VOTER",
    ]
    assert trace(voter) == [
        f"Failover auth granted to WINNER for epoch {epoch + 1}",
        "Configuration change detected. Reconfiguring myself as a replica of WINNER",
    ]


def test_a_restarted_primary_names_the_copy_that_it_waits_for(seed):
    world = three_hosts(seed, replicas=1)
    world.crash("n0", "n1")
    world.restart("n0")
    world.wait(10 * NODE_TIMEOUT)
    assert world.machine("n0").standing == (
        Phase.COMPARING,
        f"waiting for a copy that may have more data: {world.id('n1')}",
    )
    reason = world.machine("n0").standing.reason
    assert (reason.code.value, reason.nodes) == ("awaiting-copies", (world.id("n1"),))


# ---- the rules


def request_outlasts_the_lease(seed):
    world = three_hosts(seed)
    world.ask("n0", 0, next(VALUES), slow=3 * NODE_TIMEOUT)
    world.wait(4 * NODE_TIMEOUT)
    nothing_is_lost(world)


def primary_boots_first_with_a_shorter_aof(seed):
    world = three_hosts(seed)
    write(world, 10)
    world.crash(*NODES)
    world.cut_aof("n0", len(world.stores["n0"].log) - 5)
    world.cut_aof("n1", len(world.stores["n1"].log) - 5)
    world.restart("n0", "n1")
    world.wait(10 * NODE_TIMEOUT)
    nothing_is_lost(world)


def only_member_returns_empty(seed):
    """The disk of the set's only copy is gone, and the replica that had left the set starts late."""
    world = three_hosts(seed, replicas=1)
    write(world, 10)
    world.crash("n1")
    until_in_sync(world, 1)
    world.crash("n0")
    world.cut_aof("n0", 0)
    world.restart("n0")
    world.wait(10 * NODE_TIMEOUT)
    nothing_is_lost(world)


def replica_returns_with_writes_that_were_never_acknowledged(seed):
    """Its offset is the greater one, but the primary has written other data there since its restart."""
    world = three_hosts(seed, replicas=1)
    length = len(world.stores["n0"].log)
    world.cut(["n1"], ["n0"])
    write(world, 50)
    world.crash("n1")
    world.heal()
    until_in_sync(world, 1)
    world.operations.clear()
    world.crash("n0")
    world.cut_aof("n0", length)
    world.restart("n0")
    expect_service(world)
    write(world, 3)
    world.crash("n0")
    nothing_is_lost(world)


def copy_crashes_before_its_aof_is_rewritten(seed):
    world = three_hosts(seed, replicas=1)
    world.crash("n1")
    world.cut_aof("n1", 0)
    until_in_sync(world, 1)
    write(world, 10)
    world.restart("n1")
    world.until(lambda: world.stores["n1"].linked, 10, "it syncs", 0.01)
    world.stores["n1"].logged_at += 3 * NODE_TIMEOUT
    until_in_sync(world, 2)
    world.crash("n0")
    expect_service(world)
    write(world, 3, "n1")
    world.crash("n1")
    nothing_is_lost(world)


def second_node_returns_after_the_primary_has_died(seed):
    """The survivor has not heard of its primary for long, nor followed it just before."""
    world = three_hosts(seed)
    world.crash("n2")
    until_in_sync(world, 2)
    world.crash("n0")
    world.stores["n1"].whole = False  # as just after it has turned to a new primary
    world.wait(3 * NODE_TIMEOUT)
    world.restart("n2")
    assert expect_service(world) < float("inf")


def copy_has_missed_its_admission(seed):
    world = three_hosts(seed, replicas=1)
    world.crash("n1")
    until_in_sync(world, 1)
    world.restart("n1")
    world.until(lambda: world.stores["n1"].whole, 10, "it has synced", 0.01)
    world.drops = lambda sender, receiver, message: (sender, receiver) == ("n0", "n1")
    world.until(lambda: world.machine("n0").copies_in_sync == 2, 10, "it is admitted", 0.01)
    world.crash("n0")
    assert expect_service(world) < float("inf")


def winner_dies_before_the_old_primary_has_heard_of_it(seed):
    """The old primary has dropped the others from the set, and learns from a third node that it has no slots."""
    world = three_hosts(seed)
    world.partition(["n0"], ["n1", "n2"])
    world.drops = lambda sender, receiver, message: isinstance(message, SyncRequest)
    world.until(lambda: world.view("n1").me.slots or world.view("n2").me.slots, 10, "a replica wins", 0.0002)
    winner, other = ("n1", "n2") if world.view("n1").me.slots else ("n2", "n1")
    world.until(lambda: world.view(other).me.primary == world.id(winner), 1, "the other one follows it", 0.0002)
    world.crash(winner)
    assert expect_service(world) < float("inf")


def follow_no_failed_leader(patch):
    def follow(core):
        if not core.view.successor_of(core.view.me).flags & FAILING:
            leaders.follow_leader(core)

    patch.setattr(serving, "follow_leader", follow)


def late_messages_hide_the_failed_primary(seed):
    """The last in-sync copy takes the dead primary for a replica of the other node, which it follows too."""
    world = three_hosts(seed)
    world.crash("n1")
    until_in_sync(world, 2)
    world.crash("n0")
    world.wait(0.1)
    core, (dead, other, member) = world.machine("n2")._core, map(world.id, NODES)
    core.view = core.view.follow(dead, other).follow(member, other)
    world.restart("n1")
    world.wait(2 * NODE_TIMEOUT)
    assert expect_service(world) < float("inf")


def only_one_copy_is_left(seed):
    world = three_hosts(seed, replicas=1, min_replicas=1)
    world.freeze("n1", 10 * NODE_TIMEOUT)
    for _ in range(40):
        write(world)
    expect(all(operation.ended == float("inf") for operation in world.operations), "a write has only one copy")


def disks_are_slow(seed):
    world = three_hosts(seed)
    for host in world.hosts.values():
        host.disk_seconds = 1.5
    world.crash("n0")
    assert expect_service(world) < 100  # The two replicas can split the votes several times.


def disk_of_the_primary_is_full(seed):
    world = three_hosts(seed)
    world.hosts["n0"].disk_is_full = True
    expect_service(world)


def clocks_differ(seed):
    """Without an in-sync set, a replica goes by when any node last heard its primary."""
    world = DurableWorld(3, seed, syncs=True, quorum=False, node_timeout=NODE_TIMEOUT)
    world.form_shards(1, 1)
    give_voters(world, *NODES)
    world.crash("n2")
    world.wait(NODE_TIMEOUT)
    world.crash("n0")
    world.wait(3 * NODE_TIMEOUT)
    world.restart("n2")
    world.wait(3 * NODE_TIMEOUT)
    expect(world.serving(0) == ["n1"], "a node that has just started vouches for the primary")


def release_the_round(patch):
    disable(serving, "allow_time_to_ask", None)(patch)
    abandoned_by = HeldReplies.abandoned_by
    patch.setattr(HeldReplies, "abandoned_by", lambda held, order, now, _: abandoned_by(held, order, now, list) and [])


def wait_one_node_timeout(patch):
    members = comparison._other_members
    patch.setattr(comparison, "_other_members", lambda core: members(core) if core.now < core.started + 2 else {})


def forget_terms(patch):
    ahead = Position.is_ahead_of
    patch.setattr(Position, "is_ahead_of", lambda one, other: ahead(one._replace(term=0), other))


def offer_at_once(patch):
    patch.setattr(DurableWorld, "is_offered", lambda world, store: store.whole)


def count_lag(patch):
    send = replies._send
    patch.setattr(leading, "_keep_enough", lambda core, noted, replicas: replicas)
    patch.setattr(replies, "_send", lambda core, order: send(core, replace(order, abandon=False)))


def fix_the_round(patch):
    patch.setattr(election, "_is_lost", lambda core, candidacy: core.now >= candidacy.asked_at + 1)


def claim_for_a_second(patch):
    request = leading._request_leadership

    def impatient(core):
        if core.now >= core.as_primary.leadership.since + 1:
            core.as_primary.leadership.since, core.as_primary.leadership.claim = core.now, 0
        request(core)

    patch.setattr(leading, "_request_leadership", impatient)


def vouch_at_the_start(patch):
    patch.setattr(gossip, "_last_answer", lambda peer: peer.pings.pong_received)


RULES = [
    (request_outlasts_the_lease, release_the_round),
    (primary_boots_first_with_a_shorter_aof, wait_one_node_timeout),
    (only_member_returns_empty, disable(comparison, "_has_nothing", False)),
    (replica_returns_with_writes_that_were_never_acknowledged, forget_terms),
    (copy_crashes_before_its_aof_is_rewritten, offer_at_once),
    (second_node_returns_after_the_primary_has_died, disable(election, "guarding_set", None)),
    (copy_has_missed_its_admission, disable(comparison, "_compare_without_primary", None)),
    (winner_dies_before_the_old_primary_has_heard_of_it, follow_no_failed_leader),
    (late_messages_hide_the_failed_primary, disable(slot_claims, "outranking_owner", None)),
    (only_one_copy_is_left, count_lag),
    (disks_are_slow, fix_the_round),
    (disks_are_slow, claim_for_a_second),
    (disk_of_the_primary_is_full, disable(serving, "resign_if_unable", None)),
    (clocks_differ, vouch_at_the_start),
]


@pytest.mark.extended
@pytest.mark.parametrize(("history", "mutation"), RULES)
def test_a_rule_holds_and_is_needed(seed, monkeypatch, history, mutation):
    history(seed)
    mutation(monkeypatch)
    with pytest.raises((Violation, Stuck)):
        history(seed)


# ---- random histories


def load(world, dice, seconds):
    for _ in range(int(seconds / 0.05) + 1):
        world.wait(0.05)
        for name in world.serving(0):
            slow = dice.random() * 2 * NODE_TIMEOUT if dice.random() < 0.005 else 0.0
            world.ask(name, dice.choice(KEYS), next(VALUES) if dice.random() < 0.5 else None, slow=slow)


def cut_the_power(world, dice):
    """All nodes of a healthy cluster die, one disk loses its end, and they start in turn."""
    world.crash(*NODES)
    damaged = dice.choice(NODES)
    world.cut_aof(damaged, dice.randrange(len(world.stores[damaged].log) + 1))
    for name in dice.sample(NODES, 3):
        world.restart(name)
        load(world, dice, dice.choice((0, 1, 5)))


def play_round(world, dice, copies):
    """Overlapping faults; then all nodes but one are left in peace, and then all."""
    for host in world.hosts.values():
        host.disk_seconds = dice.choice((0.0, 0.0, 0.02, 0.3, 1.0))
    if dice.random() < 0.15:
        world.hosts[dice.choice(NODES)].disk_is_full = True
    elif world.syncs and dice.random() < 0.2:
        cut_the_power(world, dice)
    for _ in range(dice.randint(1, 4)):
        disturb(world, dice)
        load(world, dice, dice.choice((0.02, 0.3, 1.1, 1.9, 2.1, 4)))
    for host in world.hosts.values():
        host.disk_is_full = False
    down = [name for name in NODES if name not in world.up()]
    world.restart(*dice.sample(down, max(0, len(down) - 1)))
    expect_service(world)
    world.restart(*(name for name in NODES if name not in world.up()))
    assert expect_service(world) < float("inf"), f"seed {world.seed}"
    for host in world.hosts.values():
        host.disk_seconds = 0.0
    until_in_sync(world, copies)


@pytest.mark.parametrize("number", [6, pytest.param(500, marks=pytest.mark.long)])
def test_three_hosts_lose_nothing_and_serve_whenever_they_can(seed, number):
    for each in histories(seed, number):
        dice = Random(f"{each}/history")
        replicas = dice.choice((1, 2))
        world = three_hosts(each, replicas, syncs=each % 3 > 0)
        for _ in range(8):
            play_round(world, dice, 1 + replicas)
        expect_service(world)
        assert not faults(world), f"seed {each}"
