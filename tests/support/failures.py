"""A pytest plugin that isolates failed tests and, with ``--second-try``, identifies flaky ones.

A test that has failed because a process was slow to start is run once more, alone and with the same seed. If it passes
then, it is listed as flaky with its first failure, and the run passes. No other failure gets a second try: a stuck
election or a lost write also shows as a timeout, and would pass the next time. Nor does a test in which a node crashed.

A test also fails if it leaves a replica whose data differ from its primary's (``copies.py``), unless it has the mark
``diverges``.
"""

from __future__ import annotations

import gc
import subprocess
import sys
import warnings
from collections.abc import Generator
from typing import Final

import pytest
from shardkv_testing.process import SlowStart

from . import copies, processes

#: More failures than this in one run are not chance.
MOST_TRIES: Final = 10

_CRASH: Final = "log of a crashed node"
_FAILED: Final = pytest.StashKey[bool]()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--second-try", action="store_true", help="run a test again if a process was slow to start")


def pytest_configure(config: pytest.Config) -> None:
    if config.getoption("--second-try") and not hasattr(config, "workerinput"):
        config.pluginmanager.register(SecondTry())


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item, call: pytest.CallInfo[None]
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Note a failure and whether it is a slow start, and attach the logs of nodes that crashed during the test."""
    report = yield
    if report.failed:
        item.stash[_FAILED] = True
        report.slow_start = call.excinfo is not None and is_slow_start(call.excinfo.value)
    if _FAILED in item.stash:
        folder = (getattr(item, "funcargs", None) or {}).get("tmp_path")
        logs = [path.read_text(errors="replace") for path in folder.rglob("*.log") if path.is_file()] if folder else []
        logs += [text for title, text in report.sections if "log of" in title]
        crashes = [*processes.crash_logs, *filter(processes.shows_crash, logs)]
        report.sections += [(_CRASH, log[-4000:]) for log in crashes]
    return report


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None, None, None]:
    """Compare the copies that a test has stopped, or has left running."""
    expects_equal = copies.compares_at_stop = item.get_closest_marker("diverges") is None
    try:
        yield
        if expects_equal:
            copies.compare_copies()
        assert not copies.differences, "\n".join(copies.differences)
    finally:
        copies.compares_at_stop = False  # the fixtures stop what has just been compared
        copies.differences.clear()


@pytest.hookimpl(wrapper=True, trylast=True)
def pytest_runtest_teardown(item: pytest.Item) -> Generator[None, None, None]:
    """After a failure end the shared fixtures too: the next test gets new servers, not half-changed ones."""
    try:
        return (yield)
    finally:
        if _FAILED in item.stash:
            item.session._setupstate.teardown_exact(None)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    """Collect what a failed test left open now, or its ResourceWarning would fail whichever test runs then."""
    processes.crash_logs.clear()
    result = yield
    if _FAILED in item.stash:
        with warnings.catch_warnings(action="ignore"):
            for name in ("last_exc", "last_value", "last_traceback", "last_type"):
                vars(sys).pop(name, None)
            gc.collect()
    return result


def is_slow_start(failure: BaseException | None) -> bool:
    """Whether a failure is the slow start of a process, or was raised ``from`` one."""
    return failure is not None and (isinstance(failure, SlowStart) or is_slow_start(failure.__cause__))


class SecondTry:
    """Runs the tests that failed by a slow start again, when all others have finished."""

    def __init__(self) -> None:
        self._failures: dict[str, str] = {}
        self._final: set[str] = set()  #: those that get no second try
        self._flaky: list[str] = []

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        if report.failed:
            self._failures[report.nodeid] = report.longreprtext
            self._final.add(report.nodeid)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.failed:
            seeds = [text for title, text in report.sections if title == "random"]
            self._failures.setdefault(report.nodeid, "\n".join([report.longreprtext, *seeds]))
        wrong = report.failed and not getattr(report, "slow_start", False)
        if wrong or any(title == _CRASH for title, _ in report.sections):
            self._final.add(report.nodeid)

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        complete = session.exitstatus == pytest.ExitCode.TESTS_FAILED and not session.shouldfail
        if not complete or not 0 < len(self._failures) <= MOST_TRIES:
            return
        tried = [test for test in self._failures if test not in self._final]
        self._flaky = [test for test in tried if _passes_alone(test, session.config)]
        if len(self._flaky) == len(self._failures):
            session.exitstatus = pytest.ExitCode.OK

    def pytest_unconfigure(self) -> None:
        """Print the list last of all."""
        for test in self._flaky:
            print(f"FLAKY {test} passed on its second try. Its first failure:")
            print("\n".join(f"    {line}" for line in self._failures[test].splitlines()[-20:]))


def _passes_alone(test: str, config: pytest.Config) -> bool:
    words = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", test]
    done = subprocess.run(words, cwd=config.rootpath, capture_output=True, text=True, check=False)
    return done.returncode == 0 and "1 passed" in done.stdout
