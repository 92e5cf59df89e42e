"""Copies bytes both ways between pairs of sockets. ``clients/relay_thread.pyx`` does the same in a thread.

Each direction holds at most one piece: while the receiver does not take it, nothing more is read from the sender. When
a client closes its sending side, so does the relay towards the front; when the front has closed and the client has all
replies, the pair is done.

A relay cannot tell where a request ends, since the bytes may be encrypted. So it *finishes* a pair by reading no more
from the client, and closing its own sending side. The front then answers the requests that it has got whole, withdraws
a blocked one, and closes. The client's connection ends after those replies.
"""

from __future__ import annotations

import socket
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import Final, Protocol

import trio

from ..clients.connections import LINGER_SECONDS
from ..platforms import has_hung_up, seconds_unanswered, unacknowledged
from ..process.tasks import start_task

PIECE_BYTES: Final = 64 * 1024
#: Seconds between two looks at a client's output while its pair is finished. No event says when it has arrived.
_LOOK_SECONDS: Final = 0.005


class Pipes(Protocol):
    """Pairs of sockets, each a client and its connection to the front. ``len`` counts the open pairs."""

    def add(self, client: int, front: int) -> None:
        """Take over two non-blocking descriptors, and copy bytes between them."""

    def release(self) -> list[tuple[int, int, bytes]]:
        """Stop copying. Returns both descriptors of each pair, and the replies that its client has yet to be sent."""

    def close_dead(self, patience: float) -> None:
        """Close the pairs whose front has acknowledged nothing for so many seconds (``clients/dead_links.py``)."""

    def __len__(self) -> int: ...


@dataclass(slots=True, eq=False)
class _Pair:
    client: socket.socket
    front: socket.socket
    replies: bytearray  #: These have been read from the front, and not yet sent to the client.
    scope: trio.CancelScope = field(default_factory=trio.CancelScope)
    is_patient: bool = True  #: While the pair is finished, a front that sends nothing does not end it.


class TaskPipes:
    """Implements ``Pipes`` with trio tasks, for a node without the compiled thread. It also finishes the pairs that any
    ``Pipes`` have released."""

    def __init__(self, nursery: trio.Nursery) -> None:
        self._nursery = nursery
        self._pairs: dict[_Pair, None] = {}

    def __len__(self) -> int:
        return len(self._pairs)

    def add(self, client: int, front: int) -> None:
        """See Pipes."""
        self._start(_relay, client, front, b"")

    def finish(self, client: int, front: int, replies: bytes, seconds: float, *, is_patient: bool) -> None:
        """Take over a released pair, and close it between two requests, but after ``seconds`` at the latest."""
        pair = self._start(_finish, client, front, replies)
        pair.scope.relative_deadline, pair.is_patient = seconds, is_patient
        _end_output(pair.front)

    def _start(self, work: Callable[[_Pair], Awaitable[None]], client: int, front: int, replies: bytes) -> _Pair:
        pair = _Pair(socket.socket(fileno=client), socket.socket(fileno=front), bytearray(replies))
        self._pairs[pair] = None
        start_task(self._nursery, "Relaying a client", work, pair, afterwards=partial(self._close, pair))
        return pair

    def release(self) -> list[tuple[int, int, bytes]]:
        """See Pipes."""
        pairs, self._pairs = self._pairs, {}
        for pair in pairs:
            pair.scope.cancel()
            for sock in (pair.client, pair.front):
                trio.lowlevel.notify_closing(sock)
        # A task that has been woken already finds its sockets closed.
        return [(pair.client.detach(), pair.front.detach(), bytes(pair.replies)) for pair in pairs]

    def close_dead(self, patience: float) -> None:
        """See Pipes."""
        for pair in self._pairs:
            if seconds_unanswered(pair.front.fileno()) >= patience:
                pair.scope.cancel()

    def _close(self, pair: _Pair) -> None:
        self._pairs.pop(pair, None)
        close_pair(pair.client, pair.front)


def close_pair(*ends: socket.socket) -> None:
    """Close the sockets of a pair at once."""
    for sock in ends:
        with sock, suppress(OSError):
            sock.shutdown(socket.SHUT_RDWR)  # a forked child may have the descriptor too


async def _relay(pair: _Pair) -> None:
    with pair.scope:
        async with trio.open_nursery() as nursery:
            requests = pair.client, pair.front, bytearray()
            start_task(nursery, "Relaying requests", _copy, *requests, afterwards=partial(_end_output, pair.front))
            await _copy(pair.front, pair.client, pair.replies)
            nursery.cancel_scope.cancel()
        await _deliver_rest(pair)


async def _finish(pair: _Pair) -> None:
    with pair.scope:
        await _deliver_rest(pair)


async def _deliver_rest(pair: _Pair) -> None:
    """Closing a socket with unread input resets it, and discards its output. So the client must have that first."""
    async with trio.open_nursery() as nursery:
        start_task(nursery, "Watching a relayed client", _until_stalled, pair, afterwards=pair.scope.cancel)
        await _copy(pair.front, pair.client, pair.replies)
        await trio.lowlevel.checkpoint_if_cancelled()
        _end_output(pair.client)
        with suppress(OSError):
            while unacknowledged(pair.client) and not has_hung_up(pair.client):  # noqa: ASYNC110  # no event
                await trio.sleep(_LOOK_SECONDS)
        pair.scope.cancel()


async def _until_stalled(pair: _Pair) -> None:
    """Return when a client has taken no output for a while."""
    before, since = 0, trio.current_time()
    with suppress(OSError):
        while trio.current_time() < since + LINGER_SECONDS:
            await trio.sleep(10 * _LOOK_SECONDS)
            if (waiting := unacknowledged(pair.client)) != before or (pair.is_patient and not waiting):
                before, since = waiting, trio.current_time()


async def _copy(source: socket.socket, target: socket.socket, piece: bytearray) -> None:
    """Copy to the end of input or to an error. At each ``await``, ``piece`` has what was read and not yet sent."""
    with suppress(OSError, trio.ClosedResourceError):
        while -1 not in (source.fileno(), target.fileno()):
            if piece:
                with suppress(BlockingIOError):
                    del piece[: target.send(piece, socket.MSG_DONTWAIT)]
            if piece:
                await trio.lowlevel.wait_writable(target)
                continue
            await trio.lowlevel.wait_readable(source)
            with suppress(BlockingIOError):
                piece += source.recv(PIECE_BYTES, socket.MSG_DONTWAIT)
                if not piece:
                    return


def _end_output(sock: socket.socket) -> None:
    with suppress(OSError):
        sock.shutdown(socket.SHUT_WR)
