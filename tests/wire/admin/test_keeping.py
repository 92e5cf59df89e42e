"""shardkv-admin up with real nodes: it creates a cluster, replaces lost nodes and rebalances load."""

import json
import os
import re
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any

import pytest
import trio
from redis.cluster import RedisCluster
from shardkv_cli.access import Access
from shardkv_cli.address import Address
from shardkv_cli.commands.members import all_nodes_see
from shardkv_cli.keeping.execution import admit
from shardkv_cli.launcher.processes import read_record
from shardkv_cli.survey.asking import survey
from shardkv_testing.cluster import Cluster, ClusterServer
from shardkv_testing.keys import slot_of

from tests.support.ports import free_port, free_run_of_ports
from tests.support.processes import Node, wait_for
from tests.wire.admin.keeper_output import COMMAND, ENVIRONMENT, Told

pytestmark = pytest.mark.wire

ADMIN = [sys.executable, "-m", "shardkv_cli.admin"]

Up = Callable[..., "Told"]


@pytest.fixture
def up() -> Iterator[Up]:
    """Runs ``up``, and ends what a test has left."""
    running: list[Told] = []

    def start(*words: object) -> Told:
        running.append(Told(*words))
        return running[-1]

    yield start
    for told in running:
        if told.process.poll() is None:
            told.end()


def foreseen(*words: object) -> dict[str, Any]:
    """The document of a dry run."""
    done = subprocess.run(
        [*COMMAND, *map(str, words), "--dry-run", "--json"], capture_output=True, env=ENVIRONMENT, text=True, check=True
    )
    document: dict[str, Any] = json.loads(done.stdout)
    return document


@pytest.mark.extended
def test_a_spare_takes_the_place_of_a_node_that_is_gone_and_no_key_is_lost(up: Up, tmp_path: Path) -> None:
    base = free_run_of_ports(7)
    told = up("--spares", 1, "--keep", "--port", base, "--dir", tmp_path, "--gone-after", 1, "--pause", 0.3)
    told.wait(told.is_well)
    record = read_record(tmp_path)
    assert record is not None
    assert record.ports == list(range(base, base + 7))
    with RedisCluster(host="127.0.0.1", port=base + 1) as client:
        client.mset_nonatomic({f"key:{number}": str(number) for number in range(1000)})
        client.wait(1, 10_000, target_nodes=RedisCluster.PRIMARIES)

    lost = tmp_path / str(base) / "node.conf"
    good = lost.read_text()
    lost.write_text("it does not start again")
    dict(record.nodes)[base].send(signal.SIGKILL)
    told.wait(lambda: told.done("forget") and told.is_well())
    assert len(told.done("attach")) == 1
    assert f"127.0.0.1:{base + 6} becomes a replica" in told.done("attach")[0]["text"]
    with RedisCluster(host="127.0.0.1", port=base + 1) as client:
        assert client.mget_nonatomic([f"key:{number}" for number in range(1000)]) == [
            str(number).encode() for number in range(1000)
        ]
    assert foreseen("--seed", f"127.0.0.1:{base + 1}", "--keep")["steps"] == []

    lost.write_text(good)
    told.wait(lambda: told.done("join") and told.is_well())  # as the next spare
    assert told.end(signal.SIGINT) == 0
    assert not record.living


def test_a_forgotten_primary_is_admitted_before_it_has_heard_from_its_peers() -> None:
    with Cluster(3, 1) as cluster:
        old = cluster.primary_of("key")
        cluster.kill_primary_of("key")
        cluster.wait_until_ok()
        peers = [node for node in cluster.nodes if node is not old]
        for peer in peers:
            with peer.client() as client:
                client.execute_command("CLUSTER", "FORGET", old.id)
        seen = trio.run(survey, Address("127.0.0.1", peers[0].port), Access())
        for peer in peers:
            peer.pause()
        old.restart()
        assert old.line().slots, "it has not heard of the failover"

        def views_read() -> int:
            with old.client() as client:
                return int(client.info("commandstats")["cmdstat_cluster|nodes"]["calls"])

        async def main() -> None:
            before = views_read()
            async with trio.open_nursery() as nursery:
                nursery.start_soon(admit, Address("127.0.0.1", old.port), seen, Access())
                await trio.to_thread.run_sync(wait_for, lambda: views_read() >= before + 2)
                for peer in peers:
                    peer.resume()

        trio.run(main)
        known = {peer.id for peer in peers}
        for peer in peers:
            [spare] = [line for line in peer.table() if line.id not in known]
            assert spare.id != old.id
            assert not spare.slots


def held_by(node: ClusterServer) -> int:
    """How many slots a node has."""
    return sum(last + 1 - first for first, last in node.line().slots)


