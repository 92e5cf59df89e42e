"""The plugin for failed tests, tried on small suites."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.repository.sources import ROOT

HEAD = """
import gc, pathlib, signal, socket, pytest
from tests.support.processes import Node, wait_for, wait_for_data

def first_try(name):
    mark = pathlib.Path(name)
    first = not mark.exists()
    mark.touch()
    return first
"""
FLAKY = """
@pytest.fixture(scope="session")
def shared():
    return []

def test_flaky(shared):
    left_open = [socket.socket()]
    left_open.append(left_open)
    shared.append("changed")
    wait_for(lambda: not first_try("flaky"), 0, "bad luck")
    left_open[0].close()

def test_innocent(shared):
    gc.collect()
    assert not shared
"""
BROKEN = """
def test_broken():
    wait_for(lambda: False, 0)

def test_comparison():
    assert not first_try("comparison")

def test_comparison_in_a_wait():
    def compare():
        assert not first_try("in a wait")
        return True
    wait_for(compare, 0)

def test_data_that_never_arrive():
    wait_for_data(lambda: not first_try("data"), 0)

def test_comparison_after_a_timeout():
    try:
        wait_for(lambda: False, 0)
    except AssertionError:
        assert not first_try("after")

@pytest.fixture
def checked_afterwards():
    yield
    assert not first_try("afterwards")

def test_timeout_and_comparison(checked_afterwards):
    wait_for(lambda: not first_try("both"), 0)

@pytest.fixture(scope="module")
def node():
    with Node(save="") as node:
        yield node

def test_crash(node):
    if first_try("crash"):
        node.signal(signal.SIGSEGV)
        node.process.wait()
    wait_for(node.answers, 0)
"""


def run_suite(folder: Path, text: str, *options: str) -> subprocess.CompletedProcess[str]:
    (folder / "tests/wire").mkdir(parents=True)
    (folder / "tests/wire/test_it.py").write_text(HEAD + text)
    (folder / "pytest.ini").write_text("[pytest]\nfilterwarnings = error\naddopts = -p tests.support.failures\n")
    environment = os.environ | {"PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    words = [sys.executable, "-m", "pytest", "-q", "--second-try", *options]
    return subprocess.run(words, cwd=folder, env=environment, capture_output=True, text=True, check=False)


@pytest.mark.parametrize("options", [(), ("-p", "xdist.plugin", "-n", "1")])
def test_a_flaky_test_is_listed_and_takes_no_other_with_it(tmp_path: Path, options: tuple[str, ...]) -> None:
    done = run_suite(tmp_path, FLAKY, *options)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "1 failed, 1 passed" in done.stdout
    assert "bad luck" in done.stdout.partition("FLAKY tests/wire/test_it.py::test_flaky")[2]


def test_a_lasting_timeout_a_failed_comparison_and_a_crashed_node_fail_the_run(tmp_path: Path) -> None:
    done = run_suite(tmp_path, BROKEN)
    assert done.returncode == 1
    assert "7 failed" in done.stdout
    assert "FLAKY" not in done.stdout
