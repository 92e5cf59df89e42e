"""The rollbacks of docs/upgrading.md, and the backups of 0.8.0."""

import subprocess
from pathlib import Path

import pytest

from tests.released.released import LAST, RELEASES, V0_8, ReleasedNode
from tests.support.any_cluster import any_cluster, ask, place
from tests.support.backup_clusters import admin, library
from tests.support.plain_reads import assert_equal, data_of
from tests.support.processes import Node, wait_for

pytestmark = [pytest.mark.wire, pytest.mark.long]

WRITES = [("INCR", "a"), ("RPUSH", "b", 1), ("HSET", "c", "f", 1), ("EXPIRE", "c", 9999), ("XADD", "d", "*", "f", 1)]


def released_admin(*words: object, release: type[ReleasedNode] = V0_8) -> None:
    subprocess.run([*release.command()[:-1], "shardkv_cli.admin", *map(str, words)], check=True, cwd="/")


def test_this_version_and_0_8_restore_each_others_backups(tmp_path: Path) -> None:
    with any_cluster(Node, 2) as cluster:
        words = place(cluster.nodes[0]), tmp_path, "--yes"
        cluster.write(WRITES)
        expected = data_of(cluster.nodes)
        for saves, restores in ((admin, released_admin), (released_admin, admin)):
            saves("backup", *words)
            assert admin("check-backup", tmp_path).exit_code == 0
            cluster.write([("FLUSHALL",)])
            restores("restore", *words)
            assert_equal(expected, data_of(cluster.nodes))
        one, other = tmp_path.glob("*.rdb")
        one.replace(other)
        told = admin("restore", *words).output
        assert f"{one.name} is missing" in told
        assert f"{other.name} is the snapshot of another shard" in told


def test_the_last_release_restores_a_backup_with_users_and_keeps_the_record_of_one(tmp_path: Path) -> None:
    with any_cluster(LAST, 2) as cluster:
        new, old = cluster.nodes
        words = place(old), tmp_path, "--yes"
        assert admin("config", place(old), "set", "maxmemory", "1gb").exit_code == 0
        assert admin("config", place(old), "setuser", "app", "on").exit_code == 0
        cluster.write(WRITES)
        expected = data_of(cluster.nodes)
        assert "does not know CLUSTER MARK-BACKUP" in admin("backup", *words).output
        assert "1 option(s), 1 user(s)" in admin("check-backup", tmp_path).output
        cluster.write([("FLUSHALL",)])
        released_admin("restore", *words, release=LAST)
        assert_equal(expected, data_of(cluster.nodes))
        new.program = Node.program
        new.restart()
        cluster.settle()
        assert "has not recorded" not in admin("backup", *words).output
        old.restart()
        wait_for(lambda: ask(old, "CLUSTER", "SHARED")[:10] == ask(new, "CLUSTER", "SHARED")[:10])
        assert "cannot be used here" not in old.log


@pytest.mark.parametrize("durability", ["local", "quorum"])
def test_a_cluster_goes_back_node_by_node(durability: str) -> None:
    with any_cluster(Node, 2, 2, appendonly="yes", durability=durability) as cluster:
        cluster.move(0, atomic=True)
        cluster.write(WRITES)
        expected = data_of(cluster.primaries)
        for node in sorted(cluster.nodes, key=cluster.primaries.__contains__):
            if node in cluster.primaries:
                assert admin("failover", place(node), place(node), "--yes").exit_code == 0
            node.program = LAST.command()
            node.restart()
            wait_for(lambda: admin("check", place(cluster.nodes[0])).exit_code == 0, 120)
            assert f"shardkv_version:{LAST.version}".encode() in ask(node, "INFO")
        assert_equal(expected, data_of(cluster.primaries))


@pytest.mark.parametrize("release", RELEASES)
def test_a_backup_is_restored_into_any_version(release: type[ReleasedNode], tmp_path: Path) -> None:
    with any_cluster(Node, 1) as new, any_cluster(release, 1) as old:
        new.write([*WRITES, ("FUNCTION", "LOAD", library("a"))])
        assert admin("backup", place(new.nodes[0]), tmp_path).exit_code == 0
        done = admin("restore", place(old.nodes[0]), tmp_path, "--yes")
        assert done.exit_code == 0, done.output
        assert_equal(data_of(new.nodes), data_of(old.nodes))
