"""The plugin for failed tests, tried on small suites."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest
from shardkv_testing.process import ServerFault, wait_for

import shardkv
from tests.repository.sources import ROOT
from tests.support.failures import is_slow_start
from tests.support.oracle import Redis
from tests.support.processes import Node

HEAD = """
import gc, pathlib, signal, socket, subprocess, pytest
from shardkv_testing.process import wait_for_start
from tests.support.processes import Node, wait_for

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
    wait_for_start(lambda: not first_try("flaky"), 0, "bad luck")
    left_open[0].close()

def test_innocent(shared):
    gc.collect()
    assert not shared
"""
BROKEN = """
def test_broken():
    wait_for_start(lambda: False, 0)

def test_comparison():
    assert not first_try("comparison")

def test_comparison_in_a_wait():
    def compare():
        assert not first_try("in a wait")
        return True
    wait_for(compare, 0)

def test_data_that_never_arrive():
    wait_for(lambda: not first_try("data"), 0)

def test_reply_that_never_arrives():
    if first_try("reply"):
        raise TimeoutError

def test_program_that_never_ends():
    if first_try("program"):
        raise subprocess.TimeoutExpired("shardkv-admin failover", 1)

def test_comparison_after_a_timeout():
    try:
        wait_for_start(lambda: False, 0)
    except TimeoutError:
        assert not first_try("after")

@pytest.fixture
def checked_afterwards():
    yield
    assert not first_try("afterwards")

def test_timeout_and_comparison(checked_afterwards):
    wait_for_start(lambda: not first_try("both"), 0)

@pytest.fixture(scope="module")
def node():
    with Node(save="") as node:
        yield node

def test_crash(node):
    if first_try("crash"):
        node.signal(signal.SIGSEGV)
        node.process.wait()
    wait_for_start(node.answers, 0)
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


def test_every_failure_but_a_single_slow_start_fails_the_run(tmp_path: Path) -> None:
    done = run_suite(tmp_path, BROKEN)
    assert done.returncode == 1
    assert "9 failed" in done.stdout
    assert "FLAKY" not in done.stdout


def freeze_at_start(server, monkeypatch) -> None:
    begin = server.begin
    monkeypatch.setattr(server, "begin", lambda: (begin(), server.pause()))
    monkeypatch.setattr(server, "answers", lambda: False)  # if its port is open already, a request would wait long


def fails_by_slow_start(server, *arguments) -> bool:
    try:
        with pytest.raises(ServerFault) as failure:
            server.start(*arguments)
    finally:
        server.stop()
    return is_slow_start(failure.value)


@pytest.mark.parametrize("kind", [Node, Redis, shardkv.Server])
def test_a_server_that_does_not_answer_in_time_is_a_slow_start(kind, monkeypatch) -> None:
    server = kind()
    freeze_at_start(server, monkeypatch)
    assert fails_by_slow_start(server, 0)


def test_a_node_that_exits_at_its_start_is_no_slow_start() -> None:
    assert not fails_by_slow_start(Node(maxmemory="much"))


def test_a_cluster_whose_node_does_not_answer_in_time_is_a_slow_start(monkeypatch) -> None:
    cluster = shardkv.Cluster(shards=1, replicas=0)
    monkeypatch.setattr("shardkv_testing.cluster.START_SECONDS", 0)
    freeze_at_start(cluster.nodes[0], monkeypatch)
    assert fails_by_slow_start(cluster)


def test_a_cluster_that_answers_but_does_not_become_healthy_is_no_slow_start(monkeypatch) -> None:
    cluster = shardkv.Cluster(shards=1, replicas=0)
    monkeypatch.setattr(cluster, "is_ok", lambda: False)
    monkeypatch.setattr("shardkv_testing.cluster.wait_for", lambda condition, _, what: wait_for(condition, 0, what))
    assert not fails_by_slow_start(cluster)
