"""A socket substitute that connects redis-py to an in-process engine."""

from __future__ import annotations

import errno
import socket
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Final

from .platforms import Pipe, monotonic

if TYPE_CHECKING:
    from .engine_host import EngineHost

#: A descriptor that is never readable, for callers that poll after checking ``pending``.
_QUIET: Final[list[Pipe]] = []


class EngineSocket:
    """The parts of ``socket.socket`` that clients use, with the same exceptions."""

    def __init__(self, host: EngineHost, timeout: float | None = None) -> None:
        self._host = host
        self._timeout = timeout
        self._client = host.connect(self._came)
        self._pipe: Pipe | None = None  #: readable whenever there is something to read
        self._signalled = False
        self._looking = False

    # ---- writing and reading

    def sendall(self, data: Any) -> None:
        """Execute the requests in ``data``. Replies are readable on return, except those of blocking commands."""
        self._host.receive(self._client, bytes(data))

    def send(self, data: Any) -> int:
        """Like ``sendall``; always accepts all data."""
        self.sendall(data)
        return len(data)

    def recv(self, size: int, flags: int = 0) -> bytes:
        """Wait for data and return it; empty at EOF."""
        with self._host.lock:
            if not self.wait(self._timeout):
                if self._timeout == 0:
                    raise BlockingIOError(errno.EWOULDBLOCK, "Resource temporarily unavailable")
                raise TimeoutError("timed out")
            unread = self._client.unread
            if not unread:
                return b""
            piece = unread[0]
            if flags & socket.MSG_PEEK:
                return piece[:size]
            if len(piece) <= size:
                del unread[0]
            else:
                unread[0] = piece[size:] if len(piece) < 1 << 20 else b""
                if not unread[0]:
                    self._cut(piece, size)
                piece = piece[:size]
            self._show()
            return piece

    def _cut(self, piece: bytes, size: int) -> None:
        """A large reply is cut into reads once, not copied again for each."""
        unread = self._client.unread
        del unread[0]
        unread.extendleft(reversed([piece[at : at + size] for at in range(size, len(piece), size)]))

    def recv_into(self, buffer: Any, size: int = 0, flags: int = 0) -> int:
        """The same, into a buffer; how many bytes."""
        piece = self.recv(size or len(buffer), flags)
        buffer[: len(piece)] = piece
        return len(piece)

    def pending(self) -> int:
        """How many bytes can be read at once (as for a TLS socket); the end counts as one."""
        return sum(map(len, self._client.unread)) or int(self._client.ended)

    def wait(self, seconds: float | None) -> bool:
        """Wait until there is something to read, or the end; False if there is nothing within ``seconds``."""
        client, host = self._client, self._host
        if client.unread or client.ended:
            return True
        until = None if seconds is None else monotonic() + seconds
        with host.lock:
            while not (client.unread or client.ended):
                left = None if until is None else until - monotonic()
                if left is not None and left <= 0:
                    return False
                host.wait(left)
            return True

    # ---- polling

    def fileno(self) -> int:
        """A descriptor that is readable whenever there is something to read."""
        if self._looking:
            if not _QUIET:
                _QUIET.append(Pipe())
            return _QUIET[0].fileno()
        with self._host.lock:
            if self._pipe is None:
                self._pipe = Pipe()
                self._show()
                self._client.polls = True
                self._host.keep_time_for(self._client)
            return self._pipe.fileno()

    def can_read(self, timeout: float | None, check: Callable[[float], object]) -> bool:
        """Wait here rather than in redis-py's ``check``, which then needs no true descriptor to poll."""
        self._looking = True
        try:
            return bool(check(0) or (timeout != 0 and self.wait(timeout) and check(0)))
        finally:
            self._looking = False

    def _came(self) -> None:
        self._host.news.notify_all()
        self._show()

    def _show(self) -> None:
        """Make the descriptor's readability match the buffer."""
        if self._pipe is None:
            return
        readable = bool(self._client.unread) or self._client.ended
        if readable and not self._signalled:
            self._pipe.fill()
        elif self._signalled and not readable:
            self._pipe.drain()
        self._signalled = readable

    # ---- other socket methods

    def settimeout(self, seconds: float | None) -> None:
        """How long ``recv`` waits: None for no limit, 0 not at all."""
        self._timeout = seconds

    def gettimeout(self) -> float | None:
        """See ``settimeout``."""
        return self._timeout

    def setblocking(self, blocking: bool) -> None:
        """Set the timeout to None or 0."""
        self._timeout = None if blocking else 0.0

    def setsockopt(self, *option: object) -> None:
        """There is nothing to set."""

    def getpeername(self) -> tuple[str, int]:
        """The engine has no address."""
        return ("127.0.0.1", 0)

    def getsockname(self) -> tuple[str, int]:
        """The address that CLIENT LIST shows."""
        return ("127.0.0.1", self._client.session.id)

    def shutdown(self, how: int) -> None:
        """Close the connection."""
        self.close()

    def close(self) -> None:
        """Close the connection."""
        if self._host.forked:
            return  # the connection is the parent's, and the lock may have been copied while held
        self._host.disconnect(self._client)
        with self._host.lock:
            pipe, self._pipe = self._pipe, None
        if pipe is not None:
            pipe.close()


def can_read(connection: Any, timeout: float | None, check: Any) -> bool:
    """redis-py's ``connection.can_read(timeout)``, for one that may have an ``EngineSocket``. ``check`` is its own."""
    if not connection._sock:
        connection.connect()
    sock: Any = connection._sock
    if not isinstance(sock, EngineSocket):
        return bool(check(timeout))
    return sock.can_read(timeout, check)
