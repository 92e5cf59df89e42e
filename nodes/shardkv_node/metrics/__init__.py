"""``metrics-port``: Prometheus metrics and the dashboard."""
