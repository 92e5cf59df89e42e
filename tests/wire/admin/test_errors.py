"""shardkv-admin names the cause of an error, and works from any node."""

import pytest

from tests.support.certificates import Authority
from tests.support.forks import run_admin
from tests.support.ports import free_port
from tests.support.processes import Node, wait_for

pytestmark = [pytest.mark.wire, pytest.mark.extended]


def said(*words, code=0):
    done = run_admin(*words)
    assert done.returncode == code, done.stdout + done.stderr
    return done.stdout + done.stderr


def test_a_connection_that_fails_says_what_is_missing(tmp_path):
    authority, port = Authority(tmp_path), free_port()
    certificate, key = authority.issue("client")
    trust, identity = ("--tls", "--cacert", authority.file), ("--cert", certificate, "--key", key)
    with Node(save="", requirepass="secret", **authority.options(tls_port=port)) as node:
        for place, words, advice in [
            (free_port(), (), "connection refused; any other node of the cluster will do"),
            (port, (), "it speaks TLS there (use --tls"),
            (port, ("--tls",), "--cacert names the CA"),
            (port, trust, "--cert and --key"),
            (port, (*trust, *identity), "give the password with --password"),
            (node.port, (*trust, "--timeout", 1), "a port without TLS"),
            (node.port, ("-a", "secret"), "a standalone server or an endpoint port"),
        ]:
            assert advice in said("check", f"127.0.0.1:{place}", *words, code=1)


def test_any_node_will_do_and_a_replica_that_cannot_take_over_is_named(cluster_nodes):
    nodes = cluster_nodes(4, durability="quorum", cluster_node_timeout=5000, repl_diskless_sync_delay=0)
    primary, replica, other, new = (f"127.0.0.1:{node.port}" for node in nodes)
    said("create-cluster", primary, replica, other, "--replicas", 2, "--yes")
    assert "--use-empty" in said("add-node", new, replica, "--yes")
    with nodes[3].client() as client:
        assert b"cluster_state:ok" in client.raw("CLUSTER", "INFO")
    assert f"only with --use-empty: {new}" in said("rebalance", replica, "--yes")
    assert f"is a replica of {primary}" in said("replicate", replica, new, other, "--yes", code=1)

    with nodes[3].client() as client:
        client.must("CONFIG", "SET", "durability", "local")
    said("replicate", replica, new, primary, "--yes")
    wait_for(lambda: f"warning: {new} would not replace {primary}: it lacks" in run_admin("check", other).stdout)
    assert f"config {primary} set durability quorum" in said("failover", new, "--yes", code=1)
    assert "Manual failover" not in nodes[0].log
    assert f"{new} takes" not in said("failover", f"localhost:{nodes[0].port}", "--yes")
