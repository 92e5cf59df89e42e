"""Real nodes keep the better copy and what a full sync replaces, and ``check`` leads out of each refusal."""

import json
import re
import shutil
from contextlib import suppress
from functools import partial

import pytest

from shardkv.keyspace.slots import key_slot
from tests.support.forks import run_admin
from tests.support.manual import ROOT
from tests.support.processes import Node, wait_for
from tests.support.voters import admin, place
from tests.wire.admin.curing import ask, assert_healthy, printed, refusal, run

pytestmark = [pytest.mark.wire, pytest.mark.extended]

OPTIONS = {
    "appendonly": "yes",
    "cluster_node_timeout": 3000,
    "repl_diskless_sync_delay": 0,
    "enable_debug_command": "yes",
}
KEYS = [f"{{k}}{number}" for number in range(200)]
#: The rules that come before a replica's own check of a snapshot.
SOURCE_CHECKS = (
    "rule = machine.why_give_no_sync",
    "machine.why_give_no_sync = lambda *a, **k: '' if 'knows no other node' in (why := rule(*a, **k)) else why",
    "message_handling.check_own_records = message_handling.check_for_rollback = lambda *_: None",
)
REPLICA_CHECK = "machine.why_keep_copy = lambda *_: ''"


def restart_without(nodes, *patches):
    for node in nodes:
        node.patch = "; ".join(["from shardkv.cluster import machine, message_handling", *patches])
        node.restart()


def create(nodes):
    admin("create-cluster", *map(place, nodes), "--replicas", 2, "--yes")


def fill(primary, replicas=2):
    with primary.client() as client:
        wait_for(lambda: client.must("MSET", *(word for key in KEYS for word in (key, "acknowledged"))), 60)
        wait_for(lambda: client.must("WAITAOF", 1, replicas, 1000) == [1, replicas], 60)


def snapshot(node, folder):
    node.pause()
    shutil.copytree(node.folder, folder / "snapshot")
    node.resume()
    return folder / "snapshot"


def roll_back(node, saved):
    node.kill()
    shutil.rmtree(node.folder)
    shutil.copytree(saved, node.folder)
    node.start()


def kept_folders(node):
    return sorted(node.folder.glob("replaced-data/*"))


def read_by_the_manual(folder):
    [option] = re.findall(r"--preload-file (aof:\S+replaced-data\S+)", (ROOT / "docs/persistence.md").read_text())
    with Node(save="", preload_file=re.sub(r":.*/", f":{folder}/", option)) as server:
        return wait_for(lambda: [ask(server, "EXISTS", *KEYS)], 30)[0]


def start_primary_as_installed(cluster_nodes, tmp_path, *patches):
    primary, *replicas = nodes = cluster_nodes(3, **OPTIONS | {"durability": "quorum", "cluster_node_timeout": 30_000})
    restart_without(nodes, *patches)
    ask(primary, "CLUSTER", "SAVECONFIG")
    installed = snapshot(primary, tmp_path)
    create(nodes)
    fill(primary)
    roll_back(primary, installed)
    return replicas


def test_a_node_without_peers_gives_no_full_sync(cluster_nodes):
    [node] = cluster_nodes(1)
    with node.client() as client:
        client.must("REPLCONF", "capa", b"follows-" + client.must("CLUSTER", "MYID"))
        assert "knows no other node" in client("PSYNC", "?", -1).text


def test_a_replica_refuses_older_data_until_the_operator_decides(cluster_nodes, tmp_path):
    replica, other = start_primary_as_installed(cluster_nodes, tmp_path, *SOURCE_CHECKS)
    for node in (replica, other):
        wait_for(lambda node=node: b"shardkv_refuses_full_sync:1" in ask(node, "INFO"), 60)
        assert ask(node, "DBSIZE") == len(KEYS)
    other.kill()
    assert "refuses a full sync" in run_admin("fix", place(replica)).stderr
    run(printed(replica, "refuses-sync"))
    wait_for(lambda: ask(replica, "DBSIZE") == 0, 60)
    assert len(kept_folders(replica)) == 1


def test_without_those_checks_the_kept_files_have_all_keys(cluster_nodes, tmp_path):
    replica, _ = start_primary_as_installed(cluster_nodes, tmp_path, *SOURCE_CHECKS, REPLICA_CHECK)
    wait_for(lambda: ask(replica, "DBSIZE") == 0 and b"aof_rewrites:2" in ask(replica, "INFO"), 60)
    assert [read_by_the_manual(folder) for folder in kept_folders(replica)] == [len(KEYS)]


