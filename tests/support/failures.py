"""A pytest plugin that keeps a failed test from affecting the next ones, and shows the logs of nodes that have crashed.

A test also fails if it leaves a replica whose data differ from its primary's (``copies.py``), unless it has the mark
``diverges``.
"""

import gc
import sys
import warnings
from collections.abc import Generator
from typing import Final

import pytest

from . import copies, processes

_CRASH: Final = "log of a crashed node"
_FAILED: Final = pytest.StashKey[bool]()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item, call: pytest.CallInfo[None]
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Note a failure, and attach the logs of nodes that crashed during the test."""
    report = yield
    if report.failed:
        item.stash[_FAILED] = True
    if _FAILED in item.stash:
        folder = (getattr(item, "funcargs", None) or {}).get("tmp_path")
        logs = [path.read_text(errors="replace") for path in folder.rglob("*.log") if path.is_file()] if folder else []
        logs += [text for title, text in report.sections if "log of" in title]
        crashes = [*processes.crash_logs, *filter(processes.shows_crash, logs)]
        report.sections += [(_CRASH, log[-4000:]) for log in crashes]
    return report


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None]:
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
def pytest_runtest_teardown(item: pytest.Item) -> Generator[None]:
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
