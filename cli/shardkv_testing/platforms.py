"""What the in-process engine needs of the system, where Windows differs from the others."""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Callable

#: Windows cannot fork.
at_fork: Callable[..., None] = getattr(os, "register_at_fork", lambda **hooks: None)

if sys.platform == "win32":
    import ctypes
    import socket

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

    def monotonic() -> float:
        """Real seconds for timeouts, from a clock that freezegun and time-machine leave running."""
        return time.clock_gettime(time.CLOCK_MONOTONIC) if _HAS_CLOCKS else time.monotonic()

    class Pipe:
        """A descriptor that can be made readable."""

        def __init__(self) -> None:
            self._reader, self._writer = os.pipe()

        def fileno(self) -> int:
            return self._reader

        def fill(self) -> None:
            os.write(self._writer, b"\0")

        def drain(self) -> None:
            os.read(self._reader, 1)

        def close(self) -> None:
            """Close both ends."""
            os.close(self._reader)
            os.close(self._writer)
