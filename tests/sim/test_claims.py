"""Slots and epochs: who owns what when nodes disagree."""

import pytest
from shardkv_testing.simulation.network import Cluster

from shardkv.cluster.events import Inherited
from shardkv.cluster.migration.slot_state import SlotState
from shardkv.cluster.orders import (
    AddSlots,
    BumpEpoch,
    DelSlots,
    Replicate,
    SetConfigEpoch,
    SetSlotImporting,
    SetSlotMigrating,
    SetSlotNode,
)
from shardkv.cluster.topology.nodes import slots_of
from shardkv.resp.replies import OK


def test_primaries_that_share_an_epoch_come_to_have_one_each(seed: int) -> None:
    world = Cluster(8, seed, node_timeout=2.0)
    for index, name in enumerate(world.hosts):
        world.order(name, AddSlots(((index * 2048, index * 2048 + 2047),)))
    for name in list(world.hosts)[1:]:
        world.meet("n0", name)
    world.until(world.agreed, 60, "the epochs settle")
    epochs = [world.view(name).me.config_epoch for name in world.hosts]
    assert len(set(epochs)) == 8
    world.check()


def give_epochs(world: Cluster) -> None:
    """1, 2, 3 ... as redis-cli does when it creates a cluster."""
    for epoch, name in enumerate(world.hosts, 1):
        assert world.order(name, SetConfigEpoch(epoch)) == OK


def test_of_two_that_claim_a_slot_the_greater_epoch_has_it(strangers: Cluster) -> None:
    give_epochs(strangers)
    strangers.meet("n0", "n1")
    strangers.meet("n0", "n2")
    strangers.wait(10)
    assert strangers.order("n0", AddSlots(((0, 16383),))) == strangers.order("n1", AddSlots(((100, 199),))) == OK
    strangers.until(strangers.agreed, 20, "the claims settle")
    assert slots_of(strangers.view("n2").nodes[strangers.id("n1")].slots) == tuple(range(100, 200))
    # The winner has received nothing: what the loser holds of them stays.
    assert strangers.hosts["n0"].dropped == []
    strangers.check()


def test_a_primary_that_loses_its_last_slot_follows_the_winner(strangers: Cluster) -> None:
    give_epochs(strangers)
    strangers.meet("n0", "n1")
    strangers.wait(10)
    assert strangers.order("n0", AddSlots(((0, 16383),))) == strangers.order("n1", AddSlots(((0, 16383),))) == OK
    strangers.until(lambda: strangers.view("n0").me.primary == strangers.id("n1"), 20, "n0 follows n1")
    assert strangers.hosts["n0"].following == strangers.id("n1")
    assert strangers.hosts["n0"].dropped == []
    strangers.until(lambda: strangers.agreed(["n0", "n1"]), 20, "both agree")
    strangers.check()


def test_a_node_that_missed_a_takeover_is_corrected(cluster: Cluster) -> None:
    """n4 loses a slot by order of the operator while it is cut off: a stale claim never wins against the new epoch."""
    slot = slots_of(cluster.view("n4").me.slots)[0]
    rest = ["n0", "n1", "n2", "n3"]
    cluster.partition(["n4"], rest)
    cluster.wait(5)
    assert cluster.order("n0", SetSlotImporting(slot, cluster.id("n4"))) == OK
    assert cluster.order("n0", SetSlotNode(slot, cluster.id("n0"), keys=0)) == OK
    assert cluster.view("n4").owners[slot] == cluster.id("n4")
    cluster.heal()
    cluster.until(cluster.agreed, 30, "n4 learns of it")
    assert cluster.view("n4").owners[slot] == cluster.id("n0")
    assert cluster.hosts["n4"].dropped == []
    cluster.check()


def test_a_slot_moves_by_the_steps_of_a_reshard(cluster: Cluster) -> None:
    slot, source, target = 0, "n0", "n1"
    assert cluster.order(target, SetSlotImporting(slot, cluster.id(source))) == OK
    assert cluster.order(source, SetSlotMigrating(slot, cluster.id(target))) == OK
    cluster.wait(10)
    # Open slots stay as they are, across a restart too.
    cluster.crash(source)
    cluster.restart(source)
    cluster.wait(10)
    assert cluster.view(source).migrating == {slot: cluster.id(target)}
    assert cluster.view(target).importing == {slot: cluster.id(source)}
    assert cluster.order(target, SetSlotNode(slot, cluster.id(target), keys=0)) == OK
    assert cluster.order(source, SetSlotNode(slot, cluster.id(target), keys=0)) == OK
    cluster.until(cluster.agreed, 20, "everyone knows the new owner")
    assert all(cluster.view(name).owners[slot] == cluster.id(target) for name in cluster.up())
    assert not cluster.view(source).migrating
    assert not cluster.view(target).importing
    cluster.check()


