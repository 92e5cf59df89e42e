"""Each rule of voters, with a history that it decides and a mutation that shows it; and random histories.

``SEED=n HISTORIES=1`` replays a random one.
"""

from dataclasses import replace
from itertools import combinations
from random import Random

import pytest

from shardkv.cluster import message_handling
from shardkv.cluster.bus.messages import (
    AuthAck,
    AuthRequest,
    LeaseRequest,
    Ping,
    Pong,
    VotersAck,
    VotersRequest,
)
from shardkv.cluster.core import Core
from shardkv.cluster.events import Received
from shardkv.cluster.failover import election
from shardkv.cluster.leases.promises import Promises
from shardkv.cluster.orders import Failover, SetVoters
from shardkv.cluster.topology.nodes import FAIL
from shardkv.cluster.voters import ballots, changes, leases
from shardkv.resp.replies import OK
from tests.sim.conftest import NODE_TIMEOUT
from tests.sim.rule_checks import disable, expect, histories
from tests.sim.voter_world import Violation, VoterWorld, one_shard

EVERYTHING = object


def ids_of(world, *names):
    return tuple(sorted(map(world.id, names)))


def stands(world, name):
    return any("Starting a failover" in line for line in world.hosts[name].logs)


# ---- leases


def forced_failover_beside_a_live_primary(seed):
    """n0 has not heard that n1 has replaced it, and serves until its lease ends."""
    world = one_shard(seed)
    world.isolate("n0")
    assert world.order("n1", Failover(force=True)) == OK
    world.until(lambda: world.writer() == "n1", NODE_TIMEOUT + 0.2, "n1 serves")


def voters_restart_during_a_lease(seed):
    world = one_shard(seed, node_timeout=15.0)
    world.isolate("n0")
    world.crash("n1", "n2")
    world.restart("n1", "n2")
    world.wait(0.3)
    assert world.order("n1", Failover(force=True)) == OK
    world.until(lambda: world.writer() == "n1", 16.2, "n1 serves")


def test_a_restarted_voter_keeps_a_promise_that_is_longer_than_its_own_node_timeout(seed):
    world = one_shard(seed)
    world.reconfigure("n0", node_timeout=15.0)
    world.wait(0.1)
    world.isolate("n0")
    world.crash("n1", "n2")
    world.restart("n1", "n2")
    world.wait(NODE_TIMEOUT + 0.3)
    assert world.order("n1", Failover(force=True)) == OK
    assert world.until(lambda: world.writer() == "n1", 16.2, "n1 serves") > 12


def replaced_primary_meets_a_voter_whose_view_is_old(seed):
    """The witness has backed n1 and restarted, and then a late message makes n0 the owner in its view."""
    world = one_shard(seed, replicas=1, others=1)
    late = Pong(world.machine("n1")._core.header)
    world.isolate("n0")
    world.until(lambda: world.writer() == "n1", 10, "n1 serves")
    world.crash("n1", "n2")
    world.restart("n2")
    world.wait(2 * NODE_TIMEOUT)
    world._handle(world.hosts["n2"], Received(-99, late, world.hosts["n1"].ip, world.hosts["n2"].ip))
    world.heal()
    world.wait(3 * NODE_TIMEOUT)


def held_up_election(seed):
    """n1 stands against n0, which has been silent. The witness has not heard of it yet."""
    world = one_shard(seed, replicas=1, others=1)
    world.drop(AuthRequest)
    world.drop(EVERYTHING, senders="n0")
    world.until(lambda: stands(world, "n1"), 10, "n1 stands", 0.001)
    world.heal()
    world.partition(["n0"], ["n1"])
    return world


def promoted_only_after_the_primary_has_stopped(world):
    for _ in range(1500):
        world.wait(0.001)
        expect(not (world.view("n1").me.slots and world.writable("n0")), "n0 accepts writes that n1 does not copy")


def primary_returns_before_the_vote(seed):
    world = held_up_election(seed)
    world.drop(AuthRequest)
    world.until(lambda: world.writer() == "n0", 1, "n0 has a lease again", 0.001)
    world.heal()
    world.partition(["n0"], ["n1"])
    world.drop((LeaseRequest, Ping, Pong), senders="n0")
    world.drop(EVERYTHING, senders="n2", receivers="n0")
    world.machine("n2")._core.view = world.view("n2").flag(world.id("n0"), on=FAIL)  # as n1 tells it again
    promoted_only_after_the_primary_has_stopped(world)


