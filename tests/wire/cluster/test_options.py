"""Cluster options: announced addresses, redirects, and replicas that never fail over."""

from typing import Any

import pytest
from shardkv_testing import ServerFault

from tests.support.formed_clusters import Start, id_of, line_about, state_of
from tests.support.ports import free_port
from tests.support.processes import Node, wait_for
from tests.support.wire_replies import Refusal

pytestmark = pytest.mark.wire

MINE, THEIRS = "x{b}", "x{a}"  # slots 3300 and 15495


@pytest.fixture
def pair(cluster_nodes: Start) -> list[Node]:
    """Two nodes that know each other; the first has the slots 0 to 10000, the second the rest."""
    nodes = cluster_nodes(2, cluster_node_timeout=5000, repl_diskless_sync_delay=0)
    for epoch, (node, slots) in enumerate(zip(nodes, ((0, 10000), (10001, 16383)), strict=True), 1):
        with node.client() as client:
            client.must("CLUSTER", "SET-CONFIG-EPOCH", epoch)
            client.must("CLUSTER", "ADDSLOTSRANGE", *slots)
    with nodes[0].client() as client:
        client.must("CLUSTER", "MEET", nodes[1].host, nodes[1].port)
    wait_for(lambda: all(state_of(node) == "ok" for node in nodes), 20)
    return nodes


def configure(node: Node, **options: object) -> None:
    """CONFIG SET."""
    with node.client() as client:
        for name, value in options.items():
            client.must("CONFIG", "SET", name.replace("_", "-"), str(value))


def moved(node: Node) -> str:
    """A node's redirect to the other node."""
    with node.client() as client:
        refusal = client("GET", THEIRS)
    assert isinstance(refusal, Refusal)
    return refusal.text


def place_of(witness: Node, subject: str) -> list[Any]:
    """The primary with this id as CLUSTER SLOTS names it: endpoint, port, id, other names."""
    with witness.client() as client:
        reply: Any = client.must("CLUSTER", "SLOTS")
    places: list[list[Any]] = [primary for _, _, primary, *_ in reply if primary[2].decode() == subject]
    return places[0]


def test_peers_and_their_clients_see_the_announced_addresses(pair: list[Node]) -> None:
    one, two = pair
    two_id = id_of(two)
    bus = two.port + 10_000
    configure(two, cluster_announce_port=7777, cluster_announce_bus_port=bus, cluster_announce_hostname="two.example")
    wait_for(lambda: f"127.0.0.1:7777@{bus},two.example " in line_about(one, two_id))
    assert moved(one) == "MOVED 15495 127.0.0.1:7777"
    assert place_of(one, two_id) == [b"127.0.0.1", 7777, two_id.encode(), [b"hostname", b"two.example"]]

    configure(one, cluster_preferred_endpoint_type="hostname")
    assert moved(one) == "MOVED 15495 two.example:7777"
    assert place_of(one, two_id) == [b"two.example", 7777, two_id.encode(), [b"ip", b"127.0.0.1"]]
    configure(one, cluster_preferred_endpoint_type="unknown-endpoint")
    assert moved(one) == "MOVED 15495 :7777"
    assert place_of(one, two_id)[0] is None

    configure(one, cluster_preferred_endpoint_type="ip")
    configure(two, cluster_announce_ip="127.0.0.2", cluster_announce_port=0, cluster_announce_hostname="")
    wait_for(lambda: f"127.0.0.2:{two.port}@{bus} " in line_about(one, two_id))
    assert moved(one) == f"MOVED 15495 127.0.0.2:{two.port}"
    configure(two, cluster_announce_tls_port=7443, cluster_announce_human_nodename="second")
    with one.client() as client:

        def told() -> bool:
            shards: Any = client.must("CLUSTER", "SHARDS")
            flat = [node for shard in shards for node in shard[3]]
            return any(b"tls-port" in node and node[node.index(b"tls-port") + 1] == 7443 for node in flat)

        wait_for(told, 20, "the TLS port is told")
    wait_for(lambda: "(second)" in one.log or "second" in (one.folder / "nodes.conf").read_text(), 20)


def test_peers_report_the_zone_of_a_node(pair: list[Node]) -> None:
    one, two = pair
    configure(two, availability_zone="eu-1a")
    with one.client() as client:
        wait_for(lambda: place_of(one, id_of(two))[3] == [b"availability-zone", b"eu-1a"], 20)
        nodes = [node for shard in client.must("CLUSTER", "SHARDS") for node in shard[3]]
        assert [node[-2:] for node in nodes if id_of(two).encode() in node] == [[b"availability-zone", b"eu-1a"]]
    configure(two, availability_zone="no name, this")
    wait_for(lambda: place_of(one, id_of(two))[3] == [], 20)


def test_a_node_whose_port_has_changed_is_found_again_by_its_id(pair: list[Node]) -> None:
    one, two = pair
    two_id = id_of(two)
    two.terminate()
    two.port = free_port()
    two.options["port"] = two.port
    two.start()
    wait_for(lambda: f"127.0.0.1:{two.port}@{two.port + 10_000}" in line_about(one, two_id), 20)
    wait_for(lambda: state_of(one) == "ok" and moved(one) == f"MOVED 15495 127.0.0.1:{two.port}", 20)


