"""The reference of the metrics is that of their names."""

from pathlib import Path

from shardkv_node.metrics.reference import text


def test_the_metrics_reference_is_current() -> None:
    assert (Path(__file__).parents[2] / "docs" / "metrics.md").read_text() == text(), "run: make docs"
