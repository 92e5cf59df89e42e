"""CLUSTER RESET empties a node's files, and the tools bring such a node back."""

import errno
import json
import shutil
from itertools import count

import pytest

from tests.faults.refusing import FailingNode
from tests.support.any_cluster import ask, place
from tests.support.forks import run_admin
from tests.support.processes import wait_for
from tests.support.voters import admin, voters_at
from tests.support.wire import request
from tests.support.wire_replies import Refusal
from tests.wire.admin.curing import assert_healthy, run
from tests.wire.admin.keeper_output import Told

pytestmark = [pytest.mark.wire, pytest.mark.extended]

OPTIONS = {"cluster_node_timeout": 2000, "repl_diskless_sync_delay": 0, "cluster_databases": 2}
LIBRARY = "#!lua name=library\nredis.register_function('one', function() return 1 end)"
#: A node that kills itself before the given number of file operations, counted from the beginning of a reset.
DYING = """
import os, signal
from shardkv_node.cluster.reset import NodeReset
left, perform = [{steps}], NodeReset.perform
def counted(call):
    def step(*words, **more):
        left[0] -= 1
        if left[0] < 0:
            os.kill(os.getpid(), signal.SIGKILL)
        return call(*words, **more)
    return step
def dying(*words):
    os.replace, os.unlink = counted(os.replace), counted(os.unlink)
    return perform(*words)
NodeReset.perform = dying
"""


def keys_of(node):
    return ask(node, "INFO", "keyspace").count(b"keys=")


def is_alone(node):
    return ask(node, "CLUSTER", "NODES").count(b"\n") == 1


def has_user(node):
    return b"app" in ask(node, "ACL", "USERS")


