"""No node erases a better copy. Each story ends well, and fails when the rule that it is about is turned off."""

from dataclasses import replace
from itertools import count

import pytest

from shardkv.cluster import machine, message_handling
from shardkv.cluster.admin import administration
from shardkv.cluster.bus.messages import AuthRequest
from shardkv.cluster.failover import comparison, manual_failover
from shardkv.cluster.failover.position import Position
from shardkv.cluster.membership import rollbacks
from shardkv.cluster.orders import (
    AddSlots,
    BumpEpoch,
    DelSlots,
    Failover,
    ForgetNode,
    GiveUpNode,
    MeetNode,
    Replicate,
    ResetNode,
    SetVoters,
)
from shardkv.cluster.phases import Phase
from shardkv.cluster.topology import leaders, nodesconf
from shardkv.cluster.voters.records import NO_LIST
from shardkv.resp.replies import OK
from tests.sim.conftest import NODE_TIMEOUT, WITHOUT_LIST
from tests.sim.migrating_world import MigratingWorld
from tests.sim.voter_world import give_voters


class World(MigratingWorld):
    """The primary n0 has key 0. The first three nodes are the voters, and any node without a role is a witness."""

    def __init__(self, seed, nodes=3, shards=1, replicas=2, has_voters=True, **settings):
        self.reported = {}  #: by node, the fields of ``Progress`` that a story replaces
        super().__init__(nodes, seed, node_timeout=NODE_TIMEOUT, **settings)
        self.installed = {name: self.snapshot(name) for name in self.hosts}
        self.numbers = count(1)
        self.form_shards(shards, replicas)
        if has_voters:
            give_voters(self, "n0", "n1", "n2")
        self.wait(2)

    def _handle(self, host, event):
        changes = self.reported.get(host.name) if hasattr(event, "copy_id") else None
        super()._handle(host, replace(event, **changes) if changes else event)

    def snapshot(self, name):
        return self.hosts[name].disk, list(self.stores[name].log)

    def roll_back(self, name, snapshot):
        self.crash(name)
        self.hosts[name].disk, self.stores[name].disk = snapshot
        self.restart(name)

    def reset(self, name, *, hard=False):
        assert self.order(name, ResetNode(hard, empty=True)) == OK
        self.lose_keys(name)

    def attach(self, name):
        """Introduce a node to n0, and make it a replica as soon as that is possible."""
        self.meet(name, "n0")
        order = Replicate(self.id("n0"), empty=True)
        self.until(lambda: self.order(name, order) == OK, 5, f"{name} joins", every=0.001)

    def await_service(self):
        self.until(lambda: self.serving(0), 10 * NODE_TIMEOUT, "the shard serves")
        self.wait(1.5 * NODE_TIMEOUT)

    def acknowledge_a_write(self):
        self.await_service()
        self.ask(self.serving(0)[0], 0, value := next(self.numbers))
        self.wait(0.5)
        assert (self.operations[-1].value, self.operations[-1].ended < self.now) == (value, True)
        return value

    def fail_over_to(self, name):
        assert self.order(name, Failover()) == OK
        self.until(lambda: self.serving(0) == [name], 10, f"{name} serves")


def a_candidate_discards_its_copy(seed):
    world = World(seed, quorum=False)
    world.acknowledge_a_write()
    world.order("n1", Failover(force=True))
    world._renew(world.stores["n1"])
    world._report_progress(world.hosts["n1"])
    world.wait(1)
    assert world.view("n1").me.is_replica


def a_snapshot_arrives_just_after_the_election(seed):
    world = World(seed, min_replicas=1)
    value = world.acknowledge_a_write()
    world.hosts["n1"].disk_seconds = 0.1
    world.order("n1", Failover(force=True))
    world.until(lambda: world.view("n1").me.is_primary, 5, "n1 is elected", every=0.01)
    world._begin_full_sync(world.hosts["n1"], world.stores["n0"].state)
    assert value in world.values("n1", 0)