@pytest.mark.extended
def test_a_hot_shard_gives_slots_away_and_of_two_keepers_one_acts(up: Up) -> None:
    with Cluster(3, 1, cluster_slot_stats_enabled="yes", cluster_node_timeout=10_000) as cluster:
        hot, seed = cluster.nodes[0], f"127.0.0.1:{cluster.nodes[1].port}"
        keys = [key for number in range(200) if slot_of(key := f"key:{number}") < 5461][:40]
        over = threading.Event()

        def heat() -> None:
            with cluster.client() as client:
                client.mset_nonatomic(dict.fromkeys(keys, "x" * 20_000))
                while not over.is_set():
                    for key in keys:  # far more work for the node than for this thread, so that its load counts
                        client.eval("for _ = 1, 500000 do end", 1, key)

        heater = threading.Thread(target=heat)
        heater.start()
        try:
            wait_for(
                lambda: any(step["step"] == "move-slots" for step in foreseen("--seed", seed, "--keep")["steps"]), 60
            )
            assert hot.line().slots == ((0, 5460),), "a dry run changes nothing"
            first = up("--seed", seed, "--keep", "--pause", 0.3)
            first.wait(lambda: first.events)
            second = up("--seed", seed, "--keep", "--pause", 0.3)
            first.wait(lambda: first.done("move-slots") and first.is_well())
            wait_for(lambda: foreseen("--seed", seed, "--keep")["steps"] == [], 60)
        finally:
            over.set()
            heater.join()
        assert all("carries more load" in step["why"] for step in first.done("move-slots"))
        given = {slot_of(key) for key in keys if not hot.line().has(slot_of(key))}
        assert given
        assert second.done("move-slots") == []
        assert first.end() == second.end() == 0
        for step in reversed(first.done("move-slots")):
            wanted = held_by(hot) + int(step["text"].split()[0])
            assert subprocess.run(shlex.split(step["back"]), check=True, capture_output=True).stdout == b"OK\n"
            wait_for(partial(lambda count: held_by(hot) == count, wanted), 60)
        assert hot.line().slots == ((0, 5460),)
        with cluster.client() as client:
            assert client.exists(*keys) == len(keys)


def refused(*words: object) -> str:
    """The one line with which it ends, having changed nothing."""
    done = subprocess.run(
        [*COMMAND, *map(str, words)], capture_output=True, env=ENVIRONMENT, text=True, timeout=60, check=False
    )
    assert done.returncode == 1
    assert done.stderr.count("\n") == 1, done.stderr
    return done.stderr


def test_up_reports_a_taken_port_or_a_bad_seed_in_one_line(tmp_path: Path) -> None:
    folder = tmp_path / "new"
    base = free_run_of_ports(6)
    with socket.create_server(("127.0.0.1", base + 2)):
        by_us = rf"Error: port {base + 2} is already in use by .* \(pid {os.getpid()}\); choose other ports with --port"
        assert re.match(by_us, refused("--port", base, "--dir", folder))
        assert re.match(by_us, refused("--port", base, "--dir", folder, "--detach"))
    nobody = free_port()
    seed = ("--keep", "--dir", folder, "--seed")
    assert refused(*seed, f"127.0.0.1:{nobody}") == f"Error: 127.0.0.1:{nobody} cannot be reached: connection refused\n"
    for enabled, why in (("no", "it does not run in cluster mode"), ("yes", "it has no peers and no slots")):
        with Node(cluster_enabled=enabled) as node:
            place = f"127.0.0.1:{node.port}"
            assert refused(*seed, place) == f"Error: {place} is not a cluster member: {why}\n"
    assert not folder.exists()


@pytest.mark.extended
def test_two_hosts_make_a_cluster_and_one_alone_does_not(up: Up, tmp_path: Path) -> None:
    base = free_run_of_ports(3)
    first = ("--hosts", 2, "--port", base, "--dir", tmp_path / "one", "--host", "127.0.0.1")
    assert refused(*first, "--wait", 1).startswith(
        "Error: too few hosts: after 1 s there are 3 of 6 nodes on 1 of 2 hosts"
    )
    one = up(*first)
    one.wait(lambda: sum(event.get("state") == "ready" for event in one.events) == 3)
    (tmp_path / "two").mkdir()
    shutil.copy(tmp_path / "one" / "cluster-secret", tmp_path / "two")
    seed = f"127.0.0.1:{base}"
    two = up("--seed", seed, "--spares", 3, "--port", base, "--dir", tmp_path / "two", "--host", "127.0.0.2")
    one.wait(one.is_well)
    two.wait(two.is_well)
    nodes = json.loads(subprocess.check_output([*ADMIN, "status", seed, "--json"]))["nodes"]
    hosts = {node["id"]: node["address"].split(":")[0] for node in nodes}
    assert sorted(hosts.values()) == ["127.0.0.1"] * 3 + ["127.0.0.2"] * 3
    pairs = [(hosts[node["id"]], hosts[node["primary"]]) for node in nodes if node["primary"]]
    assert len(pairs) == 3
    assert all(replica != primary for replica, primary in pairs)
    found = trio.run(survey, Address("127.0.0.1", base), Access())
    for node in found.nodes:  # the second host waits for this, while the first already makes replicas of its nodes
        assert trio.run(all_nodes_see, found, Access(), node.line.id)
    assert two.end() == one.end() == 0
