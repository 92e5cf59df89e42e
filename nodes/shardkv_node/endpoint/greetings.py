"""Sorts the connections to the bus port by their first byte: a relay's greeting, a busy hint, or a link of the bus."""

import socket
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Final

from shardkv.cluster import busy
from shardkv.cluster.clients import front

from ..process.clock import stopwatch

if TYPE_CHECKING:
    from ..clients.reactor import Reactor

#: A connection that has sent no whole greeting after this long goes to the bus, which limits and counts unknown peers.
_PATIENCE_SECONDS: Final = 1.0
#: If more connections than this are silent, the oldest goes to the bus at once.
_SILENT_MAX: Final = 1024

#: A callback that gets a relay's connection, its address, and its greeting without the head.
type OnGreeting = Callable[[socket.socket, tuple[str, int], bytes], None]


class Greetings:
    """Gives a relay's connection to ``on_greeting``, a busy hint to ``on_hint``, and any other connection to
    ``on_bus_link``."""

    def __init__(
        self,
        reactor: Reactor,
        on_greeting: OnGreeting,
        on_bus_link: Callable[[socket.socket], None],
        on_hint: Callable[[bytes], None],
    ) -> None:
        self._reactor = reactor
        self._on_greeting = on_greeting
        self._on_bus_link = on_bus_link
        self._on_hint = on_hint
        self._silent: dict[socket.socket, float] = {}  #: when each waiting connection arrived, oldest first

    def receive(self, sock: socket.socket, peer: tuple[str, int], received: bytes = b"") -> None:
        """Read from a new connection, or from one that has sent a part of its greeting, and pass it on once its kind is
        known."""
        try:
            kind = received[:1] or sock.recv(1, socket.MSG_PEEK | socket.MSG_DONTWAIT)
            if kind not in (front.MAGIC, busy.MAGIC):
                self._hand_to_bus(sock)
                return
            while missing := front.missing_from(received) if kind == front.MAGIC else busy.HINT_SIZE - len(received):
                if not (piece := sock.recv(missing, socket.MSG_DONTWAIT)):
                    raise ConnectionError
                received += piece
        except BlockingIOError:
            self._wait(sock, partial(self.receive, sock, peer, received))
        except OSError:
            self._close(sock)
        else:
            self._stop_waiting(sock)
            if kind == front.MAGIC:
                self._on_greeting(sock, peer, received[front.HEAD_SIZE :])
            else:
                sock.close()
                self._on_hint(received)

    def _wait(self, sock: socket.socket, on_readable: Callable[[], None]) -> None:
        self._silent.setdefault(sock, stopwatch())
        self._reactor.remove_reader(sock.fileno())
        self._reactor.add_reader(sock.fileno(), on_readable, partial(self._close, sock))
        if len(self._silent) > _SILENT_MAX:
            self._hand_to_bus(next(iter(self._silent)))

    @property
    def has_silent(self) -> bool:
        """Whether a connection has yet to say what it is for."""
        return bool(self._silent)

    def expire(self) -> None:
        """Stop waiting for connections that stay silent. Call it regularly."""
        limit = stopwatch() - _PATIENCE_SECONDS
        for sock in [sock for sock, since in self._silent.items() if since < limit]:
            self._hand_to_bus(sock)

    def _stop_waiting(self, sock: socket.socket) -> None:
        if self._silent.pop(sock, None) is not None:
            self._reactor.remove_reader(sock.fileno())

    def _close(self, sock: socket.socket) -> None:
        self._stop_waiting(sock)
        sock.close()

    def _hand_to_bus(self, sock: socket.socket) -> None:
        self._stop_waiting(sock)
        self._on_bus_link(sock)
        self._reactor.yield_soon()
