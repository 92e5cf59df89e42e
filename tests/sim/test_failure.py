"""Nodes that die, hang, are cut off, move and come back."""

import os
from dataclasses import replace

import pytest
from shardkv_testing.simulation.network import Cluster

from shardkv.cluster.liveness.failure_detection import mark_failed
from shardkv.cluster.topology import nodesconf
from shardkv.cluster.topology.nodes import FAIL, PFAIL
from tests.sim.conftest import NODE_TIMEOUT


def test_a_dead_node_is_marked_failed_by_the_majority_and_comes_back_with_its_slots(cluster: Cluster) -> None:
    slots = cluster.view("n2").me.slots
    cluster.crash("n2")
    survivors = cluster.up()
    took = cluster.until(
        lambda: all(cluster.failed("n2", by) for by in survivors), 2 * NODE_TIMEOUT, "all mark n2 FAIL"
    )
    assert took >= NODE_TIMEOUT / 2
    assert all(cluster.view(name).state == "fail" for name in survivors)
    cluster.restart("n2")
    assert cluster.view("n2").me.slots == slots
    cluster.until(cluster.agreed, 4 * NODE_TIMEOUT, "n2 is one of them again")
    cluster.check()


@pytest.mark.parametrize("silenced", ["out", "in", "both"])
def test_a_node_that_is_cut_off_in_any_direction_is_marked_failed(cluster: Cluster, silenced: str) -> None:
    rest = ["n0", "n1", "n3", "n4"]
    if silenced != "in":
        cluster.cut(["n2"], rest)
    if silenced != "out":
        cluster.cut(rest, ["n2"])
    cluster.until(lambda: cluster.failed("n2", "n0"), 3 * NODE_TIMEOUT, "n0 marks n2 FAIL")
    cluster.heal()
    cluster.until(cluster.agreed, 8 * NODE_TIMEOUT, "all is well after the cut")


@pytest.mark.parametrize(("kind", "wait"), [("cluster", 0), ("unlisted", NODE_TIMEOUT)])
def test_a_minority_stops_serving_and_never_marks_the_others_failed(request, kind: str, wait: float) -> None:
    cluster = request.getfixturevalue(kind)
    cluster.partition(["n0", "n1"], ["n2", "n3", "n4"])
    cluster.wait(3 * NODE_TIMEOUT)
    assert [cluster.view(name).state for name in ("n0", "n1")] == ["fail", "fail"]
    assert not any(node.flags & FAIL for node in cluster.view("n0").nodes.values())
    assert cluster.failed("n0", "n3")
    healed = cluster.now
    cluster.heal()
    cluster.until(lambda: cluster.view("n0").state == "ok", 20, "n0 serves again")
    # Without the voters' lease it waits before serving, since its slots may have been taken meanwhile.
    assert cluster.now - healed >= wait
    cluster.until(cluster.agreed, 20, "all agree")
    cluster.check()


def test_the_majority_goes_on_serving_when_slots_may_be_uncovered(seed: int) -> None:
    world = Cluster(5, seed, node_timeout=NODE_TIMEOUT, require_full_coverage=False)
    world.form()
    world.partition(["n0", "n1"], ["n2", "n3", "n4"])
    world.wait(3 * NODE_TIMEOUT)
    assert [world.view(name).state for name in world.hosts] == ["fail", "fail", "ok", "ok", "ok"]


def test_a_link_that_breaks_between_two_is_no_failure(cluster: Cluster) -> None:
    cluster.partition(["n0"], ["n1"])
    cluster.wait(5 * NODE_TIMEOUT)
    assert cluster.view("n0").nodes[cluster.id("n1")].flags & (PFAIL | FAIL) in (0, PFAIL)
    assert all(cluster.view(name).state == "ok" for name in cluster.up())
    cluster.heal()
    cluster.until(cluster.agreed, 20, "all is well")


def test_a_node_that_moved_is_found_by_its_id(cluster: Cluster) -> None:
    cluster.crash("n2")
    cluster.wait(1)
    cluster.restart("n2", ip="10.9.9.9")
    cluster.until(cluster.agreed, 10 * NODE_TIMEOUT, "n2 is found at its new address")
    assert {cluster.view(name).nodes[cluster.id("n2")].ip for name in cluster.up()} == {"10.9.9.9"}
    cluster.check()


def test_a_node_that_moves_before_its_old_process_is_missed_is_found_long_before_the_node_timeout(seed: int) -> None:
    cluster = Cluster(3, seed, node_timeout=600)
    cluster.form()
    cluster.crash("n2")
    cluster.restart("n2", ip="10.9.9.9")
    cluster.wait(2)
    assert {cluster.view(name).nodes[cluster.id("n2")].ip for name in cluster.up()} == {"10.9.9.9"}


