"""Ends a relayed connection with a reset once its client has left.

The side that closes first keeps its local port for a minute (TIME_WAIT). That would be the relay, for the clients of
all hosts together. After a reset it keeps nothing. But a reset discards unacknowledged output, so it has to wait.
"""

from __future__ import annotations

import os
import socket
import struct
from contextlib import suppress
from typing import Final

from ..platforms import unacknowledged
from ..process.clock import stopwatch

#: A connection whose output is still unacknowledged after this many seconds is closed in the usual way.
_PATIENCE_SECONDS: Final = 1.0
_NO_LINGER: Final = struct.pack("ii", 1, 0)


class Resets:
    """The connections whose reset waits."""

    def __init__(self) -> None:
        self._waiting: list[tuple[socket.socket, float]] = []

    def __len__(self) -> int:
        return len(self._waiting)

    def add(self, fd: int) -> None:
        """Take a connection whose descriptor the caller is about to close."""
        with suppress(OSError):
            self._try(socket.socket(fileno=os.dup(fd)), stopwatch() + _PATIENCE_SECONDS)

    def sweep(self) -> None:
        """Try again."""
        waiting, self._waiting = self._waiting, []
        for sock, deadline in waiting:
            self._try(sock, deadline)

    def _try(self, sock: socket.socket, deadline: float) -> None:
        with suppress(OSError):
            if not unacknowledged(sock):
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _NO_LINGER)
            elif stopwatch() < deadline:
                self._waiting.append((sock, deadline))
                return
        sock.close()
