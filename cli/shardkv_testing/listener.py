"""Real sockets in front of an engine in this process, for other processes and other client libraries."""

from __future__ import annotations

import selectors
import socket
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from functools import partial
from threading import Thread
from typing import TYPE_CHECKING, Final
from weakref import WeakSet

from .sockets import EngineSocket

if TYPE_CHECKING:
    from .engine_host import EngineHost

READ_SIZE: Final = 1 << 16


def serve(connect: Callable[[], socket.socket | EngineSocket], peer: socket.socket) -> None:
    """Relay between a connected socket and a new connection to an engine in background threads, and close both when
    either side is done."""
    try:
        engine = connect()
    except OSError:
        peer.close()
        return
    peer.setblocking(True)

    def relay() -> None:
        # A thread for each direction: a client may send a whole pipeline before it reads.
        requests = Thread(target=_copy, args=(peer, engine), name="shardkv requests", daemon=True)
        with peer, closing(engine):
            requests.start()
            _copy(engine, peer)
            requests.join()

    Thread(target=relay, name="shardkv replies", daemon=True).start()


def _copy(source: socket.socket | EngineSocket, target: socket.socket | EngineSocket) -> None:
    try:
        with suppress(OSError):
            while data := source.recv(READ_SIZE):
                target.sendall(data)
    finally:
        _shut_down(target)


def _shut_down(sock: socket.socket | EngineSocket) -> None:
    with suppress(OSError):
        sock.shutdown(socket.SHUT_RDWR)


@contextmanager
def listen(host: EngineHost, port: int) -> Iterator[int]:
    """Accept connections on 127.0.0.1 inside the block; yields the port. Raises OSError if it is in use."""
    stop, stopped = socket.socketpair()
    with stop, stopped, socket.create_server(("127.0.0.1", port)) as listener:
        thread = Thread(target=_accept, args=(host, listener, stopped), name="shardkv listener", daemon=True)
        thread.start()
        try:
            yield listener.getsockname()[1]
        finally:
            if not host.forked:
                stop.send(b"\0")
                thread.join()


def _accept(host: EngineHost, listener: socket.socket, stopped: socket.socket) -> None:
    peers: WeakSet[socket.socket] = WeakSet()
    with selectors.DefaultSelector() as selector:
        selector.register(listener, selectors.EVENT_READ)
        selector.register(stopped, selectors.EVENT_READ)
        while all(key.fileobj is listener for key, _ in selector.select()):
            with suppress(ConnectionError):
                peer, _ = listener.accept()
                peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                peers.add(peer)
                serve(partial(EngineSocket, host), peer)
    for peer in list(peers):
        _shut_down(peer)
