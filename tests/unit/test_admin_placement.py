"""Where the admin commands put copies, primaries and votes, and what they say about it. No sockets."""

import io
from collections import Counter
from dataclasses import replace

import pytest
from click.testing import CliRunner
from hypothesis import given
from hypothesis import strategies as st
from rich.console import Console
from shardkv_cli.address import Address
from shardkv_cli.admin import main
from shardkv_cli.advice.examination import examine
from shardkv_cli.cluster.preflight import Connectivity, obstacles
from shardkv_cli.commands.members import consequences, primary_for
from shardkv_cli.keeping import planner
from shardkv_cli.keeping.assessment import model_of
from shardkv_cli.planning.placement import spreading_failovers
from shardkv_cli.planning.plan import Member, plan
from shardkv_cli.survey.tables import nodes_table

from tests.unit.surveys import but, cluster, said


def member(name, zone=""):
    return Member(name, Address(name[0], int(name[1:])), 0, zone)


def in_zones(seen, **hosts):
    zones = {host: zone for zone, names in hosts.items() for host in names}
    return replace(seen, nodes=tuple(replace(node, zone=zones[node.host]) for node in seen.nodes))


def test_a_new_replica_goes_to_the_shard_with_the_fewest_live_copies_away_from_its_host_and_zone():
    ring = cluster("a1 b2", "b1 c2", "c1 a2")
    assert primary_for(member("d1"), but(ring, "c2", failure="is down")).line.id == "b1"
    assert primary_for(member("b3"), ring).line.id == "c1"
    assert primary_for(member("d1", "x"), in_zones(ring, x="a", y="b", z="c")).line.id == "b1"
    assert primary_for(member("b2"), cluster("a1", "b1 a2", "c1")).line.id == "c1", "or c2 would be left for c1"


@given(st.data(), st.integers(1, 2))
def test_a_new_cluster_in_three_zones_can_lose_any_of_them(data, replicas):
    members = [member(f"{host}1", "xyz"[at % 3]) for at, host in enumerate("abcdefghi"[: 3 * replicas + 3])]
    design = plan(data.draw(st.permutations(members)), replicas)
    assert {primary.member.zone for primary in design.primaries} == set("xyz")
    assert all(len({node.zone for node in (one.member, *one.replicas)}) == replicas + 1 for one in design.primaries)
    assert 2 * max(Counter(voter.zone for voter in design.voters).values()) < len(design.voters)


def test_a_new_cluster_on_three_hosts_gets_voters_if_all_nodes_can_have_them():
    members = [member(name) for name in ("a1", "a2", "b1", "b2", "c1", "c2")]
    assert [voter.host for voter in plan(members, 1).voters] == ["a", "b", "c"]
    assert plan([*members[:5], replace(members[5], can_vote=False)], 1).voters == ()
    assert plan(members[:4], 0).voters == ()


def test_check_names_a_zone_that_the_cluster_cannot_lose():
    seen = cluster("a1 b2", "b1 c2", "c1 a2", voters="a1 b1 c1")
    assert said(in_zones(seen, x="abc")) == said(in_zones(seen, x="a", y="b", z="c")) == []
    votes, shard = said(in_zones(seen, x="ab", y="c"))
    assert votes.startswith("losing the zone x stops the cluster: it has 2 of 3 votes (add a node in a third zone")
    assert shard.startswith("losing the zone x takes a:1 and every replica")


def test_the_keeper_moves_a_replica_out_of_its_primarys_zone():
    seen = in_zones(cluster("a1 b1", spares="c1 d1"), x="abc", y="d")
    steps, _ = planner.plan(model_of(seen), planner.Goal(1, 1))
    assert list(map(str, steps)) == ["d:1 becomes a replica of a:1", "b:1 leaves a:1 and becomes a spare"]


def test_check_warns_of_uneven_replicas_and_of_too_few_for_min_replicas_to_write():
    seen = but(cluster("a1 b1 c1 c2", "b2 a2", "c3 a3 b3", voters="a1 b1 c1"), "b2", min_replicas=1)
    uneven, too_few = (found.text for found in examine(seen))
    assert uneven == "a:1 has 3 live replicas, and b:2 has 1 (run shardkv-admin replicate a:1 c:1 b:2)"
    assert too_few.startswith("losing the host a or the host b stops the writes of b:2's shard")
    assert model_of(seen).is_sound


@given(st.lists(st.permutations("abc"), min_size=1, max_size=9))
def test_the_spreading_failovers_leave_no_host_with_two_primaries_more_than_another(hosts):
    shards = [[member(f"{host}{number}") for host in shard] for number, shard in enumerate(hosts)]
    successors = {old: new for new, old in spreading_failovers(shards)}
    counts = [sum(successors.get(shard[0], shard[0]).host == host for shard in shards) for host in "abc"]
    assert max(counts) - min(counts) <= 1


def test_the_plan_of_a_removal_says_what_becomes_of_each_node():
    seen = cluster("a1 b1 c1", "b2 a2", "c3 a3", voters="a1 b1 c1")
    assert list(consequences(seen, seen.nodes[0]))[1:] == [
        "b:1 becomes a replica of c:3 and copies its data.",
        "c:1 becomes a replica of b:2 and copies its data.",
        "The voters will be b:1, c:1, a:2.",
    ]
    assert list(consequences(seen, seen.nodes[4]))[1:] == ["b:2 is left with 0 live replica(s)."]


@pytest.mark.parametrize(
    ("one", "other", "cause"),
    [
        ({"cluster-auth-secret": "x"}, {"cluster-auth-secret": ""}, "secret of b:1 is not that of a:1"),
        ({"cluster-auth-secret": "x"}, {}, None),
        (
            {"cluster-auth-secret": "x", "cluster-auth-secret-accepted": "y"},
            {"cluster-auth-secret": "y", "cluster-auth-secret-accepted": "x"},
            None,
        ),
        ({"tls-cluster": "yes"}, {"tls-cluster": "no"}, "tls-cluster is yes on a:1, but no on b:1"),
        ({"tls-replication": "no"}, {"port": "0"}, "tls-replication is no on a:1, but port is 0 on b:1"),
    ],
)
def test_the_option_that_keeps_two_nodes_apart_is_named(one, other, cause):
    nodes = [Connectivity(Address("a", 1), one), Connectivity(Address("b", 1), other)]
    assert [cause in text for text in obstacles(nodes, replicas=True)] == ([True] if cause else [])


def test_status_shows_which_replicas_are_in_sync_in_80_columns():
    seen = but(cluster("a1 b1 c1", quorum=True), "c1", outside_set=True)
    facts = {"address": Address("192.168.100.100", 7000), "version": "0.7.0", "endpoint_port": 6379, "keys": 10**7}
    Console(file=(screen := io.StringIO()), width=80).print(nodes_table([replace(n, **facts) for n in seen.nodes]))
    assert (screen.getvalue().count("│ in sync"), screen.getvalue().count("│ not in sync")) == (1, 1)


def test_the_help_has_a_whole_sentence_for_each_subcommand():
    lines = [line.split() for line in CliRunner().invoke(main, ["--help"], terminal_width=78).stdout.splitlines()]
    assert all([verb.name, *verb.short_help.split()] in lines for verb in main.commands.values())
