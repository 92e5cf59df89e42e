"""Spreads the connections to one port over several, as a load balancer does."""

import socket
import threading
from collections.abc import Sequence
from contextlib import suppress
from itertools import cycle


def spread(port: int, targets: Sequence[int]) -> None:
    """Serve in the background, until the process ends."""
    listener = socket.create_server(("127.0.0.1", port), backlog=1024)

    def accept() -> None:
        for target in cycle(targets):
            pair = listener.accept()[0], socket.create_connection(("127.0.0.1", target))
            for source, sink in (pair, pair[::-1]):
                source.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                threading.Thread(target=_copy, args=(source, sink), daemon=True).start()

    threading.Thread(target=accept, daemon=True).start()


def _copy(source: socket.socket, sink: socket.socket) -> None:
    with suppress(OSError):
        while data := source.recv(65536):
            sink.sendall(data)
    with suppress(OSError):
        sink.shutdown(socket.SHUT_WR)
