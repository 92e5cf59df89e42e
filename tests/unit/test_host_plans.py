"""What add-host and remove-host plan, for many shapes of clusters. No sockets."""

from collections import Counter
from dataclasses import replace

import pytest
from hypothesis import given, reject
from hypothesis import strategies as st
from shardkv_cli.address import Address
from shardkv_cli.hosts.rules import goal_for, rules_for, usual_replicas
from shardkv_cli.keeping.model import Attach, ClusterModel, HandOver, Member, MoveSlots
from shardkv_cli.keeping.planner import LONGEST_PLAN, plan
from shardkv_cli.planning import plan as creation
from shardkv_cli.planning.placement import flaws

#: The plans are made for every 64th slot, which is faster.
STRIDE = 64


def host(name, count, zone=""):
    return [Member(f"{name}{port}", Address(name, port), zone=zone) for port in range(count)]


def created(nodes, replicas):
    """The cluster that create-cluster makes of these nodes."""
    design = creation.plan([creation.Member(node.id, node.address, 0, node.zone) for node in nodes], replicas)
    roles = {replica.id: {"primary": one.member.id} for one in design.primaries for replica in one.replicas}
    for one in design.primaries:
        roles[one.member.id] = {"slots": frozenset(range(-(-one.first // STRIDE), one.last // STRIDE + 1))}
    voters = {voter.id for voter in design.voters}
    bare = (Member(node.id, node.address, zone=node.zone, votes=node.id in voters) for node in nodes)
    return ClusterModel(tuple(replace(node, **roles[node.id]) for node in bare))


def shards(model):
    return [[owner, *model.replicas_of(owner)] for owner in model.owners]


def copies(model):
    return {slot: len(shard) for shard in shards(model) for slot in shard[0].slots}


def killed(model, name):
    for owner, *replicas in shards(model):
        if owner.host == name:
            model = HandOver(next(node for node in replicas if node.host != name), owner, "").after(model)
    return model.but(*(replace(node, gone=True) for node in model.members if node.host == name))


def changed(model, replicas, new=(), old=None):
    """The cluster after a command, and its steps. No step costs a copy, and a second run would have the same goal."""
    model = ClusterModel((*(replace(node, leaving=node.host == old) for node in model.members), *new))
    kind = {"grows": not old, "shrinks": not new}
    goal, before = goal_for(model, replicas, **kind), copies(model)
    steps, _ = plan(model, goal, rules_for(moves_slots=not (new and old), can_vote=True))
    assert len(steps) < LONGEST_PLAN
    for step in steps:
        model = step.after(model)
        now = copies(model)
        assert all(now[slot] >= min(count, replicas + 1) for slot, count in before.items()), step
        assert goal_for(model, replicas, **kind) == goal
        before = now
    assert not any(node.leaving for node in model.members)
    return model, steps


def layout(model, replicas):
    return {
        "copies": sorted(map(len, shards(model))),
        "slots": sorted(len(owner.slots) for owner in model.owners),
        "primaries": sorted(Counter(owner.host for owner in model.owners).values()),
        "votes": sorted(Counter(node.host for node in model.members if node.votes).values()),
        "sharing a host": sum(flaws(shard, replicas + 1).host for shard in shards(model)),
    }


@given(st.data(), st.integers(3, 6), st.integers(1, 6), st.integers(0, 2), st.booleans())
def test_equal_hosts_end_up_as_create_cluster_would_lay_them_out(data, hosts, size, replicas, zones):
    nodes = [node for at in range(hosts) for node in host("abcdef"[at], size, "xyz"[at % 3] * zones)]
    model = created(nodes, replicas)
    for name in "ghi":
        present = sorted({node.host for node in model.members})
        verb = data.draw(st.sampled_from(["add", "replace", "remove"][: 2 + (len(present) > 3)]))
        old = None if verb == "add" else data.draw(st.sampled_from(present))
        if old and replicas and data.draw(st.booleans()):
            model = killed(model, old)
        new = [] if verb == "remove" else host(name, size, data.draw(st.sampled_from("xyz")) * zones)
        model, steps = changed(model, replicas, new, old)
        wanted = created(model.members, replicas)
        if zones and len(model.owners) < len(wanted.owners):  # A further shard would have two copies in one zone.
            assert layout(model, replicas)["sharing a host"] == 0
        else:
            assert layout(model, replicas) == layout(wanted, replicas) | {"sharing a host": 0}
        assert verb != "replace" or not any(isinstance(step, MoveSlots) for step in steps)


@given(st.lists(st.integers(1, 6), min_size=1, max_size=5), st.integers(0, 6), st.integers(0, 2), st.data())
def test_every_plan_for_unequal_hosts_ends_with_all_copies(sizes, added, replicas, data):
    zone = st.sampled_from(["", "x", "y", "z"])
    nodes = [node for at, size in enumerate(sizes) for node in host("abcde"[at], size, data.draw(zone))]
    try:
        before = created(nodes, replicas)
        after, _ = changed(before, replicas, host("n", added, data.draw(zone)), None if added else "a")
    except creation.PlanError:
        reject()
    assert min(map(len, shards(after))) > replicas
    assert layout(before, replicas)["sharing a host"] or not layout(after, replicas)["sharing a host"]


@pytest.mark.parametrize("size", range(1, 7))
@pytest.mark.parametrize("replicas", [1, 2])
@pytest.mark.parametrize("batches", [["def"], ["de", "f"], ["d", "e", "f"]])
def test_three_zones_that_grow_keep_the_copies_of_each_shard_apart(size, replicas, batches):
    def hosts(names):
        return [node for name in names for node in host(name, size, "xyz"[ord(name) % 3])]

    model = created(hosts("abc"), replicas)
    for names in batches:
        model, _ = changed(model, replicas, hosts(names))
        assert not any(any(flaws(shard, replicas + 1)) for shard in shards(model))
    assert len(model.owners) == 6 * size // (replicas + 1)


@pytest.mark.parametrize("size", range(4, 9))
@pytest.mark.parametrize("replicas", [1, 2])
def test_a_larger_host_replaces_a_smaller_one(size, replicas):
    after, _ = changed(created(THREE.members, replicas), replicas, host("d", size), "c")
    assert not any(any(flaws(shard, replicas + 1)) for shard in shards(after))


THREE = created([*host("a", 3), *host("b", 3), *host("c", 3)], 2)


def test_a_fourth_host_takes_four_syncs_and_no_failover():
    _, steps = changed(THREE, 2, host("d", 3))
    assert Counter(map(type, steps)) == {Attach: 4, MoveSlots: 3}


def test_new_nodes_restore_the_copies_of_a_dead_host_before_they_form_a_shard():
    after, steps = changed(killed(THREE, "c"), 2, host("d", 3) + host("e", 3))
    assert [step.why for step in steps[:3]] == ["the shard needs a copy"] * 3
    assert (len(after.owners), {node.host for node in after.members}) == (4, set("abde"))


def test_a_witness_is_replaced_by_a_witness():
    model = created([*host("a", 1), *host("b", 1), *host("c", 1)], 2)
    after, _ = changed(model.but(replace(model.members[2], primary=None)), 1, host("d", 1), "c")
    assert after.members[2] == replace(*host("d", 1), votes=True)


def test_a_removal_that_leaves_too_few_hosts_is_refused():
    with pytest.raises(creation.PlanError, match="a failover needs 3"):
        changed(THREE, 2, old="c")
    with pytest.raises(creation.PlanError, match="for the 4 copies of a shard"):
        changed(created([*THREE.members, *host("d", 3)], 3), 3, old="d")


@pytest.mark.parametrize(
    ("sizes", "replicas"), [([3], 2), ([1, 1, 1], 0), ([3, 3, 2], 2), ([1, 1, 2], 1), ([3, 2, 2, 2], 1), ([4, 4, 3], 2)]
)
def test_missing_copies_are_told_from_nodes_that_were_left_over(sizes, replicas):
    assert usual_replicas(sizes) == replicas


@pytest.mark.parametrize("old", "abcd")
def test_no_node_that_stays_syncs_twice_when_the_fourth_host_goes(old):
    model, _ = changed(THREE, 2, host("d", 3))
    _, steps = changed(model, 2, old=old)
    syncs = Counter()
    for step in steps:
        before, model = model, step.after(model)
        if isinstance(step, Attach | MoveSlots):
            moved = {(node.id, node.primary) for node in model.members if node.host != old}
            syncs.update(node for node, _ in moved - {(node.id, node.primary) for node in before.members})
    assert list(syncs.values()) == [1, 1]