def a_snapshot_of_an_earlier_term_arrives(seed):
    world = World(seed, quorum=False)
    earlier = world.stores["n0"].state
    world.fail_over_to("n1")
    world.acknowledge_a_write()
    present, replica = world.stores["n1"].state, world.hosts["n2"]
    for state in (earlier, None, replace(present, shard="0" * 40)):
        assert not world._begin_full_sync(replica, state)
    assert world._begin_full_sync(replica, present)


def _elect_without_the_primary(world, forget):
    """Only n0 and the witness know that n1 lacks a write. Then n0 fails, and the witness forgets."""
    world.partition(["n1"], ["n0", "n2"])
    value = world.acknowledge_a_write()
    world.crash("n0")
    world.wait(2 * NODE_TIMEOUT)
    forget()
    world.heal()
    world.wait(NODE_TIMEOUT)
    world.meet("n2", "n1")
    world.wait(4 * NODE_TIMEOUT)
    world.restart("n0")
    world.await_service()
    assert value in world.final(0)


def a_voter_is_reset(seed):
    world = World(seed, replicas=1)
    _elect_without_the_primary(world, lambda: (world.reset("n2"), world.meet("n2", "n1")))


def a_voter_is_reset_twice_and_restarts(seed):
    world = World(seed, replicas=1)

    def forget():
        for _ in range(2):
            world.reset("n2")
            world.wait(0.5)
            world.crash("n2")
            world.hosts["n2"].disk = nodesconf.load(nodesconf.dump(world.hosts["n2"].disk))
            world.restart("n2")

    _elect_without_the_primary(world, forget)


def a_voter_is_reset_and_meets_a_node_with_an_older_voter_list(seed):
    world = World(seed, nodes=5, replicas=1)
    world.partition(["n1"], ["n0", "n2", "n3", "n4"])
    voters = tuple(sorted(map(world.id, ("n0", "n2", "n3", "n4"))))
    assert world.order("n0", SetVoters(voters)) == OK
    world.until(lambda: world.view("n2").voter_list.ids == voters, 10 * NODE_TIMEOUT, "the voters change")
    world.reset("n2")
    world.heal()
    world.partition(["n1", "n2"], ["n0", "n3", "n4"])
    world.meet("n2", "n1")
    world.wait(6 * NODE_TIMEOUT)
    assert [world.view(name).voter_list.ids for name in ("n1", "n2")] == [voters] * 2
    assert world.view("n1").me.is_replica


def a_voter_has_its_disk_from_before_it_joined(seed):
    world = World(seed, replicas=1)
    _elect_without_the_primary(world, lambda: world.roll_back("n2", world.installed["n2"]))


def a_replica_with_the_data_of_another_shard_is_told_to_take_over(seed):
    world = World(seed, nodes=4, shards=2, replicas=1, quorum=False, allow_replica_migration=False)
    value = world.acknowledge_a_write()
    world.partition(["n3"], ["n0"])
    world.order("n3", Replicate(world.id("n0"), empty=True))
    world.order("n3", Failover(takeover=True))
    world.heal()
    world.wait(3 * NODE_TIMEOUT)
    world.await_service()
    assert value in world.final(0)


def _restart_without_a_position(seed, *, is_restored):
    world = World(seed, quorum=False)
    earlier = world.snapshot("n0")
    value = world.acknowledge_a_write()
    world.reported["n0"] = {"position": Position(), "is_restored": is_restored}
    world.roll_back("n0", earlier)
    world.await_service()
    return value in world.final(0)


def a_primary_has_keys_without_a_position(seed):
    assert _restart_without_a_position(seed, is_restored=False)


def test_an_explicit_restore_outranks_the_replicas(seed):
    assert not _restart_without_a_position(seed, is_restored=True)


def a_replaced_primary_returns_after_its_successor_has_left(seed):
    world = World(seed, nodes=4, shards=2, replicas=1, allow_replica_migration=False)
    world.crash("n1")
    world.until(lambda: world.serving(9000) == ["n3"], 20, "n3 takes over")
    for order in (DelSlots(((8192, 16383),)), AddSlots(((8192, 16383),)), BumpEpoch()):
        world.order("n0", order)
    world.until(lambda: not world.view("n3").me.slots, 10, "n0 has all slots", every=0.001)
    world.crash("n3")
    for name in ("n0", "n2"):
        assert world.order(name, ForgetNode(world.id("n3"))) == OK
    world.hosts["n1"].disk = world.hosts["n1"].disk.without([world.id("n3")])
    world.hosts["n1"].keys = {9000: {"deleted"}}
    world.restart("n1")
    world.wait(3 * NODE_TIMEOUT)
    assert not world.view("n1").importing
    assert world.order("n1", Replicate(world.id("n0"), empty=False)) == OK


