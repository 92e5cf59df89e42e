"""Troubles that must not stop a cluster of the production configuration. ``tests/sim/outages`` has many more."""

import shutil
import socket
from contextlib import ExitStack

import pytest

from shardkv.cluster.busy import MAGIC, VALUE_SIZE
from shardkv.extensions import is_compiled
from tests.support.forks import run_admin
from tests.support.namespaces import Network, why_not
from tests.support.processes import Node, wait_for
from tests.support.production import Production
from tests.support.wire import Client
from tests.support.wire_replies import Refusal
from tests.wire.quorum.answers import answer, first, info

pytestmark = [pytest.mark.wire, pytest.mark.extended]
needs_hints = pytest.mark.skipif(not is_compiled("shardkv_node.clients.hint_thread"), reason="needs the compiled build")

NODE_TIMEOUT = 4
SPIN = """
local function now() local time = redis.call('TIME') return time[1] + time[2] / 1e6 end
local began = now()
while now() < began + ARGV[1] do for _ = 1, 10000 do end end
return redis.call(ARGV[2], KEYS[1])
"""


@pytest.fixture(scope="module")
def started():
    with Production(cluster_node_timeout=NODE_TIMEOUT * 1000, enable_debug_command="yes") as cluster:
        yield cluster


@pytest.fixture
def cluster(started):
    for host in started.hosts:
        if host.ended:
            host.start()
    started.wait_until_healthy()
    return started


def roles(cluster):
    primary = cluster.primary()
    return primary, *(host for host in cluster.hosts if host is not primary)


def set_option(stack, hosts, name, value):
    """Change an option until the end of the block."""
    for host in hosts:
        stack.callback(first, host.client, "CONFIG", "SET", *host.ask("CONFIG", "GET", name))
        assert host.ask("CONFIG", "SET", name, value) == "OK"


def has_taken_over(replicas):
    return any(first(host.client, "ROLE")[0] == b"master" for host in replicas)


# ---- slow requests


@needs_hints
def test_a_slow_write_gets_its_reply_and_deposes_nobody(cluster):
    primary, replica, _ = roles(cluster)
    with ExitStack() as stack:
        slow, blocked = (stack.enter_context(replica.connect(replica.endpoint, cluster.password)) for _ in range(2))
        blocked.send("BLPOP", "jobs", 0)
        assert slow("EVAL", SPIN, 1, "slow", 1.5 * NODE_TIMEOUT, "INCR") == 1
        assert slow("RPUSH", "jobs", "next") == 1
        assert blocked.reply() == [b"jobs", b"next"]
    assert cluster.primary() is primary
    wait_for(lambda: "has kept this node busy" in primary.log)


@needs_hints
def test_a_script_that_never_ends_leads_to_a_failover_and_can_be_killed(cluster):
    primary, *replicas = roles(cluster)
    with ExitStack() as stack:
        set_option(stack, replicas, "cluster-busy-timeout", 2000)
        stack.enter_context(primary.client()).send("EVAL", "while true do end", 0)
        wait_for(lambda: has_taken_over(replicas), 60)
        assert primary.ask("GET", "a").text.startswith("BUSY")
        assert primary.ask("SCRIPT", "KILL") == "OK"
        wait_for(lambda: first(primary.client, "ROLE")[0] == b"slave", 60)


def test_a_read_that_began_within_the_lease_is_answered_after_a_failover(cluster):
    primary, *replicas = roles(cluster)
    with ExitStack() as stack:
        set_option(stack, replicas, "cluster-busy-timeout", 0)
        client = stack.enter_context(primary.client())
        client.must("SET", "read", "old")
        assert client("EVAL_RO", SPIN, 1, "read", 1.75 * NODE_TIMEOUT, "GET") == b"old"
        wait_for(lambda: has_taken_over(replicas), 60)


def test_a_forged_hint_does_not_keep_a_frozen_primary(cluster):
    primary, *replicas = roles(cluster)
    hint = MAGIC + primary.ask("CLUSTER", "MYID") + bytes(VALUE_SIZE)

    def send_hints():
        for host in replicas:
            with socket.create_connection((host.host, host.port + 10_000)) as sock:
                sock.sendall(hint)
        return has_taken_over(replicas)

    with ExitStack() as stack:
        set_option(stack, replicas, "cluster-busy-timeout", 600_000)
        stack.callback(primary.resume)
        primary.pause()
        wait_for(send_hints, 60)


# ---- too few replicas


