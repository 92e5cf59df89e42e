"""The options and users that belong to a cluster: merging, their file, ``up``, and what ``check`` says of them."""

import json
from itertools import permutations

import pytest
from hypothesis import given
from hypothesis import strategies as st
from shardkv_cli.address import Address
from shardkv_cli.keeping.shared_options import share
from shardkv_cli.survey.configuration import Configuration, Shared, differences, foreign
from shardkv_node.disk.shared_config_file import NEXT_NODE, SharedConfigFault, read_shared, write_shared

from shardkv.cluster.shared.shared_config import (
    DELETED,
    Entry,
    Kind,
    SharedConfig,
    pack,
    passwords_in,
    unpack,
    values_of,
)
from shardkv.config import Config
from shardkv.engine.cluster.adopting import start_with_options

NAMES = st.tuples(st.sampled_from(Kind), st.sampled_from(["a", "b", "\udcff"]))
NODES = st.integers(0, 2)
CHANGES = st.tuples(NODES, NAMES, st.none() | st.text(max_size=2), st.integers(0, 5))


def send(source, target):
    target.merge(unpack(pack(source.entries)))


@given(st.lists(CHANGES | st.tuples(NODES, NODES)))
def test_nodes_end_up_equal_and_a_change_supersedes_all_that_its_node_has_seen(steps):
    nodes = [SharedConfig() for _ in range(3)]
    for at, *step in steps:
        if len(step) == 1:
            send(nodes[at], nodes[step[0]])
            continue
        name, value, clock = step
        before = SharedConfig(dict(nodes[at].entries))
        nodes[at].change({name: value}, str(at), clock)
        assert before.digest != nodes[at].digest
        send(before, nodes[at])
        assert nodes[at].entries[name].value == value
    for source, target in ((0, 1), (1, 2), (2, 0), (0, 1)):
        send(nodes[source], nodes[target])
    assert nodes[0].entries == nodes[1].entries == nodes[2].entries
    assert len({node.digest for node in nodes}) == 1


@given(st.lists(st.tuples(NODES, st.sampled_from(["password", "rule"])) | st.tuples(NODES, NODES)))
def test_a_user_ends_up_with_the_latest_password_whatever_nodes_that_missed_it_change(steps):
    name, nodes, latest = (Kind.USER, "app"), [SharedConfig() for _ in range(3)], "#file"

    def user(node):
        return node.entries[name].value if node.entries else "on #file +0"

    for now, (at, step) in enumerate(steps, 1):
        if isinstance(step, int):
            send(nodes[at], nodes[step])
            continue
        latest = f"#{now}" if step == "password" else latest
        [password] = [latest] if step == "password" else passwords_in(user(nodes[at]))
        nodes[at].change({name: f"on {password} +{now}"}, str(at), now, {name: user(nodes[at])})
    for source, target in permutations(nodes, 2):
        send(source, target)
    for source, target in permutations(nodes, 2):
        send(source, target)
    assert len({user(node) for node in nodes}) == len({node.digest for node in nodes}) == 1
    assert passwords_in(user(nodes[0])) == {latest}


def test_a_node_that_missed_a_deletion_does_not_bring_the_user_back():
    name, most, cut_off = (Kind.USER, "app"), SharedConfig(), SharedConfig()
    most.change({name: DELETED}, "a", 1)
    cut_off.change({name: "on #leaked +get"}, "b", 2, {name: "on #leaked"})
    send(cut_off, most)
    send(most, cut_off)
    assert most.entries[name].value == cut_off.entries[name].value == DELETED


def churn(config, author, names):
    for name in names:
        config.change({(Kind.USER, name): "on #password"}, author, 1)
        config.change({(Kind.USER, name): DELETED}, author, 1)


def test_old_deletions_are_dropped_and_neither_a_late_message_nor_an_old_disk_undoes_them():
    node, peer, old_disk = SharedConfig(), SharedConfig(), SharedConfig()
    node.change({(Kind.USER, "leaked"): "on #password", (Kind.USER, "app"): "on"}, "b", 1)
    send(node, old_disk)
    churn(node, "a", ["leaked", "in a file", "returned", *map(str, range(100))])
    send(node, peer)
    confirmed = dict(node.entries)
    peer.change({(Kind.USER, "new"): "on"}, "b", 0)
    node.change({(Kind.USER, "returned"): "on"}, "a", 0)
    assert node.drop_deletions(confirmed, "ab", {"in a file"})
    for source, target in ((old_disk, node), (peer, node), (node, peer), (node, old_disk)):
        send(source, target)
    assert node.entries == peer.entries == old_disk.entries
    deleted = dict.fromkeys(["in a file", *map(str, range(75, 100))], DELETED)
    assert values_of(node.entries, Kind.USER) == deleted | dict.fromkeys(["app", "new", "returned"], "on")
    assert not node.drop_deletions(confirmed, "ab", ())