def a_leader_has_its_disk_from_when_it_was_a_replica(seed):
    world = World(seed, min_replicas=1)
    earlier = world.snapshot("n1")
    world.fail_over_to("n1")
    value = world.acknowledge_a_write()
    world.roll_back("n1", earlier)
    world.await_service()
    world.until(world.agreed, 30, "n1 is a member again")
    assert value in world.final(0)


def a_leader_has_its_disk_from_another_shard(seed):
    world = World(seed, replicas=1, quorum=False)
    earlier = world.snapshot("n2")
    world.order("n2", Replicate(world.id("n0"), empty=True))
    world.wait(3)
    world.fail_over_to("n2")
    value = world.acknowledge_a_write()
    world.roll_back("n2", earlier)
    world.await_service()
    assert value in world.final(0)


def a_primary_has_its_disk_from_before_it_had_replicas(seed):
    world = World(seed, replicas=0, quorum=False)
    earlier = world.snapshot("n0")
    world.order("n1", Replicate(world.id("n0"), empty=True))
    value = world.acknowledge_a_write()
    world.roll_back("n0", earlier)
    world.await_service()
    assert value in world.final(0)


def a_primary_meets_the_replica_that_it_has_forgotten(seed):
    world = World(seed, replicas=1, quorum=False)
    value = world.acknowledge_a_write()
    me = world.view("n0").me
    world.drops = lambda sender, receiver, message: receiver == "n0" and type(message).__name__ != "Pong"
    world.roll_back("n0", (world.installed["n0"][0].amend(me.id, slots=me.slots, config_epoch=me.config_epoch), []))
    world.wait(0.1)
    world.meet("n0", "n1")
    world.wait(0.5)
    world.drops = lambda sender, receiver, message: False
    world.await_service()
    assert value in world.final(0)


def a_primary_without_a_vote_has_its_disk_from_when_it_was_alone(seed):
    world = World(seed, nodes=4, replicas=3)
    assert world.order("n1", SetVoters(tuple(sorted(map(world.id, ("n1", "n2", "n3")))))) == OK
    value = world.acknowledge_a_write()
    me = world.view("n0").me
    alone = world.installed["n0"][0].amend(me.id, slots=me.slots, config_epoch=me.config_epoch)
    world.roll_back("n0", (alone.in_epoch(me.config_epoch), []))
    world.wait(4 * NODE_TIMEOUT)
    assert world.view("n0").is_given_up
    world.meet("n0", "n1")
    world.await_service()
    assert value in world.final(0)


def a_voter_has_its_disk_from_when_it_was_alone_and_keeps_meeting_nodes(seed):
    world = World(seed, quorum=False)
    world.acknowledge_a_write()
    me = world.view("n0").me
    alone = world.installed["n0"][0].amend(me.id, slots=me.slots, config_epoch=me.config_epoch)
    world.roll_back("n0", (alone.in_epoch(me.config_epoch), []))
    world.drops = lambda sender, receiver, message: receiver == "n0" and message.header.config_epoch > me.config_epoch
    for number in range(40):
        assert world.order("n0", MeetNode(f"10.9.9.{number}", 7000, 17000)) == OK
        world.wait(NODE_TIMEOUT / 10)
        assert len(world.serving(0)) < 2
    world.until(lambda: world.view("n0").is_given_up, 3 * NODE_TIMEOUT, "it stops for good")


def a_primary_has_its_disk_from_before_it_had_slots(seed):
    world = World(seed, quorum=False)
    disk, log = world.snapshot("n0")
    value = world.acknowledge_a_write()
    world.roll_back("n0", (disk.amend(disk.myself, slots=0), log))
    world.await_service()
    assert value in world.final(0)


