"""A start loads the latest data, and a node overwrites no file that it has neither loaded nor written."""

import os
import shutil
import time

import pytest
from shardkv_node.disk import snapshot_lock
from shardkv_testing import ServerFault

from shardkv.config import Config
from shardkv.persist.snapshots import MISCONF
from tests.released.released import LAST
from tests.support.any_cluster import ask
from tests.support.oracle import Redis88
from tests.support.ports import free_port
from tests.support.processes import Node, wait_for
from tests.support.replication import fill, link_is_up, link_to, replication
from tests.support.wire_replies import Refusal
from tests.wire.disk.runs import kept, keys, run, running

pytestmark = pytest.mark.wire

AOF = {"appendonly": "yes"}


def refusal(folder, **options):
    with pytest.raises(ServerFault) as fault:
        run(folder, **options)
    return str(fault.value).splitlines()[-1]


def switch_on(client):
    client.must("CONFIG", "SET", "appendonly", "yes")
    wait_for(lambda: replication(client, "persistence")["aof_rewrite_in_progress"] == "0")


# ---- which file is loaded


def test_switching_the_aof_on_and_off_between_starts_keeps_all_keys(tmp_path):
    turns = (("a", "no"), ("b", "yes"), ("c", "yes"), ("d", "no"), ("e", "yes"))
    assert [run(tmp_path, key, appendonly=choice) for key, choice in turns] == ["", "a", "ab", "abc", "abcd"]


def test_a_nodes_own_saves_and_rewrites_keep_nothing(tmp_path):
    for killed in (True, False, True):
        with running(tmp_path, killed=killed, **AOF) as client:
            for command in ("SAVE", "FLUSHALL", "BGREWRITEAOF"):
                client.must("INCR", "a")
                client.must(command)
    assert kept(tmp_path) == []


def test_an_aof_with_later_writes_is_loaded_and_stays_on(tmp_path):
    run(tmp_path, "a")
    with running(tmp_path, killed=True) as client:
        switch_on(client)
        client.must("SET", "b", 1)
    os.utime(tmp_path / "dump.rdb")
    text = refusal(tmp_path, appendonly="no")
    assert "start with appendonly yes" in text
    assert f"move the files {tmp_path}/appendonlydir/appendonly.aof* elsewhere" in text
    assert run(tmp_path, appendonly="no", save="") == "a"
    assert [run(tmp_path, key, killed=True) for key in "cd"] == ["ab", "abc"]


def test_an_aof_that_was_switched_off_is_loaded_if_no_snapshot_has_followed(tmp_path):
    with running(tmp_path, killed=True, **AOF) as client:
        client.must("SET", "a", 1)
        client.must("CONFIG", "SET", "appendonly", "no")
    with running(tmp_path, appendonly="no") as client:
        assert (keys(client), client("CONFIG", "GET", "appendonly")[1]) == ("a", b"no")


def test_an_aof_that_is_empty_after_flushall_stays_empty(tmp_path):
    run(tmp_path, "a")
    with running(tmp_path, killed=True, save="", **AOF) as client:
        client.must("FLUSHALL")
    assert run(tmp_path, save="", **AOF) == run(tmp_path) == ""


@pytest.mark.parametrize("moved", ["dump.rdb", "appendonlydir"])
def test_a_backup_beside_an_aof_that_is_on_is_ambiguous_and_both_ways_work(tmp_path, moved):
    run(tmp_path, "a", **AOF)
    shutil.copy2(tmp_path / "dump.rdb", tmp_path / "backup")
    run(tmp_path, "b", **AOF)
    shutil.copy2(tmp_path / "backup", tmp_path / "dump.rdb")
    assert "was put in place after the last write" in refusal(tmp_path, **AOF)
    (tmp_path / moved).rename(tmp_path / "elsewhere")
    assert run(tmp_path, **AOF) == ("ab" if moved == "dump.rdb" else "a")


