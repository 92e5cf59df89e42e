"""launch and the local cluster with redis-server in the role of the node: real processes, signals and files."""

import json
import os
import shlex
import shutil
import signal
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from shardkv_cli.launcher.processes import RECORD, read_record
from shardkv_cli.launcher.supervise import OUTPUT

from tests.support.ports import free_run_of_ports
from tests.support.processes import wait_for

pytestmark = [
    pytest.mark.wire,
    pytest.mark.skipif(shutil.which("redis-server") is None, reason="needs redis-server"),
]

# redis-server has no cluster secret and no seeds, so this wrapper execs it with the rest of launch.conf.
NODE = """\
import os, sys
own = sys.argv[1] + ".redis"
with open(sys.argv[3]) as launched, open(own, "w") as file:
    file.writelines(line for line in launched if not line.startswith(("cluster-auth", "cluster-seeds")))
os.execvp("redis-server", ["redis-server", own, *sys.argv[4:], "--save", "", "--cluster-node-timeout", "2000"])
"""
NODE_COMMAND = shlex.join([sys.executable, "-c", NODE])


Launch = Callable[..., "subprocess.Popen[str]"]


@pytest.fixture
def launch(tmp_path: Path) -> Iterator[Launch]:
    """Starts launchers, and ends those that a test has left, with their nodes."""
    started: list[subprocess.Popen[str]] = []

    def start(base: int, *words: str, nodes: int = 2, command: str = NODE_COMMAND) -> subprocess.Popen[str]:
        line = ["--nodes", str(nodes), "--port", str(base), "--dir", str(tmp_path), "--node-command", command, *words]
        process = subprocess.Popen(
            [sys.executable, "-m", "shardkv_cli.launcher.launch", *line],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )
        started.append(process)
        return process

    yield start
    for process in started:
        if process.poll() is None:
            process.terminate()
            process.communicate(timeout=15)


def lines_until(process: subprocess.Popen[str], text: str) -> list[str]:
    """The lines of the launcher up to the one that holds ``text``."""
    assert process.stdout is not None
    lines: list[str] = []
    for line in process.stdout:
        lines.append(line)
        if text in line:
            return lines
    raise AssertionError(f"{text!r} was not said: {lines}")


def test_nodes_are_started_watched_repaired_and_stopped(tmp_path: Path, launch: Launch) -> None:
    base = free_run_of_ports(2)
    process = launch(base)
    said = lines_until(process, "All 2 node(s) answer.")
    assert any(line.startswith(f"port {base}: ready (pid ") for line in said)
    record = read_record(tmp_path)
    assert record is not None
    assert record.ports == [base, base + 1]
    command_line = Path(f"/proc/{record.nodes[0][1].pid}/cmdline").read_bytes()
    assert (tmp_path / "cluster-secret").read_bytes().strip() not in command_line
    record.nodes[0][1].send(signal.SIGKILL)
    assert "next start in 1 s" in lines_until(process, f"port {base}: crashed")[-1]
    assert "restarts 1" in lines_until(process, f"port {base}: ready")[-1]
    process.send_signal(signal.SIGHUP)
    process.terminate()
    out, err = process.communicate(timeout=15)
    assert process.returncode == 0, err
    assert f"port {base}: stopped" in out
    assert f"port {base + 1}: stopped" in out
    assert not record.living
    assert read_record(tmp_path) is None


def test_the_nodes_outlive_what_the_launcher_writes_to(tmp_path: Path, launch: Launch) -> None:
    """Its output is closed, and neither its record nor a node's output can be written."""
    base = free_run_of_ports(2)
    launcher = launch(base)
    lines_until(launcher, "All 2 node(s) answer.")
    assert launcher.stdout is not None
    launcher.stdout.close()
    launcher.stdout = None
    record = read_record(tmp_path)
    assert record is not None
    first, second = (identity.pid for _, identity in record.nodes)
    (tmp_path / f"{RECORD}.new").mkdir()
    for output in tmp_path.rglob(OUTPUT):
        output.unlink()
        output.mkdir()
    os.kill(first, signal.SIGKILL)

    def answers() -> bool:
        with socket.create_connection(("127.0.0.1", base), 1) as sock:
            sock.sendall(b"INFO server\r\n")
            return f"process_id:{first}\r".encode() not in sock.recv(65536)

    def is_back() -> bool:
        try:
            return answers()
        except OSError:
            return False

    wait_for(is_back, 20)
    os.kill(second, 0)
    assert launcher.poll() is None