def primary_returns_after_the_vote(seed):
    world = held_up_election(seed)
    world.drop(EVERYTHING, senders="n0")
    world.until(lambda: any("auth granted" in line for line in world.hosts["n2"].logs), 2, "n2 votes", 0.0002)
    world.heal()
    world.isolate("n1")  # the vote is on its way, and nobody hears of the result
    for _ in range(500):
        world.wait(0.001)
        expect(not world.writable("n0"), "n0 accepts writes that n1 does not copy")


def primary_changes_during_a_planned_failover(seed):
    """n1's primary has paused for it, but n2 takes over meanwhile and has not."""
    world = one_shard(seed)
    world.drop(AuthRequest, senders="n1")
    assert world.order("n1", Failover()) == OK
    world.wait(0.2)
    assert world.order("n2", Failover(force=True)) == OK
    world.until(lambda: world.view("n1").me.primary == world.id("n2"), 3, "n1 follows n2", 0.001)
    world.heal()
    world.wait(3)
    expect(world.writer() == "n2", "n1 replaces a primary that has not paused")


# ---- votes


def two_candidates_in_one_epoch(seed):
    """A candidate's own vote is its vote of that epoch, even after a restart."""
    world = one_shard(seed)
    world.crash("n0")
    world.partition(["n1"], ["n2"])
    for name in ("n1", "n2"):
        assert world.order(name, Failover(force=True)) == OK
    header = world.machine("n1")._core.header
    request = AuthRequest(header, world.now, header.current_epoch, 1.0)
    world.crash("n2")
    world.restart("n2")
    effects = world.machine("n2").handle(Received(-99, request, world.hosts["n1"].ip, ""), world.now)
    expect(not any(isinstance(getattr(effect, "message", None), AuthAck) for effect in effects), "n2 votes twice")


def candidate_with_less_data_stands_first(seed):
    world = one_shard(seed)
    first, second = sorted(("n1", "n2"), key=world.id)
    world.crash("n0")
    world.drop(AuthRequest)
    world.until(lambda: stands(world, first), 10, "the first one stands", 0.01)
    world.wait(0.02)
    world.hosts[second].data.append(1)  # it was still on its way
    world._report_progress(world.hosts[second])
    world.heal()
    world.until(lambda: world.writer() is not None, 10, "a replica serves")
    expect(world.writer() == second, "the copy with more data is overwritten")


# ---- changes


