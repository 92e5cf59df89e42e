"""Who leads a shard, and what a primary may do that has been replaced or is not confirmed (``leaders.py``)."""

from dataclasses import replace

import pytest

from shardkv.cluster.admin.describe import shards_reply
from shardkv.cluster.bus.messages import PAUSED, UNCONFIRMED, AuthRequest, LeaseRequest, MfStart, Ping, Receipt, SyncAck
from shardkv.cluster.events import Received
from shardkv.cluster.failover import comparison
from shardkv.cluster.orders import BumpEpoch, Failover, ForgetNode, GiveSlots, Replicate
from shardkv.cluster.quorum.durability import guarding_set
from shardkv.cluster.topology import nodesconf
from shardkv.cluster.topology.nodes import Leader
from shardkv.resp.replies import OK
from tests.sim.conftest import NODE_TIMEOUT
from tests.sim.migrating_world import MigratingWorld
from tests.sim.operating import doubt, offer
from tests.sim.voter_world import give_voters, one_shard

SLOT, SECOND, THIRD = 7, 6000, 12000  #: slots of n0, n1 and n2


def cluster_with_empty_shard(seed, *, voters=True, **settings):
    """n0, n1 and n2 have slots, and the replicas n3, n4 and n5. n6 has no slots, and the replica n7."""
    world = MigratingWorld(8, seed, node_timeout=NODE_TIMEOUT, migration_barrier=9, **settings)
    world.form_shards(3, 1)
    assert world.order("n7", Replicate(world.id("n6"), empty=True)) == OK
    if voters:
        give_voters(world, "n2", "n4", "n5")
    world.wait(3)
    write(world, SLOT, 1)
    return world


@pytest.fixture(params=["quorum voters", "quorum", "voters", "neither"])
def world(request, seed):
    return cluster_with_empty_shard(seed, voters="voters" in request.param, quorum="quorum" in request.param)


def isolate(world, *names):
    world.partition(names, [other for other in world.hosts if other not in names])


def served_by(world, slot, name):
    world.until(lambda: world.serving(slot) == [name], 20, f"{name} serves slot {slot}", 0.01)


def write(world, slot, value):
    world.until(lambda: world.serving(slot), 20, "the slot is served")
    world.ask(world.serving(slot)[0], slot, value)
    world.wait(0.3)


def move(world, slot, source, target):
    world.start(world.export_slot(slot, source, target))
    served_by(world, slot, target)


def follows(world, name, primary):
    world.until(lambda: world.view(name).me.primary == world.id(primary), 20, f"{name} follows {primary}")


def deliver(world, message, sender, receiver):
    host = world.hosts[receiver]
    world._handle(host, Received(-1000, message, world.hosts[sender].ip, host.ip))


def test_no_config_epoch_deposes_a_successor(world):
    isolate(world, "n0")
    served_by(world, SLOT, "n3")
    write(world, SLOT, 2)
    core = world.machine("n0")._core
    core.set_view(core.view.in_epoch(1000))
    assert world.order("n0", BumpEpoch()) == "BUMPED 1001"
    world.heal()
    follows(world, "n0", "n3")
    world.until(world.agreed, 20, "all nodes agree")
    assert world.final(SLOT) == [1, 2]


def test_a_replaced_target_raises_no_epoch_for_its_old_mark(seed):
    world = cluster_with_empty_shard(seed)
    world.deaf = {("n0", "n1")}
    move(world, SLOT, "n0", "n1")
    world.crash("n1")
    served_by(world, SLOT, "n4")
    world.order("n0", BumpEpoch())
    world.deaf, before = set(), world.hosts["n1"].disk
    assert before.taken
    world.partition(["n1"], list(world.hosts)[2:])
    world.restart("n1")
    world.hosts["n1"].logs.clear()
    follows(world, "n1", "n4")
    assert not any("configEpoch" in line for line in world.hosts["n1"].logs)


def test_the_voters_relay_a_withdrawal_between_primaries_that_cannot_reach_each_other(seed):
    world = cluster_with_empty_shard(seed)
    doubt(world, offer(world, 1 << SLOT, "n0", "n1"), "n0")
    world.partition(["n0"], ["n1"])
    served_by(world, SLOT, "n0")