def test_a_node_that_is_shut_down_by_a_client_stays_down(launch: Launch) -> None:
    base = free_run_of_ports(1)
    process = launch(base, "--json", nodes=1)
    lines_until(process, '"ready"')
    subprocess.run(["redis-cli", "-p", str(base), "SHUTDOWN", "NOSAVE"], check=True, capture_output=True)
    out, _ = process.communicate(timeout=15)
    assert process.returncode == 0
    assert json.loads(out.splitlines()[-1])["state"] == "stopped"


def test_a_bad_option_ends_the_launch_with_the_last_words_of_the_node(launch: Launch) -> None:
    process = launch(free_run_of_ports(2), "--no-such-option", "yes")
    _, err = process.communicate(timeout=15)
    assert process.returncode == 1
    assert "cannot be started: Bad directive" in err
    assert len(err.strip().splitlines()) == 1


def test_a_port_in_use_is_one_clear_line(launch: Launch) -> None:
    base = free_run_of_ports(2)
    with socket.create_server(("127.0.0.1", base + 1)):
        process = launch(base)
        _, err = process.communicate(timeout=15)
    assert process.returncode == 1
    name = Path("/proc/self/comm").read_text().strip()
    holder = f"{name} (pid {os.getpid()})"
    assert err == f"Error: port {base + 1} is already in use by {holder}; choose other ports with --port\n"


def test_a_second_signal_kills_nodes_that_will_not_end(launch: Launch) -> None:
    base = free_run_of_ports(1)
    stubborn = "\n".join(
        (
            "import signal, socket, sys",
            "signal.signal(signal.SIGTERM, signal.SIG_IGN)",
            "server = socket.create_server(('127.0.0.1', int(sys.argv[sys.argv.index('--port') + 1])))",
            "while True:",
            "    client = server.accept()[0]",
            "    client.recv(100), client.send(2 * b'+PONG\\r\\n')",
        )
    )
    process = launch(base, nodes=1, command=shlex.join([sys.executable, "-c", stubborn]))
    lines_until(process, "answer.")
    process.terminate()
    lines_until(process, "a second signal kills them")
    lines_until(process, f"The node on port {base} has not stopped yet.")
    process.terminate()
    process.communicate(timeout=15)
    assert process.returncode == 0


def local(verb: str, folder: Path, *words: str) -> subprocess.CompletedProcess[str]:
    """``shardkv-admin up --detach`` or ``down --force`` for a folder."""
    flag = "--detach" if verb == "up" else "--force"
    return subprocess.run(
        [sys.executable, "-m", "shardkv_cli.admin", verb, flag, "--dir", str(folder), *words],
        capture_output=True,
        text=True,
        stdin=subprocess.DEVNULL,
        timeout=60,
        check=False,
    )


@pytest.mark.extended
def test_the_local_cluster_starts_is_found_running_stops_and_comes_back(tmp_path: Path) -> None:
    base = str(free_run_of_ports(6))
    words = ("--port", base, "--node-command", NODE_COMMAND)
    folder = tmp_path / "cluster"
    try:
        first = local("up", folder, *words)
        assert first.returncode == 0, first.stdout + first.stderr
        assert f"redis-cli -c -h 127.0.0.1 -p {base}" in first.stdout
        assert first.stdout.count("primary") == first.stdout.count("replica") == 3
        again = local("up", folder, *words)
        assert again.returncode == 0
        assert "already running" in again.stdout
        assert local("down", folder).returncode == 0
        assert read_record(folder) is None
        back = local("up", folder, *words)
        assert back.returncode == 0, back.stdout + back.stderr
        assert "Slots and epochs" not in back.stderr
    finally:
        local("down", folder)


@pytest.mark.extended
def test_a_local_cluster_whose_launcher_was_killed_is_still_stopped(tmp_path: Path) -> None:
    base = str(free_run_of_ports(6))
    try:
        assert local("up", tmp_path, "--port", base, "--node-command", NODE_COMMAND).returncode == 0
        record = read_record(tmp_path)
        assert record is not None
        record.launcher.send(signal.SIGKILL)
        wait_for(lambda: not record.launcher.alive)
        assert len(record.living) == 6
        refused = local("up", tmp_path, "--port", base, "--node-command", NODE_COMMAND)
        assert refused.returncode == 1
        assert refused.stderr.startswith("Error: processes of an earlier launch still run")
    finally:
        local("down", tmp_path)
    assert not record.living
