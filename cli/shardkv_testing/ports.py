"""Finds a client port whose bus port (10000 above) is free too."""

import errno
import os
import random
import socket
from typing import Final

BUS_OFFSET: Final = 10_000
#: No client port is another's bus port, and both stay below 32768, where Linux's ephemeral ports begin.
FIRST, LAST = 11_000, 21_000

#: The ``host:port`` of each node that this process has started and not stopped. Redirects leave them alone.
NODE_ADDRESSES: Final[set[str]] = set()

#: A node listens on all addresses, so a listener on any of them is in its way. On macOS only one on the same is.
_HOSTS: Final = ((socket.AF_INET, "127.0.0.1"), (socket.AF_INET, "0.0.0.0"), (socket.AF_INET6, "::"))
_TRIES: Final = 1000
_pick = random.SystemRandom()
#: The latest ports that this process has chosen. They look free while their servers start or restart.
_chosen: Final[list[int]] = []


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
    """A port that is free, and so is its bus port. Another process may still take it."""
    return free_run_of_ports(1)


def free_run_of_ports(count: int) -> int:
    """The first of ``count`` such ports in a row. Raises OSError if there are none."""
    own = own_ports()
    for ports in own, range(FIRST, LAST):  # very many workers have few ports each, and need the others'
        for _ in range(_TRIES):
            first = _pick.choice(ports)
            run = range(first, first + count)
            if all(port in ports and port not in _chosen for port in run) and all(map(is_free, run)):
                _chosen.extend(run)
                del _chosen[: -len(own) // 5]  # A long test suite needs each port more than once.
                return first
    raise OSError(errno.EADDRINUSE, f"no {count} free port(s) in a row between {FIRST} and {LAST}")


def is_free(port: int) -> bool:
    """Whether a port and its bus port are both free on every address of this machine."""
    return not any(_is_taken(family, host, each) for family, host in _HOSTS for each in (port, port + BUS_OFFSET))


def _is_taken(family: int, host: str, port: int) -> bool:
    try:
        with socket.socket(family) as probe:
            # As servers do: ports in TIME_WAIT count as free.
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            probe.bind((host, port))
    except OSError as error:
        return family == socket.AF_INET or error.errno == errno.EADDRINUSE  # a machine may have no IPv6
    return False
