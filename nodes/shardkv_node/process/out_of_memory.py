"""When the system refuses memory, the node logs that and exits at once, as Redis does, so that a replica takes over.

It cannot go on: the write that was running may be half done. And without any memory Python cannot even raise an
exception, and may loop for ever. So the line for the log is prepared in advance, and a hook in Python's allocator
writes it and exits. Other refusals, and all of them without the compiled hook, arrive as ``MemoryError``.
"""

import os
import signal
from typing import Final, NoReturn

from shardkv.extensions import is_compiled
from shardkv.state import faults

from .logs import Log
from .periodic import each_interval, repeat

MESSAGE: Final = "Out Of Memory: the system has refused an allocation. Exiting without saving."
#: Seconds after which the prepared line gets a new time stamp.
_RENEWAL_SECONDS: Final = 1.0


class OutOfMemoryExit:
    """Applies to the whole process from its creation on."""

    def __init__(self, log: Log) -> None:
        self._log = log
        self._node = os.getpid()
        self._path = os.fsencode(log.path)
        self._has_hook = is_compiled(".allocator_hook", __package__)
        self._prepare()
        faults.on_memory_error.append(self._exit_if_node)

    async def run(self) -> None:
        """Keep the line up to date until cancelled."""
        await repeat(_RENEWAL_SECONDS, self._prepare, each_interval(_RENEWAL_SECONDS))

    def _prepare(self) -> None:
        self._line = self._log.formatted("warning", MESSAGE).encode()
        if self._has_hook:
            from .allocator_hook import exit_when_refused

            exit_when_refused(self._path, self._line)

    def _exit_if_node(self) -> None:
        if os.getpid() == self._node:
            self._exit()

    def _exit(self) -> NoReturn:
        try:
            signal.alarm(1)  # The signal ends the process if the log is blocked.
            os.write(
                os.open(self._path, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o644) if self._path else 1, self._line
            )
        finally:
            os._exit(1)
