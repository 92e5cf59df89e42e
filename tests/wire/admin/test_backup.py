"""A backup is atomic, and an impossible restore writes nothing."""

import errno
import fcntl
import json
import os
import re
import shutil
from pathlib import Path

import pytest
from shardkv_cli.commands import backup
from shardkv_cli.files import backup_folder

from tests.support.any_cluster import any_cluster, ask
from tests.support.backup_clusters import DATABASES, admin, cluster, everything, lone_cluster
from tests.support.processes import Node, wait_for

__all__ = ["cluster"]  # a fixture

pytestmark = pytest.mark.wire


def place(node: Node) -> str:
    return f"127.0.0.1:{node.port}"


def files(folder: Path) -> dict[str, bytes]:
    return {path.name: path.read_bytes() for path in folder.iterdir()}


def test_a_full_disk_gives_one_line_and_leaves_the_earlier_backup(cluster: Node, tmp_path: Path) -> None:
    planned = json.loads(admin("backup", place(cluster), tmp_path, "--dry-run", "--json").output)
    for earlier in (False, True):
        if earlier:
            assert admin("backup", place(cluster), tmp_path, "--yes").exit_code == 0
        before = files(tmp_path)
        for name in (planned["files"][0], "nodes.json"):
            (tmp_path / f"{name}.part").symlink_to("/dev/full")
            result = admin("backup", place(cluster), tmp_path, "--yes")
            assert result.exit_code == 1
            assert result.output.splitlines()[-1] == f"Error: {tmp_path}: No space left on device (no backup was made)"
            assert files(tmp_path) == before
    result = admin("backup", place(cluster), tmp_path / "nodes.json" / "x", "--yes")
    assert "Not a directory" in result.output


def test_a_backup_replaces_the_one_before_it_and_nothing_else(cluster: Node, tmp_path: Path) -> None:
    """After a failover, a leftover snapshot of the old primary would bring deleted keys back."""
    gone = {"name": "a" * 40, "host": "10.0.0.9", "port": 7000}
    (tmp_path / "nodes.json").write_text(json.dumps([gone]))
    for name in (f"redis-node-10.0.0.9-7000-{'a' * 40}.rdb", "mine.rdb"):
        (tmp_path / name).write_bytes(b"")
    assert "replace it?" in admin("backup", place(cluster), tmp_path).output
    assert len(files(tmp_path)) == 3
    result = admin("backup", place(cluster), tmp_path, "--yes", "--json")
    assert set(files(tmp_path)) == {"nodes.json", "mine.rdb", *json.loads(result.stdout)["files"]}
    (tmp_path / "nodes.json").write_text("{}")
    assert "does not belong to a backup" in admin("backup", place(cluster), tmp_path, "--yes").output


def test_restore_refuses_a_damaged_or_unfitting_backup_before_it_writes(cluster: Node, tmp_path: Path) -> None:
    with cluster.client() as client:
        client.must("SELECT", DATABASES - 1)
        client.must("SET", "k", "v")
        assert admin("backup", place(cluster), tmp_path, "--yes").exit_code == 0
        saved = everything(client)
        with lone_cluster(databases=1) as small:
            result = admin("restore", place(small), tmp_path, "--yes")
            assert result.exit_code == 1
            assert f"start the nodes with --cluster-databases {DATABASES} (nothing was changed)" in result.output
        client.must("FLUSHALL")
        empty = everything(client)
        (tmp_path / "redis-node-z.rdb").write_bytes(b"REDIS0010 and no more")
        assert admin("restore", place(cluster), tmp_path, "--yes").exit_code == 1
        assert everything(client) == empty
        (tmp_path / "redis-node-z.rdb").unlink()
        assert admin("restore", place(cluster), tmp_path, "--yes").exit_code == 0
        assert everything(client) == saved


def kept_backups(folder: Path) -> list[dict[str, bytes]]:
    return [files(path) for path in folder.iterdir() if path.is_dir()]


