"""``backup --keep`` counts only whole backups, and never deletes the last one from before a loss."""

import json
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from shardkv_cli.files.backup_folder import locked

from tests.support.any_cluster import ask, place
from tests.support.backup_clusters import admin, lone_cluster
from tests.support.ports import free_port
from tests.support.processes import Node, wait_for

pytestmark = pytest.mark.wire


@pytest.fixture
def node() -> Iterator[Node]:
    with lone_cluster() as running:
        ask(running, "CONFIG", "SET", "repl-diskless-sync-delay", 0)
        yield running


def night(node: Node, home: Path, keys: int, keep: int = 2) -> dict[str, Any]:
    ask(node, "FLUSHALL")
    for number in range(keys):
        ask(node, "SET", number, 1)
    result = admin("backup", place(node), home, "--keep", str(keep), "--json")
    assert result.exit_code == 0, result.output
    return json.loads(result.stdout)


def keys_in(home: Path) -> list[str]:
    """The number of keys in each backup, with the suffix of its name."""
    found = [(path, admin("check-backup", path, "--json")) for path in sorted(home.iterdir())]
    return [f"{json.loads(result.stdout).get('keys')}{path.name[17:]}" for path, result in found]


@pytest.mark.parametrize(
    ("nights", "left"),
    [
        ((5, 6, 7, 4), "7 4"),
        ((7, 8, 0, 0, 0, 8, 9), "8-kept 8 9"),
        ((10, 7, 5, 4, 4), "10-kept 4 4"),
        ((8, 4, 2, 2, 2), "8-kept 4-kept 2 2"),
        ((20, 0, 8, 0, 9, 0), "20-kept 8-kept 0 9-kept 0"),
    ],
)
def test_the_last_backup_before_the_keys_fell_by_half_stays(
    node: Node, tmp_path: Path, nights: tuple[int, ...], left: str
) -> None:
    results = [night(node, tmp_path, keys) for keys in nights]
    assert keys_in(tmp_path) == left.split()
    warnings = [warning for result in results for warning in result["warnings"]]
    assert len(warnings) == len(results[-1]["kept"]) == left.count("kept")
    assert all("the last backup from before the keys fell from" in warning for warning in warnings)


def test_a_queue_that_keeps_draining_fills_no_disk(node: Node, tmp_path: Path) -> None:
    for keys in (6, 0):
        night(node, tmp_path, keys, keep=1)
    next(tmp_path.glob("*-kept/why-kept.txt")).unlink()  # That keeps it for good.
    for keys in (7, 0, 8, 0, 9, 0):
        night(node, tmp_path, keys, keep=1)
    assert keys_in(tmp_path) == ["6-kept", "8-kept", "9-kept", "0"]


def test_the_backups_of_another_cluster_are_neither_counted_nor_deleted(node: Node, tmp_path: Path) -> None:
    """That cluster may also be the one from which this one was rebuilt."""
    with lone_cluster() as other:
        night(other, tmp_path, 9, keep=1)
    for keys in (2, 3):
        (warning,) = night(node, tmp_path, keys, keep=1)["warnings"]
        assert "1 backup(s) are of another cluster" in warning
    assert keys_in(tmp_path) == ["9", "3"]


def test_the_last_backup_with_all_slots_stays(node: Node, tmp_path: Path) -> None:
    night(node, tmp_path, 1, keep=1)
    ask(node, "CONFIG", "SET", "cluster-require-full-coverage", "no")
    ask(node, "CLUSTER", "DELSLOTS", 0)
    assert "the slots 0 lost their owner" in night(node, tmp_path, 1, keep=1)["warnings"][-1]
    assert keys_in(tmp_path) == ["1-kept", "1"]


def test_interrupted_and_damaged_backups_push_out_no_whole_one(node: Node, tmp_path: Path) -> None:
    night(node, tmp_path, 3)
    next(Path(night(node, tmp_path, 4)["folder"]).glob("*.rdb")).write_bytes(b"damaged")
    ask(node, "CONFIG", "SET", "rdb-key-save-delay", 60_000_000)
    words = [sys.executable, "-m", "shardkv_cli.admin", "backup", place(node), str(tmp_path), "--keep", "2"]
    with subprocess.Popen(words) as job:
        try:
            wait_for(lambda: list(tmp_path.glob("*/*.part")), 60)
        finally:
            job.send_signal(signal.SIGTERM)
    ask(node, "CONFIG", "SET", "rdb-key-save-delay", 0)
    (tmp_path / "2001-01-01-000000.part" / "half deleted").mkdir(parents=True)
    (tmp_path / "notes").mkdir()
    assert "neither counted nor deleted" in night(node, tmp_path, 5)["warnings"][0]
    assert keys_in(tmp_path) == ["3", "None", "5", "None"]


def test_a_run_that_fails_changes_nothing(node: Node, tmp_path: Path) -> None:
    night(node, tmp_path, 3, keep=1)
    with locked(tmp_path):
        assert "another backup is writing" in admin("backup", place(node), tmp_path, "--keep", "1").output
    assert admin("backup", place(node), tmp_path, "--keep", "0").exit_code == 2
    assert admin("backup", place(node), tmp_path, "--keep", "1", "--dry-run").exit_code == 0
    ask(node, "ACL", "SETUSER", "default", "-sync")
    assert "NOPERM" in admin("backup", place(node), tmp_path, "--keep", "1").output
    assert keys_in(tmp_path) == ["3"]


def test_the_first_address_that_answers_is_used(node: Node, tmp_path: Path) -> None:
    down, other = (f"127.0.0.1:{free_port()}" for _ in range(2))
    assert admin("backup", down, f"{other},{place(node)}", tmp_path, "--keep", "1").exit_code == 0
    result = admin("backup", down, other, tmp_path, "--keep", "1")
    assert (result.exit_code, down in result.output, other in result.output) == (1, True, True)
    assert "give a FOLDER" in admin("backup", down, other, place(node)).output
    assert keys_in(tmp_path) == ["0"]
