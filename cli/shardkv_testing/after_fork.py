"""Postpones a part of a fork's hook until ``os.fork`` has returned in the parent.

Python 3.13 counts the parent's threads after the hooks, and warns if one of them has started a thread. It offers no
later hook. But the main thread makes the interpreter's pending calls as soon as a function of C has returned.
"""

from __future__ import annotations

import ctypes
import sys
from collections.abc import Callable
from types import FrameType
from typing import Final

from .atomic import in_main_thread

#: Each call, with the frame that forks and its position.
_postponed: Final[list[tuple[Callable[[], object], FrameType, int]]] = []


def when_fork_has_returned(call: Callable[[], object]) -> None:
    """An ``after_in_parent`` hook calls this directly. After a fork in another thread, the warning is justified, and
    the call is made at once."""
    forking = sys._getframe(1).f_back
    if forking is None or not in_main_thread():
        call()
    else:
        _postponed.append((call, forking, forking.f_lasti))
        _call_later()


def _call_later() -> None:
    if ctypes.pythonapi.Py_AddPendingCall(_PENDING_CALL, None):  # the interpreter's queue is full
        _postponed.pop()[0]()


def _call_if_returned(_: object) -> int:
    if _postponed:
        call, forking, position = _postponed[-1]
        if sys._getframe().f_back is not forking and forking.f_lasti == position:  # this is still inside a hook
            _call_later()
        else:
            _postponed.pop()
            call()
    return 0


_PENDING_CALL: Final = ctypes.PYFUNCTYPE(ctypes.c_int, ctypes.c_void_p)(_call_if_returned)