def given_up_nodes_return_and_are_introduced(seed):
    world = World(seed)
    world.crash("n0")
    world.await_service()
    for _ in range(2):
        world.fail_over_to("n1" if world.serving(0) == ["n2"] else "n2")
        world.wait(2)
    world.crash("n1", "n2")
    world.restart("n0")
    world.wait(2 * NODE_TIMEOUT)
    lost = [world.id("n1"), world.id("n2")]
    for order in (*map(GiveUpNode, lost), SetVoters((world.id("n0"),), force=True), *map(ForgetNode, lost)):
        assert world.order("n0", order) == OK
    value = world.acknowledge_a_write()
    world.add("new", world.hosts["n0"].settings)
    world.meet("new", "n0")
    world.wait(NODE_TIMEOUT)
    world.crash("n0", "new")
    world.restart("new", "n1", "n2")
    world.wait(2 * NODE_TIMEOUT)
    world.meet("new", "n1")
    world.wait(NODE_TIMEOUT)
    assert [world.machine(name).standing.phase for name in ("n1", "n2")] == [Phase.GIVEN_UP] * 2
    world.crash("n1")
    world.restart("n0", "n1")
    world.meet("n0", "n1")
    world.await_service()
    assert value in world.final(0)
    assert len(world.view("n0").nodes) == 2

    assert world.order("n1", ResetNode(hard=False, empty=True)) == OK
    world.meet("n0", "n1")
    world.until(lambda: world.agreed(["n0", "n1", "new"]), 10, "the emptied node joins")


#: For each story, the function that has its rule, and what that returns when the rule is off.
RULES = {
    a_candidate_discards_its_copy: (machine, "end_copy", None),
    a_snapshot_arrives_just_after_the_election: (machine, "why_keep_copy", ""),
    a_snapshot_of_an_earlier_term_arrives: (machine, "why_keep_copy", ""),
    a_replica_with_the_data_of_another_shard_is_told_to_take_over: (manual_failover, "why_no_copy", ""),
    a_voter_has_its_disk_from_when_it_was_alone_and_keeps_meeting_nodes: (message_handling, "check_own_records", None),
    a_voter_is_reset: (administration, "keep_records", None),
    a_voter_is_reset_twice_and_restarts: (administration, "keep_records", None),
    a_voter_is_reset_and_meets_a_node_with_an_older_voter_list: (message_handling, "resume_voting", None),
    a_voter_has_its_disk_from_before_it_joined: (message_handling, "check_own_records", None),
    a_primary_has_keys_without_a_position: (comparison, "_outranks", True),
    a_replaced_primary_returns_after_its_successor_has_left: (leaders, "_learn_of_forgotten_successor", None),
    a_leader_has_its_disk_from_when_it_was_a_replica: (message_handling, "check_for_rollback", None),
    a_leader_has_its_disk_from_another_shard: (message_handling, "check_for_rollback", None),
    a_primary_has_its_disk_from_before_it_had_slots: (message_handling, "check_for_rollback", None),
    a_primary_without_a_vote_has_its_disk_from_when_it_was_alone: (rollbacks, "_has_forgotten_voters", False),
    a_primary_has_its_disk_from_before_it_had_replicas: (comparison, "_finds_forgotten_replicas", False),
    a_primary_meets_the_replica_that_it_has_forgotten: (comparison, "_finds_forgotten_replicas", False),
    given_up_nodes_return_and_are_introduced: (message_handling, "keep_out", False),
}


@pytest.mark.parametrize("story", RULES)
def test_the_better_copy_survives(seed, story):
    story(seed)


@pytest.mark.extended
@pytest.mark.parametrize("story", RULES)
def test_each_rule_is_needed(seed, story, monkeypatch):
    module, name, result = RULES[story]
    monkeypatch.setattr(module, name, lambda *_: result)
    with pytest.raises(AssertionError):
        [story(seed + number) for number in range(20)]  # Some stories do harm only if messages cross.


def test_a_replica_cannot_be_forced_to_take_over_in_the_middle_of_a_full_sync(seed):
    world = World(seed, quorum=False)
    world.full_sync_seconds = 10
    assert world._begin_full_sync(world.hosts["n1"], world.stores["n0"].state)
    world.order("n1", Failover(force=True))
    world.wait(2)
    assert world.serving(0) == ["n0"]