def test_each_of_several_clones_of_a_node_is_told_that_it_is_ignored(cluster: Cluster) -> None:
    original = cluster.hosts["n2"]
    clones = [cluster.add(f"clone{number}", original.settings) for number in range(3)]
    for clone in clones:
        cluster.crash(clone.name)
        clone.disk = original.disk
        cluster.restart(clone.name)
    cluster.wait(1)
    assert all(any("the same node ID" in line for line in clone.logs) for clone in clones)
    assert cluster.view("n0").nodes[cluster.id("n2")].ip == original.ip


def test_another_node_at_a_known_address_is_not_taken_for_the_old_one(cluster: Cluster) -> None:
    old = cluster.id("n2")
    cluster.crash("n2")
    cluster.wipe("n2")
    cluster.restart("n2")
    cluster.wait(5 * NODE_TIMEOUT)
    assert "noaddr" in cluster.view("n0").nodes[old].flag_text
    assert "fail" in cluster.view("n0").nodes[old].flag_text
    assert cluster.id("n2") not in cluster.view("n0").nodes
    cluster.check()


@pytest.mark.parametrize("restarts", [False, True])
def test_nodes_that_meet_the_wrong_node_for_a_while_find_each_other_again(cluster: Cluster, restarts: bool) -> None:
    """All host names are out of date, so that every dial leads back to its own node. Then they are right again."""
    names, dial, dials = list(cluster.hosts), cluster._dial, []
    cluster._dial = lambda host, life, effect: dials.append(dial(host, life, replace(effect, ip=host.ip)))
    cluster.crash(*names)
    cluster.restart(*names)
    cluster.wait(10)
    assert len(dials) < 20 * len(names) * (len(names) - 1)
    cluster._dial = dial
    if restarts:
        cluster.crash(*names)
        for host in cluster.hosts.values():
            host.disk = nodesconf.load(nodesconf.dump(host.disk))
        cluster.restart(*names)
    cluster.until(cluster.agreed, 10 * NODE_TIMEOUT, "the nodes agree")
    assert not any("noaddr" in node.flag_text for name in names for node in cluster.view(name).nodes.values())


def test_everyone_restarts_at_once_and_agrees_again(cluster: Cluster) -> None:
    names = cluster.up()
    cluster.crash(*names)
    cluster.wait(1)
    cluster.restart(*names)
    cluster.wait(1)
    # Not before it has had time to hear of what it missed.
    assert all(cluster.view(name).state == "fail" for name in names)
    cluster.until(cluster.agreed, 10 * NODE_TIMEOUT, "all agree again")
    cluster.check()


def test_skewed_clocks_do_no_harm(cluster: Cluster) -> None:
    cluster.hosts["n0"].skew = 3600.0
    cluster.hosts["n1"].skew = 7.0
    cluster.wait(30)
    assert cluster.agreed()
    cluster.crash("n4")
    cluster.until(lambda: cluster.failed("n4", "n3"), 2.5 * NODE_TIMEOUT, "n4 is marked FAIL")


@pytest.mark.extended
@pytest.mark.parametrize("size", [40, pytest.param(100, marks=pytest.mark.long)])
def test_many_nodes_with_a_tenth_of_all_messages_lost(seed: int, size: int) -> None:
    count, timeout = int(os.environ.get("NODES", size)), 15.0
    world = Cluster(count, seed, node_timeout=timeout)
    world.form()
    world.loss = 0.1
    world.crash("n7")
    survivors = world.up()
    world.until(
        lambda: sum(world.failed("n7", by) for by in survivors) > len(survivors) / 2,
        2 * timeout,
        "a majority marks n7 FAIL",
    )
    world.restart("n7")
    seven = world.id("n7")
    world.until(
        lambda: not any(view.nodes[seven].flags & FAIL for view in map(world.view, survivors)),
        4 * timeout,
        "n7 is one of them again",
    )
    assert {view.nodes[seven].slots for view in map(world.view, world.up())} == {world.view("n7").me.slots}
    world.check()


def test_gossip_about_a_live_primary_does_not_keep_a_node_from_clearing_its_failure(seed: int) -> None:
    """Only an answer clears FAIL, so the node has to ask, however recently others have had one."""
    world = Cluster(18, seed, node_timeout=NODE_TIMEOUT)
    world.form_shards(6, 2)
    core = world.machine("n0")._core
    others = [name for name in world.up() if name != "n0" and world.view(name).me.owns_slots]
    for name in others:
        mark_failed(core, core.peers[world.id(name)])
    world.wait(2.5 * NODE_TIMEOUT + 0.5)
    assert not any(world.failed(name, "n0") for name in others)
