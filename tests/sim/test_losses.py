"""What becomes of keys, and of a node, when others take its slots: by failover, by atomic migration, or by mistake."""

import pytest
from shardkv_testing.simulation.network import BUS_PORT, PORT, Cluster

from shardkv.cluster.orders import (
    AddSlots,
    BumpEpoch,
    DelSlots,
    Failover,
    ForgetNode,
    MeetNode,
    SetSlotImporting,
    SetSlotMigrating,
    SetSlotNode,
    WithdrawSlots,
)
from shardkv.resp.replies import OK
from tests.sim.operating import Operator, doubt, offer


def claim(world: Cluster, name: str, first: int, last: int) -> None:
    """An operator makes a node the owner of slots, without their keys."""
    assert world.order(name, DelSlots(((first, last),))) == OK
    assert world.order(name, AddSlots(((first, last),))) == OK
    world.order(name, BumpEpoch())


def test_a_target_serves_on_when_the_source_of_an_import_fails_over(pairs: Cluster) -> None:
    assert pairs.order("n1", SetSlotImporting(0, pairs.id("n0"))) == OK
    assert pairs.order("n0", SetSlotMigrating(0, pairs.id("n1"))) == OK
    pairs.wait(1)
    pairs.crash("n0")
    pairs.until(lambda: pairs.view("n1").owners[0] == pairs.id("n3"), 10, "n1 knows who took over")
    pairs.restart("n0")
    pairs.until(lambda: pairs.view("n0").me.is_replica, 20, "n0 follows")
    pairs.wait(3)
    assert pairs.view("n1").importing == {0: pairs.id("n3")}
    assert all(pairs.view(name).state == "ok" for name in pairs.hosts)


@pytest.mark.parametrize("first_heard", ["the other", "the successor"])
def test_a_restarted_primary_follows_its_successor_though_another_has_some_of_its_slots(
    pairs: Cluster, first_heard: str
) -> None:
    """n0 was away while n3 took its place and n1 was given a slot of it. What n0 has is old, and all at n3."""
    operator = Operator(pairs)
    operator.put("n0", 0, ["old"])
    operator.put("n0", 1, ["old"])
    pairs.crash("n0")
    pairs.until(lambda: pairs.view("n1").owners[0] == pairs.id("n3"), 10, "n3 takes over")
    for _ in operator.move(0, "n3", "n1"):
        pairs.wait(0.01)
    silent, heard = ("n3", "n1") if first_heard == "the other" else ("n1", "n3")
    pairs.cut([silent, "n2", "n4", "n5"], ["n0"])
    pairs.restart("n0")
    pairs.until(lambda: pairs.view("n0").owners[0 if heard == "n1" else 1] == pairs.id(heard), 10, "n0 hears one")
    assert operator.everywhere(0) == {"old"}
    pairs.heal()
    pairs.until(lambda: pairs.view("n0").me.primary == pairs.id("n3"), 20, "n0 follows n3")
    assert not pairs.view("n0").importing
    pairs.until(pairs.agreed, 20, "peace")


def test_a_source_that_is_killed_before_it_hears_of_the_end_deletes_what_it_sent(cluster: Cluster) -> None:
    """It had offered the slots, and the target has taken them."""
    operator = Operator(cluster)
    operator.put("n0", 0, ["sent"])
    operator.put("n1", 0, ["sent"])
    take = doubt(cluster, offer(cluster, 0b11, "n0", "n1"), "n0")
    cluster.crash("n0")
    assert cluster.order("n1", take) == OK
    operator.revive("n0")
    cluster.until(cluster.agreed, 20, "n0 knows the new owner")
    assert (operator.held("n0", 0), operator.held("n1", 0)) == (set(), {"sent"})
    assert not cluster.view("n0").importing


def test_an_offer_of_a_former_life_means_nothing_once_writes_are_taken(cluster: Cluster) -> None:
    operator = Operator(cluster)
    offer(cluster, 0b11, "n0", "n1")
    cluster.crash("n0")
    operator.revive("n0")
    cluster.until(lambda: cluster.view("n0").state == "ok", 20, "n0 serves again")
    operator.put("n0", 0, ["new"])
    claim(cluster, "n1", 0, 1)
    cluster.until(lambda: cluster.view("n0").importing == {0: cluster.id("n1")}, 20, "n0 keeps what n1 lacks")
    assert operator.held("n0", 0) == {"new"}


