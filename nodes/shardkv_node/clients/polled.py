"""Waiting in a task for a non-blocking socket that is otherwise used without trio."""

from contextlib import suppress
from socket import socket

import trio

from .tls import SecureSocket

#: A non-blocking socket: plain, or inside TLS.
type Polled = socket | SecureSocket


async def receive(sock: Polled, most: int) -> bytes:
    """The next bytes; empty at the end. Raises OSError."""
    while True:
        await trio.lowlevel.wait_readable(sock)
        with suppress(BlockingIOError):
            return sock.recv(most)


async def send_all(sock: Polled, data: bytes) -> None:
    """Other tasks run only while the socket is full. Raises OSError."""
    rest = memoryview(data)
    while rest:
        try:
            rest = rest[sock.send(rest) :]
        except BlockingIOError:
            await trio.lowlevel.wait_writable(sock)
