"""The data plane compiles, passes its property tests and serves clients on every supported Python; conda-forge has
them.

The C that ``make setup`` has generated is the same for all versions, so it is only compiled again, unoptimized.
"""

import os
import tomllib
from pathlib import Path
from typing import Final

import pytest

from tests.repository.sources import ROOT
from tests.support.processes import Node

from .environments import (
    CURRENT,
    VERSIONS,
    check_properties,
    compile_data_plane,
    interpreter,
    pip_install,
    run,
)

pytestmark = pytest.mark.long

OTHERS: Final = [version for version in VERSIONS if version != CURRENT]


def compiler_for(python: Path) -> tuple[str, ...]:
    return "cc", "-I" + run(python, "-c", "import sysconfig; print(sysconfig.get_path('include'))")


def install_dependencies(python: Path) -> None:
    wanted = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["dependencies"]
    pip_install(python, *wanted)


@pytest.mark.parametrize("version", OTHERS)
def test_the_data_plane_passes_its_checks_and_serves(version: str, tree: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    python = interpreter(version)
    compile_data_plane(tree, *compiler_for(python))
    install_dependencies(python)
    monkeypatch.setenv("PYTHONPATH", os.pathsep.join(str(tree / folder) for folder in (".", "nodes", "cli")))
    check_properties(python, tree)
    node = Node(save="")
    node.program = (str(python), "-m", "shardkv")
    with node, node.client() as client:
        assert b"shardkv_data_plane:compiled" in client.raw("INFO", "server")
        assert client.pipeline([("SET", "a", 1), ("EVAL", "return redis.call('incr', 'a')", 0)]) == ["OK", 2]
