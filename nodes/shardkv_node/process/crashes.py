"""Crash reports (``crash-log-enabled``): if native code crashes the process, the Python stacks are written to the
log."""

import faulthandler
import os
import sys
from typing import IO

from shardkv.config import Config

from .logs import Log


class Crashes:
    """Whether and where crashes are reported."""

    def __init__(self, config: Config, log: Log) -> None:
        self._config = config
        self._log = log
        self._file: IO[str] | None = None

    def watch(self) -> None:
        """Apply the current options."""
        if not self._config.crash_log_enabled:
            faulthandler.disable()
            return
        if self._file is None:
            self._file = self._open()
        faulthandler.enable(self._file)

    def options_changed(self, changed: frozenset[str]) -> None:
        """Apply the current options."""
        if "crash-log-enabled" in changed:
            self.watch()

    def _open(self) -> IO[str]:
        """Open the log in advance, since that may be impossible during a crash."""
        if not self._log.path:
            return sys.stderr
        try:
            return os.fdopen(os.open(self._log.path, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o644), "w")
        except OSError:
            return sys.stderr
