"""The data plane compiles, obeys its laws and serves clients on every supported Python; conda-forge has them.

The C that ``make setup`` has generated is the same for all versions, so it is only compiled again, unoptimized.
"""

from __future__ import annotations

import os
import tomllib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Final

import pytest

from hatch_build import FLAGS, HEADERS
from tests.house.sources import ROOT
from tests.support.processes import Node

from .environments import CURRENT, VERSIONS, WHEEL_IN_CI, check_laws, interpreter, pip_install, run, run_nicely

pytestmark = pytest.mark.extended

#: For time, ``make test-all`` runs the laws on the oldest two and on the newest free-threaded Python.
WITH_WHEELS: Final = [
    pytest.param(version, marks=pytest.mark.long if version in ("3.13", "3.14") else ())
    for version in VERSIONS
    if version not in (CURRENT, WHEEL_IN_CI)
]
#: The dependencies have no wheels for it, and to build them takes many minutes.
WITHOUT_WHEELS: Final = "3.13t"
#: Errors from gcc 14 on.
STRICT: Final = (
    "-Werror=implicit-function-declaration",
    "-Werror=incompatible-pointer-types",
    "-Werror=int-conversion",
)


def compile_data_plane(python: Path, tree: Path, *flags: str) -> None:
    """Put the extension modules for this Python into a copy of the checkout."""
    headers = run(python, "-c", "import sysconfig; print(sysconfig.get_path('include'))")

    def compile_module(source: Path) -> None:
        generated = ROOT / "build/extensions" / source.with_suffix(".c")
        assert generated.exists(), f"{generated} is missing: 'make setup' generates it"
        words = [*FLAGS, *(f"-I{folder}" for folder in (headers, source.parent, *HEADERS))]
        words += ["-O0", "-fwrapv", "-DNDEBUG", "-shared", "-fPIC", *STRICT, *flags]
        run_nicely("cc", *words, generated, "-o", tree / source.with_suffix(".so"))

    with ThreadPoolExecutor(os.cpu_count()) as pool:
        list(pool.map(compile_module, [path.relative_to(tree) for path in tree.rglob("*.pyx")]))


def install_dependencies(python: Path) -> None:
    wanted = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["dependencies"]
    pip_install(python, *wanted)


@pytest.mark.parametrize("version", [*WITH_WHEELS, pytest.param(WITHOUT_WHEELS, marks=pytest.mark.long)])
def test_the_data_plane_obeys_its_laws_and_serves(version: str, tree: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    python = interpreter(version)
    compile_data_plane(python, tree)
    install_dependencies(python)
    monkeypatch.setenv("PYTHONPATH", os.pathsep.join(str(tree / folder) for folder in (".", "nodes", "cli")))
    check_laws(python, tree)
    node = Node(save="")
    node.program = (str(python), "-m", "shardkv")
    with node, node.client() as client:
        assert b"shardkv_data_plane:compiled" in client.raw("INFO", "server")
        assert client.pipeline([("SET", "a", 1), ("EVAL", "return redis.call('incr', 'a')", 0)]) == ["OK", 2]


def test_the_data_plane_compiles_where_dependencies_have_no_wheels(tree: Path) -> None:
    compile_data_plane(interpreter(WITHOUT_WHEELS), tree, "-fsyntax-only")
