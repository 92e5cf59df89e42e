"""CLUSTER MEET goes on through a ban, and ends when the other node knows this one."""

import pytest
from shardkv_testing.simulation.network import Cluster

from shardkv.cluster import message_handling
from shardkv.cluster.orders import AddSlots, ForgetNode, Replicate, ResetNode, SetConfigEpoch
from shardkv.cluster.topology import nodesconf
from shardkv.cluster.topology.nodes import HANDSHAKE
from shardkv.resp.replies import OK

BAN = 60


def knowing(cluster: Cluster, name: str) -> set[str]:
    """The other nodes that list this one."""
    return {other for other in cluster.up() if other != name and cluster.id(name) in cluster.view(other).nodes}


def forget(cluster: Cluster, name: str) -> None:
    for other in sorted(knowing(cluster, name)):
        assert cluster.order(other, ForgetNode(cluster.id(name))) == OK


def await_return(cluster: Cluster, name: str, seconds: float) -> None:
    everybody = set(cluster.up()) - {name}
    cluster.until(lambda: knowing(cluster, name) == everybody, seconds, f"all know {name}")
    cluster.wait(10)
    assert knowing(cluster, name) == everybody
    cluster.check()


def assert_forget_holds(cluster: Cluster, name: str) -> None:
    forget(cluster, name)
    cluster.wait(2 * BAN)
    assert not knowing(cluster, name)


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize("is_reset", [False, True])
@pytest.mark.parametrize("pair", [("n4", "n0"), ("n0", "n4")])
def test_a_forgotten_node_joins_when_its_ban_ends(cluster, pair, is_reset, restarts):
    if is_reset:
        assert cluster.order("n4", ResetNode(hard=False, empty=True)) == OK
    forget(cluster, "n4")
    cluster.meet(*pair)
    cluster.wait(10)
    if restarts:
        cluster.crash("n4")
        cluster.restart("n4")
    cluster.wait(BAN - 15)
    assert not knowing(cluster, "n4")
    await_return(cluster, "n4", 15)
    assert_forget_holds(cluster, "n4")


def test_a_meeting_that_waits_for_a_ban_is_stored_until_it_ends(cluster):
    forget(cluster, "n4")
    cluster.meet("n4", "n0")
    cluster.wait(5)
    assert nodesconf.load(nodesconf.dump(cluster.hosts["n4"].disk)).meeting == {cluster.id("n0")}
    await_return(cluster, "n4", BAN + 10)
    assert not cluster.hosts["n4"].disk.meeting


@pytest.mark.parametrize("pair", [("n4", "n0"), ("n0", "n4")])
def test_a_meeting_outlasts_the_longer_ban_of_another_node(cluster, pair):
    others = ["n1", "n2", "n3", "n4"]
    cluster.crash(*others)
    assert cluster.order("n0", ForgetNode(cluster.id("n4"))) == OK
    cluster.wait(20)
    cluster.restart(*others)
    assert cluster.order("n1", ForgetNode(cluster.id("n4"))) == OK
    cluster.wait(5)
    cluster.meet(*pair)
    cluster.wait(BAN - 10)
    await_return(cluster, "n4", 15)


def test_a_meeting_outlasts_the_ban_of_nodes_that_let_a_banned_node_in_for_a_moment(cluster, monkeypatch):
    """A node that has not heard of the ban yet does that."""
    monkeypatch.setattr(message_handling, "must_wait", lambda core, node: False)
    assert cluster.order("n4", ResetNode(hard=False, empty=True)) == OK
    forget(cluster, "n4")
    cluster.meet("n4", "n0")
    cluster.wait(BAN - 5)
    await_return(cluster, "n4", 15)


def test_a_forget_right_after_a_meeting_holds(cluster):
    old = cluster.id("n4")
    assert cluster.order("n4", ResetNode(hard=True, empty=True)) == OK
    assert cluster.order("n0", ForgetNode(old)) == OK
    cluster.meet("n4", "n0")
    cluster.wait(0.1)
    assert "n0" in knowing(cluster, "n4")
    assert_forget_holds(cluster, "n4")


