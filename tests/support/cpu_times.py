"""A pytest plugin that lists the test files that have used the most CPU time, with ``--cpu-times COUNT``.

A file's time includes all processes that descend from its worker. It lacks those that have detached themselves, such as
a launcher with ``--detach``. Only Linux has the numbers.
"""

import os
from collections import Counter
from collections.abc import Generator
from contextlib import suppress
from pathlib import Path
from typing import Final

import pytest

_PROPERTY: Final = "cpu_seconds"


def cpu_seconds(pid: int) -> float:
    """The CPU time of a process and of its descendants, also those that have ended."""
    with suppress(OSError):  # It may end meanwhile, and then counts for its parent.
        own_and_waited_for = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:15]
        threads = Path(f"/proc/{pid}/task").glob("*/children")
        children = [int(child) for thread in threads for child in thread.read_text().split()]
        return sum(map(int, own_and_waited_for)) / os.sysconf("SC_CLK_TCK") + sum(map(cpu_seconds, children))
    return 0.0


class _Listing:
    """A worker measures, and the reports carry its numbers to the process that prints them."""

    def __init__(self, count: int) -> None:
        self._count = count
        self._measured = 0.0
        self._by_file: Counter[str] = Counter()

    def pytest_collection_finish(self) -> None:
        self._measured = cpu_seconds(os.getpid())

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_teardown(self, item: pytest.Item, nextitem: pytest.Item | None) -> Generator[None]:
        try:
            return (yield)
        finally:
            if nextitem is None or nextitem.path != item.path:
                before, self._measured = self._measured, cpu_seconds(os.getpid())
                item.user_properties.append((_PROPERTY, self._measured - before))

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self._by_file[report.nodeid.partition("::")[0]] += dict(report.user_properties).get(_PROPERTY, 0.0)

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        terminalreporter.section(f"the dearest files, of {self._by_file.total():.0f} s of CPU time")
        for name, seconds in self._by_file.most_common(self._count):
            terminalreporter.line(f"{seconds:7.1f} s  {name}")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--cpu-times", type=int, default=0, metavar="COUNT", help="list the files that cost most CPU time")


def pytest_configure(config: pytest.Config) -> None:
    if count := config.getoption("--cpu-times"):
        config.pluginmanager.register(_Listing(count))
