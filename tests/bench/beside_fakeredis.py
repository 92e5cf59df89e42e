"""The CPU time of tests on an engine in their process, beside the same tests on fakeredis."""

from __future__ import annotations

import resource
import subprocess
import sys
import tempfile
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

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
#: The rows, with their limits in seconds. None: what fakeredis takes.
_LIMITS: Final = {
    "the first test: import, client, SET": 0.3,
    "a new client": 0.001,
    "a new client and its first SET": None,
    "pytest, 1,000 tests: new client, 5 commands": None,
}


@dataclass(frozen=True, slots=True)
class Cost:
    """One row, in seconds of CPU time."""

    what: str
    shardkv: float
    fakeredis: float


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


def measure(rounds: int, progress: Callable[[str], None]) -> list[Cost]:
    """The rows; of each figure the best round counts."""
    runs: dict[str, list[list[float]]] = {library: [] for library in _CLIENTS}
    for library in list(_CLIENTS) * rounds:
        progress(f"tests on {library}")
        runs[library].append(_costs(library))
    return [
        Cost(what, **{library: min(run[row] for run in runs[library]) for library in _CLIENTS})
        for row, what in enumerate(_LIMITS)
    ]


def as_table(rows: Sequence[Cost]) -> str:
    """A text table, in milliseconds."""
    lines = [f"{'milliseconds of CPU':46} {'shardkv':>9} {'fakeredis':>9}"]
    lines += [f"{row.what:46} {row.shardkv * 1000:9.2f} {row.fakeredis * 1000:9.2f}" for row in rows]
    return "\n".join(lines)


def missed(rows: Sequence[Cost]) -> list[str]:
    """The limits that were exceeded."""
    return [
        f"{row.what}: {row.shardkv * 1000:.2f} ms, promised {limit * 1000:.2f}"
        for row in rows
        if row.shardkv > (limit := _LIMITS[row.what] or row.fakeredis)
    ]
