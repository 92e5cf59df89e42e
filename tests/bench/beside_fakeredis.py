"""The CPU time of tests on an engine in their process, beside the same tests on fakeredis."""

from __future__ import annotations

import resource
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from .figures import Figure
from .measure import Plan

_CLIENTS: Final = {"shardkv": "shardkv.client()", "fakeredis": "fakeredis.FakeRedis()"}
# pytest does this itself for an installed wheel with a plugin, but not for an editable checkout.
_CONFTEST: Final = "import pytest, redis, redis.asyncio\npytest.register_assert_rewrite('shardkv')\n"
_COSTS: Final = """
import pathlib, time
def test_costs():
    began = time.process_time()
    import {library}
    {client}.set("a", 1)
    first = time.process_time()
    for _ in range(500):
        {client}
    made = time.process_time()
    for _ in range(500):
        {client}.set("a", 1)
    used = time.process_time()
    pathlib.Path("costs").write_text(f"{{first - began}} {{(made - first) / 500}} {{(used - made) / 500}}")
"""
_SUITE: Final = """
import pytest, {library}
@pytest.mark.parametrize("number", range(1000))
def test_it(number):
    client = {client}
    client.set("a", number, ex=60)
    assert client.incr("a") == number + 1
    client.hset("h", mapping={{"name": "ada"}})
    assert client.hgetall("h") == {{b"name": b"ada"}}
    assert client.delete("a", "h") == 2
"""
#: The rows, with their goals in milliseconds. None: what fakeredis takes.
_GOALS: Final = {
    "the first test: import, client, SET": 300,
    "a new client": 1,
    "a new client and its first SET": None,
    "pytest, 1,000 tests: new client, 5 commands": None,
}


def _pytest(folder: Path, tests: str) -> float:
    """The CPU time of a run."""
    (folder / "test_it.py").write_text(tests)
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    command = [sys.executable, "-B", "-m", "pytest", "-q", "-p", "shardkv"]
    subprocess.run(command, cwd=folder, env={"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}, capture_output=True, check=True)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def _costs(library: str) -> list[float]:
    names = {"library": library, "client": _CLIENTS[library]}
    # Writes the bytecode, as pip does for a wheel.
    subprocess.run([sys.executable, "-E", "-c", "import {library}; {client}.ping()".format(**names)], check=True)
    with tempfile.TemporaryDirectory() as scratch:
        folder = Path(scratch)
        (folder / "conftest.py").write_text(_CONFTEST)
        _pytest(folder, _COSTS.format(**names))
        return [*map(float, (folder / "costs").read_text().split()), _pytest(folder, _SUITE.format(**names))]


def figures(plan: Plan) -> Iterator[Figure]:
    """Of each figure the best round counts."""
    runs = [[_costs(library) for library in _CLIENTS] for _ in range(plan.rounds)]
    for row, (what, most) in enumerate(_GOALS.items()):
        ours, theirs = (1000 * min(run[side][row] for run in runs) for side in (0, 1))
        yield Figure(f"{what}, beside fakeredis", "ms", ours, theirs, None if most else 1)
        if most:
            yield Figure(what, "ms", ours, most=most)
