"""The CPU time of tests on an engine in their process, beside the same tests on fakeredis."""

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
_LOCKS: Final = """
import pytest, {library}
@pytest.fixture
def client():
    return {client}
@pytest.mark.parametrize("number", range(500))
def test_it({used}, number):
    with {used}.lock("lock", timeout=5):
        assert {used}.incr("a") == 1
"""
_ONE_SET: Final = "import {library}; {client}.set('a', 1)"
#: The rows, each with its goal in milliseconds or its goal as a multiple of what fakeredis takes.
_GOALS: Final = {
    "the first test: import, client, SET": (300, None),
    "a new client": (1, None),
    "a new client and its first SET": (None, 1),
    "pytest, 1,000 tests: new client, 5 commands": (None, 1),
    "pytest, 500 tests that each take a lock": (None, 1),
    "pytest, 500 tests that each take a lock on a new client": (None, 1),
    "a new process that sends one SET": (None, 1.5),
}


def _python(folder: Path, *words: str) -> float:
    """The CPU time of a process. All bytecode is cached in the folder, as pip does it in an installation."""
    environment = {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTHONPYCACHEPREFIX": str(folder / "bytecode")}
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    subprocess.run([sys.executable, *words], cwd=folder, env=environment, capture_output=True, check=True)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def _pytest(folder: Path, library: str, name: str, tests: str, fixture: str = "client") -> float:
    file = folder / f"test_{name}_on_{library}.py"
    file.write_text(tests.format(library=library, client=_CLIENTS[library], used=fixture))
    return _python(folder, "-m", "pytest", "-q", "-p", "shardkv", file.name)


def _costs(folder: Path, library: str) -> list[float]:
    """The seconds of each row."""
    _pytest(folder, library, "costs", _COSTS)
    return [
        *map(float, (folder / "costs").read_text().split()),
        _pytest(folder, library, "commands", _SUITE),
        _pytest(folder, library, "fixture", _LOCKS, "shardkv" if library == "shardkv" else "client"),
        _pytest(folder, library, "locks", _LOCKS),
        _python(folder, "-c", _ONE_SET.format(library=library, client=_CLIENTS[library])),
    ]


def figures(plan: Plan) -> Iterator[Figure]:
    """Of each figure the best round counts."""
    with tempfile.TemporaryDirectory() as scratch:
        folder = Path(scratch)
        (folder / "conftest.py").write_text(_CONFTEST)
        for library in _CLIENTS:  # this writes the bytecode
            _pytest(folder, library, "locks", _LOCKS.replace("500", "1"))
        runs = [[_costs(folder, library) for library in _CLIENTS] for _ in range(plan.rounds)]
    for row, (what, (most, ratio)) in enumerate(_GOALS.items()):
        ours, theirs = (1000 * min(run[side][row] for run in runs) for side in (0, 1))
        yield Figure(f"{what}, beside fakeredis", "ms", ours, theirs, ratio)
        if most:
            yield Figure(what, "ms", ours, most=most)
