"""What the in-process engine needs of the system, where Windows differs from the others."""

import ctypes
import os
import sys
import time
from collections.abc import Callable
from operator import itemgetter
from typing import Final

from .unpatched import getpid, system_calls

#: Windows cannot fork.
at_fork: Callable[..., None] = getattr(os, "register_at_fork", lambda **hooks: None)
#: Room for a ``struct sigaction`` of any system.
SignalAction: Final = ctypes.c_uint64 * 32
#: Its words with the handler, the mask and the flags, on Linux and on macOS. Others may be undefined.
essence_of_action: Final = itemgetter(0, 1, 17)


class _ProcessId:
    """Saves each request a system call. It is None during a fork."""

    def __init__(self) -> None:
        self.known: int | None = getpid()
        at_fork(before=self._forget, after_in_parent=self._learn, after_in_child=self._learn)

    def _forget(self) -> None:
        self.known = None

    def _learn(self) -> None:
        self.known = getpid()


process_id: Final = _ProcessId()

if sys.platform == "win32":
    import socket

    def signal_action(number: int, new: object, old: object) -> None:
        """Windows has no ``sigaction``."""

    _kernel = ctypes.WinDLL("kernel32")
    _frequency = ctypes.c_int64()
    _kernel.QueryPerformanceFrequency(ctypes.byref(_frequency))

    def monotonic() -> float:
        """Real seconds for timeouts, from a clock that freezegun and time-machine leave running."""
        ticks = ctypes.c_int64()
        _kernel.QueryPerformanceCounter(ctypes.byref(ticks))
        return ticks.value / _frequency.value

    class Pipe:
        """A descriptor that can be made readable. Windows can select only sockets."""

        def __init__(self) -> None:
            self._reader, self._writer = socket.socketpair()

        def fileno(self) -> int:
            return self._reader.fileno()

        def fill(self) -> None:
            self._writer.send(b"\0")

        def drain(self) -> None:
            self._reader.recv(1)

        def close(self) -> None:
            """Close both ends."""
            self._reader.close()
            self._writer.close()

else:
    _HAS_CLOCKS = hasattr(time, "clock_gettime")  # POSIX leaves it optional
    #: C's ``sigaction``. Setting a handler in Python replaces the flags, and any handler that a C library has set.
    signal_action = ctypes.PyDLL(None).sigaction

    def monotonic() -> float:
        """Real seconds for timeouts, from a clock that freezegun and time-machine leave running."""
        return time.clock_gettime(time.CLOCK_MONOTONIC) if _HAS_CLOCKS else time.monotonic()

    class Pipe:
        """A descriptor that can be made readable."""

        def __init__(self) -> None:
            ends: tuple[int, int] = system_calls.pipe()
            self._reader, self._writer = ends

        def fileno(self) -> int:
            return self._reader

        def fill(self) -> None:
            system_calls.write(self._writer, b"\0")

        def drain(self) -> None:
            system_calls.read(self._reader, 1)

        def close(self) -> None:
            """Close both ends."""
            system_calls.close(self._reader)
            system_calls.close(self._writer)
