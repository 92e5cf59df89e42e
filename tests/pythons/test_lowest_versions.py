"""A cluster works with the lowest version of each dependency that pyproject.toml allows."""

import os
import sys
import tomllib
from pathlib import Path

import pytest

from tests.repository.sources import ROOT

from .environments import CURRENT, VERSIONS, interpreter, run, run_nicely

pytestmark = pytest.mark.extended


def test_a_cluster_runs_with_the_lowest_versions(tmp_path: Path) -> None:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    wanted = [*project["dependencies"], *project["optional-dependencies"]["redis"]]
    assert all(">=" in each.partition(";")[0] for each in wanted)
    oldest = VERSIONS[0]  # Old packages have no wheels for later Pythons.
    run(sys.executable if oldest == CURRENT else interpreter(oldest), "-m", "venv", "--without-pip", tmp_path)
    python = tmp_path / "bin/python"
    pip = (sys.executable, "-m", "pip", "--python", python, "install", "-q", "--no-compile")
    run_nicely(*pip, *(each.replace(">=", "==", 1) for each in wanted), "pytest")
    options = ("-q", "-c", os.devnull, "--noconftest", "-p", "no:cacheprovider", "-p", "shardkv_testing.plugin")
    path = os.pathsep.join(str(ROOT / folder) for folder in (".", "nodes", "cli"))
    run(python, "-m", "pytest", *options, "tests/pythons/lowest_cluster.py", PYTHONPATH=path)