def test_an_offer_may_be_withdrawn(cluster: Cluster) -> None:
    operator = Operator(cluster)
    operator.put("n0", 0, ["key"])
    assert cluster.order("n0", WithdrawSlots(offer(cluster, 0b1, "n0", "n1"))) == OK
    claim(cluster, "n1", 0, 0)
    cluster.until(lambda: cluster.view("n0").importing == {0: cluster.id("n1")}, 20, "n0 keeps what n1 lacks")
    assert operator.held("n0", 0) == {"key"}


def test_keys_of_a_deleted_slot_are_marked_when_another_node_claims_it(cluster: Cluster) -> None:
    Operator(cluster).put("n0", 0, ["key"])
    assert cluster.order("n0", DelSlots(((0, 1),))) == OK
    claim(cluster, "n1", 0, 1)
    cluster.until(lambda: cluster.view("n0").importing == {0: cluster.id("n1")}, 20, "n0 keeps what n1 lacks")


def test_imported_keys_are_marked_again_when_their_forgotten_source_returns(cluster: Cluster) -> None:
    operator = Operator(cluster)
    operator.put("n0", 0, ["key"])
    assert cluster.order("n1", SetSlotImporting(0, cluster.id("n0"))) == OK
    assert cluster.order("n0", SetSlotMigrating(0, cluster.id("n1"))) == OK
    assert operator.migrate("n0", "n1", 0, "key")
    assert cluster.order("n1", ForgetNode(cluster.id("n0"))) == OK
    assert not cluster.view("n1").importing
    cluster.wait(130)  # the ban on the forgotten node expires
    assert cluster.order("n1", MeetNode(cluster.hosts["n0"].ip, PORT, BUS_PORT)) == OK
    cluster.until(lambda: cluster.view("n1").importing == {0: cluster.id("n0")}, 20, "n1 keeps what n0 lacks")


def test_a_primary_without_slots_follows_the_winner_when_its_last_key_has_gone(cluster: Cluster) -> None:
    operator = Operator(cluster)
    operator.put("n0", 0, ["key"])
    cluster.flow()
    last = 16384 // 5 - 1
    claim(cluster, "n1", 0, last)
    cluster.until(lambda: cluster.view("n0").importing == {0: cluster.id("n1")}, 20, "n0 keeps what n1 lacks")
    cluster.wait(5)
    assert cluster.view("n0").me.is_primary
    assert operator.migrate("n0", "n1", 0, "key")
    cluster.wait(5)
    assert cluster.view("n0").me.is_primary, "the slot is still open"
    for _ in operator.fix(0):
        cluster.wait(0.01)
    cluster.until(lambda: cluster.view("n0").me.primary == cluster.id("n1"), 5, "n0 follows n1")


def test_after_a_takeover_the_former_primary_follows_although_it_had_one_more_slot(pairs: Cluster) -> None:
    """n3 takes the place of n0 without having heard that n0 has one slot more. The operator then assigns it."""
    pairs.meddled = True  # Both choose an epoch without consensus.
    pairs.cut(pairs.hosts, ["n3"])
    extra = 16383
    assert pairs.order("n0", SetSlotImporting(extra, pairs.id("n2"))) == OK
    assert pairs.order("n0", SetSlotNode(extra, pairs.id("n0"), keys=0)) == OK
    pairs.until(lambda: pairs.view("n2").holder(extra) == pairs.id("n0"), 20, "n2 hears of it")
    assert pairs.order("n3", Failover(takeover=True)) == OK
    pairs.heal()
    pairs.until(lambda: pairs.view("n0").me.is_replica, 30, "n0 follows")
    assert not any(pairs.view(name).me.slots >> extra for name in pairs.hosts)
    assert pairs.order("n3", SetSlotNode(extra, pairs.id("n3"), keys=0)) == OK
    pairs.until(pairs.agreed, 30, "all nodes agree")
    assert pairs.view("n0").me.primary == pairs.view("n0").holder(extra) == pairs.id("n3")
