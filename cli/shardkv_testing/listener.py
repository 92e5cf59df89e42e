"""Real sockets in front of an engine in this process, for other processes and other client libraries."""

import socket
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from typing import Final

from .sockets import EngineSocket
from .unpatched import Socket, accept, blocking, getpid, start_thread

READ_SIZE: Final = 1 << 16


def relay(connect: Callable[[], Socket | EngineSocket], peer: Socket) -> None:
    """Relay between a connected socket and a new connection to an engine, and close both when either side is done."""
    with closing(peer), suppress(OSError), closing(connect()) as engine:
        # A thread for each direction: a client may send a whole pipeline before it reads.
        join = start_thread(_copy, peer, engine)
        _copy(engine, peer)
        join()


def _copy(source: Socket | EngineSocket, target: Socket | EngineSocket) -> None:
    try:
        with suppress(OSError):
            while data := source.recv(READ_SIZE):
                target.sendall(data)
    finally:
        shut_down(target)


def shut_down(sock: Socket | EngineSocket) -> None:
    """End a connection, if it is still open, and wake those who wait for it."""
    with suppress(OSError):
        sock.shutdown(socket.SHUT_RDWR)


@contextmanager
def listen(connect: Callable[[], Socket | EngineSocket], port: int) -> Iterator[int]:
    """Accept connections on 127.0.0.1 inside the block; yields the port. Raises OSError if it is in use."""
    process, listening = getpid(), True
    peers: set[Socket] = set()

    def serve(peer: Socket) -> None:
        try:
            with suppress(OSError):
                peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            relay(connect, peer)
        finally:
            peers.discard(peer)

    def accept_all() -> None:
        while listening:
            with suppress(ConnectionError):
                peer = accept(listener)
                if listening:
                    peers.add(peer)
                    start_thread(serve, peer)
                else:
                    peer.close()

    with closing(blocking(socket.create_server(("127.0.0.1", port)))) as listener, closing(Socket()) as last:
        join = start_thread(accept_all)
        try:
            yield listener.getsockname()[1]
        finally:
            if getpid() == process:  # a fork lacks the threads
                listening = False
                last.connect_ex(listener.getsockname())  # ends the wait for a connection
                join()
                for peer in list(peers):
                    shut_down(peer)