def replicate(replica, primary):
    """Give the two a key in each of two databases and a user, and put those in all files of the replica."""
    ask(primary, "CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    ask(replica, "CLUSTER", "MEET", primary.host, primary.port)
    wait_for(lambda: ask(replica, "CLUSTER", "REPLICATE", ask(primary, "CLUSTER", "MYID")), 60)
    wait_for(lambda: ask(primary, "SET", "k", "old"), 60)
    with primary.client() as client:
        client.pipeline([("SELECT", 1), ("SET", "k", "old"), ("FUNCTION", "LOAD", LIBRARY)])
    run(f"shardkv-admin config {place(primary)} setuser app on >secret")
    wait_for(lambda: keys_of(replica) == 2 and has_user(replica) and ask(replica, "FUNCTION", "LIST"), 60)
    ask(replica, "SAVE")
    await_aof(replica)


def await_aof(node):
    done = (b"aof_rewrite_in_progress:0", b"aof_rewrite_scheduled:0")
    wait_for(lambda: all(line in ask(node, "INFO", "persistence") for line in done), 60)


def restart(node, **options):
    node.kill()
    node.options |= options
    node.start()


@pytest.mark.parametrize(("before", "after"), [("yes", "yes"), ("yes", "no"), ("no", "yes"), ("no", "no")])
def test_no_file_brings_the_keys_back_and_the_old_ones_are_kept(cluster_nodes, start_node, before, after):
    primary, replica = cluster_nodes(2, **OPTIONS, appendonly="yes")
    replicate(replica, primary)
    ask(replica, "CONFIG", "SET", "appendonly", before)
    assert ask(replica, "CLUSTER", "RESET") == "OK"
    restart(replica, appendonly=after)
    assert (is_alone(replica), keys_of(replica), has_user(replica)) == (True, 0, False)
    assert bool(ask(replica, "FUNCTION", "LIST")) or (before, after) == ("no", "yes")
    [folder] = replica.folder.glob("replaced-data/*")
    for source in (f"aof:{folder}/appendonly.aof.manifest", f"rdb:{folder}/dump.rdb"):
        assert ask(start_node(preload_file=source), "GET", "k") == b"old"


def test_the_aof_of_a_node_that_was_flushed_is_kept(cluster_nodes):
    [node] = cluster_nodes(1, appendonly="yes")
    ask(node, "CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    wait_for(lambda: ask(node, "SET", "precious", 1), 60)
    assert (ask(node, "FLUSHALL"), ask(node, "CLUSTER", "RESET")) == ("OK", "OK")
    [aof] = node.folder.glob("replaced-data/*/*.incr.aof")
    assert b"precious" in aof.read_bytes()


def test_a_primary_loses_its_old_snapshot_and_logs_its_next_write_at_once(cluster_nodes):
    [node] = cluster_nodes(1, appendonly="yes", appendfsync="always", rdb_key_save_delay=100_000)
    for name in ("old", "new"):
        ask(node, "CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        wait_for(lambda name=name: ask(node, "SET", name, 1), 60)
        if name == "old":
            ask(node, "SAVE")
            with node.client() as client:
                assert "containing keys" in str(client("CLUSTER", "RESET"))
                assert not list(node.folder.glob("replaced-data/*"))
                reset = [("MULTI",), ("FLUSHALL",), ("CLUSTER", "RESET", "HARD"), ("EXEC",)]
                assert client.pipeline([("BGREWRITEAOF",), *reset])[-1] == ["OK", "OK"]
    restart(node)
    assert ask(node, "KEYS", "*") == [b"new"]
    restart(node, appendonly="no")
    assert ask(node, "KEYS", "*") == []


@pytest.mark.parametrize("mode", ["SOFT", pytest.param("HARD", marks=pytest.mark.long)])
def test_a_crash_during_a_reset_leaves_a_member_with_its_users_or_an_empty_node_without(cluster_nodes, tmp_path, mode):
    primary, replica = cluster_nodes(2, **OPTIONS, appendonly="yes")
    replicate(replica, primary)
    replica.terminate()
    primary.kill()
    saved, outcomes = shutil.copytree(replica.folder, tmp_path / "saved"), set()
    for step in count():
        replica.kill()
        shutil.rmtree(replica.folder)
        shutil.copytree(saved, replica.folder)
        replica.patch = DYING.format(steps=step)
        replica.start()
        try:
            has_ended = ask(replica, "CLUSTER", "RESET", mode) == "OK"
        except ConnectionError:
            has_ended = False
        replica.patch = ""
        restart(replica)
        outcomes.add((is_alone(replica), keys_of(replica), has_user(replica)))
        assert keys_of(replica) or list(replica.folder.glob("replaced-data/*/*.manifest"))
        if has_ended:
            break
    assert outcomes == {(False, 2, True), (False, 0, True), (True, 0, False)}


def test_a_node_that_cannot_empty_its_files_stays_a_member(cluster_nodes, tmp_path):
    [primary] = cluster_nodes(1, **OPTIONS)
    (tmp_path / "redis.conf").touch()
    options = OPTIONS | {"dir": str(tmp_path), "cluster_enabled": "yes", "appendonly": "yes", "save": ""}
    with FailingNode(tmp_path / "control", **options) as replica, replica.client() as client:
        replicate(replica, primary)
        with replica.refusing(errno.ENOSPC, calls=["write"]):
            refusal = client("CLUSTER", "RESET")
        assert isinstance(refusal, Refusal)
        assert "can't empty this node's files: No space left on device" in str(refusal)
        assert (is_alone(replica), keys_of(replica), has_user(replica)) == (False, 2, True)
        assert client("CLUSTER", "RESET") == "OK"
        restart(replica)
        assert keys_of(replica) == 0


def test_a_reset_that_waits_for_nodes_conf_takes_no_more_keys_and_keeps_the_users(cluster_nodes):
    primary, replica = cluster_nodes(2, **OPTIONS, appendonly="yes")
    replicate(replica, primary)
    conf = replica.folder / "nodes.conf"
    wait_for(lambda: conf.unlink() or conf.mkdir() or True, 60)  # The node may write it in between.
    with replica.client() as client:
        client.send_bytes(request("CLUSTER", "RESET"))
        wait_for(lambda: b"connected_slaves:0" in ask(primary, "INFO", "replication"), 60)
        assert ask(primary, "SET", "later", 1) == "OK"
        assert (replica.folder / "nodes.conf.shared").exists()
        conf.rmdir()
        assert client.read() == "OK"
    wait_for(lambda: not (replica.folder / "nodes.conf.shared").exists(), 60)
    restart(replica)
    assert (is_alone(replica), keys_of(replica), has_user(replica)) == (True, 0, False)


@pytest.fixture
def shard(cluster_nodes):
    """A primary and three replicas. All but the last one vote."""
    nodes = cluster_nodes(4, **OPTIONS, durability="quorum", appendonly="yes", cluster_blacklist_ttl=3600)
    admin("create-cluster", *map(place, nodes), "--replicas", 3, "--yes")
    nodes.sort(key=lambda node: ask(node, "ROLE")[0])
    admin("voters", place(nodes[0]), *map(place, nodes[:3]), "--yes")
    wait_for(lambda: ask(nodes[0], "SET", "k", 1), 60)
    assert_healthy(nodes[0])
    return nodes


def test_check_names_each_reset_and_its_first_command_brings_the_node_back(shard):
    primary, voter, _, other = shard
    for node in (voter, other):
        ask(node, "CLUSTER", "RESET")
    problems = json.loads(run_admin("check", place(primary), "--json").stdout)["problems"]
    assert {each["nodes"][0] for each in problems if each["kind"] == "reset"} == {place(voter), place(other)}
    for _ in range(2):
        said = run_admin("check", place(primary)).stdout
        assert "got CLUSTER RESET" in said
        run(next(line for line in map(str.strip, said.splitlines()) if line.startswith("shardkv-admin add-node")))
        assert said.index("add-node") < said.index("remove-node")
    assert_healthy(primary)
    assert voters_at(primary) == set(map(place, shard[:3]))


def is_replica(node):
    return ask(node, "ROLE")[0] == b"slave"


def test_a_keeper_without_spares_brings_back_most_voters(shard):
    primary, *voters, _ = shard
    keeper = Told("--seed", place(primary), "--keep", "--gone-after", 1, "--pause", 0.2, "--dir", primary.folder)
    try:
        keeper.wait(keeper.is_well)
        for node in voters:
            ask(node, "CLUSTER", "RESET")
        # A step counts as failed if its reply is cut off when the primary loses its majority, although it has worked.
        keeper.wait(lambda: keeper.done("rejoin") and keeper.is_well() and all(map(is_replica, voters)))
    finally:
        keeper.end()
    assert_healthy(primary)
    assert [keys_of(node) for node in voters] == [1, 1]


def test_join_brings_back_a_reset_node_whether_it_is_listed_or_banned(shard):
    primary, voter, second, other = shard
    admin("remove-node", place(primary), place(other), "--yes")
    peers = [place(node) for node in (voter, primary, second)]
    for is_forgotten in (False, True):
        name = ask(voter, "CLUSTER", "MYID")
        ask(voter, "CLUSTER", "RESET")
        for node in (primary, second) * is_forgotten:
            ask(node, "CLUSTER", "FORGET", name)
        admin("join", place(voter), *peers, "--wait", 60)
        assert_healthy(primary)
        assert (ask(voter, "CLUSTER", "MYID") != name, voters_at(primary)) == (is_forgotten, set(peers))
