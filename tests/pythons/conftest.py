"""A clean copy of the checkout to build in."""

from pathlib import Path

import pytest

from tests.repository.sources import copy_project


@pytest.fixture
def tree(tmp_path: Path) -> Path:
    """The project's files, without anything compiled."""
    return copy_project(tmp_path / "tree")