def test_the_writes_that_a_failover_has_lost_are_kept_for_the_configured_time(cluster_nodes):
    primary, *replicas = nodes = cluster_nodes(3, **OPTIONS)
    create(nodes)
    assert_healthy(primary)
    for replica in replicas:
        ask(replica, "CONFIG", "SET", "masteruser", "nobody", "masterauth", "wrong")
        ask(replica, "CLIENT", "KILL", "TYPE", "master")
    fill(primary, replicas=0)
    primary.kill()
    admin("failover", place(replicas[0]), "--takeover", "--yes")
    for replica in replicas:
        ask(replica, "CONFIG", "SET", "masteruser", "", "masterauth", "")
    primary.start()
    assert_healthy(primary)
    [folder] = kept_folders(primary)
    assert (ask(primary, "DBSIZE"), read_by_the_manual(folder), str(folder) in primary.log) == (0, len(KEYS), True)

    primary.restart()
    assert_healthy(primary)
    warnings = json.loads(run_admin("check", place(primary), "--json").stdout)["warnings"]
    assert [folder.name in each["text"] for each in warnings if each["kind"] == "replaced-data"] == [True]
    ask(primary, "CONFIG", "SET", "cluster-replaced-data-ttl", 1)
    wait_for(lambda: not kept_folders(primary), 30)


def test_check_names_the_files_of_a_moved_replica_only_while_its_former_shard_is_down(cluster_nodes):
    nodes = cluster_nodes(4, **OPTIONS | {"durability": "local", "min_replicas_to_write": 0})
    left, other, _, moved = nodes
    admin("create-cluster", *map(place, nodes[:3]), "--replicas", 0, "--yes")
    admin("add-node", place(moved), place(other), "--replica-of", place(left), "--yes")
    ask(left, "SET", "b", 1)
    wait_for(lambda: ask(moved, "DBSIZE") == 1 and b"aof_rewrites:1" in ask(moved, "INFO"), 60)
    wait_for(lambda: b"aof_rewrite_in_progress:0" in ask(moved, "INFO"), 60)
    ask(moved, "CLUSTER", "REPLICATE", ask(other, "CLUSTER", "MYID"))
    [folder] = wait_for(lambda: ask(moved, "DBSIZE") == 0 and kept_folders(moved), 60)
    assert folder.name not in run_admin("check", place(other)).stdout
    left.kill()
    wait_for(lambda: folder.name in run_admin("check", place(other)).stdout, 60)


def test_a_replica_that_has_only_fallen_behind_keeps_nothing(cluster_nodes):
    primary, successor, replica = nodes = cluster_nodes(3, **OPTIONS, repl_backlog_size=16384)
    create(nodes)
    fill(primary)
    replica.kill()
    for _ in range(4):
        ask(primary, "SET", "large", b"x" * 500_000)
    admin("failover", place(successor), "--yes")
    replica.start()
    assert_healthy(successor)
    assert b"sync_full:0" not in ask(successor, "INFO")
    assert kept_folders(replica) == []


def test_a_discarded_copy_leaves_the_in_sync_set_before_the_next_request(cluster_nodes):
    _, replica, _ = nodes = cluster_nodes(3, **OPTIONS, durability="quorum", min_replicas_to_write=2)
    create(nodes)
    wait_for(lambda: b"durability_in_sync:1" in ask(replica, "INFO"), 60)
    with replica.client() as client:
        assert b"durability_in_sync:0" in client.pipeline([("CLUSTER", "RESYNC"), ("INFO",)])[1]


def test_a_backup_that_the_primary_preloads_replaces_the_replicas_data(cluster_nodes, tmp_path):
    primary, replica, _ = nodes = cluster_nodes(3, **OPTIONS, durability="quorum")
    create(nodes)
    wait_for(lambda: ask(primary, "SET", "old", 1), 60)
    wait_for(lambda: ask(primary, "SAVE"), 60)
    shutil.copy(primary.folder / "dump.rdb", tmp_path)
    fill(primary)
    for node in reversed(nodes):
        node.kill()
    primary.options["preload-file"] = f"rdb:{tmp_path}/dump.rdb"
    for node in nodes:
        node.start()
    assert_healthy(primary)
    assert [ask(node, "DBSIZE") for node in nodes] == [1] * 3
    assert read_by_the_manual(kept_folders(replica)[0]) == len(KEYS)


