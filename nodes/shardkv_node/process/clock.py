"""The node's clocks: the only module that reads the time."""

import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Final

if sys.platform == "linux":
    _read = partial(time.clock_gettime, time.CLOCK_BOOTTIME)
elif sys.platform == "win32":  # No node runs there, but ``shardkv.Cluster`` imports this module before it says so.
    _read = time.monotonic
else:
    _read = partial(time.clock_gettime, time.CLOCK_MONOTONIC)

#: Monotonic seconds, for durations. They go on while the machine is suspended, or a lease would outlive a suspension.
#: The compiled rounds read the same clock.
stopwatch: Final[Callable[[], float]] = _read


def unix_ms() -> int:
    """Unix time in milliseconds, as the machine has it (expiry times are compared with this)."""
    return time.time_ns() // 1_000_000


def unix_us() -> int:
    """Unix time in microseconds."""
    return time.time_ns() // 1_000


class SteadyClock:
    """Unix time in seconds that ignores changes of the system clock: read once, then advanced monotonically."""

    __slots__ = ("_anchor",)

    def __init__(self) -> None:
        self._anchor = time.time() - stopwatch()

    def __call__(self) -> float:
        """Seconds since 1970."""
        return self._anchor + stopwatch()

    def to_stopwatch(self, moment: float) -> float:
        """Convert a time of this clock to one of ``stopwatch``."""
        return moment - self._anchor


def log_stamp(style: str = "legacy") -> str:
    """A log line's timestamp, in a style of ``log-timestamp-format``. ``legacy``: local time, such as
    ``23 Nov 2026 15:04:05.678``; ``iso8601``: ``2026-11-23T15:04:05.678+01:00``; ``milliseconds``: since 1970."""
    now = time.time_ns() // 1_000_000
    if style == "milliseconds":
        return str(now)
    local = time.localtime(now // 1000)
    if style == "legacy":
        return f"{time.strftime('%d %b %Y %H:%M:%S', local)}.{now % 1000:03d}"
    zone = time.strftime("%z", local)
    return f"{time.strftime('%Y-%m-%dT%H:%M:%S', local)}.{now % 1000:03d}{zone[:3]}:{zone[3:]}"


@contextmanager
def measured(report: Callable[[str, float], None], event: str) -> Iterator[None]:
    """Report the block's duration as a latency monitor event."""
    started = stopwatch()
    yield
    report(event, stopwatch() - started)


def sleep(seconds: float) -> None:
    """Stop the whole process (DEBUG SLEEP)."""
    time.sleep(seconds)