@pytest.mark.parametrize("harmless", ["its sync has ended", "its primary is given up", "the shard is empty"])
def test_a_takeover_that_erases_no_copy_is_accepted(seed, harmless):
    world = World(seed, quorum=False)
    world.acknowledge_a_write()
    world.full_sync_seconds = 3
    assert world._begin_full_sync(world.hosts["n1"], world.stores["n0"].state)
    assert "CLUSTER GIVEUP" in world.order("n1", Failover(takeover=True)).text
    if harmless == "its sync has ended":
        world.wait(5)
    elif harmless == "the shard is empty":
        world.reported["n0"] = {"keys": 0}
        world.wait(NODE_TIMEOUT)
        assert world.machine("n1").why_no_copy
    else:
        world.crash("n0", "n2")
        assert world.order("n1", GiveUpNode(world.id("n0"))) == OK
    assert world.order("n1", Failover(takeover=True)) == OK


def test_a_new_copy_id_ends_the_term_and_the_won_comparison_of_the_old_copy(seed):
    world = World(seed)
    world.acknowledge_a_write()
    core = world.machine("n0")._core
    core.as_copy.won = core.view.in_sync[core.view.me.shard_id].since
    assert core.as_primary.leadership.term
    world.machine("n0").handle(replace(core.data, copy_id="f" * 40), core.now)
    assert (core.as_primary.leadership.term, core.as_copy.won) == (0, None)


@pytest.mark.parametrize("quorum", [True, False])
@pytest.mark.parametrize("pause", [0, 2 * NODE_TIMEOUT, None], ids=["in haste", "in turn", "together"])
def test_the_cluster_keeps_its_voters_when_both_replicas_are_reset_and_join_again(seed, pause, quorum):
    world = World(seed, quorum=quorum)
    value, voters = world.acknowledge_a_write(), world.view("n0").voter_list.ids
    for names in [["n1", "n2"]] if pause is None else [["n1"], ["n2"]]:
        for name in names:
            world.reset(name)
        for name in names:
            world.attach(name)
        world.wait(pause or 0)
    world.await_service()
    assert voters == world.view("n0").voter_list.ids == tuple(sorted(map(world.id, world.hosts)))
    world.crash("n0")
    world.await_service()
    assert value in world.final(0)


def test_a_soft_reset_keeps_the_id_of_a_node_without_a_vote(seed):
    world = World(seed, nodes=4, replicas=3)
    before = world.id("n3")
    assert world.order("n3", ResetNode(hard=False, empty=True)) == OK
    world.wait(NODE_TIMEOUT)
    assert world.id("n3") == before


def test_resync_overrules_both_checks_of_a_snapshot(seed):
    world = World(seed, quorum=False)
    world.acknowledge_a_write()
    foreign = replace(world.stores["n0"].state, shard="0" * 40)
    assert not world._begin_full_sync(world.hosts["n1"], foreign)
    world.reported["n1"] = {"is_resync_ordered": True}
    assert world._begin_full_sync(world.hosts["n1"], foreign)


def test_a_node_that_records_in_sync_sets_without_being_a_listed_voter_keeps_them_for_as_long_as_its_id(seed):
    world = MigratingWorld(3, seed, node_timeout=NODE_TIMEOUT, **WITHOUT_LIST)
    world.form_shards(1, 2)
    world.until(lambda: world.machine("n0").copies_in_sync > 1, 10, "there is an in-sync set")
    world.wait(1)
    before = world.view("n2")
    assert world.order("n2", ResetNode(hard=False, empty=True)) == OK
    assert (world.view("n2").myself, world.view("n2").in_sync) == (before.myself, before.in_sync)
    assert world.order("n2", ResetNode(hard=True, empty=True)) == OK
    assert world.view("n2").myself != before.myself
    assert not world.view("n2").in_sync


def test_voters_that_are_all_reset_form_a_new_cluster_and_do_not_pile_up_records(seed):
    world = World(seed)
    for _ in range(3):
        for name in world.hosts:
            world.reset(name)
        assert world.order("n0", AddSlots(((0, 16383),))) == OK
        for name in ("n1", "n2"):
            world.attach(name)
        world.wait(1)
        give_voters(world, "n0", "n1", "n2")
        value = world.acknowledge_a_write()
    assert value in world.final(0)
    assert all(len(world.view(name).in_sync) <= 2 for name in world.hosts)


