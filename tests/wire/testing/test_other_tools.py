"""No test sees another, whatever other tools its suite uses."""

import os
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.manual import blocks
from tests.support.ports import free_port

pytestmark = [pytest.mark.wire, pytest.mark.extended]

SUITE = Path(__file__).with_name("small_suite.py").read_text()
GEVENT = "from gevent import monkey\nmonkey.patch_all()\n"
FROZEN = """
import freezegun, pytest
@pytest.fixture(autouse=True)
def frozen():
    with freezegun.freeze_time("2020-01-01", ignore=["_pytest"]):
        yield
"""
#: Forks the tests whose positions are in ``FORKED``. pytest-forked 1.7 does not run with pytest 9.2. As with that
#: plugin, a fork tears down all fixtures, including those that it has inherited.
FORKING = """
import multiprocessing
from _pytest.runner import runtestprotocol
FORKED = {}

def pytest_runtest_protocol(item, nextitem):
    if item not in item.session.items[FORKED]:
        return None
    reader, writer = multiprocessing.Pipe()
    def run():
        reports = runtestprotocol(item, log=False)
        writer.send([item.ihook.pytest_report_to_serializable(config=item.config, report=each) for each in reports])
    fork = multiprocessing.get_context("fork").Process(target=run)
    fork.start()
    writer.close()
    for data in reader.recv():
        report = item.ihook.pytest_report_from_serializable(config=item.config, data=data)
        item.ihook.pytest_runtest_logreport(report=report)
    fork.join()
    item.session._setupstate.teardown_exact(nextitem)
    return True
"""
#: For each way to run the suite: the arguments of pytest, and conftest.py.
RUNS = {
    "xdist": ("-p xdist -n 2", ""),
    "random order": ("-p random_order --random-order-seed=1", ""),
    "every second test forked": ("", FORKING.format("slice(1, None, 2)")),
    "forked with a redirect": ("--shardkv-redirect=all", FORKING.format("slice(None)")),
    "pyfakefs": ("-p fakefs -o usefixtures=fs", ""),
    "gevent after the engine": ("--shardkv-listen={port}", GEVENT),
    "gevent before the engine": ("-p conftest --shardkv-listen={port}", GEVENT),
    "timeout": ("-p timeout --timeout=300", ""),
    "freezegun": ("", FROZEN),
    "collector": ("", "import gc\ngc.set_threshold(1)\n"),
}


def run(folder, tests, arguments, conftest=""):
    """pytest's output, with no other plugins than shardkv's and those that the arguments name."""
    for name, text in {"test_it.py": tests, "conftest.py": conftest, "pytest.ini": "[pytest]"}.items():
        (folder / name).write_text(text)
    words = shlex.split(arguments.format(port=free_port()))
    environment = {name: value for name, value in os.environ.items() if name != "PYTEST_ADDOPTS"}
    done = subprocess.run(
        [sys.executable, "-m", "pytest", "-q", "-p", "shardkv", "--tb=short", *words],
        cwd=folder,
        env=environment | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"},
        capture_output=True,
        text=True,
        timeout=600,
        check=False,
    )
    return done.stdout + done.stderr


@pytest.mark.parametrize("name", RUNS)
def test_the_small_suite_passes(tmp_path, name):
    arguments, conftest = RUNS[name]
    said = run(tmp_path, SUITE, arguments, conftest)
    assert "\n14 passed" in said, said
    assert "error" not in said.lower(), said


def test_pyfakefs_may_begin_after_the_engine_and_end_before_it(tmp_path):
    tests = """
def test_with_fake_files(shardkv, fs):
    assert shardkv.eval("return 1", 0) == 1

def test_later(shardkv):
    import colorsys
    assert shardkv.eval("return 1", 0) == 1
"""
    said = run(tmp_path, tests, "-p fakefs")
    assert "2 passed" in said, said


def test_a_timeout_ends_an_endless_script(tmp_path):
    tests = """
import pytest
from shardkv_testing import atomic
atomic.SIGNAL_SECONDS = 0.1

@pytest.fixture
def ready(shardkv):
    shardkv.eval("return 1", 0)

@pytest.mark.timeout(1, func_only=True)
def test_endless(shardkv, ready):
    shardkv.eval("while true do end", 0)

def test_next(shardkv):
    assert shardkv.eval("return 1", 0) == 1
"""
    said = run(tmp_path, tests, "-p timeout")
    assert "Failed: Timeout" in said, said
    assert "1 failed, 1 passed" in said, said


def test_a_forked_test_leaves_the_fixtures_of_a_wider_scope_to_its_parent(tmp_path):
    tests = """
import pytest

@pytest.mark.parametrize("count", [1, 2, 3])
def test_it(shardkv_redirect, shardkv_server, count):
    assert shardkv_redirect.incr("a") == shardkv_server.client().incr("a") == count
"""
    said = run(tmp_path, tests, "-o shardkv_scope=module", FORKING.format("slice(1, 2)"))
    assert "3 passed" in said, said


def test_the_fixture_of_the_manual_keeps_the_tests_of_anyio_on_asyncio(tmp_path):
    [fixture] = [code for code in blocks("docs/testing.md", "python") if "anyio_backend" in code]
    tests = """
import asyncio, pytest

@pytest.mark.anyio
async def test_it(shardkv):
    await asyncio.sleep(0.001)
    assert await shardkv.server.async_client().ping()
"""
    assert "1 failed, 1 passed" in run(tmp_path, tests, "-p anyio")
    assert "\n1 passed" in run(tmp_path, tests, "-p anyio", fixture)


@pytest.mark.parametrize("method", ["fork", "forkserver"])
def test_the_runner_of_the_manual_gives_each_worker_of_django_its_own_engine(tmp_path, method):
    [runner] = [code for code in blocks("docs/testing.md", "python") if "DiscoverRunner" in code]
    choice = f"import multiprocessing\nmultiprocessing.set_start_method({method!r}, force=True)\n"
    (tmp_path / "runner.py").write_text(choice + runner)
    (tmp_path / "settings.py").write_text("""
import shardkv
TEST_RUNNER = "runner.Runner"
OPTIONS = {"CONNECTION_POOL_KWARGS": {"connection_class": shardkv.Connection}}
CACHE = {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": "redis://127.0.0.1:1", "OPTIONS": OPTIONS}
CACHES = {"default": CACHE}
""")
    (tmp_path / "test_it.py").write_text("""
import multiprocessing, os
from django.core.cache import cache
from django.test import SimpleTestCase
if multiprocessing.current_process().name == "MainProcess":
    cache.set("owner", "parent")

class First(SimpleTestCase):
    def test_it(self):
        self.assertEqual(cache.get_or_set("owner", os.getpid()), os.getpid())

class Second(First):
    pass
""")
    command = [sys.executable, "-m", "django", "test", "--settings=settings", "--parallel=2"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=300, check=False)
    assert done.returncode == 0, done.stderr
    assert "Ran 2 tests" in done.stderr