def lists_in_use(world):
    """The lists under which their majority would still vote: none of its voters knows a newer one."""
    known = {world.id(name): world.view(name).voter_list for name in world.up()}
    for voters in set(known.values()):
        willing = [voter for voter in voters.ids if voter in known and known[voter] <= voters]
        yield from combinations(willing, len(voters.ids) // 2 + 1)


def majorities_intersect(world, seconds):
    for _ in range(int(seconds * 1000)):
        world.wait(0.001)
        expect(all(set(one) & set(other) for one, other in combinations(lists_in_use(world), 2)), "two majorities")


def all_voters_are_exchanged(seed):
    world = one_shard(seed, replicas=4)
    assert world.order("n4", SetVoters(ids_of(world, "n2", "n3", "n4"))) == OK
    majorities_intersect(world, 1)


def proposer_changes_on_while_nobody_hears_it(seed):
    """n0 has votes, but no voter records its list. Meanwhile the others remove it."""
    world = one_shard(seed, replicas=3, voters=4)
    assert world.order("n0", SetVoters(ids_of(world, "n0", "n1", "n2"))) == OK
    world.until(lambda: world.view("n0").voter_list != world.view("n1").voter_list, 1, "n0 is elected", 0.0001)
    world.isolate("n0")
    world.wait(NODE_TIMEOUT + 1)
    expect(len(world.view("n0").voter_list.ids) == 4, "a change that a competing one does not know of")


def proposer_with_an_old_list(seed):
    world = one_shard(seed, replicas=3)
    world.isolate("n2")
    give_voters_apart(world, "n0", "n1", "n3")
    stale = world.machine("n2")._core
    stale.view = stale.view.in_epoch(world.view("n0").current_epoch + 1)
    request = VotersRequest(stale.header, stale.view.current_epoch)
    effects = world.machine("n0").handle(Received(-99, request, world.hosts["n2"].ip, ""), world.now)
    expect(not any(isinstance(getattr(effect, "message", None), VotersAck) for effect in effects), "n0 votes for it")


def give_voters_apart(world, *names):
    assert world.order(names[0], SetVoters(ids_of(world, *names))) == OK
    world.until(lambda: world.view(names[-1]).voter_list.ids == ids_of(world, *names), 30, "the voters change")


def voters_change_behind_the_primary(seed):
    """The new voters have promised n0 nothing, so its lease must have ended before they are a majority."""
    world = one_shard(seed, replicas=4, no_failover=True)
    world.isolate("n0")
    give_voters_apart(world, "n1", "n3", "n4")
    assert world.order("n3", Failover(force=True)) == OK
    world.until(lambda: world.writer() == "n3", 1, "n3 serves")


def forget_promises_at_restart(patch):
    start = Promises.__init__
    patch.setattr(Promises, "__init__", lambda promises, view, now, seconds: start(promises, view, now, 0.0))


def keep_takeover(patch):
    follow = Core.follow

    def forgetful(core, primary):
        kept = replace(core.manual)
        follow(core, primary)
        core.manual = kept

    patch.setattr(Core, "follow", forgetful)


def record_alone(patch):
    majority = changes._has_majority
    patch.setattr(changes, "_has_majority", lambda core, acks: core.as_id.change.elected or majority(core, acks))
    patch.setattr(changes, "_pass_on_records", lambda core, change: True)


def keep_own_vote_in_memory(patch):
    vote = election._vote
    patch.setattr(election, "_vote", lambda core, asked: asked.header.sender == core.view.myself or vote(core, asked))


def forget_leaders(patch):
    """A voter neither refuses a replaced primary nor tells it of its successor."""
    patch.setattr(message_handling, "later_leader", lambda *_: None)
    patch.setattr(leases, "_is_outdated", lambda *_: False)


def ignore_own_votes(patch):
    patch.setattr(leases, "_voted_against", lambda *_: False)
    patch.setattr(leases, "open_vote", lambda *_: 0)


RULES = {
    forced_failover_beside_a_live_primary: disable(Promises, "reason_to_refuse", ""),
    voters_restart_during_a_lease: forget_promises_at_restart,
    replaced_primary_meets_a_voter_whose_view_is_old: forget_leaders,
    primary_returns_before_the_vote: disable(election, "_backs_another", ""),
    primary_returns_after_the_vote: ignore_own_votes,
    primary_changes_during_a_planned_failover: keep_takeover,
    two_candidates_in_one_epoch: keep_own_vote_in_memory,
    candidate_with_less_data_stands_first: disable(election, "_has_more_data", ""),
    all_voters_are_exchanged: lambda patch: patch.setattr(changes, "_next_list", lambda core, ids, goal: goal),
    proposer_changes_on_while_nobody_hears_it: record_alone,
    proposer_with_an_old_list: disable(ballots, "_is_older", False),
    voters_change_behind_the_primary: disable(changes, "_earlier_leases_ended", True),
}


@pytest.mark.parametrize("history", RULES)
def test_a_rule_holds_and_is_needed(seed, history, monkeypatch):
    history(seed)
    RULES[history](monkeypatch)
    with pytest.raises(Violation):
        history(seed)


# ---- random histories


def upset(world: VoterWorld, dice: Random) -> None:
    """One random fault, repair or order."""
    names, running, what = list(world.hosts), world.up(), dice.random()
    if what < 0.15 and running:
        world.crash(dice.choice(running))
    elif what < 0.4:
        world.restart(*(name for name in names if name not in running and dice.random() < 0.8))
    elif what < 0.5:
        side = dice.sample(names, dice.randrange(1, len(names)))
        world.partition(side, [name for name in names if name not in side])
    elif what < 0.58:
        world.cut(dice.sample(names, dice.randrange(1, 3)), dice.sample(names, dice.randrange(1, 3)))
    elif what < 0.72:
        world.heal()
    elif what < 0.78:
        world.loss, world.delay = dice.random() * 0.3, dice.random() * 0.2
    elif what < 0.9 and running:
        world.order(dice.choice(running), Failover(force=dice.random() < 0.5))
    elif running:
        world.order(dice.choice(running), SetVoters(ids_of(world, *dice.sample(names, dice.choice((1, 3, 3, 3))))))


def live_through(seed: int) -> VoterWorld:
    dice = Random(f"{seed}/history")
    world = one_shard(seed, *dice.choice(((2, 0), (1, 1), (3, 1))), validity_factor=10)
    drift = {name: dice.uniform(-0.01, 0.01) for name in world.hosts}
    for _ in range(30):
        upset(world, dice)
        for _ in range(dice.randrange(1, 60)):
            world.wait(0.05)
            for name, host in world.hosts.items():
                host.skew += 0.05 * drift[name]
    world.heal()
    world.restart(*(name for name in world.hosts if name not in world.up()))
    world.until(lambda: world.agreed() and world.writer() is not None, 120, "peace after the faults")
    world.check()
    return world


@pytest.mark.parametrize("count", [10, pytest.param(1000, marks=pytest.mark.long)])
def test_two_nodes_never_accept_writes_for_a_slot(seed, count):
    for number in histories(seed, count):
        live_through(number)  # the world checks after every event