def test_a_new_primary_that_becomes_a_voter_during_its_handshake_serves(seed):
    world = MigratingWorld(2, seed, node_timeout=NODE_TIMEOUT, quorum=False)
    world.flow()
    assert world.order("n1", AddSlots(((0, 16383),))) == OK
    world.drops = lambda sender, receiver, message: receiver == "n1" and type(message).__name__ == "Pong"
    world.meet("n0", "n1")
    world.until(lambda: world.id("n1") in world.view("n0").nodes, 1, "n0 knows n1", every=0.01)
    world.machine("n0")._core.peers[world.id("n1")].pings.is_meeting = False  # Only a ping raises the doubt.
    assert world.order("n0", SetVoters(tuple(sorted(map(world.id, world.hosts))), force=True)) == OK
    world.until(lambda: world.machine("n1")._core.as_id.may_lack_records, NODE_TIMEOUT, "n1 doubts", every=0.01)
    world.drops = lambda *_: False
    world.until(lambda: world.serving(0) == ["n1"], 3 * NODE_TIMEOUT, "n1 serves")


def test_a_voter_with_slots_on_a_disk_from_before_it_joined_stops_serving(seed):
    world = World(seed, replicas=1)
    disk, log = world.installed["n2"]
    world.roll_back("n2", (disk.amend(disk.myself, slots=1), log))
    world.until(lambda: world.machine("n2").standing.phase is Phase.GIVEN_UP, 5 * NODE_TIMEOUT, "it stops")


@pytest.mark.parametrize("is_meeting", [False, True])
@pytest.mark.parametrize("was_elected", [False, True])
def test_a_primary_without_a_vote_or_peers_stops_once_it_hears_of_a_later_election(seed, was_elected, is_meeting):
    world = World(seed, nodes=4, replicas=3, quorum=False)
    assert world.order("n1", SetVoters(tuple(sorted(map(world.id, ("n1", "n2", "n3")))))) == OK
    world.acknowledge_a_write()
    disk = world.installed["n0"][0].amend(world.id("n0"), slots=1, config_epoch=world.view("n0").me.config_epoch)
    for name in ("n1", "n0") if was_elected else ():
        world.fail_over_to(name)
        world.wait(2)
    world.roll_back("n0", (disk, []))
    if is_meeting:
        assert world.order("n0", MeetNode("10.9.9.9", 7000, 17000)) == OK
    world.wait(NODE_TIMEOUT / 2)
    assert world.view("n0").is_given_up == was_elected


def test_a_primary_that_the_operator_has_split_off_with_its_own_voters_keeps_serving(seed):
    world = World(seed, nodes=4, replicas=3, quorum=False)
    others = tuple(sorted(map(world.id, ("n1", "n2", "n3"))))
    world.partition(["n0"], ["n1", "n2", "n3"])
    for order in (SetVoters((world.id("n0"),), force=True), *map(ForgetNode, others)):
        assert world.order("n0", order) == OK
    world.until(lambda: len(world.serving(0)) == 2, 10 * NODE_TIMEOUT, "both parts serve")
    assert world.order("n1", SetVoters(others, force=True)) == OK
    world.heal()
    world.wait(3 * NODE_TIMEOUT)
    assert "n0" in world.serving(0)


def test_a_manual_failover_waits_for_the_lease_of_a_primary_that_was_replaced_by_force(seed):
    world = World(seed, quorum=False)
    world.acknowledge_a_write()
    world.partition(["n0"], ["n1", "n2"])
    world.order("n1", Failover(force=True))
    world.until(lambda: world.view("n2").me.primary == world.id("n1"), 1, "n1 is elected", every=0.01)
    assert world.order("n2", Failover()) == OK
    world.until(lambda: "n2" in world.serving(0), 5, "n2 takes over", every=0.01)
    assert world.serving(0) == ["n2"]


