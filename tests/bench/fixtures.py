"""Start-up times of the test fixtures: an in-process client, a node, a cluster, and the plugin itself."""

import json
import statistics
import subprocess
import sys
from collections.abc import Iterator
from typing import Final

from . import beside_fakeredis
from .figures import Figure
from .measure import Plan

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


#: The program of each row, and the goals in milliseconds for its first turn and for the following ones.
_WAITS: Final = {
    "import of the plugin": (_IMPORTED, 20, 20),
    "a test in process: connect, SET, GET, reset": (
        _TIMED.format(
            setup="import shardkv; server = shardkv.InProcess()",
            turn="client = server.client(); client.set('a', 1); client.get('a'); server.reset()",
            more=500,
        ),
        100,
        1,
    ),
    "a node until it answers": (
        _TIMED.format(setup="import shardkv; shardkv.Server", turn="old = shardkv.Server().start()", more=10),
        1000,
        50,
    ),
    "a cluster of 3 + 3 until it is whole": (
        _TIMED.format(setup="import shardkv; shardkv.Cluster", turn="old = shardkv.Cluster().start()", more=10),
        1000,
        400,
    ),
}


def figures(plan: Plan) -> Iterator[Figure]:
    """Each row runs in a process of its own."""
    for what, (program, most, most_next) in _WAITS.items():
        said = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True).stdout
        first, *others = json.loads(said.splitlines()[-1])
        yield Figure(f"{what}, the first time", "ms", 1000 * first, most=most)
        yield Figure(f"{what}, later", "ms", 1000 * statistics.median(others), most=most_next)
    yield from beside_fakeredis.figures(plan)
