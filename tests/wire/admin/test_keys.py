"""bigkeys and hotkeys, on a cluster and on each kind of server."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import pytest
from shardkv_cli.address import Address
from shardkv_cli.watch.keys import Found, Highest

from tests.support.oracle import Redis, Valkey
from tests.support.processes import Node, Server, wait_for
from tests.support.wire import Client
from tests.wire.admin.key_reports import admin, told

pytestmark = pytest.mark.wire

Cluster = Callable[..., list[Node]]


def fill(client: Client) -> None:
    """Keys of mixed sizes, one with terminal escapes in its name."""
    for number in range(300):
        client.must("SET", f"small:{number}", "x")
    client.must("SET", b"evil\x1b[31m\xff", "x" * 50_000)
    client.must("RPUSH", "list", *("y" * 100 for _ in range(200)))
    client.must("SET", "text", "x" * 2_000)
    client.must("SELECT", 3)
    client.must("HSET", "hash", "field", "z" * 5_000)
    client.must("SELECT", 0)


def test_the_largest_keys_of_redis_are_reported(oracle: Redis) -> None:
    largest_are_told(oracle)


def test_the_largest_keys_of_other_servers_are_reported(valkey: Valkey, node: Node) -> None:
    for server in (valkey, node):
        largest_are_told(server)


def largest_are_told(server: Server) -> None:
    """Check bigkeys on any kind of server."""
    with server.client() as client:
        fill(client)
    address = f"127.0.0.1:{server.port}"
    found = told("bigkeys", address, "--limit", 4, "--count", 10)
    assert [(key["key"], key["type"], key["elements"], key["db"]) for key in found["keys"]] == [
        (None, "string", 50_000, 0),
        ("list", "list", 200, 0),
        ("hash", "hash", 1, 3),
        ("text", "string", 2_000, 0),
    ]
    assert found["keys"][0]["bytes"] > 50_000
    assert found["types"]["string"]["keys"] == 302
    assert found["nodes"] == {address: {"keys": 304}}
    shown = admin("bigkeys", address, "--match", "evil*")
    assert "evil\\x1b[31m\\xff" in shown.stdout
    assert "small" not in shown.stdout


def test_the_most_used_keys_of_redis_are_reported(oracle: Redis) -> None:
    most_used_are_told(oracle)


def test_the_most_used_keys_of_other_servers_are_reported(valkey: Valkey, node: Node) -> None:
    for server in (valkey, node):
        most_used_are_told(server)


def most_used_are_told(server: Server) -> None:
    """Check hotkeys under an LFU policy. A server without HOTKEYS needs one."""
    address = f"127.0.0.1:{server.port}"
    with server.client() as client:
        lacks_hotkeys = client.raw("HOTKEYS", "GET").startswith(b"-")
    if lacks_hotkeys:
        refused = admin("hotkeys", address, code=1)
        assert "its maxmemory-policy is noeviction." in refused.stderr
        assert "CONFIG SET maxmemory-policy allkeys-lfu" in refused.stderr
        assert f"HOTKEYS needs no such policy, but {address} answered" in refused.stderr
    with server.client() as client:
        client.must("CONFIG", "SET", "maxmemory-policy", "allkeys-lfu")
        try:
            for number in range(50):
                client.must("SET", f"cold:{number}", "x")
            client.pipeline([("GET", "cold:7")] * 3000)
            found = told("hotkeys", address, "--limit", 2)
            assert "cold:7" in admin("hotkeys", address, "--limit", 1).stdout
        finally:
            client.must("CONFIG", "SET", "maxmemory-policy", "noeviction")
    hottest, next_one = found["keys"]
    assert hottest["key"] == "cold:7"
    assert hottest["frequency"] > next_one["frequency"] > 0


def test_hot_keys_are_measured_under_a_policy_that_evicts_nothing() -> None:
    with Node(save="", maxmemory="100mb") as node, node.client() as client, ThreadPoolExecutor() as pool:
        address = f"127.0.0.1:{node.port}"
        client.must("MSET", "product:1", "x", "product:2", "x", "session", "x")
        running = pool.submit(told, "hotkeys", address, "--duration", 1, "--match", "product:*")
        wait_for(lambda: client.must("MGET", "product:1", "session") and running.done())
        (hottest,) = running.result()["keys"]
        assert (hottest["key"], hottest["db"], hottest["cpu_us"] > 0) == ("product:1", None, True)
        assert client("CONFIG", "GET", "maxmemory-policy")[1] == b"noeviction"

        client.must("HOTKEYS", "START", "METRICS", 1, "NET")  # The tool has stopped its own measurement.
        assert "already in progress" in admin("hotkeys", address, code=1).stderr
        assert client("HOTKEYS", "STOP") == "OK"


def test_a_hot_key_is_shown_with_its_owner_and_not_with_a_node_that_forwards() -> None:
    owner, front = (Found(time, 0, b"a", Address("127.0.0.1", port)) for time, port in ((900, 7000), (0, 7001)))
    for reports in ((owner, front), (front, owner)):
        hottest = Highest(3)
        for found in reports:
            hottest.add(found)
        assert hottest.ranked() == [owner]


def test_all_nodes_of_a_cluster_are_walked_and_one_that_is_gone_is_named(cluster_nodes: Cluster) -> None:
    nodes = cluster_nodes(4, cluster_node_timeout=60_000)
    addresses = [f"127.0.0.1:{node.port}" for node in nodes]
    admin("create-cluster", *addresses[:3], "--yes")
    admin("add-node", addresses[3], addresses[0], "--replica-of", addresses[0], "--yes")
    owner = {}
    for node, tag in zip(nodes, ("{b}", "{c}", "{a}"), strict=False):  # their slots: 3300, 7365, 15495
        with node.client() as client:
            client.must("SET", f"{tag}large", "x" * 10_000)
            owner[f"{tag}large"] = f"127.0.0.1:{node.port}"
    found = told("bigkeys", addresses[2])
    assert {key["key"]: key["node"] for key in found["keys"]} == owner
    assert len(found["nodes"]) == 3
    with nodes[3].client() as replica:
        wait_for(lambda: replica("DBSIZE") == 1)
    alone = told("bigkeys", addresses[3], "--alone")
    assert [(key["key"], key["node"]) for key in alone["keys"]] == [("{b}large", addresses[3])]

    nodes[1].kill()
    partly = told("bigkeys", addresses[0], code=1)
    assert {key["key"] for key in partly["keys"]} == {"{b}large", "{a}large"}
    assert "cannot be reached" in partly["nodes"][addresses[1]]["error"]
    assert (
        f"The result is incomplete: {addresses[1]} cannot be reached" in admin("bigkeys", addresses[0], code=1).stderr
    )
