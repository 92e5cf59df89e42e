"""The reference of the metrics, from their names: ``python -m shardkv_node.metrics.reference`` prints it."""

from __future__ import annotations

from typing import Final

from .names import COUNTERS, GAUGES

_TOP: Final = """# Metrics

Written by `make docs` from `nodes/shardkv_node/metrics/names.py`; not to be edited. With `metrics-port 9121` a node
serves them at `/metrics`, in the text format of Prometheus and under the names of redis_exporter.

| metric | kind | field of INFO or CLUSTER INFO |
|---|---|---|
"""
_MORE: Final = """
Metrics with labels:

| metric | labels |
|---|---|
| `redis_instance_info` | versions, role, addresses |
| `redis_db_keys`, `redis_db_keys_expiring` | `db` |
| `redis_commands_total`, `redis_commands_duration_seconds_total`, `redis_commands_latencies_usec` | `cmd` |
| `redis_latency_percentiles_usec` | `cmd`, `quantile` |
| `redis_errors_total` | `err` |
| `redis_latency_spike_last`, `redis_latency_spike_duration_seconds` | `event_name` |
| `redis_connected_slave_offset_bytes`, `redis_connected_slave_lag_seconds` | the replica |
| `redis_slave_info` | `master_host`, `master_port`, `read_only` |
"""


def text() -> str:
    """The whole reference, in Markdown."""
    rows = [(f"redis_{name}", "gauge", field) for field, name in GAUGES.items()]
    rows += [(f"redis_{name}", "counter", field) for field, name in COUNTERS.items()]
    return _TOP + "".join(f"| `{name}` | {kind} | `{field}` |\n" for name, kind, field in sorted(rows)) + _MORE


if __name__ == "__main__":
    print(text(), end="")