def test_a_nofailover_replica_shows_its_flag_and_never_takes_over(pair: list[Node], cluster_nodes: Start) -> None:
    one, two = pair
    (three,) = cluster_nodes(1, cluster_node_timeout=5000, cluster_replica_no_failover="yes")
    with three.client() as client:
        client.must("CLUSTER", "MEET", one.host, one.port)
        wait_for(lambda: id_of(one).encode() in client.must("CLUSTER", "NODES"), 20)
        wait_for(lambda: client("CLUSTER", "REPLICATE", id_of(one)) == "OK", 20)
    three_id = id_of(three)
    wait_for(lambda: _known(two) == 3 and "slave,nofailover" in line_about(two, three_id), 20)
    configure(three, cluster_replica_no_failover="no")
    wait_for(lambda: "nofailover" not in line_about(two, three_id), 20)


def test_a_forgotten_node_may_come_back_when_the_option_says(pair: list[Node]) -> None:
    one, two = pair
    two_id = id_of(two)
    configure(one, cluster_blacklist_ttl=1)
    with one.client() as client:
        client.must("CLUSTER", "FORGET", two_id)
        assert two_id.encode() not in client.must("CLUSTER", "NODES")
        # The ban has spread to the other node for the same second. After that they can meet again.
        wait_for(lambda: client("CLUSTER", "MEET", two.host, two.port) == "OK" and _known(one) == 2, 30)


def test_the_send_buffer_for_a_silent_peer_has_a_configurable_limit(pair: list[Node]) -> None:
    one, two = pair
    configure(one, cluster_link_sendbuf_limit="1mb")
    two.pause()
    try:
        with one.client() as client:
            for _ in range(200):
                client.must("PUBLISH", "news", "x" * 100_000)
                info = client.must("CLUSTER", "INFO")
                if b"total_cluster_links_buffer_limit_exceeded:0\r" not in info:
                    break
            else:
                pytest.fail("20 MB wait for a peer that does not read")
    finally:
        two.resume()
    wait_for(lambda: state_of(one) == "ok" and _known(one) == 2, 30)


def test_a_publisher_waits_for_a_slow_peer_but_not_for_one_that_stands_still(pair: list[Node]) -> None:
    one, two = pair
    for node in pair:
        configure(node, cluster_node_timeout=60_000)
    with one.client() as client, two.client() as subscriber:
        subscriber.must("SUBSCRIBE", "news")
        client.must("PUBLISH", "news", "x" * 12_000_000)
        queued = [
            dict(zip(link[::2], link[1::2], strict=True))[b"send-buffer-used"] for link in client("CLUSTER", "LINKS")
        ]
        assert max(queued) < 12_000_000
        assert len(subscriber.read()[2]) == 12_000_000
        two.pause()
        try:
            assert client("EVAL", "return redis.call('PUBLISH', 'news', string.rep('0', 6e6))", 0) == 0
            assert [client("PUBLISH", "news", number) for number in range(1, 10)] == [0] * 9
        finally:
            two.resume()
        assert [int(subscriber.read()[2][:1]) for _ in range(10)] == list(range(10))
        assert b"cluster_dropped_messages:0" in client("INFO", "cluster")
        two.kill()
        client.must("CONFIG", "SET", "cluster-node-timeout", 500)
        wait_for(
            lambda: client("PUBLISH", "news", "x") == 0 and b"dropped_messages:0" not in client("INFO", "cluster"), 30
        )


def test_nodes_reach_each_other_by_an_announced_host_name(pair: list[Node]) -> None:
    one, two = pair
    configure(two, cluster_announce_ip="localhost")
    with one.client() as client, two.client() as subscriber:
        subscriber.must("SUBSCRIBE", "news")
        wait_for(lambda: b"localhost:" in client("CLUSTER", "NODES"), 30)
        client.must("PUBLISH", "news", "text")
        assert subscriber.read() == [b"message", b"news", b"text"]


def _known(node: Node) -> int:
    with node.client() as client:
        table = client.must("CLUSTER", "NODES")
    assert isinstance(table, bytes)
    return sum(b"handshake" not in line for line in table.splitlines())


def test_a_table_that_was_cut_short_is_refused_with_one_line_and_stays_as_it_is(pair: list[Node]) -> None:
    _, two = pair
    two.terminate()
    table = two.folder / "nodes.conf"
    whole = table.read_bytes()
    table.write_bytes(whole[: len(whole) // 2])
    before = two.log
    with pytest.raises(ServerFault):
        two.start()
    said = two.log[len(before) :]
    assert "Unrecoverable error: corrupted cluster config file" in said
    assert "Traceback" not in said
    assert table.read_bytes() == whole[: len(whole) // 2]
    table.write_bytes(whole)
    two.start()


def test_a_burst_of_messages_reaches_other_nodes_although_its_node_stops_at_once(pair: list[Node]) -> None:
    with pair[0].client() as publisher, pair[1].client() as subscriber:
        subscriber.must("SUBSCRIBE", "news")
        publisher.send_bytes(b"PUBLISH news text\r\n" * 20 + b"SHUTDOWN NOSAVE\r\n")
        assert [subscriber.read() for _ in range(20)] == [[b"message", b"news", b"text"]] * 20


def test_a_shutdown_during_a_script_sends_the_waiting_messages_and_finishes_nodes_conf(pair: list[Node]) -> None:
    configure(pair[0], lua_time_limit=50)
    with pair[0].client() as publisher, pair[0].client() as operator, pair[1].client() as subscriber:
        subscriber.must("SUBSCRIBE", "news")
        publisher.send_bytes(b"PUBLISH news text\r\n" * 20 + b'EVAL "while true do end" 0\r\n')
        wait_for(lambda: isinstance(operator("PING"), Refusal), what="BUSY")
        operator.send("SHUTDOWN", "NOSAVE")
        assert [subscriber.read() for _ in range(20)] == [[b"message", b"news", b"text"]] * 20
    assert pair[0].process.wait(30) == 0
    assert not list(pair[0].folder.glob("nodes.conf.tmp*"))
