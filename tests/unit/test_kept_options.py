"""``shardkv-admin up`` keeps the options of a folder."""

from __future__ import annotations

import os
import shlex
from pathlib import Path

from shardkv_cli.launcher.kept_options import merged
from shardkv_cli.launcher.launch import plan_launch, prepare


def test_options_stay_until_others_replace_them(tmp_path: Path) -> None:
    first = ["--appendonly", "yes", "--save", "", "--masterauth", "--se cret#", "--slave-priority", "5"]
    assert merged(tmp_path, first, password=False) == (first, [])
    (tmp_path / "node-options").write_text(f"# As earlier releases kept them.\n{shlex.join(first)}\n")
    assert merged(tmp_path, [], password=False)[0] == first
    prepare(plan_launch(1, 7000, tmp_path, first), "bind 127.0.0.2\n")
    assert not (tmp_path / "node-options").exists()
    assert merged(tmp_path, first, password=False) == (first, [])
    options, remarks = merged(tmp_path, ["--replica-priority", "7", "--hz", "5"], password=False)
    assert options == [*first[:6], "--replica-priority", "7", "--hz", "5"]
    assert remarks[0].endswith("--appendonly yes --save '' --masterauth ...")
    assert remarks[1:] == ["--replica-priority 7 replaces --slave-priority 5 of the last run"]


def test_the_aof_and_password_of_a_folder_without_kept_options_are_noticed(tmp_path: Path) -> None:
    log = tmp_path / "7000/appendonlydir/appendonly.aof.1.incr.aof"
    log.parent.mkdir(parents=True)
    log.touch()
    assert merged(tmp_path, [], password=False)[0] == ["--appendonly", "yes"]
    assert merged(tmp_path, ["--appendonly", "no"], password=False) == (["--appendonly", "no"], [])
    (tmp_path / "7000/dump.rdb").touch()
    os.utime(log, (1, 1))
    (tmp_path / "7000/node.conf").write_text("cluster-seeds a:1\nrequirepass x\n")
    options, remarks = merged(tmp_path, [], password=False)
    assert options == []
    assert "are ignored without --appendonly yes" in remarks[0]
    assert "had a password" in remarks[1]
