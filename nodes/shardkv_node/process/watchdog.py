"""The watchdog (``watchdog-period``): logs a stack trace when the node is blocked for longer than the period. A C
thread captures it, so code that holds the GIL is caught too. It is logged when the node resumes."""

import faulthandler
import os
import tempfile
from collections.abc import Callable
from math import inf
from typing import IO, Final

import trio

from shardkv.config import Config

#: How many times per period the timer is reset.
_SIGNS: Final = 4
_TICKS_LEAST: Final = 2


class Watchdog:
    """Runs while there is a period."""

    def __init__(self, config: Config, log: Callable[[str, str], None]) -> None:
        self._config = config
        self._log = log
        self._changed = trio.Event()
        self._stacks: IO[bytes] | None = None
        self._keep_lowest()

    def options_changed(self, changed: frozenset[str]) -> None:
        """Apply the current options at once, since the very next command may be slow."""
        if "watchdog-period" in changed:
            self._keep_lowest()
            self._reset_timer()
            self._changed.set()

    def _keep_lowest(self) -> None:
        """As in Redis, the period is at least two timer ticks."""
        period, least = self._config.watchdog_period, _TICKS_LEAST * 1000 // self._config.hz
        if 0 < period < least:
            self._config.assign(Config.watchdog_period, least)

    async def run(self) -> None:
        """Watch until cancelled."""
        self._reset_timer()
        try:
            while True:
                period = self._config.watchdog_period / 1000 or inf
                with trio.move_on_after(period / _SIGNS):
                    await self._changed.wait()
                    self._changed = trio.Event()
                self._report()
                self._reset_timer()
        finally:
            faulthandler.cancel_dump_traceback_later()
            if self._stacks is not None:
                self._stacks.close()
                self._stacks = None

    def _reset_timer(self) -> None:
        """Reset the timer, if a period is set."""
        period = self._config.watchdog_period / 1000
        if not period:
            faulthandler.cancel_dump_traceback_later()
            return
        if self._stacks is None:
            try:
                self._stacks = tempfile.TemporaryFile()  # noqa: SIM115  # it lives as long as the watchdog
            except OSError as error:
                self._log("warning", f"The watchdog cannot create its report file and is off: {error.strerror}")
                return
        faulthandler.dump_traceback_later(period, file=self._stacks)

    def _report(self) -> None:
        """Log the stack trace that the thread has captured, if any."""
        if self._stacks is None:
            return
        descriptor = self._stacks.fileno()
        size = os.fstat(descriptor).st_size
        if size:
            text = os.pread(descriptor, size, 0).decode("utf-8", "backslashreplace").rstrip()
            os.ftruncate(descriptor, 0)
            os.lseek(descriptor, 0, os.SEEK_SET)
            self._log("warning", f"--- WATCHDOG TIMER EXPIRED ---\n{text}\n--------")