@pytest.mark.parametrize("has_links", [True, False])
def test_the_backup_of_another_cluster_is_kept_aside_once(
    cluster: Node, tmp_path: Path, monkeypatch, has_links
) -> None:
    def refuse(*_):
        raise OSError(errno.EPERM, "Operation not permitted")

    with lone_cluster() as node:
        assert admin("backup", place(node), tmp_path).exit_code == 0
    before = files(tmp_path)
    if not has_links:
        monkeypatch.setattr(backup_folder.os, "link", refuse)
    first, second = (admin("backup", place(cluster), tmp_path, "--yes") for _ in range(2))
    assert (first.exit_code, second.exit_code, kept_backups(tmp_path)) == (0, 0, [before])
    [kept] = tmp_path.glob("kept-*")
    assert (f"kept in {kept}" in first.output, "Warning" in second.output) == (True, False)
    assert [admin("check-backup", folder).exit_code for folder in (tmp_path, kept)] == [0, 0]


@pytest.mark.parametrize("meanwhile", [False, True])
def test_a_backup_with_slots_that_have_no_owner_now_is_kept_aside(tmp_path: Path, monkeypatch, meanwhile) -> None:
    with lone_cluster() as node:
        assert admin("backup", place(node), tmp_path).exit_code == 0
        before = files(tmp_path)
        with monkeypatch.context() as patch:
            if meanwhile:
                patch.setattr(backup, "confirmed", lambda *_, yes: ask(node, "CLUSTER", "DELSLOTSRANGE", 0, 99))
            else:
                ask(node, "CLUSTER", "DELSLOTSRANGE", 0, 99)
            assert "the slots 0-99 lost their owner" in admin("backup", place(node), tmp_path, "--yes").output
        for words in (["backup", place(node), tmp_path, "--yes"], ["check-backup", tmp_path]):
            done = admin(*words)
            assert (done.exit_code, "Warning: the backup has no keys of 100 slots" in done.output) == (0, True)
        assert kept_backups(tmp_path) == [before]


def kept_keys(folder: Path) -> list[int]:
    kept = [path for path in folder.iterdir() if "kept" in path.name]
    return sorted(json.loads(admin("check-backup", path, "--json").stdout)["keys"] for path in kept)


def test_the_backup_before_a_flush_is_kept_aside_and_a_queue_fills_no_disk(tmp_path: Path) -> None:
    with lone_cluster() as node:
        ask(node, "CONFIG", "SET", "repl-diskless-sync-delay", 0)
        for keys, kept in ((30, []), (20, []), (0, [20]), (0, [20]), (3, [20]), (0, [3, 20]), (4, [3, 20])):
            ask(node, "FLUSHALL")
            for number in range(keys):
                ask(node, "SET", number, 1)
            assert admin("backup", place(node), tmp_path, "--yes").exit_code == 0
            assert kept_keys(tmp_path) == kept
        for _ in range(2):
            for words in (["FLUSHALL"], ["MSET", *(word for number in range(5) for word in (f"{{a}}{number}", 1))]):
                ask(node, *words)
                assert admin("backup", place(node), tmp_path, "--yes").exit_code == 0
        assert kept_keys(tmp_path) == [4, 5, 20]


@pytest.mark.extended
@pytest.mark.parametrize("options", [("--yes",), ("--keep", "1")])
def test_the_backup_before_the_loss_of_one_shard_is_kept(options: tuple[str, ...], tmp_path: Path) -> None:
    """The cluster keeps two thirds of its keys, and all slots have an owner again. Moving slots loses nothing."""
    with any_cluster(Node, 3, repl_diskless_sync_delay=0) as nodes:
        first, _, lost = nodes.nodes
        nodes.write([("SET", number, 1) for number in range(90)])
        for _ in range(2):
            assert admin("backup", place(first), tmp_path, *options).exit_code == 0
            nodes.move(0, atomic=True)
        assert kept_keys(tmp_path) == []
        lost.kill()
        wait_for(lambda: admin("fix", place(first), "--give-up-lost-slots", "--yes").exit_code == 0, 60)
        assert "the keys fell from" in admin("backup", place(first), tmp_path, *options).output
        assert kept_keys(tmp_path) == [90]