def test_a_primary_without_enough_replicas_answers_the_reads_that_are_safe(cluster):
    primary, replica, _ = roles(cluster)
    with ExitStack() as stack:
        set_option(stack, [primary], "min-replicas-to-write", 2)
        assert first(primary.client, "MSET", "{a}safe", 1, "{a}doubtful", 1) == "OK"
        wait_for(lambda: info(primary, "replication")["durability_copies_in_sync"] == "3")
        stack.callback(replica.resume)
        replica.pause()
        with pytest.raises(OSError, match=r"hung up|reset"):
            primary.ask("SET", "{a}doubtful", 2)
        assert primary.ask("GET", "{a}safe") == b"1"
        for words in ("GET", "{a}doubtful"), ("KEYS", "*"), ("SET", "{a}safe", 2):
            assert primary.ask(*words).text.startswith("NOREPLICAS")
        assert info(primary, "replication")["durability_copies_in_sync"] == "3"
        replica.resume()
        assert first(primary.client, "GET", "{a}doubtful") == b"2"


# ---- maxclients


def test_clients_at_maxclients_leave_room_for_replicas_and_the_admin(cluster):
    primary, *replicas = roles(cluster)
    with ExitStack() as stack:
        operator = stack.enter_context(primary.client())
        stack.callback(operator.must, "CONFIG", "SET", "maxclients", 10_000)
        operator.must("CONFIG", "SET", "maxclients", 1)
        silent = [stack.enter_context(Client(primary.host, primary.port)) for _ in range(40)]
        for host in replicas:
            assert host.ask("CLIENT", "KILL", "TYPE", "master") == 1
        assert all(client.hung_up(20) for client in silent)
        cluster.wait_until_healthy()
        assert operator("SET", "after", 1) == "OK"
        assert first(primary.client, "PING") == "PONG"
        refusal = first(primary.client, "GET", "after", wanted=bool)
        assert refusal.text == "ERR max number of clients + cluster connections reached"


# ---- two hosts that are lost for good


@pytest.mark.parametrize("is_noticed", [True, False], ids=["later", "at once"])
def test_the_survivor_takes_over_and_serves_once_the_lost_nodes_are_removed(is_noticed):
    with Production() as cluster:
        cluster.wait_until_healthy()
        *lost, survivor = roles(cluster)
        assert answer(cluster, "SET", "kept", 1) == "OK"
        wait_for(lambda: survivor.ask("DBSIZE") == 1)
        for host in lost:
            host.kill()
        if is_noticed:
            wait_for(lambda: survivor.ask("CLUSTER", "NODES").count(b"fail?") == 2, 30)
            assert survivor.ask("CLUSTER", "FAILOVER", "TAKEOVER") == "OK"
        else:
            cluster.admin("failover", survivor.place, "--takeover", "--yes")
            cluster.admin("voters", survivor.place, "--auto", "--force", "--yes")
        for host in lost:
            cluster.admin("remove-node", survivor.place, host.place, "--yes")
        assert answer(cluster, "GET", "kept") == b"1"


# ---- clones


@pytest.mark.parametrize("role", [0, 1], ids=["primary", "replica"])
def test_a_clone_is_ignored_and_both_sides_say_so(cluster, role):
    before = roles(cluster)
    clone = cluster.add_host()
    cluster.hosts.remove(clone)
    shutil.copy(before[role].folder / "nodes.conf", clone.folder)
    with clone:
        wait_for(lambda: "another one with the same node ID" in clone.log, 60)
        wait_for(lambda: "Two processes have the node ID" in before[2].log, 60)
        assert answer(cluster, "SET", "beside", "a clone") == "OK"
        assert roles(cluster) == before
        assert info(before[0], "replication")["connected_slaves"] == "2"
        assert f"{clone.host}:".encode() not in before[2].ask("CLUSTER", "NODES")


# ---- connections that die silently


@pytest.fixture
def network():
    if reason := why_not():
        pytest.skip(reason)
    with Network() as network, network.inside("left"):
        yield network


def test_the_bus_replication_and_relays_replace_forgotten_connections(network):
    with Production() as cluster, ExitStack() as stack:
        cluster.wait_until_healthy()
        replica = roles(cluster)[1]
        asking, idle = (stack.enter_context(replica.connect(replica.endpoint, cluster.password)) for _ in range(2))
        network.forget_connections("left", [host.port + bus for host in cluster.hosts for bus in (0, 10_000)])
        asking.send("PING")
        assert answer(cluster, "SET", "after", 1) == "OK"
        assert asking.hung_up(30)
        assert idle.hung_up(30)
        cluster.wait_until_healthy()


def test_the_proxy_replaces_a_forgotten_connection(network):
    options = {"cluster_enabled": "yes", "cluster_proxy": "yes", "cluster_node_timeout": NODE_TIMEOUT * 1000}
    with ExitStack() as stack:
        near, *far = nodes = [stack.enter_context(Node(**options)) for _ in range(3)]
        assert run_admin("create-cluster", "--yes", *(f"{node.host}:{node.port}" for node in nodes)).returncode == 0
        client = stack.enter_context(near.client())
        wait_for(lambda: not any(isinstance(client("SET", key, key), Refusal) for key in "abc"))
        network.forget_connections("left", [node.port for node in far])
        assert [client("GET", key) for key in "abc"] == [b"a", b"b", b"c"]
