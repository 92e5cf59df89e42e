"""A node that is told to persist warns if it cannot write to its folder."""

from __future__ import annotations

from pathlib import Path

import pytest
from shardkv_node.disk.data_folder import warn_if_unwritable

from shardkv.config import Config, cmdline


def warnings(folder: Path, *words: str) -> list[str]:
    config, lines = Config(), []
    config.load(cmdline.parse(["--dir", str(folder), *words]).lines)
    warn_if_unwritable(config, lambda level, text: lines.append(f"{level}: {text}"))
    return lines


@pytest.mark.parametrize("words", [(), ("--save", "", "--appendonly", "yes")])
def test_the_warning_names_the_folder_and_the_reason(words: tuple[str, ...], tmp_path: Path) -> None:
    [line] = warnings(tmp_path / "gone", *words)  # root could write to any folder that exists
    assert line.startswith("warning: ")
    assert f"cannot write to {tmp_path / 'gone'}: No such file or directory" in line


def test_a_node_that_keeps_no_files_needs_no_folder(tmp_path: Path) -> None:
    assert warnings(tmp_path / "gone", "--save", "") == []


def test_the_check_leaves_nothing_behind(tmp_path: Path) -> None:
    assert warnings(tmp_path, "--appendonly", "yes") == []
    assert list(tmp_path.iterdir()) == []
