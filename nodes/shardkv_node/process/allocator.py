"""The bytes that the process has allocated, from the statistics of Python's allocator and of the C library's.

Resident memory hardly falls when keys are deleted, because the freed blocks lie between used ones. Where there are no
such statistics (musl, free-threaded Python), it has to stand in all the same.
"""

from __future__ import annotations

import ctypes
import re
from contextlib import suppress
from math import inf
from time import thread_time
from typing import Final

from ..platforms import libc, malloc_bytes
from . import clock

#: A measurement walks the allocators' free lists. The next one waits this many times as long as it took, and ten times
#: longer if it took more than _SLOW_SECONDS.
_PAUSE_FACTOR: Final = 50
_SLOW_SECONDS: Final = 0.01
_SMALL_BLOCKS: Final = re.compile(rb"# bytes in allocated blocks += +([\d,]+)")
_REPORT_BYTES: Final = 1 << 14


def _allocated_bytes() -> int | None:
    large = malloc_bytes()
    if large is None:
        return None
    with suppress(OSError, AttributeError):
        write_report, open_memory = ctypes.pythonapi._PyObject_DebugMallocStats, libc().fmemopen
        open_memory.restype = ctypes.c_void_p
        report = ctypes.create_string_buffer(_REPORT_BYTES)
        stream = ctypes.c_void_p(open_memory(report, ctypes.c_size_t(_REPORT_BYTES - 1), b"w"))
        if stream:
            write_report(stream)
            libc().fclose(stream)
            if small := _SMALL_BLOCKS.search(report.value):
                return large + int(small[1].replace(b",", b""))
    return None


class Allocations:
    """The growth of the allocated memory since this object was made."""

    def __init__(self, resident: int) -> None:
        self._at_start = _allocated_bytes()
        self._grown, self._resident = 0, resident  #: at the last measurement
        self._due = inf if self._at_start is None else -inf

    def grown(self, resident: int) -> int:
        """Between two measurements it follows ``resident``, the resident memory now."""
        if (now := clock.stopwatch()) >= self._due:
            self._measure(now, resident)
        return self._grown + resident - self._resident

    def _measure(self, now: float, resident: int) -> None:
        started = thread_time()
        if self._at_start is not None and (allocated := _allocated_bytes()) is not None:
            self._grown, self._resident = allocated - self._at_start, resident
            seconds = thread_time() - started
            self._due = now + seconds * _PAUSE_FACTOR * (10 if seconds > _SLOW_SECONDS else 1)
