"""``shardkv-admin up --detach`` and ``down``, with real processes."""

import json
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from shardkv_cli.launcher.processes import read_record

from tests.support.forks import run_admin, run_node
from tests.support.ports import free_run_of_ports
from tests.support.processes import wait_for
from tests.support.wire import Client, request

pytestmark = pytest.mark.wire


@pytest.fixture
def folder(tmp_path: Path) -> Iterator[Path]:
    yield tmp_path
    assert run_admin("down", "--dir", "cluster", "--force", "--wait", 10, folder=tmp_path).returncode == 0


def test_a_single_endpoint_has_sixteen_databases_and_spans_slots(folder: Path) -> None:
    port = free_run_of_ports(3)
    (folder / "secrets.py").write_text("raise SystemExit('a node has imported from the current folder')\n")
    done = run_admin("up", "--single-endpoint", "--detach", "--replicas", 0, "--port", port, folder=folder)
    assert done.returncode == 0, done.stderr
    with Client("127.0.0.1", port + 1) as client:
        assert client.pipeline([("SELECT", 15), ("MSETNX", "a", 1, "b", 2), ("DBSIZE",)]) == ["OK", 1, 2]


def test_up_returns_with_a_cluster_that_down_stops(folder: Path) -> None:
    port = free_run_of_ports(3)
    up = ("up", "--detach", "--replicas", 0, "--port", port)
    first = run_admin(*up, "--maxmemory", "50mb", folder=folder, REDISCLI_AUTH="secret")
    assert first.returncode == 0, first.stderr
    assert f"redis-cli -c -h 127.0.0.1 -p {port}" in first.stdout
    with Client("127.0.0.1", port) as client:
        client.must("AUTH", "secret")
        assert client.must("CONFIG", "GET", "cluster-node-timeout")[1] == b"2000"
        client.must("SET", "b", 1)

    again = run_admin(*up, "--json", folder=folder, REDISCLI_AUTH="secret")
    assert json.loads(again.stdout)["result"] == "unchanged"
    other = run_admin(*up, "--maxmemory", "60mb", folder=folder, REDISCLI_AUTH="secret")
    assert other.returncode == 1
    assert other.stderr.endswith(f"shardkv-admin down --dir {folder / 'cluster'} stops them\n")
    assert "50mb" in (folder / "cluster/launch.conf").read_text()

    record = read_record(folder / "cluster")
    frozen = record.nodes[-1][1]
    frozen.send(signal.SIGSTOP)
    patient = run_admin("down", "--wait", 0.2, folder=folder)
    assert (patient.returncode, frozen.alive) == (1, True)
    assert "--force" in patient.stderr
    frozen.send(signal.SIGCONT)
    assert run_admin("down", folder=folder).returncode == 0
    assert not record.living
    assert (folder / f"cluster/{port}/dump.rdb").exists()
    assert json.loads(run_admin("down", "--json", folder=folder).stdout)["result"] == "unchanged"


@pytest.mark.extended
@pytest.mark.parametrize("shape", [("--shards", 1), pytest.param(("--replicas", 0), marks=pytest.mark.long)])
def test_a_second_up_keeps_the_shape_and_shows_why_a_node_cannot_load_its_aof(folder: Path, shape: tuple) -> None:
    port = free_run_of_ports(6)

    def up(*words: object) -> subprocess.CompletedProcess[str]:
        return run_admin("up", "-d", "--port", port, *words, folder=folder, REDISCLI_AUTH="secret")

    assert up(*shape, "--appendonly", "yes").returncode == 0
    assert run_admin("down", folder=folder).returncode == 0
    assert up().returncode == 0
    assert read_record(folder / "cluster").ports == [port, port + 1, port + 2]
    assert run_admin("down", folder=folder).returncode == 0

    # The node answers NOAUTH for as long as it loads the valid part.
    with max(folder.glob(f"cluster/{port}/appendonlydir/*.incr.aof")).open("ab") as aof:
        aof.write(request("SET", "b", 1) * 1_000_000 + b"garbage\r\n")
    failed = up()
    assert (failed.returncode, "Bad file format" in failed.stderr) == (1, True), failed.stderr
    assert f"port {port}: ready" not in (folder / "cluster/launch.log").read_text()
    with Client("127.0.0.1", port + 1) as other:
        assert other("AUTH", "secret") == "OK"


def test_up_reports_a_node_that_cannot_start_and_leaves_nothing_running(folder: Path) -> None:
    done = run_admin("up", "-d", "--replicas", 0, "--port", free_run_of_ports(3), "--maxmemory", "x", folder=folder)
    assert (done.returncode, done.stderr.count("\n")) == (1, 1)
    assert "cannot be started" in done.stderr
    assert "memory value" in done.stderr
    assert read_record(folder / "cluster") is None


def test_down_without_a_folder_fails_while_the_nodes_of_another_folder_run(tmp_path: Path) -> None:
    home = tmp_path / "nodes"
    assert (
        run_node(tmp_path, "launch", "--nodes", 1, "--port", free_run_of_ports(1), "--dir", home, "-d").returncode == 0
    )
    try:
        for where, advice in ((tmp_path, "Name their folder with --dir"), (home, "down --dir . stops them")):
            done = run_admin("down", folder=where)
            assert (done.returncode, advice in done.stderr) == (1, True)
    finally:
        assert run_admin("down", "--dir", ".", folder=home).stdout == "The nodes have stopped.\n"


@pytest.mark.extended
def test_down_does_not_wait_for_the_clients_of_a_replica(folder: Path) -> None:
    port = free_run_of_ports(3)
    words = "--shards", 1, "--replicas", 2, "--port", port, "--shutdown-timeout", 600
    assert run_admin("up", "--detach", *words, folder=folder).returncode == 0
    with Client("127.0.0.1", port + 1) as reader, Client("127.0.0.1", port + 1) as observer:
        reader.must("READONLY")
        wait_for(lambda: reader("GET", "events") is None, 60)
        reader.send("XREAD", "BLOCK", 0, "STREAMS", "events", "$")
        wait_for(lambda: b"blocked_clients:1" in observer.must("INFO"), 60)
        assert run_admin("down", folder=folder).returncode == 0
    assert "ready to exit" in (folder / f"cluster/{port + 1}/node.log").read_text()
