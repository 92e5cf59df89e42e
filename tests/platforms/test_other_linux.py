"""Linux on arm64, under QEMU, and with musl: the compiled data plane gives the same bytes as on x86-64 with glibc."""

import os
import sys
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Final

import pytest

from tests.pythons.environments import compile_data_plane, run, run_nicely
from tests.repository.sources import copy_project
from tests.support import conda_packages
from tests.support.processes import Node

from . import musl, series
from .downloads import debian, requirements, wheels

pytestmark = pytest.mark.long

#: conda-forge's, for arm64.
PYTHON: Final = "3.14"


def search_path(tree: Path, *others: Path) -> str:
    return os.pathsep.join(map(str, (tree, tree / "nodes", tree / "cli", *others)))


def differences(folder: Path, python: Sequence[str | Path], path: str) -> list[str]:
    here = partial(run, sys.executable, PYTHONHASHSEED="0")
    return series.differences(folder, here, partial(run_nicely, *python, PYTHONPATH=path, PYTHONHASHSEED="0"))


@pytest.fixture(scope="module")
def arm64(tmp_path_factory: pytest.TempPathFactory) -> tuple[list[str], str]:
    """The command line of a Python for arm64, and the PYTHONPATH of a compiled copy of the checkout."""
    tools = debian("cross-arm64", "qemu-user-static", "gcc-aarch64-linux-gnu", "libc6-dev-arm64-cross")
    root = debian("arm64", "libc6", "libstdc++6", architecture="arm64")
    home = conda_packages.install(f"python={PYTHON}", "linux-aarch64")
    tags = ["manylinux2014_aarch64", "manylinux_2_28_aarch64"]
    site = wheels("arm64-site", PYTHON, tags, requirements(python_version=PYTHON))
    tree = copy_project(tmp_path_factory.mktemp("arm64"))
    gcc = ["env", f"LD_LIBRARY_PATH={tools}/usr/lib/x86_64-linux-gnu", f"{tools}/usr/bin/aarch64-linux-gnu-gcc"]
    compile_data_plane(tree, *gcc, f"--sysroot={tools}", f"-I{home}/include/python{PYTHON}")
    qemu = [f"{tools}/usr/bin/qemu-aarch64-static", "-L", str(root), "-E", f"PYTHONHOME={home}"]
    return [*qemu, f"{home}/bin/python{PYTHON}"], search_path(tree, site)


def test_the_series_gets_the_same_replies_on_arm64(arm64: tuple[list[str], str], tmp_path: Path) -> None:
    assert differences(tmp_path, *arm64) == []


def test_the_snapshot_of_a_node_on_arm64_loads_here(
    arm64: tuple[list[str], str], monkeypatch: pytest.MonkeyPatch
) -> None:
    node = Node(save="", enable_debug_command="yes")
    own_program, node.program = node.program, (*arm64[0], "-m", "shardkv")
    monkeypatch.setenv("PYTHONPATH", arm64[1])
    with node:
        with node.client(timeout=120) as client:
            assert b"shardkv_data_plane:compiled" in client.raw("INFO", "server")
            for words in series.numeric_requests():
                client.raw(*words)
            digest = client.must("DEBUG", "DIGEST")
            client.must("SAVE")
        monkeypatch.undo()
        node.kill()
        node.program = own_program
        with node.start().client() as client:
            assert client.must("DBSIZE") > 100
            assert client.must("DEBUG", "DIGEST") == digest


def test_the_series_gets_the_same_replies_with_musl(tmp_path: Path) -> None:
    home, tree = musl.python(), copy_project(tmp_path / "tree")
    compile_data_plane(tree, *musl.compiler(), f"-I{home}", f"-I{home}/Include")
    assert differences(tmp_path, [home / "python"], search_path(tree, musl.packages())) == []