def test_replicas_know_at_once_which_slots_are_open(pairs: Cluster) -> None:
    """Keys may move at any moment, and a replica that takes over has to know that."""
    source, target = pairs.id("n0"), pairs.id("n1")
    assert pairs.order("n1", SetSlotImporting(0, source)) == OK
    assert pairs.order("n0", SetSlotMigrating(0, target)) == OK
    pairs.wait(0.05)
    assert [pairs.view(name).migrating for name in ("n3", "n4", "n5")] == [{0: target}, {}, {}]
    assert [pairs.view(name).importing for name in ("n3", "n4", "n5")] == [{}, {0: source}, {}]


def test_a_slot_that_its_owner_gave_up_may_be_taken_with_a_lower_epoch(cluster: Cluster) -> None:
    last = slots_of(cluster.view("n4").me.slots)[-1]
    assert cluster.order("n4", DelSlots(((last, last),))) == OK
    cluster.wait(5)
    assert cluster.order("n0", DelSlots(((last, last),))) == OK
    assert cluster.order("n0", AddSlots(((last, last),))) == OK
    assert cluster.view("n0").me.config_epoch < cluster.view("n4").me.config_epoch
    cluster.until(cluster.agreed, 30, "n0 has it everywhere")
    assert cluster.view("n2").owners[last] == cluster.id("n0")


def test_replicas_follow_when_their_primary_loses_everything(strangers: Cluster) -> None:
    strangers.form(slots_for=["n0"])
    strangers.order("n1", Replicate(strangers.id("n0"), empty=True))
    strangers.until(strangers.agreed, 20, "n1 follows n0")
    for slot in range(3):
        strangers.order("n2", SetSlotImporting(slot, strangers.id("n0")))
        strangers.order("n2", SetSlotNode(slot, strangers.id("n2"), keys=0))
    strangers.until(strangers.agreed, 20, "n2 has three slots")
    assert strangers.view("n1").me.primary == strangers.id("n0")
    assert strangers.hosts["n1"].dropped == []
    strangers.check()


def test_a_replica_refuses_free_slots(pairs: Cluster) -> None:
    assert pairs.order("n3", DelSlots(((7, 7),))) == OK
    assert "A replica cannot own slots" in pairs.order("n3", AddSlots(((7, 7),))).text
    assert not pairs.view("n3").me.slots


@pytest.mark.parametrize("is_outdated", [False, True])
def test_a_successor_has_the_slots_of_a_claim_that_only_the_stream_has_brought(pairs, is_outdated):
    """The previous owner's claim arrives later, and beats the epoch that the replica knows from the bus."""
    pairs.order("n1", BumpEpoch())
    pairs.until(pairs.agreed, 20, "all know the previous owner's epoch")
    primary, source = pairs.view("n0").me, pairs.view("n1").me
    slot = slots_of(source.slots)[0]
    epoch = source.config_epoch + (-1 if is_outdated else 1)
    pairs.crash("n0")
    state = SlotState(primary.id, primary.shard_id, epoch, primary.slots | 1 << slot)
    pairs._handle(pairs.hosts["n3"], Inherited(state))
    pairs.until(lambda: pairs.view("n3").holder(slot) == source.id, 2, "the previous owner's claim wins")
    pairs.until(lambda: pairs.view("n3").me.is_primary, 20, "the replica is elected")
    assert pairs.view("n3").holder(slot) == pairs.id("n1" if is_outdated else "n3")
    assert pairs.view("n3").me.config_epoch > epoch


def test_an_older_disk_does_not_take_a_slot_again_that_has_returned_since(cluster: Cluster) -> None:
    slot = slots_of(cluster.view("n0").me.slots)[0]

    def take(target: str, source: str) -> None:
        assert cluster.order(target, SetSlotImporting(slot, cluster.id(source))) == OK
        assert cluster.order(target, SetSlotNode(slot, cluster.id(target), keys=0)) == OK

    take("n1", "n0")
    older = cluster.view("n1")
    assert older.taken
    cluster.until(cluster.agreed, 30, "n1 has the slot")
    cluster.wait(5)
    take("n0", "n1")
    cluster.until(cluster.agreed, 30, "n0 has it again")
    cluster.wait(5)
    cluster.crash("n1")
    cluster.hosts["n1"].disk = older
    cluster.restart("n1")
    cluster.wait(10)
    assert {cluster.view(name).owners[slot] for name in cluster.hosts} == {cluster.id("n0")}