def test_a_rolled_back_leader_whose_replicas_cannot_stand_is_replaced_by_the_operator(cluster_nodes, tmp_path):
    first, second, third = nodes = cluster_nodes(3, **OPTIONS)
    create(nodes)
    earlier = snapshot(second, tmp_path)
    admin("failover", place(second), "--yes")
    fill(second)
    for node in (first, third):
        ask(node, "CONFIG", "SET", "cluster-replica-no-failover", "yes")
    roll_back(second, earlier)
    run(command := printed(second, "rolled-back"))
    assert_healthy(first)
    with pytest.raises(AssertionError, match="to a replica"):
        run(command)  # A second takeover could lose writes.
    assert [ask(node, "DBSIZE") for node in nodes] == [len(KEYS)] * 3


def test_fix_does_not_hide_the_keys_that_only_a_replica_has(cluster_nodes):
    primary, replica, other = nodes = cluster_nodes(3, **OPTIONS)
    create(nodes)
    fill(primary)
    ask(replica, "CONFIG", "SET", "masteruser", "nobody", "masterauth", "wrong")
    ask(replica, "CLIENT", "KILL", "TYPE", "master")
    ask(primary, "FLUSHALL")
    wait_for(lambda: ask(other, "DBSIZE") == 0)
    ask(primary, "CLUSTER", "DELSLOTS", ask(primary, "CLUSTER", "KEYSLOT", "k"))
    assert f"{place(replica)} has keys of the unassigned slots" in refusal("fix", place(primary))
    admin("fix", place(primary), "--give-up-lost-slots", "--yes")


def test_fix_does_not_choose_between_two_primaries_with_keys_of_one_slot(cluster_nodes):
    owner, other, _ = nodes = cluster_nodes(3, cluster_require_full_coverage="no")
    admin("create-cluster", *map(place, nodes), "--replicas", 0, "--yes")
    ask(owner, "SET", "b", "right")
    with other.client() as client:
        client.must("CLUSTER", "SETSLOT", 3300, "IMPORTING", ask(owner, "CLUSTER", "MYID"))
        for key in ("b", "{b}1"):
            assert client.pipeline([("ASKING",), ("SET", key, "stale")]) == ["OK", "OK"]
        client.must("CLUSTER", "SETSLOT", 3300, "STABLE")
    for node in nodes:
        ask(node, "CLUSTER", "DELSLOTS", 3300)
    assert "both have keys of the unassigned slots 3300" in refusal("fix", place(owner))
    ask(owner, "CLUSTER", "ADDSLOTS", 3300)
    wait_for(lambda: b"cluster_slots_assigned:16384" in ask(other, "CLUSTER", "INFO"), 60)
    admin("fix", place(owner), "--yes")
    assert ask(owner, "GET", "b") == b"right"


def replies_once_given_up(node, *requests):
    """None until the node knows that. A former primary disconnects its clients at about that moment."""
    with suppress(ConnectionError), node.client() as client:
        if b"shardkv_phase:given-up" in client.must("INFO"):
            return client.pipeline(requests)
    return None


def test_hosts_that_recover_has_given_up_stay_out_until_they_are_emptied(cluster_nodes):
    *lost, survivor = nodes = cluster_nodes(3, **OPTIONS, cluster_allow_reads_when_down="yes")
    create(nodes)
    fill(lost[0])
    for node in lost:
        node.kill()
    admin("recover", place(survivor), "--give-up", survivor.host, "--yes")
    survivor.restart()
    for node in lost:
        node.start()
        ask(survivor, "CLUSTER", "MEET", node.host, node.port)
        (reply,) = wait_for(partial(replies_once_given_up, node, ("GET", KEYS[0])), 60)
        assert reply.text.startswith("CLUSTERDOWN")
    wait_for(lambda: run(printed(lost[0], "given-up")), 60)
    assert ask(lost[1], "DBSIZE") == len(KEYS)
    ask(lost[1], "CLUSTER", "RESET")
    admin("add-node", place(lost[1]), place(survivor), "--replica", "--yes")
    assert_healthy(survivor)


