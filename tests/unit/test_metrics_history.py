"""What the dashboard knows of the last hour: rates and times between two samples, and nothing twice."""

import json
from typing import Any

import pytest
from shardkv_node.metrics.history import COLUMNS, KEPT, History

from tests.support.engine_client import EngineClient


@pytest.fixture
def kv() -> EngineClient:
    return EngineClient()


def rows(history: History, after: int = 0) -> list[dict[str, Any]]:
    """The samples by column."""
    return [dict(zip(COLUMNS, row, strict=True)) for row in json.loads(history.since(after))]


def test_a_sample_reports_what_has_happened_since_the_last(kv: EngineClient) -> None:
    history = History()
    durations = kv.engine.statistics.stats.by_command["get"].durations
    durations.add(500_000)
    history.sample(kv.engine, 100.0)
    assert rows(history) == []
    for number in range(10):
        kv("SET", number, "x")
    kv.engine.statistics.stats.commands += 40
    durations.reset()  # discard the engine's own, nondeterministic timings
    history.sample(kv.engine, 101.0)
    durations.add(10, 98)
    durations.add(3_000, 2)
    kv.engine.statistics.stats.commands += 40
    history.sample(kv.engine, 105.0)
    newest = rows(history)[-1]
    assert newest["commands"] == 10
    assert newest["keys"] == 10
    assert newest["p50_us"] == pytest.approx(10, rel=0.02)
    assert newest["p99_us"] == newest["longest_us"] == pytest.approx(3_000, rel=0.02)
    history.sample(kv.engine, 107.0)
    assert (rows(history)[-1]["commands"], rows(history)[-1]["p99_us"]) == (0, None)


def test_reset_counters_give_no_negative_rate(kv: EngineClient) -> None:
    history = History()
    kv.engine.statistics.stats.commands = 1000
    kv.engine.statistics.stats.by_command["get"].durations.add(10, 50)
    history.sample(kv.engine, 0.0)
    kv("CONFIG", "RESETSTAT")
    kv.engine.statistics.stats.commands = 6
    kv.engine.statistics.stats.by_command["get"].durations.reset()
    kv.engine.statistics.stats.by_command["get"].durations.add(20, 6)
    history.sample(kv.engine, 2.0)
    newest = rows(history)[-1]
    assert newest["commands"] == 3
    assert newest["longest_us"] == pytest.approx(20, rel=0.02)


def test_a_later_request_gets_only_the_new_samples(kv: EngineClient) -> None:
    history = History()
    for second in range(KEPT + 11):
        history.sample(kv.engine, second)
    assert history.next == KEPT + 10
    assert len(rows(history)) == len(rows(history, 3)) == KEPT  # what came before is forgotten
    assert len(rows(history, history.next - 2)) == 2
    assert rows(history, history.next) == []
    assert len(rows(history, history.next + 1)) == KEPT  # a sample number from before a restart


def test_a_pause_is_no_slow_time(kv: EngineClient) -> None:
    history = History()
    history.sample(kv.engine, 0.0)
    history.pause()
    kv.engine.statistics.stats.commands += 100
    history.sample(kv.engine, 1000.0)
    assert rows(history) == []
