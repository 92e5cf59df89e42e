"""All nodes of a running cluster get new addresses at once, as with a restart of Kubernetes or Docker."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.namespaces import Containers, why_not
from tests.support.ports import free_port, free_run_of_ports
from tests.support.processes import Node, wait_for
from tests.support.wire import Client
from tests.wire.cluster.moving_nodes import OPTIONS, cluster_of, start_anew

pytestmark = pytest.mark.wire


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
    words = [sys.executable, "-m", "shardkv_cli.admin"]
    subprocess.run(
        [*words, "up", "--detach", "--port", str(first), "--dir", str(tmp_path)], check=True, stdout=subprocess.PIPE
    )
    subprocess.run([*words, "down", "--dir", str(tmp_path)], check=True, stdout=subprocess.PIPE)
    there = "127.0.0.2"
    launch = [sys.executable, "-m", "shardkv_cli.launcher.launch", "--nodes", "6", "--port", str(first)]
    place = ["--dir", str(tmp_path), "--bind", there, "--bind-source-addr", there]
    with (tmp_path / "launch.log").open("w") as log, subprocess.Popen([*launch, *place], stdout=log) as launcher:
        try:
            wait_for(lambda: state_at(there, first) == "ok", 90, "the cluster stands at its new address")
        finally:
            launcher.terminate()
