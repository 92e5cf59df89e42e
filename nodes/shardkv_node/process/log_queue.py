"""Writes the log in a thread, so that a full pipe or a stalled disk does not stop the node.

While the log keeps up, a caller waits until its line is written, so a node that crashes or is killed has lost no line.
That waiting is limited to a small part of each second. Beyond it, lines are queued without waiting. A full queue drops
lines, and the log later says how many. A node that exits waits a second for its queued lines.
"""

import os
import threading
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Final

from .clock import stopwatch

#: The queue is full when its lines have more characters than this.
CAPACITY: Final = 1 << 20
#: The environment variable with the milliseconds that callers may wait per second. Tests that read the log raise it.
WAIT_VARIABLE: Final = "SHARDKV_LOG_WAIT_MS"
_DEFAULT_WAIT_MS: Final = 50


class LogQueue:
    """The lines of one process that are not written yet. ``report_dropped`` writes a line with the number of dropped
    lines. If the system refuses a thread, callers write their lines themselves."""

    def __init__(self, report_dropped: Callable[[int], None]) -> None:
        self.pid = os.getpid()
        self._report_dropped = report_dropped
        self._changed = threading.Condition()
        #: Each line is a function that writes it, and its size. A line stays here until it has been written.
        self._lines: deque[tuple[Callable[[], object], int]] = deque()
        self._size = 0
        self._dropped = 0  #: Once a line has been dropped, all are until the queue is empty.
        self._is_behind = False  #: A wait has timed out, so nobody waits until the queue is empty.
        wait_ms = os.environ.get(WAIT_VARIABLE, "")
        self._wait_per_second = (int(wait_ms) if wait_ms.isdecimal() else _DEFAULT_WAIT_MS) / 1000
        self._wait_left = self._second_ends = 0.0
        self._has_thread = False
        with suppress(RuntimeError):
            threading.Thread(target=self._write_lines, name="log", daemon=True).start()
            self._has_thread = True

    def put(self, write: Callable[[], object], size: int) -> None:
        """Have a line of this size written. Any thread may call this."""
        if not self._has_thread:
            write()
            return
        with self._changed:
            if self._dropped or self._size > CAPACITY:
                self._dropped += 1
                return
            self._lines.append((write, size))
            self._size += size
            self._changed.notify_all()
            if not self._is_behind:
                self._wait_briefly()

    def _wait_briefly(self) -> None:
        began = stopwatch()
        if began >= self._second_ends:
            self._wait_left, self._second_ends = self._wait_per_second, began + 1
        self._is_behind = not self.flush(self._wait_left)
        self._wait_left -= stopwatch() - began

    def flush(self, seconds: float) -> bool:
        """Wait at most so long until all lines are written, and return whether they are."""
        with self._changed:
            return self._changed.wait_for(lambda: not self._lines, seconds)

    def _write_lines(self) -> None:
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._lines)
                write, size = self._lines[0]
            with suppress(MemoryError):  # The next line may be smaller.
                write()
            with self._changed:
                self._lines.popleft()
                self._size -= size
                if self._dropped and not self._lines:
                    self._lines.append((partial(self._report_dropped, self._dropped), 0))
                    self._dropped = 0
                if not self._lines:
                    self._is_behind = False
                    self._changed.notify_all()