def test_a_shard_without_slots_gets_a_successor_who_ends_the_doubt(world):
    doubt(world, offer(world, 1 << SLOT, "n0", "n6"), "n0")
    world.crash("n6")
    assert world.until(lambda: world.serving(SLOT), 20, "the doubt ends") < 2 * NODE_TIMEOUT
    world.restart("n6")
    follows(world, "n6", "n7")


def test_a_primary_rejoins_its_shard_although_all_its_slots_are_elsewhere(world):
    move(world, SLOT, "n0", "n6")
    world.wait(2)
    world.crash("n6")
    served_by(world, SLOT, "n7")
    world.wait(NODE_TIMEOUT)
    move(world, SECOND, "n1", "n7")
    move(world, SLOT, "n7", "n2")
    world.partition(["n6"], ["n7"])
    world.restart("n6")
    follows(world, "n6", "n7")


def test_a_replaced_primary_follows_a_successor_that_has_left_the_emptied_shard(world):
    move(world, SLOT, "n0", "n6")
    world.wait(2)
    world.drops = lambda sender, receiver, message: "n6" in (sender, receiver)
    served_by(world, SLOT, "n7")
    world.wait(NODE_TIMEOUT)
    move(world, SLOT, "n7", "n0")
    world.wait(NODE_TIMEOUT)
    assert world.order("n7", Replicate(world.id("n0"), empty=True)) == OK
    world.wait(NODE_TIMEOUT)
    world.drops = None
    follows(world, "n6", "n0")


def test_the_offset_of_another_shard_wins_no_election(seed):
    world = cluster_with_empty_shard(seed, quorum=False, validity_factor=0)
    for value in range(20):
        write(world, SECOND, value)
    world.partition(["n4"], ["n0"])
    assert world.order("n4", Replicate(world.id("n0"), empty=True)) == OK
    world.wait(1.5)
    assert world.machine("n3").offset_of(world.id("n4")) == 0
    world.crash("n0")
    served_by(world, SLOT, "n3")


def test_a_replica_keeps_its_data_until_its_primary_is_confirmed(seed):
    world = cluster_with_empty_shard(seed, quorum=False, no_failover=True)
    isolate(world, "n1", "n3")
    world.wait(NODE_TIMEOUT)
    assert world.order("n3", Replicate(world.id("n1"), empty=True)) == OK
    world.wait(3)
    assert world.values("n3", SLOT) == (1,)
    world.heal()
    world.until(lambda: not world.values("n3", SLOT), 20, "the full sync follows")


@pytest.mark.parametrize("voters", [True, False])
def test_a_winner_of_whom_nobody_has_heard_undoes_no_later_write(seed, voters):
    world = cluster_with_empty_shard(seed, voters=voters, quorum=False)
    world.drops = lambda sender, _, message: sender == "n3" and message.header.primary is None
    isolate(world, "n0")
    world.until(lambda: world.view("n3").me.is_primary, 20, "the replica wins")
    world.heal()
    isolate(world, "n3")
    served_by(world, SLOT, "n0")
    write(world, SLOT, 2)
    world.heal()
    follows(world, "n3", "n0")
    assert world.final(SLOT) == [1, 2]


@pytest.mark.parametrize("voters", [True, False])
def test_a_replica_that_has_missed_a_handover_takes_over_only_by_force(seed, voters):
    world = cluster_with_empty_shard(seed, voters=voters, quorum=False, validity_factor=0)
    world.partition(["n1"], ["n4"])
    move(world, SLOT, "n0", "n1")
    world.crash("n1")
    world.wait(4 * NODE_TIMEOUT)
    assert world.view("n4").me.is_replica
    assert any("has missed a handover" in line for line in world.hosts["n2"].logs)
    assert world.order("n4", Failover(force=True)) == OK
    served_by(world, SLOT, "n4")


def test_a_former_primary_that_has_missed_a_handover_is_not_elected(seed):
    """Its successor has not heard that it has become a replica."""
    world = cluster_with_empty_shard(seed, quorum=False, validity_factor=0)
    isolate(world, "n1")
    served_by(world, SECOND, "n4")
    world.heal()
    world.drops = lambda sender, receiver, message: (sender, receiver) == ("n1", "n4")
    follows(world, "n1", "n4")
    world.until(lambda: world.stores["n1"].log == world.stores["n4"].log, 10, "n1 has a copy")
    world.partition(["n1"], ["n4"])
    move(world, SLOT, "n0", "n4")
    world.wait(0.5)
    assert world.view("n4").nodes[world.id("n1")].is_primary
    world.crash("n4")
    world.wait(4 * NODE_TIMEOUT)
    assert world.view("n1").me.is_replica


