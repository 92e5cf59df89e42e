"""The dashboard for Grafana: every metric that it names is one that nodes have."""

import json
import re
from pathlib import Path
from typing import Final

from prometheus_client import Metric
from shardkv_node.metrics.metrics import families

from shardkv.cluster.topology.nodes import Node
from shardkv.cluster.topology.view import ClusterView
from tests.support.engine_client import EngineClient
from tests.support.painted_cluster import paint

DASHBOARD: Final = Path(__file__).parents[2] / "docs" / "grafana.json"
_ENDINGS: Final = {
    "counter": ("_total",),
    "histogram": ("_bucket", "_sum", "_count"),
    "summary": ("", "_sum", "_count"),
}


def names(family: Metric) -> set[str]:
    """What the samples of a family are called."""
    return {family.name + ending for ending in _ENDINGS.get(family.type, ("",))}


def metrics_of_nodes() -> set[str]:
    """Those of a primary in a cluster and of a replica."""
    primary, replica = EngineClient(), EngineClient()
    paint(primary.engine, ClusterView.alone(Node("a" * 40)))
    primary.engine.readiness.aof.enabled = True
    replica.engine.replication.address = ("127.0.0.1", 6379)
    primary.engine.statistics.stats.by_command["get"].durations.add(1)
    return {name for kv in (primary, replica) for family in families(kv.engine) for name in names(family)}


def test_every_metric_of_the_grafana_dashboard_exists() -> None:
    dashboard = json.loads(DASHBOARD.read_text())
    targets = [target for panel in dashboard["panels"] for target in panel.get("targets", ())]
    queries = [target["expr"] for target in targets] + [
        one["definition"] for one in dashboard["templating"]["list"][1:]
    ]
    used = {name for query in queries for name in re.findall(r"\bredis_\w+", query)}
    assert len(used) > 30
    assert used - metrics_of_nodes() == set()


def test_the_grafana_dashboard_can_be_imported_anywhere() -> None:
    """Its source of data is chosen there, and no panel lies upon another."""
    dashboard = json.loads(DASHBOARD.read_text())
    panels = dashboard["panels"]
    assert len({panel["id"] for panel in panels}) == len(panels)
    taken: set[tuple[int, int]] = set()
    for panel in panels:
        assert panel["type"] == "row" or panel["datasource"]["uid"] == "${source}"
        place = panel["gridPos"]
        cells = {(place["x"] + x, place["y"] + y) for x in range(place["w"]) for y in range(place["h"])}
        assert max(x for x, _ in cells) < 24
        assert not taken & cells, panel["title"]
        taken |= cells
