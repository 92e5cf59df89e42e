"""Unexpected exceptions, of a module's code or of our own: which are contained, and how they are logged."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from traceback import format_exception

from ..errors import FAULTS as FAULTS


def log_fault(log: Callable[[str, str], None], what: str, error: BaseException) -> None:
    """Write the traceback of an error to the log."""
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