def test_a_replaced_target_takes_no_slot_after_its_shard_has_been_emptied(seed):
    world = cluster_with_empty_shard(seed, quorum=False)
    core, slots = world.machine("n1")._core, world.view("n1").me.slots
    isolate(world, "n1")
    world.wait(2 * NODE_TIMEOUT)
    core.succession.begin_taking(1 << SLOT, [world.id("n0")])
    core.set_view(core.view.assign(world.id("n2"), slots).follow(world.id("n4"), world.id("n2")))
    world.wait(2 * NODE_TIMEOUT)
    assert not world.view("n1").me.slots


def test_a_primary_hands_no_slot_over_while_a_forced_replica_may_have_won(seed):
    world = cluster_with_empty_shard(seed, quorum=False, validity_factor=0)
    world.drops = lambda sender, receiver, message: sender == "n3" and type(message).__name__ != "AuthRequest"
    assert world.order("n3", Failover(force=True)) == OK
    world.until(lambda: world.view("n3").me.is_primary, 1, "n3 has won", every=0.005)
    world.start(world.export_slot(SLOT, "n0", "n1"))
    served_by(world, SLOT, "n1")
    assert any("Elected again" in line for line in world.hosts["n0"].logs)
    assert world.view("n3").me.is_replica


def test_the_voters_learn_of_a_handover_from_a_primary_that_has_lost_its_lease(seed):
    world = cluster_with_empty_shard(seed, quorum=False, validity_factor=0)
    isolate(world, "n4")
    world.drops = lambda sender, receiver, message: (
        sender == "n1" and receiver != "n0" and message.header.fence and not message.header.mflags & UNCONFIRMED
    )
    move(world, SLOT, "n0", "n1")
    world.crash("n1")
    world.heal()
    world.wait(4 * NODE_TIMEOUT)
    assert any("has missed a handover" in line for line in world.hosts["n2"].logs)
    assert world.view("n4").me.is_replica


def cluster_with_spares(seed):
    """Three shards without a voter list or quorum. n6 and n7 are primaries without slots."""
    world = MigratingWorld(8, seed, node_timeout=NODE_TIMEOUT, migration_barrier=9, quorum=False, validity_factor=0)
    world.form_shards(3, 1)
    world.wait(3)
    write(world, SLOT, 1)
    return world


def test_primaries_that_become_voters_after_a_handover_do_not_undo_it(seed):
    world = cluster_with_spares(seed)
    world.partition(["n1"], ["n2", "n4", "n6", "n7"])
    world.start(world.export_slot(SLOT, "n0", "n1"))
    world.wait(2 * NODE_TIMEOUT)
    move(world, THIRD, "n2", "n6")
    move(world, THIRD + 1, "n2", "n7")
    follows(world, "n1", "n4")
    world.heal()
    served_by(world, SLOT, "n0")
    assert world.final(SLOT) == [1]


@pytest.mark.parametrize("event", ["the replica returns", "the primary returns", "the primary fails"])
def test_a_handover_that_misses_a_replica_and_a_primary_goes_on_when(seed, event):
    world = cluster_with_spares(seed)
    world.partition(["n1"], ["n4", "n6"])
    world.start(world.export_slot(SLOT, "n0", "n1"))
    world.wait(3 * NODE_TIMEOUT)
    assert not world.view("n1").me.slots >> SLOT & 1
    if event == "the primary fails":
        world.crash("n6")
    else:
        world.heal()
        world.partition(["n1"], ["n6" if event == "the replica returns" else "n4"])
    served_by(world, SLOT, "n1")
    assert world.final(SLOT) == [1]


def test_no_slot_moves_between_two_primaries_that_are_cut_off_together(seed):
    world = cluster_with_empty_shard(seed, quorum=False)
    isolate(world, "n0", "n1")
    world.start(world.export_slot(SLOT, "n0", "n1"))
    world.wait(NODE_TIMEOUT)
    assert not world.view("n1").me.slots >> SLOT & 1
    served_by(world, SLOT, "n3")


