"""Performance targets relative to redis-server, and the check of a measurement against them."""

from __future__ import annotations

import statistics
from collections.abc import Sequence

from .measure import Row

#: Targets by pipeline depth for the geometric means of throughput and of CPU time per request (which is less noisy).
MEAN = {1: 1.0, 16: 1.25}
CPU_MEAN = {1: 0.95, 16: 1.5}
LEAST = 0.85  # throughput of any test


def geometric_mean(rows: Sequence[Row]) -> float:
    """The geometric mean of the throughput ratios. Requires at least one row."""
    return statistics.geometric_mean(row.ratio for row in rows)


def cpu_mean(rows: Sequence[Row]) -> float:
    """The geometric mean of the CPU time ratios."""
    return statistics.geometric_mean(row.cpu_ratio for row in rows)


def missed(rows: Sequence[Row]) -> list[str]:
    """One sentence for each missed target."""
    complaints = []
    for depth, least in MEAN.items():
        at_depth = [row for row in rows if row.depth == depth]
        if not at_depth:
            continue
        if (mean := geometric_mean(at_depth)) < least:
            complaints.append(f"depth {depth}: the geometric mean is {mean:.2f}, promised {least}")
        if (mean := cpu_mean(at_depth)) < CPU_MEAN[depth]:
            complaints.append(f"depth {depth}: the geometric mean by CPU is {mean:.2f}, promised {CPU_MEAN[depth]}")
    complaints += [
        f"depth {row.depth}: {row.test} is at {row.ratio:.2f}, promised {LEAST} of every test"
        for row in rows
        if row.ratio < LEAST
    ]
    return complaints
