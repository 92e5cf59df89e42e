"""A node that has derived its AOF stays responsive while it writes a base, and keeps its later starts short."""

import pytest

from tests.support.any_cluster import ask
from tests.support.processes import Node, wait_for
from tests.support.replication import replication
from tests.wire.disk.runs import kept, run, running

pytestmark = pytest.mark.wire

#: Any write command takes longer than this node allows.
IMPATIENT = """
from shardkv.persist.aof import replay_time
replay_time.LONGEST_SECONDS, replay_time._BASE_BYTES_A_SECOND = 0, float("inf")
"""
#: The first base does not end until the file ``go`` exists in the node's folder.
ENDLESS_BASE = """
import os
from shardkv_node.disk.aof_rewrite import AofRewriter
write_base = AofRewriter.write_base
def slowly(self, path, *rest):
    for size in write_base(self, path, *rest):
        yield size
        while size > 1 << 20 and not os.path.exists(path.parent.parent / "go"):
            yield size
AofRewriter.write_base = slowly
"""


def rewrites(node):
    with node.client() as client:
        return int(replication(client, "persistence")["aof_rewrites"])


def patched(patch, **options):
    node = Node(**options)
    node.patch = patch
    return node


def test_slow_writes_cause_a_rewrite_although_the_aof_is_small():
    with patched(IMPATIENT, save="3600 1") as node:
        ask(node, "SADD", "a", 1)
        ask(node, "SUNIONSTORE", "b", "a")
        wait_for(lambda: "seconds of write commands" in node.log and rewrites(node))


def test_the_commands_that_a_start_has_replayed_count_too(tmp_path):
    with running(tmp_path, killed=True) as client:
        client.must("SADD", "a", 1)
        client.must("SUNIONSTORE", "b", "a")
    with patched(IMPATIENT, dir=str(tmp_path)) as node:
        wait_for(lambda: rewrites(node))


@pytest.mark.parametrize("is_given", [False, True])
def test_bgsave_interrupts_an_automatic_rewrite_unless_the_user_has_asked_for_the_aof(is_given):
    options = {"appendonly": "yes"} if is_given else {}
    with patched(IMPATIENT, save="3600 1", rdb_key_save_delay=600_000_000, **options) as node, node.client() as client:
        client.must("SADD", "a", 1)
        wait_for(lambda: replication(client, "persistence")["aof_rewrite_in_progress"] == "1")
        client.must("CONFIG", "SET", "rdb-key-save-delay", 0)
        if is_given:
            assert "Another child process is active" in client("BGSAVE").text
        else:
            assert client("BGSAVE") == "Background saving started"
            wait_for(
                lambda: "saving terminated with success" in node.log and "AOF rewrite finished successfully" in node.log
            )
        node.kill()


@pytest.mark.parametrize("option", [{"auto_aof_rewrite_min_size": "64mb"}, {"auto_aof_rewrite_percentage": 0}])
def test_a_user_can_rule_such_rewrites_out(option):
    with patched(IMPATIENT, save="3600 1", **option) as node:
        ask(node, "SADD", "a", 1)
        ask(node, "SUNIONSTORE", "b", "a")
        with node.client() as client:
            wait_for(lambda: int(replication(client, "server")["uptime_in_seconds"]) >= 2)
        assert rewrites(node) == 0


@pytest.mark.parametrize("is_stopped", [False, True])
def test_a_node_answers_while_it_writes_its_first_aof_from_a_snapshot(tmp_path, is_stopped):
    with running(tmp_path, appendonly="no", enable_debug_command="yes", rdbcompression="no") as client:
        client.must("DEBUG", "POPULATE", 3000, "key", 1000)
    node = patched(ENDLESS_BASE, dir=str(tmp_path), rdbcompression="no")
    node.begin()
    try:
        wait_for(lambda: "Creating AOF base file" in node.log)
        with node.client() as client:
            assert client("SET", "early", 1).code == "LOADING"
            if not is_stopped:
                (tmp_path / "go").touch()
                wait_for(lambda: client("SET", "late", 1) == "OK")
                node.kill()
    finally:
        node.stop()
    with running(tmp_path) as client:
        assert client("DBSIZE") == 3000 + (not is_stopped)
    assert kept(tmp_path) == []


def test_a_clean_restart_needs_no_room_for_a_third_copy_and_may_be_killed(tmp_path):
    with running(tmp_path, rdbcompression="no") as client:
        for key in range(30):
            client.must("SET", key, bytes(100_000))
    former = set(tmp_path.glob("appendonlydir/*.incr.aof"))
    node = patched(ENDLESS_BASE, dir=str(tmp_path), rdbcompression="no")
    node.begin()
    try:
        wait_for(lambda: "Creating AOF base file" in node.log)
        assert [path.exists() for path in former] == [False]
        node.kill()
    finally:
        node.stop()
    with running(tmp_path) as client:
        assert client("DBSIZE") == 30
    assert kept(tmp_path) == []


def test_a_snapshot_behind_a_new_symbolic_link_counts_as_put_in_place(tmp_path):
    run(tmp_path, "a")
    (tmp_path / "dump.rdb").rename(tmp_path / "backup")
    run(tmp_path, "b")
    run(tmp_path, "c", killed=True)
    (tmp_path / "dump.rdb").unlink()
    (tmp_path / "dump.rdb").symlink_to("backup")
    assert run(tmp_path) == "a"
    assert kept(tmp_path) == ["abc"]