@pytest.mark.extended
@pytest.mark.parametrize("kind", [Redis88, LAST])
def test_the_aof_goes_on_after_another_server_has_used_it_and_saved(tmp_path, kind):
    options = {"dir": str(tmp_path), "enable_debug_command": "yes"} | AOF
    run(tmp_path, "a", **AOF)
    with kind(**options) as other, other.client() as client:
        fill(client, 1, 20)
        client.must("SET", "expiring", 1, "EX", 1000)
        client.must("XADD", "stream", "*", "a", 1)
        client.must("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('one', function() return 1 end)")
        digest = client.must("DEBUG", "DIGEST")
    with Node(**options) as node, node.client() as client:
        assert client.must("DEBUG", "DIGEST") == digest
    assert kept(tmp_path) == []


@pytest.mark.parametrize("changed", ["a", "b"])
def test_a_start_warns_of_a_later_snapshot_beside_an_aof_without_a_record(tmp_path, changed):
    run(tmp_path, "a", **AOF)
    with running(tmp_path, appendonly="no") as client:
        client.must("INCR", changed)
    (tmp_path / "appendonlydir/appendonly.aof.snapshots").unlink()
    with Node(dir=str(tmp_path), **AOF) as node:
        wait_for(lambda: "dump.rdb is not loaded, although it is later than the AOF" in node.log_path.read_text())
        node.kill()
    (tmp_path / "appendonlydir").rename(tmp_path / "elsewhere")
    with running(tmp_path, **AOF) as client:
        assert client.must("GET", changed) == (b"2" if changed == "a" else b"1")


def test_a_backup_is_loaded_and_the_aof_is_kept(tmp_path):
    run(tmp_path, "a")
    shutil.copy2(tmp_path / "dump.rdb", tmp_path / "backup")
    run(tmp_path, "b", **AOF)
    shutil.copy2(tmp_path / "backup", tmp_path / "dump.rdb")
    assert (run(tmp_path, killed=True), run(tmp_path, killed=True)) == ("a", "a")
    assert kept(tmp_path) == ["ab"]


def test_the_snapshot_of_a_rollback_is_loaded_from_a_folder_that_was_copied_without_its_times(tmp_path):
    run(tmp_path, "a")
    with Node(dir=str(tmp_path), save="1 1000", appendonly="no", appenddirname="unused") as other:
        ask(other, "SET", "b", 1)
    for path in (tmp_path / "appendonlydir").iterdir():
        os.utime(path, (time.time() + 60,) * 2)
    assert run(tmp_path) == "ab"


def test_a_clean_restart_keeps_what_only_the_snapshot_has_and_leaves_no_copy(tmp_path):
    with running(tmp_path, enable_debug_command="yes") as client:
        client.must("DEBUG", "POPULATE", 1, "a")
    assert [run(tmp_path, "b", killed=True), run(tmp_path)] == ["a:0", "a:0b"]
    assert kept(tmp_path) == []


def test_a_clean_restart_of_a_standalone_node_needs_no_full_sync():
    """A PING to the replica becomes due during the primary's last save."""
    with (
        Node(save="3600 1", repl_ping_replica_period=1, repl_diskless_sync_delay=0) as primary,
        Node(save="3600 1", replicaof=f"127.0.0.1 {primary.port}") as replica,
    ):
        with replica.client() as client:
            wait_for(lambda: link_is_up(client))
        for number, node in enumerate((replica, primary)):
            with primary.client() as client:
                client.must("SET", "a", number)
                wait_for(lambda: client.must("WAIT", 1, 100))
                client.must("CONFIG", "SET", "rdb-key-save-delay", 1_200_000 * number)
            node.terminate()
            node.start()
            with primary.client() as client:
                wait_for(lambda: replication(client, "stats")["sync_partial_ok"] == "1")


def test_a_damaged_snapshot_beside_an_aof_with_its_data_names_that_way_on(tmp_path):
    run(tmp_path, "a")
    os.truncate(tmp_path / "dump.rdb", 20)
    assert "instead, move the snapshot elsewhere" in refusal(tmp_path)
    (tmp_path / "dump.rdb").rename(tmp_path / "elsewhere")
    assert run(tmp_path) == "a"


