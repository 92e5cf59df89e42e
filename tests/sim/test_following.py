"""A cluster whose operator has chosen no voters has a list that follows its primaries with slots."""

import pytest

from shardkv.cluster.bus.messages import VotersAck
from shardkv.cluster.orders import (
    AddSlots,
    BumpEpoch,
    DelSlots,
    Failover,
    FlushSlots,
    ForgetNode,
    Replicate,
    ResetNode,
    SetSlotNode,
    SetVoters,
)
from shardkv.cluster.quorum.wishes import Wish
from shardkv.cluster.topology.nodes import ranges_of
from shardkv.cluster.voters import changes, following, primaries
from shardkv.cluster.voters.records import NO_LIST, VOTERS
from shardkv.resp.replies import OK
from tests.sim.conftest import NODE_TIMEOUT
from tests.sim.durable_world import DurableWorld
from tests.sim.liveness import is_answered
from tests.sim.rule_checks import disable, expect
from tests.sim.voter_world import Violation, VoterWorld, give_voters

LAST_SLOT = 16383


class World(DurableWorld):
    """Its nodes have default options, and disks that take a moment."""

    def __init__(self, count, seed, **settings):
        options = {"node_timeout": NODE_TIMEOUT, "wish": Wish.QUORUM} | settings
        super().__init__(count, seed, syncs=True, derives=True, **options)
        for host in self.hosts.values():
            host.disk_seconds = 0.004

    def until_served(self, limit, keys=(0, LAST_SLOT // 2, LAST_SLOT)):
        return self.until(lambda: all(is_answered(self, key) for key in keys), limit, "all shards serve")


def until_voters(world, *names, limit=0.5):
    """Return the time until all running nodes go by these voters."""
    ids = tuple(sorted(map(world.id, names)))

    def are_known():
        lists = [world.view(name).voter_list for name in world.up()]
        return all((voters.ids, voters.step, voters.acceptors) == (ids, 1, VOTERS) for voters in lists)

    return world.until(are_known, limit, f"{names} are the voters", 0.01)


def until_promoted(world, *names, limit=2 * NODE_TIMEOUT):
    world.until(lambda: all(world.view(name).me.slots for name in names), limit, f"{names} are primaries", 0.01)


def formed(seed, shards=3, replicas=1, **settings):
    """The first nodes are the primaries, and the others their replicas in turns."""
    world = World(shards * (1 + replicas), seed, **settings)
    world.form_shards(shards, replicas)
    until_voters(world, *list(world.hosts)[:shards])
    assert all(host.settings.quorum for host in world.hosts.values())
    world.until(lambda: all(world.machine(name).is_in_sync for name in world.hosts), 10, "all copies are in sync")
    return world


# ---- the first list


def test_a_cluster_gets_its_list_when_it_forms(seed):
    world = World(6, seed)
    world.join(["n0", "n1", "n2"])
    until_voters(world, "n0", "n1", "n2")
    assert world.view("n5").voter_list.follows
    world.check()


def test_it_needs_no_full_coverage_for_that(seed):
    world = World(3, seed, require_full_coverage=False)
    for slot, name in enumerate(["n0", "n1"]):
        assert world.order(name, AddSlots(((slot, slot),))) == OK
        world.meet(name, "n2")
    until_voters(world, "n0", "n1", limit=3)


def test_a_node_on_its_own_has_no_list(seed):
    world = World(1, seed)
    world.form()
    assert world.view("n0").voter_list == NO_LIST


def test_a_cluster_of_the_last_release_gets_it_once_all_nodes_are_upgraded(seed):
    world = World(6, seed, wish=Wish.UNSPOKEN)
    world.form_shards(3, 1)
    for name in world.hosts:
        world.wait(NODE_TIMEOUT)
        assert {world.view(each).voter_list for each in world.hosts} == {NO_LIST}
        world.reconfigure(name, wish=Wish.QUORUM)
    until_voters(world, "n0", "n1", "n2", limit=2)


def test_dead_nodes_that_were_never_forgotten_count_against_no_majority(seed):
    world = World(7, seed, wish=Wish.UNSPOKEN)
    world.form(["n0", "n1", "n2"])
    world.crash(*world.hosts)
    for name in "n0", "n1", "n2":
        world.restart(name)
        world.reconfigure(name, wish=Wish.QUORUM)
    until_voters(world, "n0", "n1", "n2", limit=5 * NODE_TIMEOUT)


def test_a_primary_that_cannot_reach_the_others_is_not_named_before_it_knows_them(seed):
    """It would take its disk for one from before it joined, and stop serving for good."""
    world = World(3, seed)
    dial, world._dial = world._dial, lambda host, *rest: host.name == "n2" or dial(host, *rest)
    world.join()
    world.wait(5 * NODE_TIMEOUT)
    world._dial = dial
    until_voters(world, "n0", "n1", "n2", limit=5 * NODE_TIMEOUT)
    assert not world.view("n2").is_given_up


def test_a_very_large_cluster_takes_a_subset_that_outlasts_a_failover(seed, monkeypatch):
    for module in (changes, primaries):
        monkeypatch.setattr(module, "VOTERS_MAX", 3)
    world = World(10, seed)
    world.form_shards(5, 1)
    voters = [name for name in world.hosts if world.id(name) in world.view("n0").voter_list.ids]
    assert len(voters) == 3
    successor = f"n{int(voters[0][1]) + 5}"
    assert world.order(successor, Failover()) == OK
    until_voters(world, successor, *voters[1:])
    assert all(line.count(",") < 3 for line in world.hosts["n0"].logs if line.startswith("Voters"))


def test_a_node_that_meets_one_member_is_soon_known_to_all_whatever_the_node_timeout(seed):
    world = formed(seed, node_timeout=600.0)
    world.add("new", world.hosts["n0"].settings)
    world.meet("new", "n4")
    world.until(world.agreed, 6, "all know each other")


def test_primaries_that_never_ping_each_other_know_the_ports_that_they_announce(seed):
    world = World(2, seed, node_timeout=600.0)
    world.reconfigure("n1", announce_port=7001)
    world.form()
    assert world.view("n0").nodes[world.id("n1")].port == 7001
    world.reconfigure("n1", announce_port=7002)
    world.until(lambda: world.view("n0").nodes[world.id("n1")].port == 7002, 0.1, "n0 knows the new port")


# ---- following


@pytest.mark.parametrize("node_timeout", [NODE_TIMEOUT, 15.0])
def test_the_list_follows_a_failover_within_half_a_second(seed, node_timeout):
    world = formed(seed, node_timeout=node_timeout)
    world.crash("n0", "n4")
    until_promoted(world, "n3", limit=2 * node_timeout)
    until_voters(world, "n3", "n1", "n2")
    world.crash("n2")
    until_promoted(world, "n5", limit=2 * node_timeout)
    world.until_served(1)


def test_it_follows_three_planned_failovers_as_quickly(seed):
    world = formed(seed, node_timeout=15.0)
    for name in "n3", "n4", "n5":
        assert world.order(name, Failover()) == OK
    until_promoted(world, "n3", "n4", "n5")
    until_voters(world, "n3", "n4", "n5")
    world.crash("n0", "n1", "n2")
    world.wait(20)
    world.until_served(1)


def test_it_follows_the_slots_to_a_new_primary_and_away_from_an_emptied_one(seed):
    world = World(4, seed)
    world.form(["n0", "n1", "n2"])
    world.flow()
    slots = tuple(ranges_of(world.view("n1").me.slots))
    for name, order in [("n1", DelSlots(slots)), ("n3", DelSlots(slots)), ("n3", AddSlots(slots))]:
        assert world.order(name, order) == OK
    until_voters(world, "n0", "n2", "n3", limit=2)


def test_a_failed_primary_without_a_successor_keeps_its_vote(seed):
    world = formed(seed, replicas=0)
    world.crash("n0")
    world.wait(5 * NODE_TIMEOUT)
    until_voters(world, "n0", "n1", "n2")


def test_another_primary_makes_the_change_if_the_first_cannot(seed, monkeypatch):
    world = formed(seed)
    first = min(map(world.id, ("n3", "n1", "n2")))
    monkeypatch.setattr(following, "is_confirmed", lambda core: core.view.myself != first)
    world.crash("n0")
    until_promoted(world, "n3")
    assert until_voters(world, "n3", "n1", "n2", limit=NODE_TIMEOUT + 1) > NODE_TIMEOUT


def test_the_former_primary_makes_it_if_no_primary_can(seed, monkeypatch):
    world = formed(seed, shards=1, node_timeout=15.0)
    monkeypatch.setattr(following, "is_confirmed", lambda core: False)
    assert world.order("n1", Failover()) == OK
    until_voters(world, "n1", limit=2)


def test_a_change_goes_on_at_once_if_its_proposer_stops_in_the_middle(seed):
    world = formed(seed, shards=5, node_timeout=15.0)
    assert world.order("n5", Failover()) == OK
    world.until(lambda: not any(world.view(name).voter_list.step for name in world.hosts), 1, "a step begins", 0.001)
    world.crash(next(name for name in world.hosts if world.machine(name)._core.as_id.change))
    epoch = world.view("n9").voter_list.epoch
    world.until(lambda: world.view("n9").voter_list.epoch > epoch, 0.5, "another node has begun a change")


@pytest.mark.parametrize("shards", [1, 2, 3])
def test_a_former_primary_may_stop_as_soon_as_it_has_left_the_list(seed, shards):
    world, successor = formed(seed, shards), f"n{shards}"
    assert not world.machine("n0").is_leaving_voters
    assert world.order(successor, Failover()) == OK
    world.until(lambda: world.view("n0").me.is_replica, 1, "n0 steps down", 0.001)
    assert world.machine("n0").is_leaving_voters
    world.until(lambda: not world.machine("n0").is_leaving_voters, 0.5, "n0 leaves the list", 0.001)
    world.crash("n0")
    world.wait(3 * NODE_TIMEOUT)
    world.until_served(1)


def test_it_does_not_wait_for_nodes_that_have_stopped_before_it(seed):
    world = formed(seed)
    assert world.order("n3", Failover()) == OK
    world.until(lambda: world.view("n0").me.is_replica, 1, "n0 steps down", 0.001)
    world.crash("n3")
    world.wait(0.01)
    assert not world.machine("n0").is_leaving_voters


# ---- a change waits only for the nodes that the voters back


def a_backed_primary_misses_the_changes(seed):
    """The voters n1 and n2 back n0, which hears nothing more. n3 and n4 have promised it nothing."""
    world = VoterWorld(5, seed, node_timeout=15.0)
    world.form_shards(1, 4)
    give_voters(world, "n1", "n2", "n3")
    world.drop(object, senders="n0", receivers="n3 n4")
    world.wait(16)
    world.isolate("n0")
    assert world.order("n1", SetVoters(tuple(map(world.id, ("n3", "n4"))))) == OK
    world.until(lambda: len(world.view("n4").voter_list.ids) == 2, 20, "the voters change")
    assert world.order("n4", Failover(force=True)) == OK
    world.until(lambda: world.writer() == "n4", 20, "n4 serves")


def test_a_change_waits_for_a_silent_primary_that_the_voters_back(seed, monkeypatch):
    a_backed_primary_misses_the_changes(seed)
    disable(changes, "_backed_nodes", ())(monkeypatch)
    with pytest.raises(Violation):
        a_backed_primary_misses_the_changes(seed)


def test_a_voter_that_does_not_say_whom_it_backs_makes_a_change_wait_a_node_timeout(seed, monkeypatch):
    world = formed(seed)
    monkeypatch.setattr(changes, "VotersAck", lambda *fields: VotersAck(*fields[:5]))
    world.crash("n5")
    assert world.order("n3", Failover()) == OK
    assert until_voters(world, "n3", "n1", "n2", limit=3 * NODE_TIMEOUT) > NODE_TIMEOUT


# ---- chosen voters


@pytest.mark.parametrize("chosen", [("n0", "n1", "n2"), ("n3", "n4", "n5")])
def test_chosen_voters_stay_as_they_are(seed, chosen):
    world = formed(seed)
    give_voters(world, *chosen)
    world.wait(0.5)
    assert world.order("n3", Failover()) == OK
    world.wait(3 * NODE_TIMEOUT)
    until_voters(world, *chosen)
    assert world.view("n0").voter_list.is_chosen


@pytest.mark.parametrize("delay", [0.03, 0.06, 0.09, 0.12, 0.15])
def test_the_operator_wins_against_a_change_that_is_under_way(seed, delay):
    world = formed(seed)
    assert world.order("n3", Failover()) == OK
    world.wait(delay)
    give_voters(world, "n0", "n4", "n5", by="n4", limit=3)
    world.wait(NODE_TIMEOUT)
    until_voters(world, "n0", "n4", "n5")


# ---- after the loss of most primaries


@pytest.mark.parametrize("pause", [0, 3 * NODE_TIMEOUT])
@pytest.mark.parametrize("shards", [1, 2, 3])
def test_takeover_on_each_replica_is_enough(seed, shards, pause):
    world = formed(seed, shards)
    names = list(world.hosts)
    world.crash(*names[:shards])
    for name in names[shards:]:
        world.wait(pause)
        assert world.view(name).me.slots or world.order(name, Failover(takeover=True)) == OK
    world.until_served(NODE_TIMEOUT)
    until_voters(world, *names[shards:])
    world.restart(*names[:shards])
    world.until(world.agreed, 5 * NODE_TIMEOUT, "the former primaries follow")
    until_voters(world, *names[shards:])


def test_takeover_does_not_wait_for_the_lease_of_a_primary_that_has_just_failed(seed):
    world = formed(seed, node_timeout=15.0)
    world.crash("n0")
    assert world.order("n3", Failover(takeover=True)) == OK
    world.until_served(0.5)
    until_voters(world, "n3", "n1", "n2")


@pytest.mark.parametrize("shards", [1, 3])
def test_takeover_waits_only_a_second_for_voters_that_are_frozen(seed, shards):
    world = formed(seed, shards, node_timeout=15.0)
    for frozen in range(shards // 2 + 1):
        world.freeze(f"n{frozen}", 60)
    for frozen in range(shards // 2 + 1):
        assert world.order(f"n{frozen + shards}", Failover(takeover=True)) == OK
    world.until_served(2, keys=(0,))


def test_takeover_outlasts_a_restart_in_that_second(seed):
    world = formed(seed, 1, node_timeout=15.0)
    world.freeze("n0", 600)
    assert world.order("n1", Failover(takeover=True)) == OK
    world.wait(0.2)
    world.crash("n1")
    world.restart("n1")
    world.until_served(60, keys=(0,))
    assert not world.view("n1").may_force


def test_a_node_that_returns_to_a_healthy_cluster_may_no_longer_force_the_list(seed):
    world = formed(seed)
    assert world.order("n3", Failover(takeover=True)) == OK
    world.wait(0.03)
    world.crash("n3")
    world.wait(5 * NODE_TIMEOUT)
    world.restart("n3")
    assert world.view("n3").may_force
    world.until(lambda: not world.view("n3").may_force, 5 * NODE_TIMEOUT, "the permission has ended")
    assert not any("without the consent" in line for host in world.hosts.values() for line in host.logs)


@pytest.mark.parametrize("pause", [0, 0.6, 2 * NODE_TIMEOUT])
def test_takeover_in_a_minority_of_the_shards_does_not_replace_the_other_primaries(seed, pause):
    world = formed(seed)
    before = world.view("n3").voter_list
    world.partition(["n0", "n1", "n2"], ["n3", "n4", "n5"])
    world.wait(pause)
    assert world.order("n3", Failover(takeover=True)) == OK
    world.wait(5 * NODE_TIMEOUT)
    assert world.view("n3").voter_list == before
    assert all(world.view(name).me.is_replica for name in ("n4", "n5"))


def lose_most_primaries(seed):
    world = formed(seed, 5, replicas=0)
    lost = {name: tuple(ranges_of(world.view(name).me.slots)) for name in ("n2", "n3", "n4")}
    world.crash(*lost)
    world.wait(3 * NODE_TIMEOUT)
    return world, lost


def test_the_survivors_serve_once_fix_has_given_them_the_lost_slots(seed):
    world, lost = lose_most_primaries(seed)
    for heir, slots in zip(("n0", "n1", "n0"), lost.values(), strict=True):
        for order in (DelSlots(slots), AddSlots(slots), BumpEpoch()):
            world.order(heir, order)
    world.until_served(2 * NODE_TIMEOUT)
    until_voters(world, "n0", "n1")


def test_or_once_they_have_forgotten_the_lost_primaries(seed):
    world, lost = lose_most_primaries(seed)
    for name in lost:
        assert world.order("n0", ForgetNode(world.id(name))) == OK
    until_voters(world, "n0", "n1", limit=NODE_TIMEOUT)
    assert world.order("n0", AddSlots(sum(lost.values(), ()))) == OK
    world.until_served(NODE_TIMEOUT)


def test_an_ordinary_move_of_slots_forces_nothing(seed):
    """n3 takes the only slot of n1, so that it and n0 are most primaries. The voters are on the other side."""
    world = World(4, seed)
    for name, slots in {"n0": (2, LAST_SLOT), "n1": (0, 0), "n2": (1, 1)}.items():
        assert world.order(name, AddSlots((slots,))) == OK
        world.meet(name, "n3")
    world.until(world.agreed, 10, "the cluster forms")
    until_voters(world, "n0", "n1", "n2")
    world.wait(1)
    before = world.view("n0").voter_list
    world.partition(["n0", "n3"], ["n1", "n2"])
    for name in "n3", "n0":
        assert world.order(name, SetSlotNode(0, world.id("n3"), 0)) == OK
    world.wait(5 * NODE_TIMEOUT)
    expect(world.view("n0").voter_list.ids == before.ids, "the minority has changed the voters")


def test_a_node_that_has_forgotten_its_cluster_does_not_bring_its_voters_into_another(seed):
    world = World(5, seed)
    world.meddled = True  # Two clusters own the same slots.
    world.introduce(["n0", "n1"], ["n0"])
    world.introduce(["n2", "n3", "n4"])
    world.wait(3)
    assert world.view("n1").voter_list.ids == (world.id("n0"),)
    world.crash("n0")
    assert world.order("n1", ForgetNode(world.id("n0"))) == OK
    assert world.view("n1").voter_list == NO_LIST
    world.meet("n1", "n2")
    until_voters(world, "n2", "n3", "n4", limit=3)


def test_nor_does_an_empty_primary_with_its_replica(seed):
    world = World(7, seed)
    world.meddled = True
    world.introduce(["n0", "n1", "n2", "n3"], ["n0", "n1"])
    world.wait(3)
    assert world.order("n3", Replicate(world.id("n2"), empty=True)) == OK
    world.introduce(["n4", "n5", "n6"])
    world.wait(3)
    world.crash("n0", "n1")
    for name in "n2", "n3":
        for lost in "n0", "n1":
            assert world.order(name, ForgetNode(world.id(lost))) == OK
    world.wait(NODE_TIMEOUT)
    assert world.view("n2").voter_list == world.view("n3").voter_list == NO_LIST
    world.meet("n2", "n4")
    until_voters(world, "n4", "n5", "n6", limit=3 * NODE_TIMEOUT)


def test_nor_does_a_voter_that_has_given_up_its_slots(seed):
    world = World(6, seed)
    world.meddled = True
    world.introduce(["n0", "n1", "n2"], ["n0", "n1"])
    world.wait(3)
    world.crash("n1")
    assert world.order("n0", FlushSlots(empty=True)) == OK
    for name in "n0", "n2":
        assert world.order(name, ForgetNode(world.id("n1"))) == OK
    assert world.order("n2", DelSlots(tuple(ranges_of(world.view("n2").assigned)))) == OK
    world.wait(NODE_TIMEOUT)
    assert world.view("n0").voter_list == world.view("n2").voter_list == NO_LIST


def test_a_replica_that_was_down_when_quorum_was_turned_off_can_take_over(seed):
    world = formed(seed)
    world.crash("n3")
    world.wait(NODE_TIMEOUT)
    world.reconfigure("n0", wish=Wish.LOCAL)
    world.wait(NODE_TIMEOUT)
    world.restart("n3")
    world.until(lambda: world.machine("n3").is_in_sync, 2 * NODE_TIMEOUT, "it knows that there is no set")


def test_nodes_that_were_reset_form_a_new_cluster(seed):
    world = formed(seed)
    for name in world.hosts:
        assert world.order(name, ResetNode(hard=False, empty=True)) == OK
        world.lose_keys(name)
    for index, name in enumerate(("n3", "n4", "n0")):
        assert world.order(name, AddSlots(((index * 5462, min(index * 5462 + 5461, LAST_SLOT)),))) == OK
    for name in list(world.hosts)[1:]:
        world.meet(name, "n0")
    until_voters(world, "n0", "n3", "n4", limit=3 * NODE_TIMEOUT)
    world.until_served(2 * NODE_TIMEOUT)
