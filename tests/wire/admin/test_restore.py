"""What ``restore`` and ``import --from`` need of a cluster and a folder, and what they check afterwards."""

import json
import subprocess
from pathlib import Path

import pytest
from shardkv_cli.cluster.key_count import KeyCount

from shardkv.keyspace.slots import key_slot
from tests.support.any_cluster import any_cluster, ask, place
from tests.support.backup_clusters import admin, library, lone_cluster
from tests.support.oracle import Redis88
from tests.support.plain_reads import assert_equal, data_of
from tests.support.processes import Node, wait_for

pytestmark = pytest.mark.wire

KEYS = [("SET", "a", 1), ("SET", "b", 2)]  # of the last shard and of the first


def test_a_part_of_a_backup_takes_an_option_and_plain_snapshots_none(tmp_path: Path) -> None:
    with any_cluster(Node, 2) as cluster:
        first = place(cluster.nodes[0])
        cluster.write(KEYS)
        assert admin("backup", first, tmp_path).exit_code == 0
        assert json.loads(admin("check-backup", tmp_path, "--json").stdout)["keys"] == 2
        cluster.write([("FLUSHALL",)])
        next(tmp_path.glob(f"*-{cluster.owner_of(0).port}-*")).unlink()
        assert "is missing (slots 0-8191)" in admin("restore", first, tmp_path, "--yes").output
        done = json.loads(admin("restore", first, tmp_path, "--yes", "--partial", "--json").stdout)
        assert (done["result"], done["counted"], list(data_of(cluster.nodes))) == ("partial", 1, [(0, b"a")])
        (tmp_path / "nodes.json").unlink()
        assert admin("restore", first, tmp_path, "--yes").exit_code == 1
        next(tmp_path.iterdir()).rename(tmp_path / "dump.rdb")
        assert admin("restore", first, tmp_path, "--yes").exit_code == 0


@pytest.mark.long
def test_a_dead_replica_and_a_spare_that_refuses_writes_are_not_needed(tmp_path: Path) -> None:
    with any_cluster(Node, 1, 2) as cluster, Node(cluster_enabled="yes", save="") as spare:
        (primary,) = cluster.primaries
        assert admin("add-node", place(spare), place(primary), "--yes").exit_code == 0
        cluster.write([*KEYS, ("FUNCTION", "LOAD", library("a"))])
        ask(spare, "CONFIG", "SET", "min-replicas-to-write", 1)
        cluster.replica_of(primary).kill()
        assert admin("backup", place(primary), tmp_path).exit_code == 0
        cluster.write([("FLUSHALL",), ("FUNCTION", "FLUSH")])
        assert admin("restore", place(primary), tmp_path, "--yes").exit_code == 0
        assert (ask(primary, "DBSIZE"), ask(primary, "FCALL", "fa", 0)) == (2, b"a")


@pytest.mark.parametrize("options", [(), ("--copy",)])
def test_a_move_stops_when_a_moved_key_is_missing_and_a_copy_goes_on(
    options: tuple[str, ...], monkeypatch: pytest.MonkeyPatch
) -> None:
    """A target that loses keys must not get the last copy of all others."""
    expect = KeyCount.expect

    async def after_a_loss(count: KeyCount, owner, database: int, key: bytes, expires_at: int | None) -> None:
        monkeypatch.undo()
        ask(node, "DEL", key)
        await expect(count, owner, database, key, expires_at)

    with Node(save="") as old, lone_cluster() as node:
        ask(old, "MSET", *range(4000))
        monkeypatch.setattr(KeyCount, "expect", after_a_loss)
        done = admin("import", place(node), "--from", place(old), "--yes", *options)
        assert (done.exit_code, "1 key(s) are missing" in done.output) == (3, True), done.output
        assert ask(old, "DBSIZE") > 1000
        assert ask(node, "DBSIZE") == (1999 if options else 1999 - ask(old, "DBSIZE"))


def test_no_key_leaves_its_source_for_a_cluster_that_may_evict_it() -> None:
    with Node(save="") as old, lone_cluster() as node:
        words = "import", place(node), "--from", place(old), "--yes"
        ask(old, "MSET", *(word for number in range(100) for word in (number, "x" * 100_000)))
        for limit, code in (("6mb", 1), ("1gb", 0)):
            ask(node, "CONFIG", "SET", "maxmemory", limit, "maxmemory-policy", "allkeys-random")
            done = admin(*words)
            assert (done.exit_code, "keeps its keys" in done.output, ask(old, "DBSIZE")) == (code, True, 100)
        ask(node, "CONFIG", "SET", "maxmemory-policy", "noeviction")
        ask(node, "SET", 7, "own")
        assert "BUSYKEY" in admin(*words).output
        assert ask(node, "GETDEL", 7) == b"own"
        assert admin(*words).exit_code == 0
        assert (ask(old, "DBSIZE"), ask(node, "DBSIZE")) == (0, 100)