def test_dropped_deletions_say_nothing_about_the_users_of_another_cluster():
    node, stranger = SharedConfig(), SharedConfig()
    stranger.change({(Kind.USER, "app"): "on"}, "b", 1)
    churn(node, "a", map(str, range(100)))
    assert node.drop_deletions(dict(node.entries), "a", ())
    send(node, stranger)
    send(stranger, node)
    assert node.entries[Kind.USER, "app"].value == "on"


@pytest.mark.parametrize(
    ("writer", "members", "counts"),
    [("a" * 40, "b" * 40 + "\n" + "a" * 40, True), ("a" * 40, "b" * 40, False), ("a" * 40, None, False),
     (None, "b" * 40, True), (None, "", False), (None, None, False)],
)  # fmt: skip
def test_the_file_counts_only_in_its_cluster_also_that_of_an_earlier_release(tmp_path, writer, members, counts):
    row = {"kind": "option", "name": "hz", "stamp": 1, "author": "c", "value": "5"}
    file, log = tmp_path / "nodes.conf.shared", []
    file.write_text(json.dumps({"format": 1, "entries": [row]} | ({"node": writer} if writer else {})))
    if members is not None:
        (tmp_path / "nodes.conf").write_text(members)
    entries = read_shared(tmp_path / "nodes.conf", lambda level, text: log.append(text))
    assert (values_of(entries, Kind.OPTION), file.exists(), len(log)) == (
        {"hz": "5"} if counts else {},
        counts,
        1 - counts,
    )


def test_a_new_node_may_have_only_what_the_cluster_has_or_overrides():
    told = {Address("a", 1): Configuration(Shared("", ["hz"], ["app"], []), {"hz": "5", "durability": "quorum"}, {})}
    same = Shared("", ["durability"], [], [], ["user app", "option hz"])
    assert foreign(Configuration(same, {"durability": "quorum"}, {}), told) == []
    other = Shared("", ["hz"], ["app"], [], ["user tester"])
    assert foreign(Configuration(other, {"hz": "6"}, {}), told) == ["option hz", "user app", "user tester"]


@pytest.mark.parametrize(
    "text", [b"", b"\xff", b"[" * 100_000, b'{"format": 2, "entries": []}', b'{"format": 1, "entries": [{"kind": 1}]}'],
    ids=range(5),
)  # fmt: skip
def test_a_damaged_file_is_refused_with_what_to_do(tmp_path, text):
    (tmp_path / "file.shared").write_bytes(text)
    with pytest.raises(SharedConfigFault, match="copy it from another node"):
        read_shared(tmp_path / "file")


def test_the_clusters_options_override_a_nodes_own_where_they_can():
    config, log = Config(), []
    config.set([(b"maxmemory", b"1"), (b"cluster-databases", b"32")])
    values = {"maxmemory": "2", "cluster-databases": "16", "port": "1", "unknown": "1", "hz": "many"}
    entries = {(Kind.OPTION, name): Entry(1, "", value) for name, value in values.items()}
    start_with_options(config, entries, lambda level, text: log.append(text))
    assert (config.maxmemory, config.cluster_databases, config.port, config.hz) == (2, 32, 6379, 10)
    assert "maxmemory is '2', not '1': the cluster's value overrides this node's" in log
    assert sum("cannot be used here" in line for line in log) == 3


def test_up_shares_what_it_is_given_anew_and_leaves_later_changes_alone(tmp_path):
    file = tmp_path / "nodes.conf.shared"

    def up(options, earlier):
        share(tmp_path, [tmp_path], options.split(), earlier.split())
        return values_of(read_shared(tmp_path / "nodes.conf"), Kind.OPTION)

    given = "--durability quorum --cluster-node-timeout 3000 --maxmemory 1gb"
    assert up(given, "") == {"durability": "quorum", "cluster-node-timeout": "3000"}
    config = SharedConfig(read_shared(tmp_path / "nodes.conf"))
    config.change({(Kind.OPTION, "cluster-node-timeout"): "4000"}, "an operator", 0)
    write_shared(file, config.entries, NEXT_NODE)
    assert up(given, given) == {"durability": "quorum", "cluster-node-timeout": "4000"}
    assert up("--cluster-node-timeout 5000", given) == {"cluster-node-timeout": "5000"}


def test_differences_are_named_with_the_command_that_ends_them():
    shared = Shared("", [], [], ["gone"])
    told = {
        Address("a", 1): Configuration(shared, {"durability": "local"}, {"gone": "on"}),
        Address("b", 1): Configuration(shared, {"durability": "local"}, {}),
        Address("c", 1): Configuration(None, {"durability": "quorum"}, {"app": "on"}),
    }
    assert [each.text for each in differences(told)] == [
        "durability is quorum on c:1, but local on a:1, local on b:1 (shardkv-admin config c:1 set durability quorum)",
        "the user 'app' of c:1 is missing or different on a:1, b:1 (shardkv-admin config c:1 setuser app)",
        "the user 'gone' was deleted, but exists on a:1 (shardkv-admin config a:1 deluser gone)",
    ]
