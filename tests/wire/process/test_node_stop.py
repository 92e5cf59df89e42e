"""A node stops cleanly whenever it is told to, and keeps no client waiting meanwhile."""

import os
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest

from tests.support.certificates import Authority
from tests.support.endpoints import wait_for_endpoint
from tests.support.ports import free_port, free_ports
from tests.support.processes import Node, wait_for
from tests.support.wire import Client
from tests.support.wire_replies import Refusal
from tests.wire.failover.one_shard import shard

pytestmark = pytest.mark.wire

#: With this delay per key, a snapshot outlasts the test.
FOR_LONG = 60_000_000


def is_open(address: int | Path) -> bool:
    family, where = (
        (socket.AF_UNIX, str(address)) if isinstance(address, Path) else (socket.AF_INET, ("127.0.0.1", address))
    )
    with socket.socket(family) as sock:
        return sock.connect_ex(where) == 0


def is_saving(node: Node) -> bool:
    return "Saving the final RDB snapshot" in node.log


def test_all_ports_are_closed_during_the_final_snapshot_and_open_again_if_it_fails(tmp_path: Path) -> None:
    ports = dict(zip(("tls_port", "endpoint_port", "metrics_port"), free_ports(3), strict=True))
    node = Node(save="3600 1", **Authority(tmp_path).options(**ports))
    node.options["unixsocket"] = str(node.folder / "socket")
    addresses = [node.port, *ports.values(), node.folder / "socket"]
    with node, node.client() as client, node.client() as operator:
        client.must("SET", "key", "value")
        (node.folder / "dump.rdb").mkdir()
        assert operator("SHUTDOWN") == Refusal("ERR Errors trying to SHUTDOWN. Check logs.")
        assert all(map(is_open, addresses))
        assert client("GET", "key") == b"value"
        with Client("127.0.0.1", ports["endpoint_port"]) as new:
            new.must("CONFIG", "SET", "rdb-key-save-delay", FOR_LONG)

        operator.send("SHUTDOWN")
        wait_for(lambda: node.log.count("Saving the final RDB snapshot") == 2)
        assert not any(map(is_open, addresses))
        node.kill()


def test_a_node_of_a_cluster_disconnects_its_clients_before_the_final_snapshot(
    cluster_nodes: Callable[..., list[Node]],
) -> None:
    nodes = shard(cluster_nodes, 2)
    for node in reversed(nodes):
        with node.client() as client:
            wait_for(lambda client=client: client("DBSIZE") == 1)  # The delay would also hold up the full sync.
            client.must("CONFIG", "SET", "endpoint-port", free_port(), "save", "3600 1", "rdb-key-save-delay", FOR_LONG)
    for node in reversed(nodes):  # the replica relays its endpoint port's clients to the primary
        with ExitStack() as stack:
            operator = stack.enter_context(node.client())
            endpoint = int(operator.must("CONFIG", "GET", "endpoint-port")[1])
            ports = [node.port, endpoint, endpoint + 10_000]
            wait_for_endpoint(node.host, endpoint)
            wait_for(lambda ports=ports: all(map(is_open, ports)))
            clients = [stack.enter_context(Client(node.host, port)) for port in ports]
            assert [client("PING") for client in clients] == ["PONG"] * 3
            operator.send("SHUTDOWN", "NOW")
            wait_for(lambda node=node: is_saving(node))
            assert not any(map(is_open, ports))
            assert all(client.hung_up() for client in clients)
            assert not operator.pending()
            node.kill()


def test_a_sigterm_that_also_reaches_the_saving_child_is_no_failed_save() -> None:
    with Node(save="3600 1", rdb_key_save_delay=300_000) as node, node.client() as client:
        client.must("SET", "key", "value")
        client.must("BGSAVE")
        wait_for(lambda: list(node.folder.glob("temp-*.rdb")) or (node.folder / "dump.rdb").exists())
        for temporary in node.folder.glob("temp-*.rdb"):
            with suppress(ProcessLookupError):
                os.kill(int(temporary.stem.removeprefix("temp-")), signal.SIGTERM)
        wait_for(lambda: b"rdb_bgsave_in_progress:0" in client.must("INFO", "persistence"))
        assert client("SET", "key", "value") == "OK"


def test_further_sigterms_do_not_disturb_a_stop() -> None:
    node = Node(save="3600 1", appendonly="yes", rdb_key_save_delay=100_000)
    node.options["pidfile"] = str(node.folder / "pid")
    with node:
        with node.client() as client:
            client.must("SET", "key", "value")
        while node.process.poll() is None:
            node.signal(signal.SIGTERM)
            time.sleep(0.0005)
        assert node.process.poll() == 0
        assert node.log.rstrip().endswith("bye bye...")
        assert (node.folder / "dump.rdb").exists()
        assert not (node.folder / "pid").exists()


#: A node that gets SIGTERM when it calls a function, or begins a module, whose qualified name and file end like this.
INTERRUPTED = """
import runpy, signal, sys
def watch(frame, event, _):
    if event == "call" and f"{frame.f_code.co_filename}:{frame.f_code.co_qualname}".endswith(moment):
        sys.setprofile(None)
        signal.raise_signal(signal.SIGTERM)
moment = sys.argv.pop(1)
sys.setprofile(watch)
runpy.run_module("shardkv_cli.node", run_name="__main__")
"""


@pytest.mark.parametrize(
    "moment",
    [
        "shardkv/config/__init__.py:<module>",
        *(
            pytest.param(moment, marks=pytest.mark.long)
            for moment in (
                "Node._open_endpoint",
                "Node.serve",
                "Node._run_tasks",
                "FirstLoad.load",
                "AppendOnly.start",
                "Supervisor.ready",
            )
        ),
    ],
)
def test_sigterm_ends_a_starting_node_with_code_0(moment: str, tmp_path: Path) -> None:
    options = f"--port {free_port()} --cluster-enabled yes --cluster-port {free_port()} --appendonly yes --pidfile pid"
    words = [sys.executable, "-c", INTERRUPTED, moment, "--bind", "127.0.0.1", *options.split()]
    done = subprocess.run(words, cwd=tmp_path, capture_output=True, text=True, timeout=120, check=False)
    assert (done.returncode, done.stderr) == (0, "")
    assert not (tmp_path / "pid").exists()


def test_a_sigterm_that_came_while_it_was_blocked_ends_the_node(tmp_path: Path) -> None:
    """The image's entry point blocks it, because process 1 would lose it."""

    def signal_early() -> None:
        signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
        os.kill(os.getpid(), signal.SIGTERM)

    words = [*Node.program, "--port", str(free_port())]
    assert subprocess.run(words, cwd=tmp_path, preexec_fn=signal_early, timeout=60, check=False).returncode == 0
