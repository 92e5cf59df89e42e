"""Prometheus finds all nodes through ``/targets``."""

import re
import subprocess
from collections.abc import Callable
from contextlib import ExitStack, suppress
from pathlib import Path
from urllib.parse import urlencode

import pytest

from tests.support.manual import blocks
from tests.support.ports import free_port, free_ports
from tests.support.processes import Node, wait_for
from tests.support.production import Production
from tests.wire.metrics.prometheus import RULES, prometheus_program
from tests.wire.metrics.scraping import ask, basic, document

pytestmark = pytest.mark.wire


def listing(*ports: int) -> list[object]:
    return [{"targets": [f"127.0.0.1:{port}" for port in ports], "labels": {}}]


def test_a_node_lists_the_metrics_ports_of_its_cluster(cluster_nodes: Callable[..., list[Node]]) -> None:
    ports = free_ports(3)
    first, second = (cluster_nodes(1, metrics_port=port)[0] for port in ports[:2])
    assert document(ports[0], "/targets") == listing(ports[0])
    with second.client() as client:
        client.must("CLUSTER", "MEET", first.host, first.port)
        wait_for(lambda: document(ports[0], "/targets") == listing(*ports[:2]), 30)
        client.must("CONFIG", "SET", "metrics-port", 0)
        wait_for(lambda: document(ports[0], "/targets") == listing(ports[0]), 30)
        client.must("CONFIG", "SET", "metrics-port", ports[2])
        wait_for(lambda: document(ports[0], "/targets") == listing(ports[0], ports[2]), 30)


def test_the_list_needs_permission_for_cluster_nodes(start_node: Callable[..., Node]) -> None:
    port = free_port()
    with start_node(metrics_port=port, requirepass="secret").client() as client:
        client.must("AUTH", "secret")
        client.must("ACL", "SETUSER", "monitor", "on", ">password", "+info")
        assert ask(port, "/targets")[0].status == 401
        assert ask(port, "/targets", headers=basic("monitor:password"))[0].status == 403
        client.must("ACL", "SETUSER", "monitor", "+cluster|nodes")
        assert document(port, "/targets", **basic("monitor:password")) == listing(port)


@pytest.mark.long
def test_prometheus_finds_an_added_host_and_fires_the_alerts(tmp_path: Path) -> None:
    """The configuration is that of the manual, with shorter intervals."""
    program, port = prometheus_program("prometheus", tmp_path), free_port()

    def labels(query: str, name: str) -> list[str]:
        with suppress(OSError):
            found = document(port, f"/api/v1/query?{urlencode({'query': query})}")["data"]["result"]
            return sorted(series["metric"][name] for series in found)
        return []

    def scrapes_all() -> bool:
        return labels("up == 1", "instance") == [f"{host.host}:{host.metrics_port}" for host in cluster.hosts]

    def critical() -> set[str]:
        return set(labels('ALERTS{alertstate="firing", severity="critical"}', "alertname"))

    with Production() as cluster, ExitStack() as stack:
        seed = cluster.hosts[0].place
        cluster.admin("config", seed, "setuser", "monitor", "on", ">password", "+info", "+cluster|nodes")
        text = blocks("docs/monitoring.md", "yaml", "## Prometheus and Grafana")[0].replace("alerts.yml", str(RULES))
        for number, host in enumerate(cluster.hosts, 1):
            text = text.replace(f"10.0.0.{number}:9121", f"{host.host}:{host.metrics_port}")
        assert "10.0.0." not in text
        text = re.sub(r"\w+_file: ", rf"\g<0>{cluster.folder}/", text)
        (tmp_path / "prometheus.yml").write_text(
            text.replace("15s", "3s").replace('/targets",', '/targets", refresh_interval: 3s,')
        )
        words = [program, "--config.file=prometheus.yml", "--storage.tsdb.path=data"]
        prometheus = stack.enter_context(
            subprocess.Popen([*words, f"--web.listen-address=127.0.0.1:{port}"], cwd=tmp_path)
        )
        stack.callback(prometheus.kill)
        wait_for(scrapes_all, 120)
        cluster.admin("add-host", cluster.add_host().start().place, seed, "--yes")
        wait_for(scrapes_all, 120)
        assert not critical()

        cluster.admin("config", seed, "set", "min-replicas-to-write", 5)
        wait_for(lambda: critical() == {"ShardkvRequestsRefused"}, 180)
        assert cluster.primary().ask("SET", "k", 1).code == "NOREPLICAS"
        for host in cluster.hosts:
            host.kill()
        wait_for(lambda: critical() == {"ShardkvAllNodesDown"}, 180)
