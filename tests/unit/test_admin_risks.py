"""Which single failure check names, and which failovers are refused beforehand. No sockets."""

import re
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st
from shardkv_cli.address import Address
from shardkv_cli.advice.examination import examine
from shardkv_cli.advice.risks import failover_obstacle, risks
from shardkv_cli.keeping.assessment import model_of

from tests.unit.surveys import but, cluster, said


@pytest.mark.parametrize(
    "seen",
    [
        cluster("a1 a4", "a2 a5", "a3 a6", quorum=True),
        cluster("a1", "a2", "a3"),
        cluster("a1 b2", "b1 c2", "c1 a2", quorum=True),
        cluster("a1 b1", spares="c1", voters="a1 b1 c1", quorum=True),
        cluster("b2 a1", "b1 c2", "c1 a2", voters="a1 b1 c1"),
    ],
)
def test_nothing_is_said_of_one_host_or_of_a_cluster_that_survives_any_host(seen):
    assert said(seen) == []


def test_a_host_with_most_votes_is_named_and_the_keeper_goes_on():
    seen = cluster("b2 a1", "b1 c2", "c1 a2")
    assert said(seen) == [
        "losing the host b stops the cluster: it has 2 of 3 votes (run shardkv-admin voters a:1 --auto)"
    ]
    assert [(found.kind, found.serious) for found in examine(seen)] == [
        ("uneven-primaries", False),
        ("host-votes", False),
    ]
    assert model_of(seen).is_sound
    assert "host a stops" in said(cluster("a1 b2", "b1 c2", "c1 a2", voters="a1 a2 b1"))[0]
    assert "on a third host" in said(cluster("a1 b2", "b1 a2", "a3 b3"))[0]


def test_the_host_of_a_node_that_is_asked_on_the_loopback_address_is_the_one_that_its_peers_know():
    seen = but(cluster("b2 a1", "b1 c2", "c1 a2"), "b1", address=Address("127.0.0.1", 1))
    assert "host b stops" in said(seen)[0]


def test_quorum_durability_needs_most_nodes_unless_the_voters_record_the_sets():
    layout = {"spares": "a2", "voters": "a1 b1 c1"}
    assert said(cluster("a1 b1 c1", **layout)) == []
    assert said(but(cluster("a1 b1 c1", **layout, quorum=True), "a1", voters_record_sets=True)) == []
    [text] = said(cluster("a1 b1 c1", **layout, quorum=True))
    assert "it has 2 of 4 nodes, and durability quorum needs most of them (add 1 on other hosts" in text


def test_a_shard_on_one_host_is_given_a_spare_or_a_new_node():
    assert said(cluster("a1 a2", spares="b1 c1 c2", voters="a1 b1 c1"))[0].endswith("replicate a:1 c:2 a:1)")
    assert said(cluster("a1 a2", spares="b1 c1", voters="a1 b1 c1"))[0].endswith("a:1 --replica-of a:1)")
    assert "none has a replica" in said(cluster("a1", "b1", "c1"))[0]


@given(st.lists(st.text("abc", min_size=2, max_size=3), min_size=2, max_size=5), st.text("abc", max_size=2))
def test_the_advised_commands_spread_their_shards_and_crowd_no_other(hosts, spares):
    def crowded(seen):
        return {risk.nodes[0]: risk.text for risk in risks(seen) if risk.kind == "host-shard"}

    shards = [" ".join(f"{host}{shard + 1}{at}" for at, host in enumerate(word)) for shard, word in enumerate(hosts)]
    seen = cluster(*shards, spares=" ".join(f"{host}9{at}" for at, host in enumerate(spares)))
    before = crowded(seen)
    moved = dict(re.findall(r"replicate a:1 (\w:\d+) (\w:\d+)", " ".join(before.values())))
    nodes = [
        replace(node, line=replace(node.line, primary=moved[str(node.address)].replace(":", "")))
        if str(node.address) in moved
        else node
        for node in seen.nodes
    ]
    assert crowded(replace(seen, nodes=tuple(nodes))).keys() <= {
        at for at, text in before.items() if "add-node" in text
    }


def test_a_replica_that_would_not_be_elected_is_named_and_protects_nothing():
    seen = cluster("a1 a2 b1", spares="b2 c1", voters="a1 b1 c1", quorum=True)
    outside = but(seen, "a1", in_sync=("a2",))
    for broken, words in [
        (but(seen, "b1", ("nofailover",)), "redis-cli -h b -p 1 CONFIG SET cluster-replica-no-failover no"),
        (but(outside, "b1", quorum=False), "shardkv-admin config a:1 set durability quorum"),
    ]:
        replica, host = said(broken)
        assert replica.startswith("b:1 would not replace a:1: ")
        assert words in replica
        assert host.startswith("losing the host a takes a:1 and every replica that could replace it: a:2")


def test_check_fails_until_every_replica_could_take_over():
    seen = cluster("a1 b1 c1", voters="a1 b1 c1", quorum=True)
    assert examine(seen) == []
    for behind in (
        but(seen, "b1", linked=False, copying=True),
        but(seen, "b1", outside_set=True),
        but(seen, "a1", in_sync=("c1",)),
    ):
        assert [(found.kind, found.nodes, found.serious) for found in examine(behind)] == [("copying", ("b:1",), True)]


def test_a_failover_that_cannot_succeed_has_a_reason():
    def reason(seen, *down, force=False):
        for name in down:
            seen = but(seen, name, ("fail",), failure="cannot be reached")
        replica = replace(seen.nodes[1], view=tuple(node.line for node in seen.nodes))
        obstacle = failover_obstacle(seen, replica, force=force)
        return obstacle and obstacle.text

    seen = cluster("a1 b1 c1", voters="a1 b1 c1", quorum=True)
    assert reason(seen) is reason(seen, "c1") is reason(seen, "a1", force=True) is None
    assert reason(but(seen, "b1", ("nofailover",))) is None, "that option only concerns automatic failovers"
    assert reason(but(seen, "a1", failure="wants another password")) is None, "the replica still reaches it"
    assert "Use --force" in reason(seen, "a1")
    assert "needs 2 of 3 voters, and these are down: a:1, c:1" in reason(seen, "a1", "c1", force=True)
    assert "needs 1 of 1 voters" in reason(cluster("a1 b1 c1"), "a1", force=True)
    assert "no link" in reason(but(seen, "b1", linked=False))
    assert "durability quorum" in reason(but(but(seen, "a1", in_sync=()), "b1", quorum=False), force=True)
