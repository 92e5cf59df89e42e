"""What an unexpected exception does to a node, by where it is raised.

- In a request: that request fails (``Connections.report_bug``, ``shardkv.module.isolation``).
- In a task or callback: it is logged here, and the task starts again or fails its own request (``tasks.py``).
- In code that is declared vital, because it keeps data safe (the AOF, replication, the cluster's state): the node logs
  it and stops.

MemoryError always stops the node (``out_of_memory.py``).
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final

from shardkv.state.faults import FAULTS, log_fault, note_memory_error

from . import clock

#: The same kind of fault in the same place is logged once in this time.
QUIET_SECONDS: Final = 60.0


class Faults:
    """Contains the faults of one node's side tasks and callbacks."""

    def __init__(self, log: Callable[[str, str], None]) -> None:
        self._log = log
        self._logged: dict[tuple[str, type], float] = {}

    @contextmanager
    def contained(self, what: str) -> Iterator[None]:
        """Log a fault of the block and go on after it."""
        try:
            yield
        except FAULTS as error:
            self.report(what, error)

    def report(self, what: str, error: BaseException) -> None:
        """Log a fault that the caller has caught."""
        note_memory_error(error)
        kind, now = (what, type(error)), clock.stopwatch()
        if kind not in self._logged or now >= self._logged[kind] + QUIET_SECONDS:
            self._logged[kind] = now
            log_fault(self._log, what, error)

    def report_fatal(self, error: BaseException) -> None:
        """Log why the node stops."""
        first = error
        while isinstance(first, BaseExceptionGroup):
            first = first.exceptions[0]
        note_memory_error(first)
        log_fault(self._log, "=== BUG: a task that keeps the data safe", error)
        self._log("warning", "The state in memory is in doubt, so it is not saved. Exiting; please report this.")
