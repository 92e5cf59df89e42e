"""Windows, under Wine: pip installs a checkout without a compiler, and everything in process works."""

import shutil
import subprocess
import sys
import tomllib
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

import pytest

from tests.pythons.environments import run
from tests.repository.sources import ROOT, copy_project

from . import series, wine

pytestmark = pytest.mark.long

Program = Callable[..., subprocess.CompletedProcess[str]]


@pytest.fixture(scope="module")
def windows(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Program]:
    """Runs a program of a virtual environment in which shardkv is installed."""
    folder = tmp_path_factory.mktemp("windows")
    tools = ["redis", "valkey", "pytest", "freezegun"]
    building = tomllib.loads((ROOT / "pyproject.toml").read_text())["build-system"]["requires"]
    offline = {"PIP_NO_INDEX": "1", "PIP_FIND_LINKS": wine.windows_path(wine.packages(*tools, *building))}
    with wine.running() as (python, run_program):

        def program(name: str, *words: str | Path, **variables: str) -> subprocess.CompletedProcess[str]:
            return run_program(folder / f"venv/Scripts/{name}.exe", *words, folder=folder, **variables)

        succeeded(run_program(python, "-m", "venv", "venv", folder=folder))
        succeeded(program("pip", "install", "--no-compile", copy_project(folder / "checkout"), *tools, **offline))
        yield program


def succeeded(done: subprocess.CompletedProcess[str]) -> None:
    if done.returncode:
        pytest.fail(done.stdout[-6000:], pytrace=False)


def test_the_series_gets_the_replies_of_linux(windows: Program, tmp_path: Path) -> None:
    here = partial(run, sys.executable, SHARDKV_PURE="1", PYTHONHASHSEED="0")

    def there(*words: Path) -> None:
        succeeded(windows("python", *words, SHARDKV_PURE="1", PYTHONHASHSEED="0"))

    assert series.differences(tmp_path, here, there) == []


def test_the_fixtures_the_redirect_and_the_simulator_work(windows: Program, tmp_path: Path) -> None:
    tests = Path(shutil.copy(Path(__file__).with_name("test_anywhere.py"), tmp_path))
    succeeded(windows("pytest", "-q", "-W", "error", "-p", "no:cacheprovider", tests))


@pytest.mark.parametrize("name", ["shardkv-node", "shardkv-admin"])
def test_the_programs_point_to_wsl_in_one_line(windows: Program, name: str) -> None:
    done = windows(name, "--help")
    assert (done.returncode, done.stdout.count("\n")) == (1, 1)
    assert "WSL" in done.stdout
