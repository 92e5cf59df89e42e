"""Builds this machine's wheels (``make wheels``), and puts each into ``dist`` once it has served a cluster."""

import os
import shutil
import sys
from pathlib import Path

import pytest

from hatch_build import OUTPUT
from tests.repository.sources import ROOT
from tests.support.ports import free_run_of_ports

from .environments import VERSIONS, check_properties, interpreter, pip_install, run, run_nicely

pytestmark = pytest.mark.extended


def build_wheel(python: Path, tree: Path, **compiler: str) -> Path:
    """A wheel, tagged with the oldest glibc that it runs on."""
    pip = (sys.executable, "-m", "pip", "--python", python)
    run_nicely(*pip, "wheel", "--no-deps", "-w", tree / "built", tree, SHARDKV_COMPILED="1", **compiler)
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    run("auditwheel", "repair", "-w", tree / "dist", *tree.glob("built/*.whl"), PATH=path)
    [wheel] = tree.glob("dist/*.whl")
    return wheel


def check_cluster(python: Path, folder: Path) -> None:
    port = str(free_run_of_ports(6))
    admin = (python, "-m", "shardkv_cli.admin")
    run(*admin, "up", "--detach", "--dir", "cluster", "--port", port, folder=folder)
    try:
        cli = ("redis-cli", "-c", "-p", port)
        assert "shardkv_data_plane:compiled" in run(*cli, "info", "server")
        for key in "abc":  # one on each shard
            assert run(*cli, "set", key, "1") == "OK"
            assert run(*cli, "eval", "return redis.call('incr', KEYS[1])", "1", key) == "2"
    finally:
        run(*admin, "down", "--force", "--dir", "cluster", folder=folder)


def new_environment(python: Path | str, folder: Path) -> Path:
    run(python, "-m", "venv", "--without-pip", folder / "venv")
    return folder / "venv/bin/python"


def test_a_wheel_of_the_modules_compiled_here_serves_a_cluster(tree: Path, tmp_path: Path) -> None:
    shutil.copytree(ROOT / OUTPUT, tree / OUTPUT)
    python = new_environment(sys.executable, tmp_path)
    pip_install(python, build_wheel(python, tree))
    check_cluster(python, tmp_path)


@pytest.mark.long
@pytest.mark.parametrize("version", VERSIONS)
def test_a_wheel_serves_a_cluster_and_passes_the_checks(version: str, tree: Path, tmp_path: Path) -> None:
    python = new_environment(interpreter(version), tmp_path)
    # conda's own way to link would write its folder into the modules.
    wheel = build_wheel(python, tree, CC="cc", LDSHARED="cc -shared -s")
    for sources in ("shardkv", "nodes", "cli"):
        shutil.rmtree(tree / sources)
    pip_install(python, wheel)
    check_cluster(python, tmp_path)
    check_properties(python, tree)
    (ROOT / "dist").mkdir(exist_ok=True)
    shutil.copy(wheel, ROOT / "dist")
