"""When a primary of the production configuration answers, and what it says when it does not."""

import resource
import socket
import struct
from contextlib import suppress

import pytest

from shardkv.resp.encoder import encode
from tests.support.ports import free_port
from tests.support.processes import Node, wait_for
from tests.support.production import APP, Production
from tests.support.reboots import reboot
from tests.wire.quorum.answers import answer, first, info

pytestmark = pytest.mark.wire

NODE_TIMEOUT = 4


@pytest.fixture(scope="module")
def started():
    with Production(
        cluster_node_timeout=NODE_TIMEOUT * 1000,
        cluster_busy_timeout=0,
        enable_debug_command="yes",
    ) as cluster:
        yield cluster


@pytest.fixture
def cluster(started):
    for host in started.hosts:
        if host.ended:
            host.start()
    started.wait_until_healthy()
    return started


LEASE_AND_MORE = 1.75 * NODE_TIMEOUT
SET, SLEEP = ("SET", "order", "paid"), ("DEBUG", "SLEEP", LEASE_AND_MORE)
SLOW_SET = """
local function now() local time = redis.call('TIME') return time[1] + time[2] / 1e6 end
local began, reply = now(), redis.call('SET', KEYS[1], 'paid')
while now() < began + ARGV[1] do end
return reply
"""


@pytest.mark.extended
@pytest.mark.parametrize(
    "requests",
    [[SET, SLEEP], [("MULTI",), SET, SLEEP, ("EXEC",)], [("EVAL", SLOW_SET, 1, "order", LEASE_AND_MORE)]],
    ids=["pipeline", "transaction", "script"],
)
def test_a_write_that_outlasts_its_primary_gets_no_reply(cluster, requests):
    answer(cluster, "SET", "order", "open")
    primary = cluster.primary()
    with primary.connect(primary.endpoint, cluster.password) as client:
        client.send_bytes(b"".join(encode([str(word).encode() for word in words], False) for words in requests))
        with pytest.raises(OSError, match=r"hung up|reset"):
            client.read()


def test_a_primary_that_cannot_write_hands_over_and_returns_with_its_disk(cluster):
    primary = cluster.primary()
    assert answer(cluster, "SET", "large", "x" * 200_000) == "OK"  # more than its other files have
    size = max(path.stat().st_size for path in primary.folder.glob("appendonlydir/*.incr.aof"))
    resource.prlimit(primary.pid, resource.RLIMIT_FSIZE, (size, resource.RLIM_INFINITY))
    try:
        for _ in range(2):
            assert answer(cluster, "SET", "after", 1) == "OK"
        wait_for(lambda: info(primary, "replication")["role"] == "slave", 60)
        assert info(primary, "server")["shardkv_not_ready"].startswith("it cannot write to its disk")
        cluster.admin("check", cluster.primary().place, code=1)
    finally:
        resource.prlimit(primary.pid, resource.RLIMIT_FSIZE, (resource.RLIM_INFINITY, resource.RLIM_INFINITY))
    cluster.wait_until_healthy()


def test_min_replicas_counts_the_copies_in_sync(cluster):
    primary = cluster.primary()
    replica = next(host for host in cluster.hosts if host is not primary)
    assert primary.ask("CONFIG", "SET", "min-replicas-to-write", 2) == "OK"
    replica.pause()
    try:
        with suppress(OSError), primary.connect(primary.endpoint, *APP) as client:
            assert client("SET", "on-two-copies", 1) != "OK"
        refusal = first(primary.client, "SET", "a", 1, wanted=bool)
        assert refusal.text == "NOREPLICAS Not enough good replicas to write."
    finally:
        replica.resume()
        first(primary.client, "CONFIG", "SET", "min-replicas-to-write", 0)


def test_a_replica_is_not_in_sync_before_it_has_an_aof_and_stops_meanwhile(cluster):
    replica = next(host for host in cluster.hosts if host is not cluster.primary())
    replica.kill()
    assert answer(cluster, "MSET", *range(200)) == "OK"
    for path in replica.folder.glob("appendonlydir/*"):
        path.unlink()
    replica.options |= {"rdb-key-save-delay": 10**6, "save": ""}
    try:
        replica.start()
        wait_for(lambda: info(replica, "persistence")["aof_rewrite_in_progress"] == "1", 60)
        assert answer(cluster, "SET", "meanwhile", 1) == "OK"
        wait_for(lambda: info(replica, "server")["shardkv_not_ready"] == "its copy is not in the in-sync set")
        assert info(cluster.primary(), "replication")["durability_copies_in_sync"] in ("1", "2")
        assert replica.terminate(60) == 0
    finally:
        del replica.options["rdb-key-save-delay"]


def test_a_restarted_primary_says_whom_it_waits_for_and_stops_meanwhile(cluster):
    primary = cluster.primary()
    assert primary.ask("CONFIG", "SET", "appendfsync", "everysec") == "OK"  # With a whole AOF it would stop waiting.
    for host in cluster.hosts:
        host.pause()
    for host in cluster.hosts:
        host.kill()
    reboot(primary.folder)
    primary.start()
    wait_for(lambda: info(primary, "server")["shardkv_phase"] == "comparing")
    reason = info(primary, "server")["shardkv_not_ready"]
    assert reason.startswith("waiting for a copy that may have more data: ")
    advice = "If that lasts, run shardkv-admin check for the next step"
    assert primary.ask("GET", "a").text == f"CLUSTERDOWN The cluster is down: {reason}. {advice}"
    assert f"is not ready (comparing): {reason}" in cluster.admin("check", primary.place, "--json", code=1)
    assert primary.terminate(60) == 0


def test_clients_that_reset_before_their_handshake_leave_no_trace(cluster):
    primary = cluster.primary()
    for _ in range(200):
        with socket.create_connection((primary.host, primary.endpoint)) as client:
            client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    assert answer(cluster, "SET", "still", "here") == "OK"
    assert "Traceback" not in primary.log


def test_a_replica_says_so_while_it_loads():
    with Node(appendonly="no") as node:
        with node.client() as client:
            client.must("MSET", *range(200))
            client.must("SAVE")
        node.kill()
        node.options |= {"replicaof": ["127.0.0.1", free_port()], "key-load-delay": 10**5}
        node.answers = lambda: True
        said = first(node.start().client, "INFO")
        assert all(line in said for line in (b"loading:1", b"role:slave", b"shardkv_phase:loading"))
        assert node.terminate() == 0