def test_a_start_says_how_to_go_back_to_the_snapshot_that_it_passes_over(tmp_path):
    run(tmp_path, "a")
    run(tmp_path, "b", killed=True)
    with Node(dir=str(tmp_path)) as node:
        assert f"move the files {tmp_path}/appendonlydir/appendonly.aof* elsewhere" in node.log
        node.kill()
    (tmp_path / "appendonlydir").rename(tmp_path / "elsewhere")
    assert run(tmp_path) == "a"


def test_a_replica_that_starts_first_leaves_the_files_to_its_primary(tmp_path):
    with Node(dir=str(tmp_path)) as primary:
        ask(primary, "SET", "a", 1)
        primary.terminate()
        with Node(dir=str(tmp_path), replicaof=f"127.0.0.1 {primary.port}") as replica, replica.client() as client:
            primary.start()
            wait_for(lambda: link_is_up(client))
            assert keys(client) == "a"


# ---- which files are kept


def test_a_snapshot_that_is_put_in_place_while_the_node_runs_is_kept(tmp_path):
    run(tmp_path, "a")
    shutil.copy2(tmp_path / "dump.rdb", tmp_path / "backup")
    with running(tmp_path) as client:
        client.must("FLUSHALL")
        (tmp_path / "backup").rename(tmp_path / "dump.rdb")
    assert kept(tmp_path) == ["a"]


@pytest.mark.parametrize("command", [("BGREWRITEAOF",), ("CONFIG", "SET", "appendonly", "yes")])
def test_an_aof_that_was_not_loaded_is_kept(tmp_path, command):
    run(tmp_path, "a", save="", **AOF)
    with running(tmp_path, save="", appendonly="no") as client:
        client.must("SET", "b", 1)
        client.must(*command)
        wait_for(lambda: replication(client, "persistence")["aof_rewrite_in_progress"] == "0")
    assert (run(tmp_path, **AOF), kept(tmp_path)) == ("b", ["a"])


def test_the_files_of_an_aof_without_a_manifest_are_kept(tmp_path):
    run(tmp_path, "a", save="", **AOF)
    manifest = (tmp_path / "appendonlydir/appendonly.aof.manifest").rename(tmp_path / "lost")
    assert [run(tmp_path, key, save="", **AOF) for key in "bc"] == ["", "b"]
    manifest.rename(next(tmp_path.glob("replaced-data/*")) / "appendonly.aof.manifest")
    assert kept(tmp_path) == ["a"]


def test_an_aof_without_a_manifest_is_not_continued_if_nothing_is_kept(tmp_path):
    options = AOF | {"cluster_replaced_data_ttl": 0}
    with running(tmp_path, **options) as client:
        client.must("INCR", "a")
    (tmp_path / "appendonlydir/appendonly.aof.manifest").unlink()
    for _ in range(2):
        with running(tmp_path, killed=True, **options) as client:
            assert client("GET", "a") == b"1"


def test_an_aof_without_a_manifest_is_left_alone_if_it_cannot_be_kept(tmp_path):
    run(tmp_path, "a", save="", **AOF)
    manifest = (tmp_path / "appendonlydir/appendonly.aof.manifest").rename(tmp_path / "lost")
    (tmp_path / "replaced-data").touch()
    assert "files that no manifest lists cannot be kept" in refusal(tmp_path, save="", **AOF)
    manifest.rename(tmp_path / "appendonlydir/appendonly.aof.manifest")
    assert run(tmp_path, save="", **AOF) == "a"


@pytest.mark.parametrize("options", [{}, AOF])
def test_preload_file_replaces_the_data_once(tmp_path, options):
    run(tmp_path, "a", appendonly="no")
    backup = (tmp_path / "dump.rdb").rename(tmp_path / "backup")
    run(tmp_path, "x", appendonly="no")
    assert [run(tmp_path, key, preload_file=f"rdb:{backup}", **options) for key in "bc"] == ["a", "ab"]
    assert kept(tmp_path) == ["x"]
    assert (run(tmp_path, **options), run(tmp_path, preload_file=f"rdb:{backup}", **options)) == ("abc", "a")


