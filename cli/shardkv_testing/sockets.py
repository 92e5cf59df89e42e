"""A socket substitute that connects redis-py to an in-process engine."""

from __future__ import annotations

import errno
import socket
import threading
from collections.abc import Callable
from contextlib import suppress
from math import inf
from typing import TYPE_CHECKING, Any

from .platforms import Pipe, monotonic
from .unpatched import thread_id

if TYPE_CHECKING:
    from .engine_host import EngineHost


class _ParserIsEmpty(BaseException):
    """Ends redis-py's check for data when it turns from its own buffer to the socket."""


class EngineSocket:
    """The parts of ``socket.socket`` that clients use, with the same exceptions."""

    def __init__(
        self, host: EngineHost, timeout: float | None = None, new_lock: Callable[[], Any] | None = None
    ) -> None:
        """A read waits on a lock from ``new_lock``. The default is the ``threading.Lock`` of that moment, so that other
        greenlets run meanwhile if gevent has patched it."""
        self._host = host
        self._timeout = timeout
        self._new_lock = new_lock
        self._waiters: list[Any] = []  #: locks that are released when there is something to read
        self._pipe: Pipe | None = None  #: readable whenever there is something to read
        self._signalled = False
        self._checking: int | None = None  #: the thread that is in ``can_read``
        self._client = host.connect(self._came)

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
        unread = self._client.unread  # the engine only appends to it
        if not (unread or self.wait(self._timeout)):
            if self._timeout == 0:
                raise BlockingIOError(errno.EWOULDBLOCK, "Resource temporarily unavailable")
            raise TimeoutError("timed out")
        if not unread:
            return b""
        piece = unread[0]
        if flags and flags & socket.MSG_PEEK:  # an operation on an enum is slow
            return piece[:size]
        if len(piece) <= size:
            del unread[0]
        elif len(piece) < 1 << 20:
            unread[0] = piece[size:]
        else:
            self._cut(piece, size)
        if self._pipe is not None and not self._host.forked:
            self._host.turns.run(self._show)
        return piece[:size]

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
        if self._checking == thread_id():
            raise _ParserIsEmpty
        return sum(map(len, self._client.unread.copy())) or int(self._client.ended)

    def wait(self, seconds: float | None) -> bool:
        """Wait until there is something to read, or the end; False if there is nothing within ``seconds``."""
        client, host = self._client, self._host
        if client.unread or client.ended:
            return True
        if seconds is not None and seconds <= 0:
            return False
        if host.forked:
            raise BrokenPipeError(errno.EPIPE, "the connection belongs to the parent process")
        until = inf if seconds is None else monotonic() + seconds
        while True:
            pause, left = host.look(), until - monotonic()
            if client.unread or client.ended:
                return True
            if left <= 0:
                return False
            self._pause(min(pause, left))

    def _pause(self, seconds: float) -> None:
        waiter = (self._new_lock or threading.Lock)()
        waiter.acquire()
        self._waiters.append(waiter)
        try:
            if not (self._client.unread or self._client.ended):  # another thread may have replied just now
                waiter.acquire(True, seconds)
        finally:
            with suppress(ValueError):
                self._waiters.remove(waiter)

    # ---- polling

    def fileno(self) -> int:
        """A descriptor that is readable whenever there is something to read."""
        if self._checking == thread_id():
            raise _ParserIsEmpty
        if self._pipe is None and self._host.forked:
            return -1  # as for a closed socket, because the connection is the parent's
        return (self._pipe or self._host.turns.run(self._open_pipe)).fileno()

    def _open_pipe(self) -> Pipe:
        if self._pipe is None:
            self._pipe, self._signalled = Pipe(), False
            self._show()
            self._client.polls = True
            self._host.keep_time_for(self._client)
        return self._pipe

    def _close_pipe(self) -> None:
        pipe, self._pipe = self._pipe, None
        if pipe is not None:
            pipe.close()

    def can_read(self, timeout: float | None, check: Callable[[float], object]) -> bool:
        """Wait here rather than in redis-py's ``check``, which then needs no true descriptor to poll."""
        self._checking = thread_id()
        try:
            if check(0):
                return True
        except _ParserIsEmpty:
            pass
        finally:
            self._checking = None
        return self.wait(timeout)

    def _came(self) -> None:
        while self._waiters:
            with suppress(IndexError):  # its time was up just now
                self._waiters.pop().release()
        if self._pipe is not None:
            self._show()

    def _show(self) -> None:
        """Make the descriptor's readability match the buffer. The caller has the turn."""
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
        if self._host.turns.inside:
            self._close_pipe()
        elif self._pipe is not None:
            self._host.turns.run(self._close_pipe)


def can_read(connection: Any, timeout: float | None, check: Any) -> bool:
    """redis-py's ``connection.can_read(timeout)``, for one that may have an ``EngineSocket``. ``check`` is its own."""
    if not connection._sock:
        connection.connect()
    sock: Any = connection._sock
    if not isinstance(sock, EngineSocket):
        return bool(check(timeout))
    parser = getattr(connection, "_parser", None)
    reader: Any = getattr(parser, "_reader", None)  # that of hiredis
    if hasattr(reader, "has_data") and not hasattr(parser, "_next_response"):
        return bool(reader.has_data()) or sock.wait(timeout)  # a pool asks before each request, so this must be cheap
    return sock.can_read(timeout, check)