def test_a_replica_takes_no_snapshot_from_a_primary_that_has_forgotten_its_election(seed):
    world = World(seed, quorum=False)
    earlier = world.snapshot("n1")
    world.fail_over_to("n1")
    world.acknowledge_a_write()
    state = world.stores["n1"].state
    world.roll_back("n1", earlier)
    world.until(lambda: world.machine("n2").has_rolled_back_primary, NODE_TIMEOUT, "n2 notices", every=0.01)
    assert not world._begin_full_sync(world.hosts["n2"], state)


def test_a_primary_gives_no_full_sync_while_it_knows_its_first_replica_only_from_gossip(seed):
    world = World(seed, replicas=0, quorum=False)
    core, me = world.machine("n0")._core, world.view("n0").me
    core.set_view(core.view.follow(world.id("n1"), me.id).amend(world.id("n1"), shard_id=me.shard_id))
    core.peers[world.id("n1")].arrivals.last = 0.0
    comparison.compare(core)
    assert core.view.shard_mates
    assert "knows no other node" in world.machine("n0").why_give_no_sync(core.now, replaces_data=True)
    world.order("n1", Replicate(me.id, empty=True))
    world.until(
        lambda: world.hosts["n0"].gives_sync(world.now, replaces_data=True), NODE_TIMEOUT, "it has heard the replica"
    )


def test_a_primary_that_has_lost_only_its_list_of_voters_is_heard_as_soon_as_it_has_it_again(seed):
    world = World(seed)
    value = world.acknowledge_a_write()
    disk, log = world.snapshot("n0")
    world.roll_back("n0", (disk.but(voter_list=NO_LIST), log))
    world.wait(NODE_TIMEOUT / 2)
    assert not world.machine("n1").has_rolled_back_primary
    world.await_service()
    assert value in world.final(0)


def test_a_replica_with_the_data_of_another_shard_can_be_forced_to_take_over_only_after_its_full_sync(seed):
    world = World(seed, nodes=4, shards=2, replicas=1, quorum=False, allow_replica_migration=False)
    value = world.acknowledge_a_write()
    world.partition(["n3"], ["n0"])
    world.order("n3", Replicate(world.id("n0"), empty=True))
    world.order("n3", Failover(force=True))
    world.wait(1)
    assert world.view("n3").me.is_replica
    world.heal()
    world.wait(3 * NODE_TIMEOUT)
    world.order("n3", Failover(force=True))
    world.until(lambda: world.serving(0) == ["n3"], 10, "n3 serves")
    assert value in world.values("n3", 0)


def test_the_answer_to_a_handshake_tells_what_data_its_sender_has(seed):
    world = World(seed, nodes=4, quorum=False)
    world.acknowledge_a_write()
    world.order("n3", ResetNode(hard=True, empty=True))
    peers = world.machine("n3")._core.peers
    world.drops = lambda _, receiver, message: receiver == "n3" and world.id("n0") in peers  # only that answer arrives
    world.meet("n3", "n0")
    world.until(lambda: world.id("n0") in peers, NODE_TIMEOUT, "n3 knows n0")
    announced = peers[world.id("n0")].announced
    assert announced.keys > 0
    assert announced.position.offset > 0


@pytest.mark.parametrize("is_last", [False, True])
def test_a_replica_that_has_never_synced_takes_over_only_if_no_running_node_has_keys(seed, is_last):
    world = World(seed, quorum=False)
    world.acknowledge_a_write()
    world.crash("n1")
    world.stores["n1"].disk = []
    world.hosts["n1"].may_sync = lambda *_, **__: False
    world.restart("n1")
    world.crash(*["n0", "n2"] * is_last)
    world.wait(2 * NODE_TIMEOUT)
    assert (world.order("n1", Failover(takeover=True)) == OK) == is_last


def test_the_only_voter_serves_nothing_from_an_older_disk_until_a_replica_takes_over(seed):
    """Its replicas ignore it, so they can neither be asked to take over nor get its vote."""
    world = World(seed, has_voters=False, quorum=False)
    earlier = world.snapshot("n0")
    for name in ("n1", "n0"):
        world.fail_over_to(name)
        value = world.acknowledge_a_write()
    world.roll_back("n0", earlier)
    _assert_no_service(world, 60)
    assert world.machine("n1").has_rolled_back_primary
    told = "\n".join(world.hosts["n0"].logs)
    assert told.count("Failing over to it") <= 2  # once for each replica
    assert 1 < told.count("check says how to go on") < 15
    assert world.order("n1", Failover(takeover=True)) == OK
    world.await_service()
    world.until(world.agreed, 30, "n0 is a member again")
    assert value in world.final(0)