def test_a_slot_is_not_released_before_the_sources_replica_knows_that_it_has_left(world):
    take = doubt(world, made := offer(world, 1 << SLOT, "n0", "n1"), "n0")
    world.stores["n3"].distance = 0.5
    world.deaf = {("n1", "n0")}
    assert world.order("n1", take) == OK
    world.until(lambda: world.view("n1").taken, 1, "the target has the slot", 0.01)
    world.machine("n0")._core.set_view(world.view("n0").in_epoch(world.view("n1").current_epoch))
    world.order("n0", GiveSlots(made))
    world.wait(0.05)
    assert world.view("n1").taken
    world.heal()
    world.until(lambda: not world.view("n1").taken, 5, "the slot is released")


def test_a_slot_in_doubt_is_not_served_while_another_slot_waits_for_the_disk(seed):
    world = cluster_with_empty_shard(seed)
    leaving = offer(world, 1 << SLOT, "n0", "n1")
    take = doubt(world, offer(world, 1 << THIRD, "n2", "n0"), "n2")
    world.hosts["n0"].disk_seconds = 1.0
    assert world.order("n0", take) == OK
    world.until(lambda: world.view("n0").me.slots >> THIRD & 1, 1, "n0 takes the other slot", 0.01)
    doubt(world, leaving, "n0")
    assert (world.serving(SLOT), world.serving(THIRD)) == ([], [])
    served_by(world, THIRD, "n0")


def test_of_two_manual_failovers_at_once_only_one_is_served(seed):
    for number in range(30):
        world = one_shard(seed + number)
        for host in world.hosts.values():
            host.disk_seconds = 0.004
        world.order("n1", Failover())
        world.wait(number / 10_000)
        world.order("n2", Failover())
        world.wait(0.2)
        assert sum("election won" in line for host in world.hosts.values() for line in host.logs) <= 1
        world.until(world.writer, 10, "one node serves")


@pytest.mark.parametrize(("node_timeout", "lost"), [(2.0, LeaseRequest), (0.3, ())])
def test_no_forced_successor_serves_beside_a_primary_whose_votes_are_its_lease(seed, node_timeout, lost):
    world = one_shard(seed, node_timeout=node_timeout)
    world.drop(lost)
    world.order("n1", Failover())
    world.wait(0.1)
    assert world.writer() == "n1"
    isolate(world, "n1")
    world.drops = None
    world.order("n2", Failover(force=True))
    world.until(lambda: world.writer() == "n2", 3, "n2 serves", 0.01)


@pytest.mark.parametrize("successor", ["n0", "n2"])
def test_a_manual_failover_does_not_wait_for_the_votes_of_the_last_one_to_end(seed, successor):
    world = one_shard(seed, node_timeout=15)
    for name in ("n1", successor):
        world.order(name, Failover())
        world.wait(0.3)
        assert world.writer() == name


@pytest.mark.parametrize("interval", [2, 5.2])
@pytest.mark.parametrize("wins", [True, False])
def test_a_primary_stays_paused_for_as_long_as_a_repeated_manual_failover_can_win(seed, interval, wins):
    world = one_shard(seed)
    world.drop(AuthRequest)
    world.order("n1", Failover())
    world.wait(interval)
    world.order("n1", Failover())
    world.wait(4.3)
    assert world.writer() is None
    if wins:
        world.drops = None
    world.until(lambda: world.writer() == ("n1" if wins else "n0"), 1.5, "the pause ends")


def test_a_replica_that_gets_no_final_offset_does_not_prolong_the_pause(seed, monkeypatch):
    monkeypatch.setattr("shardkv.cluster.machine.confirm_pause", lambda core: None)
    world = one_shard(seed)
    world.order("n1", Failover())
    world.wait(4.9)
    assert world.writer() is None
    world.until(lambda: world.writer() == "n0", 0.8, "the pause ends")


def test_a_late_answer_to_an_earlier_manual_failover_starts_no_election(seed):
    world, answers = one_shard(seed), []

    def hold_back(sender, receiver, message):
        if receiver == "n1" and message.header.mflags & PAUSED:
            answers.append(message)
            return True
        return False

    world.drops = hold_back
    world.order("n1", Failover())
    world.wait(8)
    world.drops = None
    world.drop(MfStart)
    world.order("n1", Failover())
    replica, link = world.hosts["n1"], world.machine("n1")._core.peers[world.id("n0")].links.inbound
    world._handle(replica, Received(link, answers[-1], world.hosts["n0"].ip, replica.ip))
    assert world.machine("n1")._core.manual.target is None
    world.drops = None
    world.until(lambda: world.writer() == "n1", 1.5, "the repeated request is answered")


