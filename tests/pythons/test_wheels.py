"""Builds this machine's wheels (``make wheels``), and puts each into ``dist`` once it has served a cluster."""

from __future__ import annotations

import os
import shutil
import sys
from pathlib import Path

import pytest

from tests.house.sources import ROOT
from tests.support.ports import free_run_of_ports

from .environments import VERSIONS, WHEEL_IN_CI, check_laws, interpreter, pip_install, run, run_nicely

pytestmark = pytest.mark.extended


def build_wheel(python: Path, tree: Path) -> Path:
    """A wheel, tagged with the oldest glibc that it runs on."""
    pip = (sys.executable, "-m", "pip", "--python", python)
    # conda's own way to link would write its folder into the modules.
    build = (*pip, "wheel", "--no-deps", "-w", tree / "built", tree)
    run_nicely(*build, SHARDKV_COMPILED="1", CC="cc", LDSHARED="cc -shared -s")
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    run("auditwheel", "repair", "-w", tree / "dist", *tree.glob("built/*.whl"), PATH=path)
    [wheel] = tree.glob("dist/*.whl")
    return wheel


def check_cluster(python: Path, folder: Path) -> None:
    port = str(free_run_of_ports(6))
    local = (python, "-m", "shardkv_cli.local")
    run(*local, "start", "--dir", "cluster", "--port", port, folder=folder)
    try:
        cli = ("redis-cli", "-c", "-p", port)
        assert "shardkv_data_plane:compiled" in run(*cli, "info", "server")
        for key in "abc":  # one on each shard
            assert run(*cli, "set", key, "1") == "OK"
            assert run(*cli, "eval", "return redis.call('incr', KEYS[1])", "1", key) == "2"
    finally:
        run(*local, "stop", "--dir", "cluster", folder=folder)


@pytest.mark.parametrize(
    "version", [pytest.param(version, marks=() if version == WHEEL_IN_CI else pytest.mark.long) for version in VERSIONS]
)
def test_a_wheel_serves_a_cluster_and_obeys_the_laws(version: str, tree: Path, tmp_path: Path) -> None:
    run(interpreter(version), "-m", "venv", "--without-pip", tmp_path / "venv")
    python = tmp_path / "venv/bin/python"
    wheel = build_wheel(python, tree)
    for sources in ("shardkv", "nodes", "cli"):
        shutil.rmtree(tree / sources)
    pip_install(python, wheel)
    check_cluster(python, tmp_path)
    check_laws(python, tree)
    (ROOT / "dist").mkdir(exist_ok=True)
    shutil.copy(wheel, ROOT / "dist")
