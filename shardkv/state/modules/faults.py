"""Errors raised by a module's code."""

from __future__ import annotations

from collections.abc import Callable
from traceback import format_exception
from typing import Final

#: What a module's code may raise without ending the node.
FAULTS: Final = (Exception, SystemExit)


def log_fault(log: Callable[[str, str], None], what: str, error: BaseException) -> None:
    """Write the traceback of a module's error to the log."""
    log("warning", f"{what} failed:")
    for line in "".join(format_exception(error)).splitlines():
        log("warning", line)
