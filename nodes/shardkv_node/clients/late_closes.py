"""Keeps a closed connection in the kernel until its peer has all output, which a reset would discard.

The kernel resets a connection that is closed with unread input. A relayed connection is reset on purpose. The side that
closes first keeps its local port for a minute (TIME_WAIT), and that would be the relay, for the clients of all hosts
together. After a reset it keeps nothing.
"""

import os
import socket
import struct
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from ..platforms import unacknowledged
from ..process.clock import stopwatch

if TYPE_CHECKING:
    from .tls import SecureSocket

#: A connection is closed anyway when none of its output has been acknowledged for this many seconds.
_PATIENCE_SECONDS: Final = 1.0
_NO_LINGER: Final = struct.pack("ii", 1, 0)


class LateCloses:
    """The connections that wait for acknowledgements."""

    def __init__(self) -> None:
        #: each socket, whether to reset it, its unacknowledged bytes, and since when they have been so many
        self._waiting: list[tuple[socket.socket, bool, int, float]] = []

    def __len__(self) -> int:
        return len(self._waiting)

    def close(self, sock: socket.SocketType | SecureSocket, *, resets: bool) -> None:
        """Close a socket, but keep its connection through another descriptor if necessary."""
        try:
            kept = socket.socket(fileno=os.dup(sock.fileno()))
        except OSError:
            return
        finally:
            sock.close()
        self._try(kept, resets, -1, stopwatch())

    def sweep(self) -> None:
        """Try again."""
        waiting, self._waiting = self._waiting, []
        for each in waiting:
            self._try(*each)

    def _try(self, sock: socket.socket, resets: bool, before: int, since: float) -> None:
        with suppress(OSError):
            left = unacknowledged(sock)
            if not left and resets:
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _NO_LINGER)
            elif left and (left != before or stopwatch() < since + _PATIENCE_SECONDS):
                self._waiting.append((sock, resets, left, since if left == before else stopwatch()))
                return
        sock.close()
