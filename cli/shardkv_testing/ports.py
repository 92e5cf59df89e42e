"""Finds a client port whose bus port (10000 above) is free too."""

from __future__ import annotations

import os
import random
import socket
from itertools import count
from typing import Final

BUS_OFFSET: Final = 10_000
#: No client port is another's bus port, and both stay below 32768, where Linux's ephemeral ports begin.
FIRST, LAST = 11_000, 21_000

#: The ``host:port`` of each node that this process has started and not stopped. Redirects leave them alone.
NODE_ADDRESSES: Final[set[str]] = set()

_TRIES: Final = 100
_pick = random.SystemRandom()


def own_ports() -> range:
    """The ports to choose from. Each worker of pytest-xdist has a part for itself and the programs that it starts, so
    that none takes a port between another's check and its use."""
    worker = os.environ.get("PYTEST_XDIST_WORKER", "").removeprefix("gw")
    workers = os.environ.get("PYTEST_XDIST_WORKER_COUNT", "")
    if not (worker.isdecimal() and workers.isdecimal() and int(workers)):
        return range(FIRST, LAST)
    share = (LAST - FIRST) // int(workers)
    first = FIRST + share * (int(worker) % int(workers))  # a worker that replaces a crashed one has a higher number
    return range(first, first + share)


def free_port() -> int:
    """A port on 127.0.0.1 that is free, and so is its bus port. Another process may still take it."""
    own = own_ports()
    for tries in count():  # very many workers have few ports each, and need the others'
        if is_free(port := _pick.choice(own if tries < _TRIES else range(FIRST, LAST))):
            break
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
