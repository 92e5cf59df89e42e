"""The plugin for failed tests, tried on small suites."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.repository.sources import ROOT

LEAVES_A_MESS = """
import gc, socket, pytest

@pytest.fixture(scope="session")
def shared():
    return []

def test_failing(shared):
    left_open = [socket.socket()]
    left_open.append(left_open)
    shared.append("changed")
    assert False

def test_innocent(shared):
    gc.collect()
    assert not shared
"""
CRASHES = """
import signal
from tests.support.processes import Node

def test_crash():
    with Node(save="") as node:
        node.signal(signal.SIGSEGV)
        node.process.wait()
        assert node.answers()
"""


def run_suite(folder: Path, text: str, *options: str) -> subprocess.CompletedProcess[str]:
    (folder / "tests/wire").mkdir(parents=True)
    (folder / "tests/wire/test_it.py").write_text(text)
    (folder / "pytest.ini").write_text("[pytest]\nfilterwarnings = error\naddopts = -p tests.support.failures\n")
    environment = os.environ | {"PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    words = [sys.executable, "-m", "pytest", "-q", *options]
    return subprocess.run(words, cwd=folder, env=environment, capture_output=True, text=True, check=False)


@pytest.mark.parametrize("options", [(), ("-p", "xdist.plugin", "-n", "1")])
def test_a_failed_test_takes_no_other_with_it(tmp_path: Path, options: tuple[str, ...]) -> None:
    done = run_suite(tmp_path, LEAVES_A_MESS, *options)
    assert "1 failed, 1 passed" in done.stdout, done.stdout + done.stderr


def test_the_log_of_a_crashed_node_is_shown(tmp_path: Path) -> None:
    assert "log of a crashed node" in run_suite(tmp_path, CRASHES).stdout
