"""Postpones a part of a fork's hook until ``os.fork`` has returned in the parent.

Python counts the parent's threads after the hooks, and warns if one of them has started a thread. It offers no
later hook. But the main thread makes the interpreter's pending calls when it next runs Python code. So a hook that
is no Python code adds such a call. If a later hook is Python code, the call comes early, and Python warns.
"""

import ctypes
import logging  # noqa: F401  # its hook is Python code, and must be registered first
from collections.abc import Callable
from functools import partial
from typing import Final

from .atomic import in_main_thread

_postponed: Final[list[Callable[[], object]]] = []


def when_fork_has_returned(call: Callable[[], object]) -> None:
    """Postpone a call of a hook that was registered before ``last_hook``. After a fork in another thread, the warning
    is justified, and the call is made at once."""
    if in_main_thread():
        _postponed.append(call)
    else:
        call()


def _make_calls(_: object) -> int:
    while _postponed:
        _postponed.pop()()
    return 0


_PENDING_CALL: Final = ctypes.PYFUNCTYPE(ctypes.c_int, ctypes.c_void_p)(_make_calls)
last_hook: Final = partial(ctypes.pythonapi.Py_AddPendingCall, _PENDING_CALL, None)