@pytest.mark.parametrize("is_older", [True, False], ids=["older disk", "present disk"])
def test_the_only_voter_of_an_empty_shard_serves_only_if_its_replicas_listen_to_it(seed, is_older):
    world = World(seed, has_voters=False, quorum=False)
    world.reported = {name: {"keys": 0} for name in world.hosts}
    earlier, _ = world.snapshot("n0")
    for name in ("n1", "n0"):
        world.fail_over_to(name)
        world.wait(NODE_TIMEOUT)
    world.roll_back("n0", (earlier if is_older else world.hosts["n0"].disk, []))
    if is_older:
        _assert_no_service(world, 10)
        assert world.order("n1", Failover(takeover=True)) == OK
    world.await_service()
    assert world.serving(0) == ["n1" if is_older else "n0"]


def _assert_no_service(world, node_timeouts):
    for _ in range(4 * node_timeouts):
        world.wait(NODE_TIMEOUT / 4)
        assert not world.serving(0)


def _restart_without_an_election(seed, *, lacks_a_write=True):
    """n0 restarts and hears from its replica n1, whose requests for votes are lost."""
    world = World(seed, replicas=1, has_voters=False, quorum=False, nodes=2)
    earlier = world.snapshot("n0")
    value = world.acknowledge_a_write()
    world.drops = lambda sender, receiver, message: isinstance(message, AuthRequest)
    world.roll_back("n0", earlier if lacks_a_write else world.snapshot("n0"))
    world.wait(NODE_TIMEOUT / 2)
    return world, value


def test_a_primary_with_less_data_waits_for_a_late_election(seed):
    world, value = _restart_without_an_election(seed)
    _assert_no_service(world, 10)
    world.drops = lambda sender, receiver, message: False
    world.await_service()
    assert value in world.final(0)


def test_a_primary_waits_for_a_failed_replica_that_has_told_it_of_more_data(seed):
    world, value = _restart_without_an_election(seed)
    world.partition(["n0"], ["n1"])
    _assert_no_service(world, 10)
    assert world.machine("n0").standing.reason.nodes == (world.id("n1"),)
    world.heal()
    world.drops = lambda sender, receiver, message: False
    world.await_service()
    assert value in world.final(0)


@pytest.mark.parametrize("remedy", ["forget it", "restart the primary"])
def test_an_operator_ends_the_wait_for_a_replica_that_never_returns(seed, remedy):
    world, _ = _restart_without_an_election(seed)
    world.crash("n1")
    _assert_no_service(world, 3)
    if remedy == "forget it":
        assert world.order("n0", ForgetNode(world.id("n1"))) == OK
    else:
        world.roll_back("n0", world.snapshot("n0"))
    world.until(lambda: world.serving(0), 3 * NODE_TIMEOUT, "n0 serves what it has")


def test_a_primary_with_all_data_does_not_wait_for_a_failed_replica(seed):
    world, value = _restart_without_an_election(seed, lacks_a_write=False)
    world.crash("n1")
    world.until(lambda: world.serving(0), 2 * NODE_TIMEOUT, "n0 serves")
    assert value in world.final(0)


def test_a_running_replica_with_more_data_takes_over_in_place_of_a_failed_one(seed):
    world = World(seed, has_voters=False, quorum=False)
    earlier = world.snapshot("n0")
    value = world.acknowledge_a_write()
    world.drops = lambda sender, receiver, message: isinstance(message, AuthRequest)
    world.roll_back("n0", earlier)
    world.wait(NODE_TIMEOUT / 2)
    world.crash(*(name for name in ("n1", "n2") if world.id(name) in world.machine("n0").standing.reason.nodes))
    world.drops = lambda sender, receiver, message: False
    world.await_service()
    assert value in world.final(0)
