"""A client that sends requests which were encoded beforehand, so that it takes little of the machine's CPU."""

import socket
from collections.abc import Iterable
from itertools import islice
from typing import Self

import hiredis

from shardkv.resp.request_bytes import pack_request
from tests.support.processes import Server

Words = tuple[bytes, ...]


def encoded(line: str) -> bytes:
    """The request of these words."""
    return pack_request(tuple(line.encode().split()))


class Pipelines:
    """One connection."""

    def __init__(self, server: Server) -> None:
        self._socket = socket.create_connection((server.host, server.port))
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._reader = hiredis.Reader()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._socket.close()

    def run(self, data: bytes, count: int) -> None:
        """Send ``count`` requests and read their replies. Raises RuntimeError for an error among them."""
        self._socket.sendall(data)
        while count:
            reply = self._reader.gets()
            if isinstance(reply, hiredis.HiredisError):
                raise RuntimeError(str(reply))
            if reply is not False:
                count -= 1
            elif received := self._socket.recv(1 << 16):
                self._reader.feed(received)
            else:
                raise RuntimeError("the server has closed the connection")


def send(server: Server, requests: Iterable[Words]) -> None:
    """Send requests in pipelines and read all replies. Raises RuntimeError for an error among them."""
    left = iter(requests)
    with Pipelines(server) as client:
        while chunk := list(islice(left, 500)):
            client.run(b"".join(map(pack_request, chunk)), len(chunk))
