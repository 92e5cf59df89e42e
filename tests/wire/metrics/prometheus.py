"""The programs of Prometheus, and the example rules."""

from pathlib import Path

from tests.wire.metrics.programs import debian_program

RULES = Path(__file__).parents[3] / "examples/prometheus/alerts.yml"


def prometheus_program(name, tmp_path):
    return debian_program(f"usr/bin/{name}", ("prometheus", "promtool"), tmp_path)