@pytest.mark.parametrize("verb", ["recover", "fix"])
def test_the_data_of_another_shard_are_not_taken_for_a_copy(cluster_nodes, verb):
    first, lost, third, moved = cluster_nodes(4, **OPTIONS, cluster_allow_replica_migration="no")
    admin("create-cluster", *map(place, (first, lost, third)), "--replicas", 0, "--yes")
    wait_for(lambda: ask(first, "SET", "b", "of the first shard"), 60)
    admin("add-node", place(moved), place(first), "--replica-of", place(first), "--yes")
    wait_for(lambda: ask(moved, "DBSIZE") == 1, 60)
    ask(moved, "CONFIG", "SET", "masteruser", "nobody", "masterauth", "wrong")
    ask(moved, "CLUSTER", "REPLICATE", ask(lost, "CLUSTER", "MYID"))
    wait_for(lambda: b"shardkv_data_of_another_shard:1" in ask(moved, "INFO"), 60)
    assert "of another shard" in refusal("failover", place(moved), "--takeover")
    lost.kill()
    ask(moved, "CONFIG", "SET", "masteruser", "", "masterauth", "")
    words = (verb, place(moved), *["--give-up", lost.host] * (verb == "recover"))
    wait_for(lambda: "--give-up-lost-slots" in refusal(*words), 60)
    wait_for(lambda: admin(*words, "--give-up-lost-slots", "--yes"), 60)
    assert_healthy(first)
    assert (ask(first, "GET", "b"), ask(moved, "ROLE")[0]) == (b"of the first shard", b"slave")


@pytest.mark.parametrize("how", ["remove-node", "CLUSTER FORGET"])
def test_a_voter_that_was_reset_can_be_removed_and_added_again(cluster_nodes, how):
    primary, *replicas = nodes = cluster_nodes(3, **OPTIONS)
    create(nodes)
    other, reset = sorted(replicas, key=lambda node: ask(node, "CLUSTER", "MYID"))  # By ID, its vote would end last.
    name = ask(reset, "CLUSTER", "MYID").decode()
    ask(reset, "CLUSTER", "RESET")
    if how == "remove-node":
        admin("remove-node", place(primary), name, "--yes")
    else:
        assert [ask(node, "CLUSTER", "FORGET", name) for node in (primary, other)] == ["OK", "OK"]
    admin("add-node", place(reset), place(primary), "--replica-of", place(primary), "--yes")
    assert ask(primary, "SET", "k", 1) == "OK"
    wait_for(lambda: ask(reset, "DBSIZE") == 1, 60)


def test_a_primary_that_was_reset_is_replaced_and_check_says_how_to_bring_it_back(cluster_nodes):
    primary, *replicas = nodes = cluster_nodes(3, **OPTIONS)
    create(nodes)
    fill(primary)
    assert [ask(primary, "FLUSHALL"), ask(primary, "CLUSTER", "RESET")] == ["OK", "OK"]
    wait_for(lambda: any(ask(node, "ROLE")[0] == b"master" for node in replicas), 60)
    pattern = rf"add-node {place(primary)} \S+ --replica"
    advice = wait_for(lambda: re.search(pattern, run_admin("check", place(replicas[0])).stdout), 60)
    admin(*advice[0].split(), "--yes")
    assert_healthy(primary)


@pytest.mark.parametrize("is_needed", [False, True])
def test_a_replica_that_changes_its_shard_is_reported_only_if_that_may_need_its_files(cluster_nodes, is_needed):
    nodes = cluster_nodes(6, **OPTIONS, cluster_replica_no_failover="yes", cluster_require_full_coverage="no")
    admin("create-cluster", *map(place, nodes), "--replicas", 1, "--yes")
    slot = key_slot(b"k")
    [port] = [run[2][1] for run in ask(nodes[0], "CLUSTER", "SLOTS") if run[0] <= slot <= run[1]]
    [primary] = [node for node in nodes if node.port == port]
    [replica] = [node for node in nodes[3:] if ask(node, "ROLE")[2] == port]
    other = next(node for node in nodes[:3] if node is not primary)
    fill(primary, replicas=1)
    if is_needed:
        primary.kill()
        wait_for(lambda: b"master,fail" in ask(replica, "CLUSTER", "NODES"), 60)
    ask(replica, "CLUSTER", "REPLICATE", ask(other, "CLUSTER", "MYID"))
    [folder] = wait_for(lambda: ask(replica, "DBSIZE") == 0 and kept_folders(replica), 60)
    assert read_by_the_manual(folder) == len(KEYS)
    assert (folder.name.encode() in ask(replica, "INFO")) == is_needed
    assert (folder.name.encode() in ask(replica.restart(), "INFO")) == is_needed
