"""Unexpected exceptions, of a module's code or of our own: which are contained, and how they are logged."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from traceback import format_exception
from typing import Final

from ..errors import FAULTS as FAULTS

#: Called when the system has refused memory, wherever in the process that was. A node adds a function that exits.
on_memory_error: Final[list[Callable[[], None]]] = []


def note_memory_error(error: BaseException) -> None:
    """Call this first for any fault, because handling it takes memory."""
    if type(error) is MemoryError:  # the subclass of lupa means that a script has reached its own limit
        for listener in on_memory_error:
            listener()


def log_fault(log: Callable[[str, str], None], what: str, error: BaseException) -> None:
    """Write the traceback of an error to the log."""
    note_memory_error(error)
    log("warning", f"{what} failed:")
    for line in "".join(format_exception(error)).splitlines():
        log("warning", line)


@contextmanager
def contained(log: Callable[[str, str], None], what: str) -> Iterator[None]:
    """Log a fault of the block and go on after it."""
    try:
        yield
    except FAULTS as error:
        log_fault(log, what, error)
