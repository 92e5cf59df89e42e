"""A clean copy of the checkout to build in."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from tests.house.sources import ROOT, project_files


@pytest.fixture
def tree(tmp_path: Path) -> Path:
    """The project's files, without anything compiled."""
    tree = tmp_path / "tree"
    for path in project_files():
        (tree / path).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / path, tree / path)
    return tree
