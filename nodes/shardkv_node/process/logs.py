"""The log's destinations. ``log_lines`` has the formats, and ``log_queue`` the thread that writes.

The file is opened for each line, as Redis does, so that it can be rotated under the node; without ``logfile`` lines go
to standard output.
"""

import os
import sys
import syslog
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Final, NoReturn

from .clock import log_stamp
from .log_lines import FORMATS, Record, plain_lines
from .log_queue import LogQueue

LEVELS: Final = ("debug", "verbose", "notice", "warning")
_PRIORITIES: Final = {
    "debug": syslog.LOG_DEBUG,
    "verbose": syslog.LOG_INFO,
    "notice": syslog.LOG_NOTICE,
    "warning": syslog.LOG_WARNING,
}
#: The seconds for which a process that exits waits for its last lines.
_EXIT_SECONDS: Final = 1.0

_queues: list[LogQueue] = []


def flush_log() -> None:
    """Give the queued lines a moment to be written before the process ends."""
    for queue in _queues:
        if queue.pid == os.getpid():
            queue.flush(_EXIT_SECONDS)


def exit_process(code: int = 1) -> NoReturn:
    """Flush the log and end the process without any cleanup, so that no pending reply is sent."""
    try:
        flush_log()
    finally:
        os._exit(code)


class Log:
    """Where lines go, in which form, and from which level on.

    ``format`` and ``stamp`` are the options ``log-format`` and ``log-timestamp-format``.
    """

    def __init__(self, path: str = "", level: str = "notice", format: str = "legacy", stamp: str = "legacy") -> None:
        self.path = path
        self.format = format
        self.stamp = stamp
        self._from = 0
        self._to_syslog = False
        self._serving: int | None = None
        self._is_replica: Callable[[], bool] = lambda: False
        self._queue: LogQueue | None = None
        self.level = level

    def write_in_background(self) -> None:
        """Write in a thread from now on. The process must then end with ``flush_log`` or ``exit_process``."""
        self._queue = LogQueue(self._report_dropped)
        _queues.append(self._queue)

    @property
    def level(self) -> str:
        """The minimum level that is logged."""
        return LEVELS[self._from] if self._from < len(LEVELS) else "nothing"

    @level.setter
    def level(self, name: str) -> None:
        self._from = LEVELS.index(name) if name in LEVELS else len(LEVELS)

    def node_is_here(self, is_replica: Callable[[], bool]) -> None:
        """Mark this process as the node, and its forks as children. ``is_replica`` returns the role to log."""
        self._serving = os.getpid()
        self._is_replica = is_replica

    def _role(self) -> str:
        if self._serving is None:
            return "starting"
        if self._serving != os.getpid():
            return "child"
        return "replica" if self._is_replica() else "primary"

    def __call__(self, level: str, text: str) -> None:
        """Log an event if its level is enabled. In the legacy format each line of ``text`` becomes a log line."""
        if LEVELS.index(level) < self._from:
            return
        formatted = self.formatted(level, text)
        self._submit(partial(self._write_event, level, text, formatted), len(formatted))

    def _submit(self, write: Callable[[], None], size: int) -> None:
        if self._queue is None:
            write()
            return
        if self._queue.pid != os.getpid():
            self.write_in_background()  # A forked child inherits no thread, and must not repeat its parent's lines.
        self._queue.put(write, size)

    def _report_dropped(self, count: int) -> None:
        text = f"{count} log lines were dropped, because the log could not be written fast enough"
        self._write_event("warning", text, self.formatted("warning", text))

    def _write_event(self, level: str, text: str, formatted: str) -> None:
        self._write(formatted)
        if self._to_syslog:
            for line in plain_lines(text):
                syslog.syslog(_PRIORITIES[level], line.encode("utf-8", "backslashreplace").decode().replace("\0", "?"))

    def formatted(self, level: str, text: str) -> str:
        """What would be written for an event now."""
        return FORMATS[self.format](Record(os.getpid(), self._role(), log_stamp(self.stamp), level, text))

    def banner(self, text: str, in_short: str) -> None:
        """Write text verbatim. Structured formats log ``in_short`` instead."""
        if self.format == "legacy":
            self._submit(partial(self._write, text), len(text))
        else:
            self("notice", in_short)

    def also_to_syslog(self, ident: str, facility: str) -> None:
        """Send every line to the system's log as well, as a program called ``ident``; ``facility``: user, local0 ..."""
        options = syslog.LOG_PID | syslog.LOG_NDELAY | syslog.LOG_NOWAIT
        syslog.openlog(
            ident.encode("utf-8", "backslashreplace").decode(), options, getattr(syslog, f"LOG_{facility.upper()}")
        )
        self._to_syslog = True

    def probe(self) -> None:
        """Raise OSError if the file cannot be written to."""
        if self.path:
            os.close(self._open_file())

    def _open_file(self) -> int:
        return os.open(self.path, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o644)

    def _write(self, text: str) -> None:
        data = text.encode("utf-8", "backslashreplace")
        with suppress(OSError, ValueError):  # A closed output or a full disk must not stop the node.
            # Python's buffer is bypassed, because the interpreter cannot exit while a blocked thread holds its lock.
            handle = self._open_file() if self.path else sys.stdout.fileno()
            try:
                while data:
                    data = data[os.write(handle, data) :]
            finally:
                if self.path:
                    os.close(handle)
