"""``shardkv.Server`` and ``shardkv.Cluster``: real nodes that start quickly, with fault injection."""

import asyncio
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from typing import Any

import pytest
import redis
from shardkv_cli.launcher.processes import identify

import shardkv
from shardkv.errors import ReplyError
from tests.support.forks import in_fork
from tests.support.processes import wait_for

pytestmark = pytest.mark.wire


@pytest.fixture
def server() -> Iterator[shardkv.Server]:
    """A node with a password and a limit."""
    with shardkv.Server(requirepass="secret", maxmemory="100mb") as server:
        yield server


@pytest.fixture
def cluster() -> Iterator[shardkv.Cluster]:
    """Three primaries with a replica each."""
    with shardkv.Cluster() as cluster:
        yield cluster


def test_a_server_answers_and_shows_its_options_and_log(server: shardkv.Server) -> None:
    with redis.Redis.from_url(server.url, decode_responses=True) as client:
        client.set("a", 1)
        assert server.client().get("a") == b"1"
        assert server.config["maxmemory"] == str(100 << 20)
        server.config["maxmemory"] = "5mb"
        assert client.config_get("maxmemory") == {"maxmemory": str(5 << 20)}
    assert "Ready to accept connections" in server.log

    async def ask() -> Any:
        async with server.async_client() as client:
            return await client.get("a")

    assert asyncio.run(ask()) == b"1"


def test_faults_of_a_server() -> None:
    with shardkv.Server(appendonly=True, appendfsync="always") as server:
        client: Any = server.client(socket_timeout=5)
        client.set("a", 1)
        server.kill()
        with pytest.raises(redis.ConnectionError):
            client.get("a")
        server.restart()
        assert client.get("a") == b"1"
        server.pause()
        with pytest.raises(redis.TimeoutError):
            server.client(socket_timeout=0.1, retry=None).get("a")
        server.resume()
        server.fill_memory()
        with pytest.raises(redis.exceptions.OutOfMemoryError):
            client.set("b", 1)
        server.slow(100)
        began = server.request("TIME")
        ended = server.request("TIME")
        assert int(ended[0]) * 10**6 + int(ended[1]) - int(began[0]) * 10**6 - int(began[1]) >= 100_000
        server.heal()
        assert client.set("b", 1)


def test_a_wipe_removes_keys_and_reports_changed_options(server: shardkv.Server) -> None:
    client: Any = server.client()
    client.set("a", 1)
    assert server.wipe()
    assert client.dbsize() == 0
    client.config_set("maxmemory", "5mb")
    assert not server.wipe()


def test_a_server_that_cannot_start_says_why() -> None:
    with pytest.raises(shardkv.ServerFault, match="maxmemry"):
        shardkv.Server(maxmemry="1mb").start()
    with shardkv.Server() as server, pytest.raises(shardkv.ServerFault, match="Address already in use"):
        shardkv.Server(port=server.port).start()


def test_a_cluster_survives_what_is_done_to_it(cluster: shardkv.Cluster) -> None:
    client: Any = cluster.client()
    for number in range(50):
        client.set(f"key:{number}", number)
    killed = cluster.kill_primary_of("key:1")
    assert client.get("key:1") == b"1"
    cluster.restart(killed)
    cluster.wait_until_ok()
    successor = cluster.failover("key:1")
    assert cluster.primary_of("key:1") is successor
    target = next(node for node in cluster.nodes if node.is_primary and node is not successor)
    cluster.reshard("key:1", target)
    assert cluster.primary_of("key:1") is target
    assert [client.get(f"key:{number}") for number in range(50)] == [b"%d" % number for number in range(50)]
    assert not cluster.wipe()


def test_a_second_primary_may_be_killed_as_soon_as_the_cluster_is_ok() -> None:
    with shardkv.Cluster() as cluster:
        for key in "ab":
            cluster.kill_primary_of(key)
            cluster.wait_until_ok()
        assert cluster.primary_of("b").request("SET", "b", 1) == "OK"


def test_a_partition_has_two_sides_until_it_heals(cluster: shardkv.Cluster) -> None:
    client: Any = cluster.client()
    client.set("a", 1)
    alone = cluster.primary_of("a")
    cluster.partition(alone)

    def refuses() -> bool:
        try:
            alone.request("SET", "a", "2")
        except ReplyError as refusal:
            return refusal.text.startswith("CLUSTERDOWN")
        return False

    wait_for(refuses, 10, "the cut-off primary stops serving")
    mates = [node for node in cluster.nodes if node.shard == alone.shard and node is not alone]
    wait_for(lambda: any(node.is_primary and node.facts()["cluster_state"] == "ok" for node in mates))
    assert client.set("a", 3)
    cluster.heal()
    cluster.wait_until_ok()
    assert not alone.is_primary
    assert client.get("a") == b"3"


SESSION = """
import os, signal, shardkv
with shardkv.Cluster(shards=1, replicas=1) as cluster, shardkv.Server() as server:
    print(*(node.pid for node in (*cluster.nodes, server)), flush=True)
    signal.pause()
"""


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGTERM])
def test_nodes_exit_when_their_test_process_is_killed(number: signal.Signals) -> None:
    session = subprocess.Popen([sys.executable, "-c", SESSION], stdout=subprocess.PIPE, env=os.environ)
    assert session.stdout is not None
    nodes = [identify(int(word)) for word in session.stdout.readline().split()]
    assert len(nodes) == 3
    session.send_signal(number)
    session.wait()
    session.stdout.close()
    wait_for(lambda: not any(node is not None and node.alive for node in nodes), 10, "all nodes have ended")


def test_a_restart_returns_after_the_data_are_loaded() -> None:
    with shardkv.Server(key_load_delay=5000, loading_process_events_interval_bytes=1024) as server:
        server.request("DEBUG", "POPULATE", 100, "key", 1000)
        server.request("SAVE")
        assert server.restart().request("DBSIZE") == 100


def test_a_fork_pauses_and_kills_a_node_of_its_parent(server: shardkv.Server) -> None:
    def pause_and_kill() -> bool:
        server.pause()
        with pytest.raises(redis.TimeoutError):
            server.client(socket_timeout=0.05, retry=None).ping()
        server.resume()
        assert server.request("PING") == "PONG"
        server.kill()
        return server.ended and not server.answers()

    assert in_fork(pause_and_kill)
    wait_for(lambda: server.ended)


def test_a_fork_that_leaves_the_block_lets_the_node_run(server: shardkv.Server) -> None:
    assert in_fork(lambda: server.__exit__(None, None, None) is None)
    assert server.request("PING") == "PONG"
    assert server.folder.exists()


def test_a_fork_cannot_restart_the_node_of_its_parent() -> None:
    def is_refused() -> bool:
        with pytest.raises(shardkv.ServerFault) as refusal:
            server.restart()
        return "a forked process cannot start" in str(refusal.value)

    with shardkv.Server() as server:
        assert in_fork(is_refused)
        assert server.request("PING") == "PONG"
