"""Copies bytes both ways between pairs of sockets. ``clients/relay_thread.pyx`` does the same in a thread.

Each direction holds at most one piece: while the receiver does not take it, nothing more is read from the sender. When
a client closes its sending side, so does the relay towards the front; when the front has closed, the pair is done.
"""

from __future__ import annotations

import socket
from contextlib import suppress
from functools import partial
from typing import Final, Protocol

import trio

from ..platforms import seconds_unanswered
from ..process.tasks import start_task

PIECE_BYTES: Final = 64 * 1024


class Pipes(Protocol):
    """Pairs of sockets, each a client and its connection to the front. ``len`` counts the open pairs."""

    def add(self, client: int, front: int) -> None:
        """Take over two non-blocking descriptors, and copy bytes between them."""

    def close_all(self) -> None:
        """Close all pairs."""

    def close_dead(self, patience: float) -> None:
        """Close the pairs whose front has acknowledged nothing for so many seconds (``clients/dead_links.py``)."""

    def __len__(self) -> int: ...


class TaskPipes:
    """Implements ``Pipes`` with trio tasks, for a node without the compiled thread."""

    def __init__(self, nursery: trio.Nursery) -> None:
        self._nursery = nursery
        self._pairs: dict[trio.CancelScope, int] = {}  #: each pair's scope, and its descriptor towards the front

    def __len__(self) -> int:
        return len(self._pairs)

    def add(self, client: int, front: int) -> None:
        """See Pipes."""
        pair = trio.CancelScope()
        self._pairs[pair] = front
        ends = trio.socket.socket(fileno=client), trio.socket.socket(fileno=front)
        close = partial(self._close, pair, *ends)
        start_task(self._nursery, "Relaying a client", _copy_both_ways, pair, *ends, afterwards=close)

    def close_all(self) -> None:
        """See Pipes."""
        for pair in self._pairs:
            pair.cancel()

    def close_dead(self, patience: float) -> None:
        """See Pipes."""
        for pair, front in self._pairs.items():
            if seconds_unanswered(front) >= patience:
                pair.cancel()

    def _close(self, pair: trio.CancelScope, *ends: trio.socket.SocketType) -> None:
        del self._pairs[pair]
        for sock in ends:
            with sock, suppress(OSError):
                sock.shutdown(socket.SHUT_RDWR)  # a forked child may have the descriptor too


async def _copy_both_ways(
    pair: trio.CancelScope, client: trio.socket.SocketType, front: trio.socket.SocketType
) -> None:
    with pair:
        async with trio.open_nursery() as nursery:
            start_task(nursery, "Relaying requests", _copy, client, front, afterwards=partial(_end_output, front))
            await _copy(front, client)
            pair.cancel()


async def _copy(source: trio.socket.SocketType, target: trio.socket.SocketType) -> None:
    """Copy to the end of input or to an error."""
    with suppress(OSError):
        while piece := memoryview(await source.recv(PIECE_BYTES)):
            while piece:
                piece = piece[await target.send(piece) :]


def _end_output(sock: trio.socket.SocketType) -> None:
    with suppress(OSError):
        sock.shutdown(socket.SHUT_WR)
