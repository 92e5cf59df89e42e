"""Start-up times of the test fixtures: an in-process client, a node, a cluster, and the plugin itself."""

from __future__ import annotations

import json
import statistics
import subprocess
import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final

#: Prints the seconds that ``turn`` took, the first time and each of ``more``.
_TIMED: Final = """
import json, time
{setup}
def timed():
    old = None
    began = time.perf_counter()
    {turn}
    took = time.perf_counter() - began
    if old is not None:
        old.stop()
    return took
print(json.dumps([timed() for _ in range({more} + 1)]))
"""
_IMPORTED: Final = """
import json, sys, time
import pytest
times = []
for _ in range(11):
    for name in [name for name in sys.modules if name.startswith("shardkv_testing")]:
        del sys.modules[name]
    began = time.perf_counter()
    import shardkv_testing.plugin
    times.append(time.perf_counter() - began)
print(json.dumps(times))
"""


@dataclass(frozen=True, slots=True)
class Wait:
    """One row, in seconds; ``most`` and ``most_next``: the targets."""

    what: str
    first: float
    following: float
    most: float
    most_next: float


def _run(program: str) -> tuple[float, float]:
    said = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True).stdout
    first, *others = json.loads(said.splitlines()[-1])
    return first, statistics.median(others)


def measure(progress: Callable[[str], None]) -> list[Wait]:
    """The rows, each in a process of its own."""
    rows = []
    for what, program, most, most_next in (
        ("import of the plugin", _IMPORTED, 0.02, 0.02),
        (
            "a test in process: connect, SET, GET, reset",
            _TIMED.format(
                setup="import shardkv; server = shardkv.InProcess()",
                turn="client = server.client(); client.set('a', 1); client.get('a'); server.reset()",
                more=500,
            ),
            0.1,
            0.001,
        ),
        (
            "a node until it answers",
            _TIMED.format(setup="import shardkv; shardkv.Server", turn="old = shardkv.Server().start()", more=10),
            1.0,
            0.05,
        ),
        (
            "a cluster of 3 + 3 until it is whole",
            _TIMED.format(setup="import shardkv; shardkv.Cluster", turn="old = shardkv.Cluster().start()", more=10),
            1.0,
            0.4,
        ),
    ):
        progress(what)
        rows.append(Wait(what, *_run(program), most, most_next))
    return rows


def as_table(rows: Sequence[Wait]) -> str:
    """A text table, in milliseconds."""
    lines = [f"{'milliseconds':46} {'first':>8} {'next':>8}"]
    lines += [f"{row.what:46} {row.first * 1000:8.1f} {row.following * 1000:8.1f}" for row in rows]
    return "\n".join(lines)


def missed(rows: Sequence[Wait]) -> list[str]:
    """The missed targets."""
    return [
        f"{row.what}: {took * 1000:.1f} ms ({which}), promised {most * 1000:g}"
        for row in rows
        for which, took, most in (("first", row.first, row.most), ("next", row.following, row.most_next))
        if took > most
    ]
