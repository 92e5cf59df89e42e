"""Finds a client port whose bus port (10000 above) is free too."""

from __future__ import annotations

import random
import socket
from typing import Final

BUS_OFFSET: Final = 10_000
#: Both the port and its bus port stay below 32768, where Linux's ephemeral ports begin.
FIRST, LAST = 11_000, 22_000

#: The ``host:port`` of each node that this process has started and not stopped. Redirects leave them alone.
NODE_ADDRESSES: Final[set[str]] = set()

_pick = random.SystemRandom()


def free_port() -> int:
    """A port on 127.0.0.1 that is free, and so is its bus port. Another process may still take it."""
    while True:
        port = _pick.randrange(FIRST, LAST)
        if is_free(port):
            return port


def is_free(port: int) -> bool:
    """Whether a port and its bus port are both free."""
    return _can_bind(port) and _can_bind(port + BUS_OFFSET)


def _can_bind(port: int) -> bool:
    with socket.socket() as probe:
        # As servers do: ports in TIME_WAIT count as free.
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
        return True
