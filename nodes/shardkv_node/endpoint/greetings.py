"""Sorts the connections to the bus port by their first byte: a relay's greeting, a busy hint, or a link of the bus."""

from __future__ import annotations

import socket
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Final, TypeAlias

from shardkv.cluster import busy, front

from ..process.clock import stopwatch

if TYPE_CHECKING:
    from ..clients.reactor import Reactor

#: Seconds for the first byte and the greeting, and how many connections may be waiting for them. After that the oldest
#: goes to the bus, which limits and counts strangers.
_PATIENCE_SECONDS: Final = 1.0
_SILENT_MAX: Final = 1024

#: Gets a connection, the address that it comes from, and its greeting without the head.
Greeted: TypeAlias = Callable[[socket.socket, tuple[str, int], bytes], None]


class Greetings:
    """Each connection is given to ``greeted`` or to ``bus``, unless it brings only a hint for ``hinted``."""

    def __init__(
        self, reactor: Reactor, greeted: Greeted, bus: Callable[[socket.socket], None], hinted: Callable[[bytes], None]
    ) -> None:
        self._reactor = reactor
        self._greeted = greeted
        self._bus = bus
        self._hinted = hinted
        self._silent: dict[socket.socket, float] = {}  #: with the time of arrival, oldest first

    def arrive(self, sock: socket.socket, peer: tuple[str, int], received: bytes = b"") -> None:
        """Take a new connection, or go on with one that has sent a part of its greeting."""
        try:
            kind = received[:1] or sock.recv(1, socket.MSG_PEEK | socket.MSG_DONTWAIT)
            if kind not in (front.MAGIC, busy.MAGIC):
                self._to_bus(sock)
                return
            while missing := front.missing_from(received) if kind == front.MAGIC else busy.HINT_SIZE - len(received):
                if not (piece := sock.recv(missing, socket.MSG_DONTWAIT)):
                    raise ConnectionError
                received += piece
        except BlockingIOError:
            self._wait(sock, partial(self.arrive, sock, peer, received))
        except OSError:
            self._close(sock)
        else:
            self._forget(sock)
            if kind == front.MAGIC:
                self._greeted(sock, peer, received[front.HEAD_SIZE :])
            else:
                sock.close()
                self._hinted(received)

    def _wait(self, sock: socket.socket, readable: Callable[[], None]) -> None:
        self._silent.setdefault(sock, stopwatch())
        self._reactor.remove_reader(sock.fileno())
        self._reactor.add_reader(sock.fileno(), readable, partial(self._close, sock))
        if len(self._silent) > _SILENT_MAX:
            self._to_bus(next(iter(self._silent)))

    def expire(self) -> None:
        """Stop waiting for connections that stay silent. Call it regularly."""
        limit = stopwatch() - _PATIENCE_SECONDS
        for sock in [sock for sock, since in self._silent.items() if since < limit]:
            self._to_bus(sock)

    def _forget(self, sock: socket.socket) -> None:
        if self._silent.pop(sock, None) is not None:
            self._reactor.remove_reader(sock.fileno())

    def _close(self, sock: socket.socket) -> None:
        self._forget(sock)
        sock.close()

    def _to_bus(self, sock: socket.socket) -> None:
        self._forget(sock)
        self._bus(sock)
        self._reactor.yield_soon()
