"""What a cluster's nodes do for Sentinel clients when a service changes."""

import pytest
from shardkv_testing.cluster import Cluster

from tests.support.certificates import Authority
from tests.support.endpoints import endpoint_of
from tests.support.forks import run_admin
from tests.support.ports import free_port
from tests.support.processes import wait_for
from tests.support.wire import Client
from tests.support.wire_replies import Refusal

pytestmark = pytest.mark.wire

ASK = "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"


def heard(listener: Client, event: str) -> str:
    """The text of the next event of a kind."""
    while (message := listener.read())[2] != event.encode():
        pass
    return message[3].decode()


def test_a_planned_failover_is_announced_and_moves_all_plain_clients() -> None:
    with Cluster(shards=2, replicas=1, single_endpoint=True) as cluster:
        old = cluster.primary_of("mymaster")
        (new,) = cluster.replicas_of(old)
        asked = next(node for node in cluster.nodes if node not in (old, new))
        with (
            Client(asked.host, asked.port) as listener,
            Client(old.host, old.port) as subscriber,
            Client(old.host, old.port) as worker,
            Client(old.host, old.port) as aware,
        ):
            assert listener(*ASK) == [old.host.encode(), b"%d" % old.port]
            listener.must("PSUBSCRIBE", "[-+]*")
            subscriber.must("SUBSCRIBE", "news")
            worker.send("BLPOP", "jobs", 0)
            aware.must("CLIENT", "CAPA", "cluster")
            cluster.failover("mymaster")
            assert heard(listener, "+switch-master") == f"mymaster {old.host} {old.port} {new.host} {new.port}"
            assert heard(listener, "+slave").endswith(f" {old.host} {old.port} @ mymaster {new.host} {new.port}")
            assert subscriber.hung_up(20)
            assert worker.hung_up(20)
            assert aware("PING") == "PONG"


@pytest.mark.extended
def test_failures_are_announced_and_a_node_without_a_majority_sends_clients_on() -> None:
    with Cluster(shards=3, replicas=0, single_endpoint=True) as cluster:
        first = cluster.primary_of("mymaster")
        asked, third = (node for node in cluster.nodes if node is not first)
        with Client(asked.host, asked.port) as listener:
            listener.must("PSUBSCRIBE", "[-+]*")
            cluster.kill(first)
            assert heard(listener, "+sdown") == f"master mymaster {first.host} {first.port}"
            assert heard(listener, "+switch-master").startswith(f"mymaster {first.host} {first.port} ")
        cluster.kill(third)

        def ask(subcommand: str) -> object:
            with Client(asked.host, asked.port) as client:
                return client("SENTINEL", subcommand, "mymaster")

        wait_for(lambda: isinstance(ask("MASTER"), Refusal), 30)
        assert {ask(name).code for name in ("MASTER", "REPLICAS", "GET-MASTER-ADDR-BY-NAME")} == {"IDONTKNOW"}


@pytest.mark.extended
def test_while_no_primary_is_elected_the_majority_names_the_failed_one() -> None:
    options = {"cluster_node_timeout": 1000, "cluster_replica_no_failover": True}
    with Cluster(shards=1, replicas=2, endpoint=True, **options) as cluster:
        primary, asked, _ = cluster.nodes
        with Client(asked.host, asked.port) as listener, Client(asked.host, asked.port) as client:
            listener.must("PSUBSCRIBE", "[-+]*")
            cluster.pause(primary)
            while not heard(listener, "+sdown").startswith("master"):
                pass
            assert b"master,s_down,o_down" in client("SENTINEL", "MASTER", "mymaster")
            assert client(*ASK) == [primary.host.encode(), b"%d" % primary.endpoint_port]
            assert len(client("SENTINEL", "REPLICAS", "mymaster")) == 2
        with endpoint_of(asked) as waiting:
            waiting.send("PING")
            cluster.heal()
            assert waiting.reply() == "PONG"


@pytest.mark.extended
def test_a_new_address_is_announced_with_the_port_that_suits_each_subscriber(cluster_nodes, tmp_path) -> None:
    authority = Authority(tmp_path)
    options = authority.options(cluster_proxy="yes", cluster_node_timeout=600_000)
    nodes = [cluster_nodes(1, tls_port=free_port(), **options)[0] for _ in range(3)]
    assert run_admin("create-cluster", *(f"{node.host}:{node.port}" for node in nodes), "--yes").returncode == 0
    with nodes[0].client() as client:
        named, asked, _ = sorted(nodes, key=lambda node: node.port != int(client(*ASK)[1]))
    before = named.port, named.options["tls-port"]
    with asked.client() as plain, Client(asked.host, asked.options["tls-port"], tls=authority.client()) as secure:
        for listener in (plain, secure):
            listener.must("PSUBSCRIBE", "[-+]*")
        named.kill()
        named.port = named.options["port"] = free_port()
        named.options["tls-port"] = free_port()
        named.start()
        for listener, old, new in zip((plain, secure), before, (named.port, named.options["tls-port"]), strict=True):
            assert heard(listener, "+switch-master") == f"mymaster {named.host} {old} {named.host} {new}"
