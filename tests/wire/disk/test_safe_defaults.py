"""A node without options keeps each acknowledged write, and ordinary uses of Redis's defaults go on working."""

import shutil

import pytest

from tests.support.processes import Node, wait_for
from tests.support.replication import link_is_up, replication
from tests.support.stalling_node import StallingNode
from tests.support.wire_replies import Refusal
from tests.wire.disk.runs import kept, keys, run, running

pytestmark = pytest.mark.wire


def option(client, name):
    return client.must("CONFIG", "GET", name)[1].decode()


def has_aof(client):
    fields = replication(client, "persistence")
    return [fields[f"aof_{name}"] for name in ("enabled", "rewrite_in_progress", "rewrite_scheduled")] == list("100")


def test_a_killed_node_has_its_writes_and_has_said_so(tmp_path):
    run(tmp_path, "a", killed=True)
    with Node(dir=str(tmp_path)) as node, node.client() as client:
        assert keys(client) == "a"
        assert replication(client, "persistence")["shardkv_persistence"] == option(client, "appendfsync") == "always"
        assert "so a crash or a power cut loses none. appendfsync everysec is faster" in node.log


@pytest.mark.parametrize("options", [{"save": ""}, {"maxmemory": "100mb", "maxmemory_policy": "allkeys-lru"}])
def test_a_cache_logs_no_write_and_says_so(tmp_path, options):
    with Node(dir=str(tmp_path), **options) as node, node.client() as client:
        client.must("SET", "a", 1)
        assert not (tmp_path / "appendonlydir").exists()
        assert "unless a replica takes over. appendonly yes prevents that." in node.log


def test_a_node_that_becomes_a_cache_loads_its_latest_file(tmp_path):
    run(tmp_path, "a")
    run(tmp_path, "b", killed=True)
    assert run(tmp_path, maxmemory="100mb", maxmemory_policy="allkeys-lru") == "ab"


@pytest.mark.parametrize("killed", [False, True])
def test_a_snapshot_that_is_put_in_place_is_restored_and_the_aof_is_kept(tmp_path, killed):
    run(tmp_path, "a")
    backup = shutil.copy2(tmp_path / "dump.rdb", tmp_path / "backup")
    with running(tmp_path, killed=killed) as client:
        client.must("SET", "b", 1)
        client.must("SAVE")
    written = max(path.stat().st_mtime for path in tmp_path.glob("appendonlydir/*"))
    wait_for(lambda: shutil.copy2(backup, tmp_path / "dump.rdb").stat().st_ctime > written)
    assert run(tmp_path, "c", killed=True) == "a"
    assert run(tmp_path) == "ac"
    assert kept(tmp_path) == ["ab"]


def test_the_aof_goes_and_comes_with_the_save_points(tmp_path):
    with running(tmp_path, killed=True) as client:
        client.must("SET", "a", 1)
        client.must("CONFIG", "SET", "save", "")
        assert option(client, "appendonly") == "no"
        assert not (tmp_path / "appendonlydir").exists()
        client.must("CONFIG", "SET", "save", "900 1")
        wait_for(lambda: has_aof(client))
        client.must("SET", "b", 1)
    assert run(tmp_path) == "ab"


def test_an_aof_that_was_asked_for_outlasts_the_save_points(tmp_path):
    with running(tmp_path, killed=True) as client:
        client.must("CONFIG", "SET", "appendonly", "yes")
        client.must("CONFIG", "SET", "save", "")
        client.must("SET", "a", 1)
    assert run(tmp_path) == "a"


def test_nodes_with_their_own_snapshots_in_one_folder_have_their_own_aofs(tmp_path):
    with running(tmp_path, dbfilename="a.rdb", killed=True) as first, running(tmp_path, killed=True) as second:
        first.must("SET", "a", 1)
        second.must("SET", "b", 1)
        assert option(first, "appendfilename") == "appendonly.for-a.rdb.aof"
    assert run(tmp_path, "c", dbfilename="c.rdb", killed=True) == ""
    assert run(tmp_path, dbfilename="a.rdb", appendonly="yes") == "a"
    assert (run(tmp_path), run(tmp_path, dbfilename="c.rdb")) == ("b", "c")


def test_a_node_finds_its_aof_after_its_snapshot_has_got_another_name(tmp_path):
    with running(tmp_path, dbfilename="a.rdb", enable_protected_configs="yes", killed=True) as client:
        client.must("CONFIG", "SET", "dbfilename", "b.rdb")
        client.must("SET", "a", 1)
    assert run(tmp_path, dbfilename="b.rdb") == "a"


def test_a_node_that_cannot_begin_its_aof_serves_reads_and_takes_writes_once_it_can(tmp_path):
    run(tmp_path, "a", appendonly="no")
    (obstacle := tmp_path / "appendonlydir").touch()
    with running(tmp_path, killed=True) as client:
        assert (client("PING"), keys(client)) == ("PONG", "a")
        assert client("SET", "b", 1).text.startswith("MISCONF The AOF cannot be begun: ")
        obstacle.unlink()
        wait_for(lambda: not isinstance(client("SET", "b", 1), Refusal), 30)
    assert run(tmp_path) == "ab"


def test_sigterm_does_not_wait_for_an_aof_that_cannot_be_begun(tmp_path):
    node = Node(dir=str(tmp_path), shutdown_on_sigterm="nosave")
    (tmp_path / "appendonlydir").touch()
    node.patch = "from shardkv_node.disk.aof_rewrite import AofRewriter; AofRewriter.start_if_due = lambda *_: None"
    with node:
        assert node.terminate() == 0


def test_a_promoted_replica_reveals_no_write_before_it_has_synced_it():
    replica = StallingNode()
    del replica.options["appendfsync"]
    with Node(repl_diskless_sync_delay=0) as primary, replica, primary.client() as writer, replica.client() as client:
        client.must("REPLICAOF", primary.host, primary.port)
        wait_for(lambda: link_is_up(client) and has_aof(client))
        assert option(client, "appendfsync") == "everysec"
        with replica.client() as reader, replica.client() as bystander:
            with replica.disk("stalled"):
                writer.must("SET", "a", 1)
                wait_for(lambda: reader("GET", "a") == b"1")
                client.send("REPLICAOF", "NO", "ONE")
                wait_for(lambda: "MASTER MODE enabled" in replica.log)
                reader.send("GET", "a")
                assert [bystander("PING") for _ in range(3)] == ["PONG"] * 3
                assert not reader.pending()
            assert (client.reply(), reader.reply()) == ("OK", b"1")
        assert option(client, "appendfsync") == "always"
        client.must("REPLICAOF", primary.host, primary.port)
        assert option(client, "appendfsync") == "everysec"
