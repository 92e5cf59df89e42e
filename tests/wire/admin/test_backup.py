"""A backup is atomic, and an impossible restore writes nothing."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.properties.test_backup import DATABASES, admin, cluster, everything, lone_cluster
from tests.support.processes import Node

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
