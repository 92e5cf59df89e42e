"""Nodes and tools in an imitation of macOS: see ``macos/sitecustomize.py`` for what that can show."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.pythons.environments import run
from tests.support.ports import free_run_of_ports
from tests.support.processes import Node, wait_for
from tests.support.wire import Client

pytestmark = [pytest.mark.wire, pytest.mark.unforked]

ADMIN = (sys.executable, "-m", "shardkv_cli.admin")


@pytest.fixture(autouse=True)
def calls(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Every Python that a test starts is in the imitation. Returns the file in which it notes calls."""
    monkeypatch.setenv("PYTHONPATH", str(Path(__file__).with_name("macos")), prepend=os.pathsep)
    monkeypatch.setenv("SHARDKV_MACOS_CALLS", str(tmp_path / "calls"))
    return tmp_path / "calls"


def info(client: Client, field: str) -> str:
    return client.raw("INFO").decode().partition(f"\n{field}:")[2].partition("\r")[0]


def test_a_node_saves_with_full_syncs_and_reports_its_current_memory(calls: Path) -> None:
    size = 64 << 20
    with Node(appendonly="yes", appendfsync="always") as node, node.client() as client:
        assert info(client, "multiplexing_api") == "kqueue"
        client.must("SETRANGE", "large", size, "x")
        assert calls.read_text().endswith(".incr.aof\n")
        assert len(client.raw("GETRANGE", "large", 0, size // 4)) > size // 4  # it waits until the socket is writable
        for field in ("used_memory", "used_memory_rss"):
            assert int(info(client, field)) > size
        resident = int(info(client, "used_memory_rss"))
        client.must("DEL", "large")
        wait_for(lambda: int(info(client, "used_memory_rss")) < resident - size // 2)
        wait_for(lambda: int(info(client, "used_memory")) < size // 2)
        for request, kind in (("BGSAVE", "rdb_bgsave"), ("BGREWRITEAOF", "aof_rewrite")):
            client.must(request)
            wait_for(lambda: info(client, f"{kind}_in_progress") == "0")  # noqa: B023  it is called at once
        assert info(client, "rdb_last_bgsave_status") == info(client, "aof_last_bgrewrite_status") == "ok"
    assert {line.split()[0] for line in calls.read_text().splitlines()} == {"F_FULLFSYNC"}
    assert f"F_FULLFSYNC {node.folder}\n" in calls.read_text()


def test_the_kqueue_poller_and_keepalive_work_on_sockets() -> None:
    run(sys.executable, Path(__file__).with_name("macos") / "sockets.py")


def test_a_cluster_for_tests_starts_and_fails_over() -> None:
    code = """
import shardkv
with shardkv.Cluster() as cluster:
    client = cluster.client()
    client.set("a", 1)
    cluster.kill_primary_of("a")
    print(int(client.get("a")))
"""
    assert run(sys.executable, "-c", code) == "1"


def test_down_finds_the_launcher_from_another_time_zone(tmp_path: Path) -> None:
    launch = (*Node.program, "launch", "--detach", "--nodes", "1", "--dir", "cluster")
    try:
        assert "answer" in run(*launch, "--port", str(free_run_of_ports(1)), folder=tmp_path, TZ="UTC-9")
    finally:
        assert run(*ADMIN, "down", folder=tmp_path, TZ="UTC+5") == "The nodes have stopped."


def test_up_names_airplay_when_it_holds_the_port(tmp_path: Path) -> None:
    port = free_run_of_ports(6)
    (tmp_path / "ControlCenter").symlink_to(Path(sys.executable).resolve())
    listen = f"import socket; server = socket.create_server(('127.0.0.1', {port})); print(flush=True); input()"
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([tmp_path / "ControlCenter", "-I", "-c", listen], **pipes) as airplay:
        airplay.stdout.readline()
        done = subprocess.run([*ADMIN, "up", "--port", str(port)], cwd=tmp_path, capture_output=True, check=False)
        airplay.communicate(b"\n")
    assert done.stderr.decode() == (
        f"Error: port {port} is already in use by AirPlay Receiver, which System Settings can turn off; "
        "choose other ports with --port\n"
    )
