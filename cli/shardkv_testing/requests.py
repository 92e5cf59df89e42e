"""A minimal synchronous client for the testing tools."""

import socket
from typing import Any, Final

from hiredis import Reader, pack_command

from shardkv.errors import ReplyError
from shardkv.utf8 import LOSSLESS

from .unpatched import getpid

#: How long a reply may take, in seconds.
PATIENCE: Final = 30.0


class Requests:
    """One connection, opened on demand and reopened after it breaks."""

    def __init__(self, host: str, port: int, password: str | None, patience: float = PATIENCE) -> None:
        self._address = (host, port)
        self._password, self._patience = password, patience
        self._socket: socket.socket | None = None
        self._process = getpid()
        self._reader = Reader(replyError=ReplyError, encoding="utf-8", errors=LOSSLESS)

    def __call__(self, *words: bytes | str | int) -> Any:
        """One request; its reply. Raises ReplyError for an error, OSError if the node cannot be reached."""
        reply = self.pipeline([words])[0]
        if isinstance(reply, ReplyError):
            raise reply
        return reply

    def pipeline(self, requests: list[tuple[bytes | str | int, ...]]) -> list[Any]:
        """Several requests at once; their replies, errors among them. Raises OSError."""
        data = b"".join(_pack(*words) for words in requests)
        try:
            self._connect().sendall(data)
        except OSError:
            self.close()  # the node has been started again meanwhile
            self._connect().sendall(data)
        return [self._reply() for _ in requests]

    def _connect(self) -> socket.socket:
        if self._process != getpid():  # a fork must not read the replies of its parent
            self._process = getpid()
            self.close()
        if self._socket is None:
            self._socket = socket.create_connection(self._address, timeout=self._patience)
            self._reader = Reader(replyError=ReplyError, encoding="utf-8", errors=LOSSLESS)
            if self._password is not None:
                self._socket.sendall(_pack("AUTH", self._password))
                reply = self._reply()
                if isinstance(reply, ReplyError):
                    raise reply
        return self._socket

    def _reply(self) -> Any:
        assert self._socket is not None
        while (reply := self._reader.gets()) is False:
            try:
                data = self._socket.recv(1 << 16)
            except OSError:
                self.close()
                raise
            if not data:
                self.close()
                raise ConnectionResetError("the node has closed the connection")
            self._reader.feed(data)
        return reply

    def close(self) -> None:
        """Close the connection."""
        if self._socket is not None:
            self._socket.close()
            self._socket = None


def _pack(*words: bytes | str | int) -> bytes:
    request = tuple(word if isinstance(word, bytes) else str(word) for word in words)
    packed: bytes = pack_command(request)  # type: ignore[arg-type]  # its stubs know single words only
    return packed