@pytest.mark.parametrize("quorum", [True, False])
def test_a_voter_that_missed_the_move_of_a_last_slot_elects_its_former_owner_in_the_new_shard(seed, quorum):
    """Only n0 itself tells n2 of the move, because n1 and n3 are down."""
    world = MigratingWorld(6, seed, node_timeout=NODE_TIMEOUT, migration_barrier=9, quorum=quorum)
    world.form_shards(3, 1)
    give_voters(world, "n0", "n1", "n2")
    world.wait(3)
    world.crash("n2", "n4")
    world.until(lambda: world.serving(THIRD) == ["n5"], 20, "n5 takes over")
    world.wait(4 * NODE_TIMEOUT)
    assert world.order("n1", doubt(world, offer(world, world.view("n0").me.slots, "n0", "n1"), "n0")) == OK
    world.until(lambda: not world.view("n0").me.slots, 20, "n0 is empty")
    world.wait(3)
    assert world.order("n0", Replicate(world.id("n1"), empty=True)) == OK
    world.wait(5)
    world.crash("n1", "n3")
    world.restart("n2", "n4")
    world.until(lambda: all(map(world.serving, (SLOT, SECOND, THIRD))), 30, "all slots are served")


def test_the_nodes_conf_of_an_earlier_version_names_the_owners_as_leaders(pairs):
    pairs.crash("n0")
    pairs.until(lambda: pairs.view("n1").holder(0) == pairs.id("n3"), 10, "n3 takes over")
    pairs.wait(1)
    pairs.crash(*pairs.up())
    for host in pairs.hosts.values():
        host.disk = host.disk.but(leaders={})
    pairs.restart(*pairs.hosts)
    follows(pairs, "n0", "n3")
    winner = pairs.view("n3").me
    assert pairs.view("n1").leaders[winner.shard_id] == Leader(winner.config_epoch, winner.id)


@pytest.mark.parametrize("var", ["leader:abc 1", f"leader:{'a' * 40} 1", "openVote 1", "uncertainSlots:9-1 1"])
def test_a_damaged_var_is_refused(strangers, var):
    with pytest.raises(nodesconf.NodesConfFault, match=r"line 2: (invalid var|not a range)"):
        nodesconf.load(f"{nodesconf.dump(strangers.view('n0')).rstrip()} {var}\n")


def test_a_source_gives_nothing_to_a_leader_whose_successor_may_not_know_of_the_slot(seed, monkeypatch):
    """The target's stream breaks as it decides to take the slot, so the shard passes from one node to the other."""
    world = cluster_with_empty_shard(seed, min_replicas=1)
    take, replicate = doubt(world, offer(world, 1 << SLOT, "n0", "n1"), "n0"), world._replicate
    assert world.order("n1", take) == OK
    with monkeypatch.context() as patch:
        patch.setattr(world, "_replicate", lambda host, to: replicate(host, None if host.name in ("n1", "n4") else to))
        for name, primary in ("n1", "n4"), ("n4", "n1"), ("n1", "n4"):
            follows(world, name, primary)
    served_by(world, SLOT, "n0")
    assert world.final(SLOT) == [1]


def test_the_keys_of_a_former_shard_are_not_taken_for_a_backup(seed):
    world = cluster_with_empty_shard(seed, quorum=False)
    write(world, SECOND, 1)
    former = list(world.stores["n4"].log)
    assert world.order("n4", Replicate(world.id("n0"), empty=True)) == OK
    world.wait(3)
    assert world.order("n4", Failover()) == OK
    served_by(world, SLOT, "n4")
    write(world, SLOT, 2)
    world.crash("n4")
    world.stores["n4"].disk = former
    world.restart("n4")
    write(world, SLOT, 3)
    assert world.final(SLOT) == [1, 2, 3]


def test_a_target_learns_of_the_release_from_a_voter_that_answers_its_lease_requests(seed):
    world = cluster_with_empty_shard(seed, quorum=False)
    world.deaf = {("n2", "n1")}
    move(world, THIRD, "n2", "n1")
    world.wait(0.2)
    assert world.view("n1").taken
    world.heal()
    world.drops = lambda sender, receiver, message: (sender, receiver, type(message)) == ("n2", "n1", Ping)
    world.until(lambda: not world.view("n1").taken, NODE_TIMEOUT, "the slot is released")