def test_evicted_keys_are_missed_and_expired_ones_are_not(tmp_path: Path) -> None:
    with Node(save="", dir=str(tmp_path)) as old, lone_cluster() as node:
        ask(old, "MSET", *(word for number in range(100) for word in (number, "x" * 100_000)))
        with old.client() as client:
            lines = "SET s 1 PX 300", "HSETEX h PX 300 FIELDS 1 f 1", "SADDEX e PX 300 MEMBERS 1 m", "SAVE"
            client.pipeline([line.split() for line in lines])
        wait_for(lambda: not ask(old, "EXISTS", "s", "h", "e"), 60)
        for words in (["restore", place(node), tmp_path], ["import", place(node), "--from", place(old), "--copy"]):
            ask(node, "FLUSHALL")
            ask(node, "CONFIG", "SET", "maxmemory", "6mb", "maxmemory-policy", "allkeys-random")
            failed = admin(*words, "--yes")
            assert (failed.exit_code, "maxmemory" in failed.output) == (1, True), failed.output
            ask(node, "CONFIG", "SET", "maxmemory", 0)
            assert admin(*words, "--yes", "--replace").exit_code == 0
            assert len(ask(node, "KEYS", "[0-9]*")) == 100


@pytest.mark.parametrize(("atomic", "replicas"), [(True, 0), pytest.param(False, 1, marks=pytest.mark.long)])
def test_going_back_past_a_move_is_refused_on_both_of_its_sides(atomic: bool, replicas: int) -> None:
    def ended_second() -> str:
        now = ask(cluster.nodes[0], "TIME")[0]
        wait_for(lambda: ask(cluster.nodes[0], "TIME")[0] > now)
        return now.decode()

    with any_cluster(Node, 2, replicas, appendonly="yes", aof_timestamp_enabled="yes") as cluster:
        cluster.write(KEYS)
        expected, before = data_of(cluster.primaries), ended_second()
        cluster.move(key_slot(b"a"), atomic=atomic)
        after = ended_second()
        if replicas:
            cluster.fail_over(cluster.nodes[0])
        cluster.write([("FLUSHALL",)])
        for node in cluster.nodes:
            node.terminate()
        for node in cluster.nodes:
            refused = admin("restore", "--at", before, node.folder, "--yes")
            assert (refused.exit_code, f"slots {key_slot(b'a')} have moved" in refused.output) == (1, True)
            [manifest] = node.folder.glob("*/*.manifest")
            assert "have moved" in admin("check-aof", "--truncate-to-timestamp", before, manifest).output
            assert admin("restore", "--at", before, node.folder, "--dry-run", "--partial").exit_code == 0
            assert admin("check-aof", "--truncate-to-timestamp", after, manifest).exit_code == 0
            assert admin("restore", "--at", after, node.folder, "--yes").exit_code == 0
        for node in cluster.nodes:
            node.start()
        cluster.settle()
        assert_equal(expected, data_of(cluster.primaries))


@pytest.mark.long
def test_backups_go_to_redis_cluster_and_come_from_it(tmp_path: Path) -> None:
    with any_cluster(Node, 2) as ours, any_cluster(Redis88, 3, 1) as theirs:
        ours.write([*KEYS, ("HSETEX", "h", "EX", 9999, "FIELDS", 1, "f", 1), ("FUNCTION", "LOAD", library("a"))])
        expected = data_of(ours.nodes)
        assert admin("backup", place(ours.nodes[0]), tmp_path / "ours").exit_code == 0
        assert admin("restore", place(theirs.nodes[0]), tmp_path / "ours", "--yes").exit_code == 0
        assert_equal(expected, data_of(theirs.primaries))
        subprocess.run(["redis-cli", "--cluster", "backup", place(theirs.nodes[0]), tmp_path], check=True)
        ours.write([("FLUSHALL",)])
        done = admin("restore", place(ours.nodes[0]), tmp_path, "--yes")
        assert done.exit_code == 0, done.output
        assert_equal(expected, data_of(ours.nodes))
        next(tmp_path.glob("*.rdb")).unlink()
        assert "is missing" in admin("check-backup", tmp_path).output