def test_a_node_preloads_its_own_snapshot_once_although_its_saves_change_that(tmp_path):
    options = AOF | {"preload_file": "rdb:dump.rdb"}
    run(tmp_path, "a")
    with running(tmp_path, killed=True, **options) as client:
        client.pipeline([("SET", "b", 1), ("SAVE",), ("SET", "c", 1)])
    assert run(tmp_path, **options) == "abc"


def test_a_cache_in_the_same_folder_does_not_make_a_node_preload_again(tmp_path):
    run(tmp_path, "a")
    options = {"preload_file": f"rdb:{(tmp_path / 'dump.rdb').rename(tmp_path / 'backup')}"}
    with running(tmp_path, **options) as client:
        client.pipeline([("SET", "b", 1), ("SAVE",)])
        run(tmp_path, save="")
    assert run(tmp_path, **options) == "ab"


def test_a_node_that_keeps_nothing_preloads_at_each_start(tmp_path):
    run(tmp_path, "a")
    assert [run(tmp_path, key, preload_file="rdb:dump.rdb", save="") for key in "bc"] == ["a", "a"]


@pytest.mark.parametrize(("options", "copies"), [({}, ["a"]), (AOF, ["a"]), ({"save": ""}, [])])
def test_a_replica_keeps_what_its_restarted_primary_lacks(start_node, tmp_path, options, copies):
    primary = start_node(repl_diskless_sync_delay=0)
    with running(tmp_path, **options) as client:
        link_to(primary, client)
        wait_for(lambda: replication(client, "persistence")["aof_rewrite_scheduled"] == "0")
        with primary.client() as writer:
            writer.must("SET", "a", 1)
        wait_for(lambda: keys(client) == "a" and replication(client, "persistence")["aof_rewrite_in_progress"] == "0")
        primary.kill()
        primary.start()
        wait_for(lambda: link_is_up(client) and client("DBSIZE") == 0, 30)
    assert kept(tmp_path) == copies


def test_a_replica_keeps_nothing_before_a_full_sync_from_the_same_history(start_node, tmp_path):
    primary = start_node(repl_diskless_sync_delay=0, repl_backlog_size=1)
    with primary.client() as writer, running(tmp_path) as client:
        writer.must("SET", "a", 1)
        link_to(primary, client)
        writer.pipeline([("MULTI",), ("CLIENT", "KILL", "TYPE", "replica"), ("SET", "b", bytes(1 << 20)), ("EXEC",)])
        wait_for(lambda: link_is_up(client) and client("DBSIZE") == 2, 30)
        assert replication(writer, "stats")["sync_full"] == "2"
    assert kept(tmp_path) == []


# ---- nodes in one folder


@pytest.mark.parametrize("has_aofs", [False, True])
def test_two_nodes_in_one_folder_find_their_own_keys_in_any_order(tmp_path, has_aofs):
    a, b = ({"port": free_port(), "killed": has_aofs} for _ in range(2))
    with running(tmp_path, **a) as first, running(tmp_path, **b) as second:
        for client, key in ((first, "a"), (second, "b")):
            if has_aofs:
                switch_on(client)
            client.must("SET", key, 1)
        assert second("CONFIG", "GET", "dbfilename")[1] == b"dump.port-%d.rdb" % b["port"]
    with running(tmp_path, **b) as second, running(tmp_path, **a) as first:
        assert (keys(first), keys(second)) == ("a", "b")


def test_a_node_that_was_told_to_log_keeps_its_aof_when_another_has_taken_the_snapshots_name(tmp_path):
    logging = AOF | {"port": free_port(), "killed": True}
    run(tmp_path, "a", **logging)
    with running(tmp_path, appendonly="no", save="3600 1", killed=True, appenddirname="other"):
        assert run(tmp_path, **logging) == "a"


