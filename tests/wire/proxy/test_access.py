"""``cluster-proxy``: ACL checks, and how the node connects to its peers."""

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from shardkv_testing.cluster import Cluster

from tests.support.certificates import Authority
from tests.support.ports import free_port
from tests.support.processes import Node, wait_for
from tests.support.wire import Client
from tests.support.wire_replies import Refusal
from tests.wire.security.tls_admin import admin

pytestmark = pytest.mark.wire

KEYS = ("a", "b", "c")  #: one of each shard


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(shards=3, replicas=0, cluster_proxy="yes", requirepass="secret", masterauth="secret") as cluster:
        yield cluster


def known(cluster: Cluster, *login: str) -> Client:
    """An authenticated client of the first node."""
    client = Client(cluster.nodes[0].host, cluster.nodes[0].port)
    client.must("AUTH", *login)
    return client


def code_of(reply: object) -> str:
    """An error's code."""
    assert isinstance(reply, Refusal), reply
    return reply.code


def test_the_password_is_asked_for_here_and_known_there(cluster: Cluster) -> None:
    with Client(cluster.nodes[0].host, cluster.nodes[0].port) as stranger:
        assert {code_of(stranger("GET", key)) for key in KEYS} == {"NOAUTH"}
    with known(cluster, "secret") as client:
        assert [client("SET", key, 1) for key in KEYS] == ["OK"] * 3


def test_a_user_has_the_rights_of_the_node_it_talks_to(cluster: Cluster) -> None:
    with known(cluster, "secret") as client:
        client.must("MSET", *(word for key in KEYS for word in (key, 1)))
        rights = "on >word ~a ~b ~c +get +mget +eval +multi +exec"
        client.must("ACL", "SETUSER", "reader", *rights.split())
    with known(cluster, "reader", "word") as reader:
        assert reader("MGET", *KEYS) == [b"1"] * 3
        assert {code_of(reader("SET", key, 2)) for key in KEYS} == {"NOPERM"}
        assert code_of(reader("MGET", "a", "secret")) == "NOPERM"
        # A forwarded script could exceed this user's permissions, so the client is redirected instead.
        told = [reader("EVAL", "return redis.call('get', KEYS[1])", 1, key) for key in KEYS]
        assert sorted(code_of(reply) if isinstance(reply, Refusal) else "" for reply in told) == ["", "MOVED", "MOVED"]
        for key in KEYS:
            reader.must("MULTI")
            reader.must("GET", key)
            assert reader("EXEC") == [b"1"]


def test_a_node_that_is_not_let_in_says_so(cluster: Cluster) -> None:
    elsewhere = next(key for key in KEYS if cluster.primary_of(key) is not cluster.nodes[1])
    node = cluster.nodes[1]
    with Client(node.host, node.port) as client:
        client.must("AUTH", "secret")
        client.must("CONFIG", "SET", "masterauth", "wrong")
        try:
            reply = client("GET", elsewhere)
            assert isinstance(reply, Refusal)
            assert "masterauth" in reply.text
            assert "WRONGPASS" in reply.text
        finally:
            client.must("CONFIG", "SET", "masterauth", "secret")
        assert client("EXISTS", elsewhere) in (0, 1)


def test_nodes_talk_by_tls_where_the_cluster_does(cluster_nodes: Callable[..., list[Node]], tmp_path: Path) -> None:
    authority = Authority(tmp_path)
    ports = [free_port() for _ in range(3)]
    nodes = [
        node
        for port in ports
        for node in cluster_nodes(
            1, cluster_proxy="yes", **authority.options(f"node{port}", tls_port=port, tls_cluster="yes")
        )
    ]
    authority.client()
    files = ("--tls", "--cacert", "ca.pem", "--cert", "client.pem", "--key", "client.key")
    admin(authority, "create-cluster", *files, "--yes", *(f"127.0.0.1:{port}" for port in ports))
    # A node can now be reached by TLS only, and its client need not know that.
    for node in nodes[1:]:
        with node.client() as client:
            client.must("CONFIG", "SET", "port", 0)
    with nodes[0].client() as client:
        wait_for(lambda: b"cluster_state:ok" in client.raw("CLUSTER", "INFO"), 60.0)
        large = b"x" * 3_000_000
        for key in KEYS:
            client.must("SET", key, large)
        assert client("MGET", *KEYS) == [large] * 3
