"""Modules on real nodes: files, replicas, the AOF, and a cluster."""

import subprocess
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import shardkv
from shardkv.keyspace.slots import key_slot
from tests.repository.sources import ROOT
from tests.support.processes import Node, wait_for
from tests.support.wire import Client

pytestmark = pytest.mark.wire

SAMPLE = str(ROOT / "tests/modules/sample.py")
LIMITER = str(ROOT / "examples/modules/rate_limiter.py")


def contents(node: Node) -> object:
    with node.client() as client:
        return client("SAMPLE.NAMES"), client("SAMPLE.ITEMS", "a1", "a2", "b")


@pytest.mark.parametrize(("preamble", "diskless"), [("yes", "disabled"), ("no", "swapdb")])
def test_values_and_services_reach_replicas_and_survive_a_kill(
    start_node: Callable[..., Node], preamble: str, diskless: str
) -> None:
    primary = start_node(loadmodule=SAMPLE, appendonly="yes", aof_use_rdb_preamble=preamble, repl_diskless_sync_delay=0)
    replica = start_node(loadmodule=SAMPLE, repl_diskless_load=diskless)
    with primary.client() as client, replica.client() as follower:
        client.pipeline([["SAMPLE.PUSH", "a1", "x"], ["SAMPLE.INDEX", "a"], ["BGREWRITEAOF"]])
        wait_for(lambda: "aof_rewrite_in_progress:0" in str(client("INFO", "persistence")))
        follower.must("REPLICAOF", "127.0.0.1", primary.port)
        wait_for(lambda: "master_link_status:up" in str(follower("INFO", "replication")))
        assert "failed with KeyError" in str(client("SAMPLE.PUSH", "a2", "CRASH", "y"))
        client.must("SAMPLE.PUSH", "b", "z")
        client.must("SAMPLE.SLOWSET", "a3", 3)
        assert client("WAITAOF", 1, 0, 0) == [1, 0]
    assert 'raise KeyError("halfway")' in primary.log
    expected = ([b"a1", b"a2", b"a3"], [b"x", b"y", b"z"])
    wait_for(lambda: contents(replica) == expected)
    primary.kill()
    primary.start()
    wait_for(lambda: contents(primary) == expected)


def test_a_loaded_module_is_kept_by_config_rewrite_and_needed_by_its_snapshot(tmp_path: Path) -> None:
    file = tmp_path / "node.conf"
    file.write_text("enable-module-command yes\n")

    class WithFile(Node):
        program = (*Node.program, str(file))

    with WithFile(dir=str(tmp_path), appendonly="yes") as node:
        with node.client() as client:
            client.must("MODULE", "LOAD", SAMPLE, "sample-step", 3)
            client.pipeline([["SAMPLE.PUSH", "a", "x"], ["SAVE"], ["CONFIG", "REWRITE"]])
        with node.restart().client() as client:
            wait_for(lambda: client("SAMPLE.ITEMS", "a") == [b"x"])
            assert client("SAMPLE.STEP") == 3
        node.terminate()
        words = [*Node.program, "--dir", str(tmp_path), "--bind", "127.0.0.1", "--port", str(node.port)]
        from_aof, from_snapshot = (
            subprocess.run([*words, *more], capture_output=True, text=True, timeout=60, check=False)
            for more in (("--appendonly", "yes"), ("--appendonly", "no"))
        )
    assert from_aof.returncode == from_snapshot.returncode == 1
    assert "load its module with --loadmodule" in from_aof.stdout
    assert "'samp-pile', which is not loaded (see --loadmodule)" in from_snapshot.stdout


def test_a_slow_command_is_named_by_the_slow_log_and_the_watchdog(start_node: Callable[..., Node]) -> None:
    node = start_node(loadmodule=SAMPLE, watchdog_period=200)
    with node.client() as client:
        client.must("SAMPLE.STALL", 0.6)
        assert "SAMPLE.STALL" in str(client("SLOWLOG", "GET"))
    wait_for(lambda: "<command sample.stall>" in node.log)


def test_a_spread_command_stays_complete_through_reshards_and_a_failover() -> None:
    keys = sorted(b"a%d" % number for number in range(30))
    with shardkv.Cluster(shards=3, replicas=1, modules=[SAMPLE, LIMITER]) as cluster, cluster.client() as writer:
        first, second = cluster.primary_of("a"), cluster.primary_of("b")
        for key in keys:
            writer.execute_command("SAMPLE.PUSH", key, "x")
        assert [writer.execute_command("LIMIT.TAKE", "b", 1, 3600)[0] for _ in range(2)] == [1, 0]
        with Client("127.0.0.1", first.port) as client, ThreadPoolExecutor(1) as background:
            assert client("SAMPLE.INDEX", "a") == 3
            wait_for(lambda: client("SAMPLE.NAMES") == keys)
            moved = [key for key in keys if cluster.primary_of(key) is not second][:8]
            moves = [background.submit(cluster.reshard, key, second) for key in moved]
            while not moves[-1].done():
                assert client("SAMPLE.NAMES") == keys
            assert [move.exception() for move in moves] == [None] * 8
            successor = cluster.failover("b")
            assert client("SAMPLE.NAMES") == keys
            assert successor.request("LIMIT.TAKE", "b", 1, 3600)[0] == 0
            assert successor.request("SAMPLE.ITEMS", moved[0]) == ["x"]
            assert "cannot run in a transaction" in str(client.pipeline([["MULTI"], ["SAMPLE.NAMES"], ["EXEC"]]))
            client.must("ACL", "SETUSER", "ada", "on", "nopass", "+@sample", "%R~a1*", "%W~a2*")
            client.must("AUTH", "ada", "any")
            assert client("SAMPLE.NAMES") == [key for key in keys if key.startswith(b"a1")]
        assert len(first.request("SAMPLE.NAMES")) == len(keys)


def test_a_node_that_lacks_a_module_is_reported_and_gets_no_slots() -> None:
    with shardkv.Cluster(shards=2, replicas=0, enable_module_command=True) as cluster:
        source, target = cluster.primary_of("a"), cluster.primary_of("b")
        source.request("MODULE", "LOAD", SAMPLE)
        with Client("127.0.0.1", source.port) as client:
            assert "unknown command '_SAMPLE.NAMES'" in str(client("SAMPLE.NAMES"))
        slot = key_slot(b"a")
        source.request("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", target.request("CLUSTER", "MYID"))
        wait_for(lambda: "has not loaded the module(s) sample" in str(source.request("CLUSTER", "GETSLOTMIGRATIONS")))
        admin = str(Path(sys.executable).with_name("shardkv-admin"))
        report = subprocess.check_output([admin, "check", f"127.0.0.1:{source.port}"], text=True)
        assert f"{target.port} lacks modules that other nodes have: sample" in report
