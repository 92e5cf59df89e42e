"""``shardkv-admin up`` keeps the options of a folder."""

import shlex
from pathlib import Path

import pytest
from shardkv_cli.exits import Failure
from shardkv_cli.launcher.kept_options import merged, require_password_kept
from shardkv_cli.launcher.launch import plan_launch, prepare


def test_options_stay_until_others_replace_them(tmp_path: Path) -> None:
    first = ["--appendonly", "yes", "--save", "", "--masterauth", "--se cret#", "--slave-priority", "5"]
    assert merged(tmp_path, first) == (first, [])
    (tmp_path / "node-options").write_text(f"# As earlier releases kept them.\n{shlex.join(first)}\n")
    assert merged(tmp_path, [])[0] == first
    prepare(plan_launch(1, 7000, tmp_path, first), "bind 127.0.0.2\n")
    assert not (tmp_path / "node-options").exists()
    assert merged(tmp_path, first) == (first, [])
    options, remarks = merged(tmp_path, ["--replica-priority", "7", "--hz", "5"])
    assert options == [*first[:6], "--replica-priority", "7", "--hz", "5"]
    assert remarks[0].endswith("--appendonly yes --save '' --masterauth ...")
    assert remarks[1:] == ["--replica-priority 7 replaces --slave-priority 5 of the last run"]


def test_the_password_of_a_folder_without_kept_options_is_noticed(tmp_path: Path) -> None:
    (tmp_path / "7000").mkdir()
    (tmp_path / "7000/node.conf").write_text("cluster-seeds a:1\nrequirepass x\n")
    assert merged(tmp_path, []) == ([], [])
    with pytest.raises(Failure, match="last ran with a password"):
        require_password_kept(tmp_path, frozenset(), "give one")


def test_another_user_or_renamed_command_drops_no_earlier_one(tmp_path: Path) -> None:
    first = ["--user", "default", "on", ">pw", "--rename-command", "FLUSHALL", "", "--user", "app", "off"]
    prepare(plan_launch(1, 7000, tmp_path, first), "")
    options, remarks = merged(tmp_path, ["--user", "app", "on", "--rename-command", "KEYS", "hidden"])
    assert options == [*first[:7], "--user", "app", "on", "--rename-command", "KEYS", "hidden"]
    assert remarks[0].endswith("--user default ... --rename-command FLUSHALL ...")