def test_a_node_without_save_points_leaves_the_files_of_a_running_one_alone(tmp_path):
    with running(tmp_path, killed=True, **AOF) as first:
        first.must("SET", "a", 1)
        with running(tmp_path, save="") as second:
            assert keys(second) == ""
            second.must("SAVE")
    assert (run(tmp_path), kept(tmp_path)) == ("a", [])


def test_a_node_with_the_same_port_is_waited_for_and_then_refused(tmp_path):
    config = Config()
    config.assign(Config.dir, str(tmp_path))
    first, second = (snapshot_lock.SnapshotLock(config, print) for _ in range(2))
    first.claim()
    with pytest.raises(OSError, match="another node with the same port"):
        second.claim(0.05)
    first.release()
    second.claim()
    second.release()
    assert config.dbfilename == "dump.rdb"


# ---- a folder that cannot be written


def test_a_node_that_cannot_start_its_aof_acknowledges_no_write(tmp_path):
    (tmp_path / "appendonlydir/appendonly.aof.1.incr.aof").mkdir(parents=True)
    (tmp_path / "appendonlydir/appendonly.aof.manifest").write_text("file base.aof seq 1 type b\n")
    (tmp_path / "appendonlydir/base.aof").touch()
    for _ in range(5):  # It is a race between the first request and the exit.
        assert "cannot be opened" in refusal(tmp_path, add="a", **AOF)


def test_a_node_that_cannot_save_refuses_writes_until_it_can(start_node, tmp_path):
    with start_node(enable_protected_configs="yes").client() as client:
        client.must("SET", "a", 1)
        client.must("CONFIG", "SET", "dir", "/proc")  # Not even root can create a file there.
        client.must("SET", "b", 1)
        client.must("CONFIG", "SET", "save", "3600 1")
        assert (client("SET", "c", 1), client("PING"), keys(client)) == (Refusal(MISCONF), "PONG", "ab")
        assert replication(client, "persistence")["rdb_last_bgsave_status"] == "err"
        client.must("CONFIG", "SET", "dir", str(tmp_path))
        client.must("SET", "c", 1)


class Unprivileged(Node):
    """A node that the modes of files apply to, even if root runs the tests."""

    program = ("setpriv", "--bounding-set=-dac_override") * (os.geteuid() == 0) + tuple(Node.program)


@pytest.mark.skipif(not shutil.which(Unprivileged.program[0]), reason="root needs setpriv for this")
@pytest.mark.parametrize(("options", "reply"), [({}, Refusal(MISCONF)), ({"save": ""}, "OK")])
def test_a_node_serves_the_later_writes_of_an_aof_in_a_read_only_folder(tmp_path, options, reply):
    run(tmp_path, "a")
    run(tmp_path, "b", killed=True, **AOF)
    paths = [tmp_path, *tmp_path.rglob("*")]
    for path in paths:
        path.chmod(0o555)
    with Unprivileged(dir=str(tmp_path), **options) as node, node.client() as client:
        assert (keys(client), client("SET", "c", 1)) == ("ab", reply)
        node.kill()
    for path in paths:
        path.chmod(0o755)
    assert run(tmp_path) == "ab"


@pytest.mark.extended
def test_writes_resume_by_themselves_after_a_failed_save(tmp_path):
    with running(tmp_path) as client:
        (tmp_path / "dump.rdb").mkdir()
        assert isinstance(client("SAVE"), Refusal)
        assert client("SET", "a", 1) == Refusal(MISCONF)
        (tmp_path / "dump.rdb").rmdir()
        wait_for(lambda: client("SET", "a", 1) == "OK", 30)


def test_a_replica_that_cannot_save_goes_on_following(start_node, tmp_path):
    primary = start_node(repl_diskless_sync_delay=0)
    with primary.client() as writer, running(tmp_path, killed=True, repl_diskless_load="swapdb") as client:
        link_to(primary, client)
        (tmp_path / "dump.rdb").mkdir()
        assert isinstance(client("SAVE"), Refusal)
        writer.must("SET", "a", 1)
        wait_for(lambda: keys(client) == "a")
