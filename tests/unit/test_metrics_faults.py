"""No field and no fault breaks a whole scrape."""

import pytest
from shardkv_node.metrics.metrics import steps
from shardkv_node.process.faults import Faults

from shardkv.cluster.admin import describe
from shardkv.cluster.topology.nodes import Node
from shardkv.cluster.topology.view import ClusterView
from tests.support.engine_client import EngineClient
from tests.support.painted_cluster import paint


@pytest.mark.parametrize(("line", "errors"), [("cluster_slots_in_doubt:0-5=abc", 0), ("field:", 0), ("no field", 1)])
def test_the_other_metrics_are_served(monkeypatch: pytest.MonkeyPatch, line: str, errors: int) -> None:
    kv, logged, info_text = EngineClient(), [], describe.info_text
    paint(kv.engine, ClusterView.alone(Node("a" * 40)))
    kv.engine.sharding.migrating_keys.seal(1, 1)
    monkeypatch.setattr(describe, "info_text", lambda *arguments: info_text(*arguments) + line)
    text = b"".join(steps(kv.engine, Faults(lambda level, text: logged.append(text))))
    assert b"\nredis_cluster_failing_nodes 0.0" in text
    assert b'\nredis_refusing{reason="slots_in_doubt"} 1.0' in text
    assert b"\nredis_exporter_last_scrape_error %d.0" % errors in text
    assert logged.count("Collecting metrics failed:") == errors
