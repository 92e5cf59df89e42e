"""The options and users that belong to a cluster: merging, their file, ``up``, and what ``check`` says of them."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st
from shardkv_cli.address import Address
from shardkv_cli.cluster.configuration import Configuration, Shared, differences
from shardkv_cli.keeping.shared_options import share
from shardkv_node.disk.shared_config_file import SharedConfigFault, read_shared, write_shared

from shardkv.cluster.shared_config import Entry, Kind, SharedConfig, pack, unpack, values_of
from shardkv.config import Config
from shardkv.engine.cluster.adopting import start_with_options

NAMES = st.tuples(st.sampled_from(Kind), st.sampled_from(["a", "b", "\udcff"]))
NODES = st.integers(0, 2)
CHANGES = st.tuples(NODES, NAMES, st.none() | st.text(max_size=2), st.integers(0, 5))


def send(source, target):
    target.entries |= target.news(unpack(pack(source.entries)))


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


@pytest.mark.parametrize(
    "text", [b"", b"\xff", b"[" * 100_000, b'{"format": 2, "entries": []}', b'{"format": 1, "entries": [{"kind": 1}]}'],
    ids=range(5),
)  # fmt: skip
def test_a_damaged_file_is_refused_with_what_to_do(tmp_path, text):
    (tmp_path / "file").write_bytes(text)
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
        return values_of(read_shared(file), Kind.OPTION)

    given = "--durability quorum --cluster-node-timeout 3000 --maxmemory 1gb"
    assert up(given, "") == {"durability": "quorum", "cluster-node-timeout": "3000"}
    config = SharedConfig(read_shared(file))
    config.change({(Kind.OPTION, "cluster-node-timeout"): "4000"}, "an operator", 0)
    write_shared(file, config.entries)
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