def test_a_snapshot_without_its_manifest_is_not_overwritten(cluster: Node, tmp_path: Path) -> None:
    assert admin("backup", place(cluster), tmp_path).exit_code == 0
    (tmp_path / "nodes.json").unlink()
    before = files(tmp_path)
    assert admin("backup", place(cluster), tmp_path, "--yes").exit_code == 0
    assert kept_backups(tmp_path) == [before]


def with_other_node(folder: Path) -> None:
    """Make a backup look as if its shard's node had been replaced since."""
    [snapshot], manifest = folder.glob("*.rdb"), folder / "nodes.json"
    manifest.write_text(manifest.read_text().replace(snapshot.stem[-40:], "a" * 40))
    snapshot.rename(snapshot.with_stem(snapshot.stem[:-40] + "a" * 40))


@pytest.mark.parametrize("is_node_new", [False, True])
def test_the_folder_holds_one_whole_backup_at_every_moment(tmp_path: Path, monkeypatch, is_node_new: bool) -> None:
    folder, moments = tmp_path / "saved", []

    def copying(step):
        def copy_first(*args, **options):
            moments.append(shutil.copytree(folder, tmp_path / str(len(moments))))
            return step(*args, **options)

        return copy_first

    with lone_cluster() as node:
        assert admin("backup", place(node), folder).exit_code == 0
        if is_node_new:
            with_other_node(folder)
        ask(node, "SET", "new", 1)
        with monkeypatch.context() as patch:
            for name in ("replace", "unlink"):
                patch.setattr(Path, name, copying(getattr(Path, name)))
            assert admin("backup", place(node), folder, "--yes").exit_code == 0
        keys = [json.loads(admin("check-backup", moment, "--json").stdout).get("keys") for moment in moments]
        assert keys == [0] + [1] * (len(moments) - 1)
        for moment in moments[1:]:
            ask(node, "DEL", "new")
            assert admin("restore", place(node), moment, "--yes").exit_code == 0
            assert ask(node, "GET", "new") == b"1"
            assert admin("backup", place(node), moment, "--yes").exit_code == 0
            assert files(moment).keys() == files(folder).keys()


def test_a_failing_disk_leaves_the_new_backup_once_it_counts(cluster: Node, tmp_path: Path, monkeypatch) -> None:
    def fail(folder: Path) -> None:
        if (folder / "nodes.json.new").exists():
            raise OSError(errno.EIO, "Input/output error")

    monkeypatch.setattr(backup_folder, "sync_folder", fail)
    assert "the new backup is whole" in admin("backup", place(cluster), tmp_path).output
    assert admin("check-backup", tmp_path).exit_code == 0


def test_two_backups_do_not_write_to_one_folder(cluster: Node, tmp_path: Path) -> None:
    with backup_folder.locked(tmp_path):
        assert "another backup is writing" in admin("backup", place(cluster), tmp_path).output
    assert admin("backup", place(cluster), tmp_path).exit_code == 0


def test_a_job_may_lock_the_folder_of_its_backup(cluster: Node, tmp_path: Path) -> None:
    descriptor = os.open(tmp_path, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        assert admin("backup", place(cluster), tmp_path).exit_code == 0
    finally:
        os.close(descriptor)


def test_a_restore_beside_a_worker_is_unverified_and_advises_no_repetition(tmp_path: Path) -> None:
    with lone_cluster() as node, node.client() as worker:
        ask(node, "RPUSH", "jobs", "pay")
        assert admin("backup", place(node), tmp_path).exit_code == 0
        ask(node, "DEL", "jobs")
        worker.send("BLPOP", "jobs", 0)
        wait_for(lambda: b"blocked_clients:1" in ask(node, "INFO", "clients"), 60)
        done = admin("restore", place(node), tmp_path, "--yes", "--json")
        assert (done.exit_code, json.loads(done.stdout)["result"]) == (3, "unverified")
        assert not re.search("repeat|again|finish", done.output)
        ask(node, "SET", "jobs", "newer")
        assert "1 kept as they were" in admin("restore", place(node), tmp_path, "--yes").output
        assert ask(node, "GET", "jobs") == b"newer"
