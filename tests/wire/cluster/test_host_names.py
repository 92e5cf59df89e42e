"""Nodes that announce host names, with a name server that changes its answers or falls silent."""

from contextlib import ExitStack

import pytest

from tests.support.any_cluster import ask, place
from tests.support.forks import run_admin
from tests.support.name_server import NameServer
from tests.support.ports import free_port
from tests.support.processes import Node, wait_for
from tests.support.replication import link_is_up
from tests.support.wire import Client
from tests.wire.cluster.name_script import SCRIPT

pytestmark = [pytest.mark.wire, pytest.mark.extended]

HERE = ["127.0.0.1"]


@pytest.fixture
def names(tmp_path):
    return NameServer(tmp_path)


@pytest.fixture
def start(names):
    with ExitStack() as running:

        def start(**options):
            node = Node(save="", repl_diskless_sync_delay=0, **options)
            node.program = names.program()
            return running.enter_context(node)

        yield start


@pytest.fixture
def shard(names, start):
    """A primary and two replicas. Nothing listens at the first address of each name."""
    names.set(**dict.fromkeys(("a", "b", "c", "source"), ("::1", *HERE)))
    options = {"cluster_enabled": "yes", "cluster_node_timeout": 3000, "durability": "quorum"}
    options |= {"bind": "127.0.0.1", "bind_source_addr": "source.test"}
    nodes = [start(**options, cluster_announce_ip=f"{name}.test", endpoint_port=free_port()) for name in "abc"]
    done = run_admin("create-cluster", *map(place, nodes), "--replicas", 2, "--yes")
    assert done.returncode == 0, done.stderr
    for node in nodes[1:]:
        wait_for(lambda node=node: b"durability_in_sync:1" in ask(node, "INFO"), 60)
    return nodes


def relayed(node, *words):
    with Client(node.host, node.options["endpoint-port"], timeout=60) as client:
        return client.must(*words)


def test_a_shard_relays_and_fails_over_while_the_name_server_is_silent(names, shard):
    primary, *replicas = shard
    assert wait_for(lambda: relayed(replicas[0], "INCR", "k"), 60) == 1
    names.set(is_silent=True)
    assert relayed(replicas[1], "INCR", "k") == 2
    primary.kill()
    [heir] = wait_for(lambda: [node for node in replicas if ask(node, "ROLE")[0] == b"master"], 60)
    wait_for(lambda: b"state=online" in ask(heir, "INFO", "replication"), 60)
    assert [wait_for(lambda node=node: relayed(node, "GET", "k"), 60) for node in replicas] == [b"2", b"2"]


def test_a_slow_script_causes_no_failover(shard):
    wait_for(lambda: ask(shard[0], "SET", "k", 0), 60)
    assert ask(shard[0], "EVAL", SCRIPT, 1, "k") == 1
    assert [node for node in shard if "election won" in node.log] == []


def test_peers_follow_a_name_to_its_new_address(names, shard):
    primary, moved, _ = shard
    moved.kill()
    names.set(a=HERE, b=["127.0.0.2"], c=HERE, source=HERE)
    moved.host = moved.options["bind"] = "127.0.0.2"
    with moved.start().client() as subscriber:
        subscriber.must("SUBSCRIBE", "news")
        wait_for(lambda: b"disconnected" not in ask(primary, "CLUSTER", "NODES"), 60)
        wait_for(lambda: b"fail" not in ask(primary, "CLUSTER", "NODES"), 60)
        ask(primary, "PUBLISH", "news", "text")
        assert subscriber.read() == [b"message", b"news", b"text"]


def test_replicaof_and_migrate_never_use_an_address_that_may_be_out_of_date(names, start):
    names.set(other=HERE)
    node, other = start(), start()
    migrate = ("MIGRATE", "other.test", other.port, "k", 0, 1500)
    ask(node, "SET", "k", 1)
    with node.client() as client:
        assert client.pipeline([("MULTI",), (*migrate[:-1], 20_000, "COPY"), ("EXEC",)])[-1] == ["OK"]
        names.set(is_silent=True)
        client.must("EVAL", SCRIPT.replace("+ 7", "+ 1.1"), 1, "k")  # The answer is no longer current afterwards.
        assert client(*migrate, "REPLACE").code == "IOERR"
        assert client.pipeline([("MULTI",), (*migrate, "REPLACE"), ("EXEC",)])[-1][0].code == "IOERR"
        client.must("REPLICAOF", "other.test", other.port)
        assert client("GET", "k") == b"2"
        assert b"connected_slaves:0" in ask(other, "INFO")
        names.set(other=HERE)
        wait_for(lambda: link_is_up(client), 60)


def test_a_node_is_added_to_a_cluster_that_announces_names(cluster_nodes):
    *old, new = cluster_nodes(4, cluster_announce_ip="localhost")
    add = ("add-node", place(new), f"localhost:{old[0].port}", "--replica-of", place(old[1]))
    for words in (("create-cluster", *map(place, old)), add):
        done = run_admin(*words, "--yes")
        assert done.returncode == 0, done.stderr
    assert f"localhost:{new.port}@".encode() in ask(old[1], "CLUSTER", "NODES")
