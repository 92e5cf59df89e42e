"""No value that an option accepts ends a node or locks its clients out."""

import re
from itertools import cycle

import pytest

from shardkv.engine.modules.tables import load_config
from tests.support.any_cluster import any_cluster, ask
from tests.support.processes import Node, shows_crash, wait_for
from tests.support.replication import link_is_up
from tests.support.wire_replies import Refusal

pytestmark = [pytest.mark.wire, pytest.mark.extended]

VALUES = [
    *(0, 1, -1, 60_000, 2**31 - 1, 2**32, 2**63 - 1, 2**64 - 1),
    *("inf", "nan", "1e308", "yes", "no", "", b"\xff", "x" * 5000, f"{2**63 - 1} {2**63 - 1}"),
]
#: These options exist to move the node, to refuse clients or to stall it, or would make it connect to other hosts.
#: The number of databases cannot be lowered again.
LEFT_OUT = re.compile(
    r"port$|^bind|^dir$|^requirepass|announce|seeds|^maxclients|^tls-(cluster|replication)|key-.*delay|databases"
)
#: These exist to refuse or delay some work, so they are tried one at a time.
LIMITS = re.compile(r"^maxmemory$|^min-replicas|^repl-(timeout|diskless-sync-delay)|^master(user|auth)|^timeout$")


def accepted(client, name):
    """The values that the node accepts for an option. It is left as it was."""
    _, before = client.must("CONFIG", "GET", name) or (None, None)
    values = [value for value in VALUES if before is not None and client("CONFIG", "SET", name, value) == "OK"]
    assert not values or client("CONFIG", "SET", name, before) == "OK", name
    return values


def use(node, other):
    """Return the errors that the node has replied with."""
    with node.client() as client:
        replies = client.pipeline(
            [("SET", "k", "v", "EX", 100), ("HSET", "h", "f", "v"), ("EVAL", "return redis.call('GET', 'k')", 0)]
        )
        replies.append(client("MIGRATE", other.host, other.port, "h", 0, 20_000, "REPLACE"))
        replies.append(client("SAVE"))
    return [reply.text for reply in replies if isinstance(reply, Refusal) and "in progress" not in reply.text]


def replicate(replica, primary):
    with replica.client() as client:
        client.must("REPLICAOF", primary.host, primary.port)
        wait_for(lambda: link_is_up(client), 60)
        client.must("REPLICAOF", "NO", "ONE")


@pytest.fixture
def pair(start_node):
    node, other = start_node(repl_diskless_sync_delay=0), start_node(repl_diskless_sync_delay=0)
    yield node, other
    assert not node.ended
    assert not shows_crash(node.log)


def choices(node, *, are_limits):
    names = [name for name in load_config().options if not LEFT_OUT.search(name)]
    with node.client() as client:
        found = {name: accepted(client, name) for name in names if bool(LIMITS.search(name)) == are_limits}
    return {name: values for name, values in found.items() if values}


def test_a_node_accepts_dials_saves_and_replicates_with_extreme_options(pair):
    """Each round sets every option to the next value that it accepts."""
    node, other = pair
    options = choices(node, are_limits=False)
    assert len(options) > 150
    for values in zip(*map(cycle, options.values()), range(len(VALUES)), strict=False):
        with node.client() as client:
            client.pipeline([("CONFIG", "SET", *setting) for setting in zip(options, values, strict=False)])
        assert use(node, other) == []
        replicate(other, node)
        replicate(node, other)


def test_a_limit_may_refuse_requests_but_can_always_be_lifted_again(pair):
    node, other = pair
    for name, values in choices(node, are_limits=True).items():
        _, before = ask(node, "CONFIG", "GET", name)
        for value in values:
            ask(node, "CONFIG", "SET", name, value)
            use(node, other)
            ask(node, "CONFIG", "SET", name, before)
    assert use(node, other) == []


@pytest.mark.diverges
def test_a_cluster_node_survives_each_extreme_option_of_the_cluster():
    with any_cluster(Node, 2) as cluster:
        node, peer = cluster.nodes
        options = {name: values for name, values in choices(node, are_limits=False).items() if "cluster-" in name}
        before = {name: ask(node, "CONFIG", "GET", name)[1] for name in options}
        for values in zip(*map(cycle, options.values()), range(len(VALUES)), strict=False):
            with node.client() as client:
                client.pipeline([("CONFIG", "SET", *setting) for setting in zip(options, values, strict=False)])
                client.pipeline([("CLUSTER", "MEET", peer.host, peer.port), ("PUBLISH", "c", "m"), ("CLUSTER", "INFO")])
            assert ask(node, "PING") == "PONG"
        for setting in before.items():
            ask(node, "CONFIG", "SET", *setting)
        cluster.settle()
        assert not shows_crash(node.log + peer.log)
