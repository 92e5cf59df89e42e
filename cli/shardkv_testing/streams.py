"""What redis.asyncio uses as the reader and writer of a connection to an engine in this process."""

from __future__ import annotations

import asyncio
from asyncio import sleep  # by name: tests that mock asyncio.sleep must not see these calls
from collections.abc import Iterable
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Self

if TYPE_CHECKING:
    from .engine_host import EngineHost


class EngineStream:
    """The parts of ``asyncio.StreamReader`` and ``StreamWriter`` that clients use. Unlike those it belongs to no event
    loop: only a read that has to wait uses the loop that is running then."""

    def __init__(self, host: EngineHost) -> None:
        self._host = host
        self._received = bytearray()
        self._waiter: asyncio.Future[None] | None = None
        self._client = host.connect(self._wake)
        self._client.polls = True

    def __bool__(self) -> bool:
        """False once closed, so that redis-py does not warn of an unclosed connection."""
        return not self.is_closing()

    # ---- reading

    @property
    def _buffer(self) -> bytearray:
        """All unread replies. redis-py reads this private attribute of ``StreamReader``."""
        unread = self._client.unread
        while unread:
            self._received += unread.popleft()
        return self._received

    async def read(self, size: int) -> bytes:
        """Up to ``size`` bytes, as soon as there are any; empty at the end of the connection."""
        await self._fill(1)
        return self._take(size)

    async def readexactly(self, size: int) -> bytes:
        """Exactly ``size`` bytes. Raises IncompleteReadError."""
        if not await self._fill(size):
            raise asyncio.IncompleteReadError(self._take(size), size)
        return self._take(size)

    async def readline(self) -> bytes:
        """One line, or the rest at the end of the connection."""
        await self._fill(1)  # replies arrive whole
        return self._take(self._received.find(b"\n") + 1 or len(self._received))

    def _take(self, size: int) -> bytes:
        data = bytes(self._received[:size])
        del self._received[:size]
        return data

    async def _fill(self, size: int) -> bool:
        """Wait until ``size`` bytes are buffered; False if the connection ends first."""
        while len(self._buffer) < size and not self.is_closing():
            if self._waiter is not None and self._waiter.get_loop() is asyncio.get_running_loop():
                raise RuntimeError("read() called while another coroutine is already waiting for incoming data")
            waiter = self._waiter = asyncio.get_running_loop().create_future()
            try:
                if not (self._client.unread or self._client.ended):  # another thread may have replied just now
                    await waiter
            finally:
                if self._waiter is waiter:
                    self._waiter = None
        return len(self._buffer) >= size

    def _wake(self) -> None:
        """Called from any thread."""
        if (waiter := self._waiter) is not None:
            with suppress(RuntimeError):  # its loop was closed while it waited
                waiter.get_loop().call_soon_threadsafe(_resolve, waiter)

    def at_eof(self) -> bool:
        """Whether the connection has ended and everything was read."""
        return self.is_closing() and not self._buffer

    def exception(self) -> None:
        """Reading never fails."""

    # ---- writing

    def writelines(self, pieces: Iterable[bytes]) -> None:
        """Run the requests in ``pieces``. Raises BrokenPipeError."""
        self._host.receive(self._client, b"".join(pieces))

    async def drain(self) -> None:
        """Let other tasks run, as a round trip to a server would."""
        await sleep(0)

    @property
    def transport(self) -> Self:
        """The stream is its own transport."""
        return self

    def get_extra_info(self, name: str, default: Any = None) -> Any:
        """There is no socket to describe."""
        return ("127.0.0.1", 0) if name == "peername" else default

    def is_closing(self) -> bool:
        """Whether the connection has ended, or belongs to the parent process."""
        return self._client.ended or self._host.forked

    def close(self) -> None:
        """End the connection."""
        self._host.disconnect(self._client)

    abort = close

    async def wait_closed(self) -> None:
        """Closing takes no time."""


def _resolve(waiter: asyncio.Future[None]) -> None:
    if not waiter.done():
        waiter.set_result(None)