def test_only_a_confirmed_source_ends_an_offer_to_a_forgotten_shard(seed):
    world = cluster_with_empty_shard(seed, no_failover=True)
    doubt(world, offer(world, 1 << SLOT, "n0", "n6"), "n0")
    world.crash("n6", "n7")
    isolate(world, "n0")
    world.wait(NODE_TIMEOUT)
    for name in ("n6", "n7"):
        assert world.order("n0", ForgetNode(world.id(name))) == OK
    world.wait(NODE_TIMEOUT)
    assert world.view("n0").offers
    world.heal()
    served_by(world, SLOT, "n0")


def test_cluster_shards_lists_one_online_primary_throughout_a_failover(world):
    for name in ("n3", "n7"):
        assert world.order(name, Failover()) == OK
    machine = world.machine("n2")
    for _ in range(300):
        world.wait(0.0005)
        shards = shards_reply(machine.view, machine.liveness(), machine.settings)
        roles = [[(node[b"role"], node[b"health"]) for node in shard[b"nodes"]] for shard in shards]
        assert [each.count((b"master", b"online")) for each in roles] == [1] * 4
    assert machine.view.holder(SLOT) == world.id("n3")


def test_no_header_carries_a_position_into_another_shard(seed):
    """Neither the first header in the new shard does, nor a late one from the former shard."""
    world = cluster_with_empty_shard(seed)
    for value in range(20):
        write(world, SECOND, value)
    former = world.machine("n4")._core.header
    assert world.order("n4", Replicate(world.id("n0"), empty=True)) == OK
    header = world.machine("n4")._core.header
    assert (header.offset, header.position.offset) == (0, 0)
    world.wait(0.01)
    former = replace(former, position=former.position._replace(term=1000))
    deliver(world, Receipt(former), "n4", "n0")
    core = world.machine("n0")._core
    assert not comparison._has_more(core, core.peers[world.id("n4")])


def test_a_late_answer_carries_no_in_sync_set_into_another_shard(seed):
    world = cluster_with_empty_shard(seed)
    assert world.order("n4", Failover()) == OK
    served_by(world, SECOND, "n4")
    world.wait(1)
    core, voter = world.machine("n1")._core, world.machine("n2")._core
    answer = SyncAck(voter.header, 0, 0, core.now, False, voter.data.copy_id, guarding_set(core))
    assert world.order("n1", Replicate(world.id("n0"), empty=True)) == OK
    deliver(world, answer, "n2", "n1")
    assert guarding_set(core).leader == world.id("n0")


def test_a_restarted_primary_serves_nothing_while_its_first_routes_wait_for_the_disk(seed):
    world = MigratingWorld(3, seed, node_timeout=NODE_TIMEOUT)
    world.form_shards(1, 2)
    write(world, SLOT, 1)
    world.crash("n0")
    world.hosts["n0"].disk_seconds = 1
    world.restart("n0")
    assert not world.serving(SLOT)


def empty_a_shard(seed, *, changes_hosts):
    """The voter n6 gets a slot, and gives it back."""
    world = cluster_with_empty_shard(seed, voters=False, quorum=True, changes_hosts=changes_hosts)
    count = world._count_keys  # It counts all writes, also those of keys that have moved.
    world._count_keys = lambda host: count(host) if host.machine.view.my_shard_primary.slots else 0
    give_voters(world, "n2", "n4", "n6")
    move(world, SLOT, "n0", "n6")
    world.wait(1)
    move(world, SLOT, "n6", "n0")
    world.wait(3 * NODE_TIMEOUT)
    return world


@pytest.mark.parametrize("changes_hosts", [False, True])
def test_an_emptied_shard_waits_for_the_tool_during_a_change_of_hosts(seed, changes_hosts):
    world = empty_a_shard(seed, changes_hosts=changes_hosts)
    primaries = [world.view(name).me.primary for name in ("n6", "n7")]
    assert primaries == ([None, world.id("n6")] if changes_hosts else [world.id("n0")] * 2)


@pytest.mark.parametrize("end", ["the change ends", "the voter is left alone"])
def test_an_emptied_primary_that_has_waited_for_the_tool_follows_when(seed, end):
    world = empty_a_shard(seed, changes_hosts=True)
    if end == "the change ends":
        world.reconfigure("n6", changes_hosts=False)
    else:
        assert world.order("n7", Replicate(world.id("n1"), empty=True)) == OK
    follows(world, "n6", "n0")
