"""The data plane compiles, obeys its laws and serves clients on every supported Python; conda-forge has them.

The C that ``make setup`` has generated is the same for all versions, so it is only compiled again, unoptimized.
"""

from __future__ import annotations

import os
import tomllib
from pathlib import Path
from typing import Final

import pytest

from tests.house.sources import ROOT
from tests.support.processes import Node

from .environments import (
    CURRENT,
    VERSIONS,
    WHEEL_IN_CI,
    check_laws,
    compile_data_plane,
    interpreter,
    pip_install,
    run,
)

pytestmark = pytest.mark.extended

#: For time, ``make test-all`` runs the laws on the oldest two and on the newest free-threaded Python.
WITH_WHEELS: Final = [
    pytest.param(version, marks=pytest.mark.long if version in ("3.13", "3.14") else ())
    for version in VERSIONS
    if version not in (CURRENT, WHEEL_IN_CI)
]
#: The dependencies have no wheels for it, and to build them takes many minutes.
WITHOUT_WHEELS: Final = "3.13t"


def compiler_for(python: Path) -> tuple[str, ...]:
    return "cc", "-I" + run(python, "-c", "import sysconfig; print(sysconfig.get_path('include'))")


def install_dependencies(python: Path) -> None:
    wanted = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["dependencies"]
    pip_install(python, *wanted)


@pytest.mark.parametrize("version", [*WITH_WHEELS, pytest.param(WITHOUT_WHEELS, marks=pytest.mark.long)])
def test_the_data_plane_obeys_its_laws_and_serves(version: str, tree: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    python = interpreter(version)
    compile_data_plane(tree, *compiler_for(python))
    install_dependencies(python)
    monkeypatch.setenv("PYTHONPATH", os.pathsep.join(str(tree / folder) for folder in (".", "nodes", "cli")))
    check_laws(python, tree)
    node = Node(save="")
    node.program = (str(python), "-m", "shardkv")
    with node, node.client() as client:
        assert b"shardkv_data_plane:compiled" in client.raw("INFO", "server")
        assert client.pipeline([("SET", "a", 1), ("EVAL", "return redis.call('incr', 'a')", 0)]) == ["OK", 2]


def test_the_data_plane_compiles_where_dependencies_have_no_wheels(tree: Path) -> None:
    compile_data_plane(tree, *compiler_for(interpreter(WITHOUT_WHEELS)), "-fsyntax-only")
