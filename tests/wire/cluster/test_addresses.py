"""All nodes of a running cluster get new addresses at once, as with a restart of Kubernetes or Docker."""

from __future__ import annotations

import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest
from shardkv_cli.planning.newborn import Place, newborn_files

from tests.support.namespaces import Containers, why_not
from tests.support.ports import free_port, free_run_of_ports
from tests.support.processes import Node, OptionValue, wait_for
from tests.support.wire import Client
from tests.wire.migration.test_slot_moves import all_there, fill

pytestmark = pytest.mark.wire

#: Milliseconds: a machine with busy cores takes a second or two to start a node.
NODE_TIMEOUT = 10_000
KEYS = 3000
OPTIONS: dict[str, OptionValue] = {
    "cluster_enabled": "yes",
    "cluster_node_timeout": NODE_TIMEOUT,
    "appendonly": "yes",
    "appendfsync": "always",  # else the last writes before a kill -9 may be missing, wherever nodes start again
    "save": "",
    "repl_diskless_sync_delay": 0,
    "protected_mode": "no",
}


@contextmanager
def cluster_of(nodes: Sequence[Node]) -> Iterator[None]:
    """Three primaries with a replica each that serve, with keys in all parts of the range."""
    with ExitStack() as stack:
        for node in nodes:
            stack.callback(node.stop)
        files = newborn_files([Place(f"{number + 1:040x}", n.host, n.port) for number, n in enumerate(nodes)], 3)
        for node, text in zip(nodes, files, strict=True):
            (node.folder / "nodes.conf").write_text(text)
            node.start()
        wait_for(lambda: whole(nodes), 60, "the cluster stands")
        fill(nodes[0], KEYS)
        yield


def whole(nodes: Sequence[Node]) -> bool:
    """Whether all nodes report ok with the right addresses, and each replica has its primary's data."""
    places = {f"{node.host}:{node.port}" for node in nodes}
    for node in nodes:
        with node.client(timeout=5.0) as client:
            told = client.must("CLUSTER", "NODES").decode().splitlines()
            info = client.must("CLUSTER", "INFO") + client.must("INFO", "replication")
        if b"cluster_state:ok" not in info or b"master_link_status:down" in info:
            return False
        if {line.split()[1].partition("@")[0] for line in told} != places:
            return False
    return True


def start_anew(nodes: Sequence[Node]) -> None:
    """Restart all nodes and check that they find each other in time, with all keys."""
    for node in nodes:
        node.start()
    began = time.monotonic()
    wait_for(lambda: whole(nodes), 2 * NODE_TIMEOUT / 1000, "the nodes have met again")
    print(f"\nwhole {time.monotonic() - began:.1f} s after the last node was started")
    assert all_there(nodes[0], KEYS)


def test_six_nodes_on_new_ports_are_a_cluster_again_and_no_key_is_lost() -> None:
    nodes = [Node(**OPTIONS) for _ in range(6)]
    with cluster_of(nodes):
        for node in nodes:
            node.kill()
        for node in nodes:
            node.port = free_port()
            node.options["port"] = node.port
        for node in nodes:
            node.options["cluster-seeds"] = [f"localhost:{other.port}" for other in nodes]
        start_anew(nodes)


@pytest.mark.skipif(bool(why_not()), reason=why_not())
@pytest.mark.extended
def test_six_containers_with_new_addresses_are_a_cluster_again_and_no_key_is_lost() -> None:
    """The name of the service is all that stays."""
    with Containers(6) as hosts, hosts.reach():
        nodes = [Node(**OPTIONS, port=6379, cluster_seeds="kv:6379") for _ in range(6)]
        for number, node in enumerate(nodes):
            node.program = (*hosts.within(number), *Node.program)
            node.host = hosts.address(number)
        with cluster_of(nodes):
            for node in nodes:
                node.kill()
            hosts.move()
            for number, node in enumerate(nodes):
                node.host = hosts.address(number)
            start_anew(nodes)


def state_at(host: str, port: int) -> str:
    try:
        with Client(host, port) as client:
            facts = client.must("CLUSTER", "INFO").decode().splitlines()
    except OSError:
        return "down"
    return str(facts[0].partition(":")[2])


@pytest.mark.extended
def test_a_launcher_whose_host_has_another_address_brings_its_nodes_together(tmp_path: Path) -> None:
    first = free_run_of_ports(6)
    words = [sys.executable, "-m", "shardkv_cli.local"]
    subprocess.run([*words, "start", "--port", str(first), "--dir", str(tmp_path)], check=True, stdout=subprocess.PIPE)
    subprocess.run([*words, "stop", "--dir", str(tmp_path)], check=True, stdout=subprocess.PIPE)
    there = "127.0.0.2"
    launch = [sys.executable, "-m", "shardkv_cli.launcher.launch", "--nodes", "6", "--port", str(first)]
    place = ["--dir", str(tmp_path), "--bind", there, "--bind-source-addr", there]
    with (tmp_path / "launch.log").open("w") as log, subprocess.Popen([*launch, *place], stdout=log) as launcher:
        try:
            wait_for(lambda: state_at(there, first) == "ok", 90, "the cluster stands at its new address")
        finally:
            launcher.terminate()