@pytest.mark.parametrize("pair", [("n1", "n0"), ("n0", "n1")])
def test_a_ban_that_no_other_node_shares_ends_with_meet(strangers, pair):
    strangers.crash("n2")
    strangers.order("n0", AddSlots(((0, 16383),)))
    strangers.meet("n0", "n1")
    await_return(strangers, "n1", 1)
    assert strangers.order("n1", ResetNode(hard=False, empty=True)) == OK
    forget(strangers, "n1")
    strangers.meet(*pair)
    await_return(strangers, "n1", 1)
    assert_forget_holds(strangers, "n1")


def test_a_meeting_with_a_banned_node_ends_when_that_node_no_longer_answers(cluster):
    forget(cluster, "n4")
    cluster.meet("n0", "n4")
    cluster.wait(5)
    cluster.crash("n4")
    cluster.wait(BAN - 20)
    assert not any(node.flags & HANDSHAKE for node in cluster.view("n0").nodes.values())
    cluster.restart("n4")
    cluster.wait(BAN)
    assert not knowing(cluster, "n4")


@pytest.mark.parametrize("hard", [False, True])
@pytest.mark.parametrize("was_reset", [False, True])
@pytest.mark.parametrize("pair", [("n4", "n0"), ("n0", "n4")])
def test_a_reset_cancels_a_meeting_that_waits_for_a_ban(cluster, pair, was_reset, hard):
    if was_reset:
        assert cluster.order("n4", ResetNode(hard=False, empty=True)) == OK
    forget(cluster, "n4")
    cluster.meet(*pair)
    cluster.wait(5)
    assert cluster.order("n4", ResetNode(hard, empty=True)) == OK
    cluster.wait(2 * BAN)
    assert (knowing(cluster, "n4"), len(cluster.view("n4").nodes)) == (set(), 1)


def test_a_meeting_right_after_that_reset_holds(cluster):
    forget(cluster, "n4")
    cluster.meet("n0", "n4")
    cluster.wait(5)
    assert cluster.order("n4", ResetNode(hard=True, empty=True)) == OK
    cluster.meet("n0", "n4")
    await_return(cluster, "n4", 15)


def test_a_meeting_goes_on_if_the_banned_node_becomes_a_replica(strangers):
    strangers.order("n0", AddSlots(((0, 16383),)))
    strangers.meet("n0", "n1")
    strangers.meet("n0", "n2")
    await_return(strangers, "n2", 15)
    forget(strangers, "n2")
    strangers.meet("n0", "n2")
    strangers.wait(5)
    assert strangers.order("n2", Replicate(strangers.id("n0"), empty=True)) == OK
    await_return(strangers, "n2", BAN + 10)


def test_a_member_shows_no_handshake_while_a_removed_node_waits_for_its_ban(cluster):
    assert cluster.order("n4", ResetNode(hard=False, empty=True)) == OK
    forget(cluster, "n4")
    cluster.meet("n0", "n4")
    cluster.wait(5)
    assert not any(node.flags & HANDSHAKE for node in cluster.view("n0").nodes.values())


@pytest.mark.parametrize("hard", [False, True])
def test_a_reset_right_after_a_meeting_holds(strangers, hard):
    strangers.meet("n0", "n1")
    strangers.wait(0.1)
    assert knowing(strangers, "n0") == {"n1"}
    assert strangers.order("n1", ResetNode(hard, empty=True)) == OK
    strangers.wait(10)
    assert not knowing(strangers, "n0")


@pytest.mark.parametrize("sender", ["n0", "n1", "n2"])
@pytest.mark.parametrize("receiver", ["n3", "n4", "n5"])
def test_a_meet_between_two_clusters_changes_neither(seed, sender, receiver):
    """Each has a primary with all slots, its replica, and a node without slots."""
    cluster = Cluster(6, seed=seed)
    for epoch, primary, replica, spare in ((10, "n0", "n1", "n2"), (20, "n3", "n4", "n5")):
        assert cluster.order(primary, SetConfigEpoch(epoch)) == OK
        assert cluster.order(primary, AddSlots(((0, 16383),))) == OK
        cluster.meet(primary, replica)
        cluster.meet(primary, spare)
        cluster.wait(10)
        assert cluster.order(replica, Replicate(cluster.id(primary), empty=True)) == OK
    cluster.wait(10)
    before = {name: set(cluster.view(name).nodes) for name in cluster.up()}
    cluster.meet(sender, receiver)
    cluster.wait(2 * BAN)
    assert {name: set(cluster.view(name).nodes) for name in cluster.up()} == before
