"""Copies bytes both ways between pairs of sockets. ``clients/relay_thread.pyx`` does the same in a thread.

Each direction holds at most one piece: while the receiver does not take it, nothing more is read from the sender. When
a client closes its sending side, so does the relay towards the front; when the front has closed and the client has all
replies, the pair is done.

A relay cannot tell where a request ends, since the bytes may be encrypted. So it *finishes* a pair by reading no more
from the client, and closing its own sending side. The front then answers the requests that it has got whole, withdraws
a blocked one, and closes. The client's connection ends after those replies.
"""

import socket
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from math import inf
from typing import Final, Protocol

import trio

from ..clients.connections import LINGER_SECONDS
from ..clients.poller import READ, WRITE, make_poller
from ..platforms import has_hung_up, seconds_unanswered, unacknowledged
from ..process.clock import stopwatch
from ..process.tasks import contained, start_task

PIECE_BYTES: Final = 64 * 1024
#: Seconds between two looks at a client's output while its pair is finished. No event says when it has arrived.
_LOOK_SECONDS: Final = 0.005
#: Seconds between two looks for finished pairs that make no progress.
_SWEEP_SECONDS: Final = 0.1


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
class _End:
    sock: socket.socket
    piece: bytearray = field(default_factory=bytearray)  #: what was read from it, and is not yet sent to the other end
    is_read: bool = True  #: More is copied from it.
    interest: int = 0  #: what the poller watches it for


@dataclass(slots=True, eq=False)
class _Pair:
    client: _End
    front: _End
    deadline: float = inf
    is_patient: bool = True  #: While the pair is finished, a front that sends nothing does not end it.
    undelivered: int = 0  #: the bytes that the client had not acknowledged at the last sweep
    moved_at: float = field(default_factory=stopwatch)  #: when that last changed


class TaskPipes:
    """Implements ``Pipes`` in one trio task, for a node without the compiled thread. It also finishes the pairs that
    any ``Pipes`` have released. Other tasks run after every few sockets, however many pairs there are."""

    def __init__(self, nursery: trio.Nursery) -> None:
        self._poller = make_poller()
        self._pairs: dict[_Pair, None] = {}
        self._watched: dict[int, _Pair] = {}  #: by descriptor
        self._draining: dict[_Pair, None] = {}  #: Their fronts have closed, and their clients lack some replies.
        self._wait = trio.CancelScope()
        self._next_sweep = inf
        start_task(nursery, "Relaying requests", self._run)

    def __len__(self) -> int:
        return len(self._pairs)

    def add(self, client: int, front: int) -> None:
        """See Pipes."""
        self._begin(_Pair(_End(socket.socket(fileno=client)), _End(socket.socket(fileno=front))))

    def finish(self, client: int, front: int, replies: bytes, seconds: float, *, is_patient: bool) -> None:
        """Take over a released pair, and close it between two requests, but after ``seconds`` at the latest."""
        ends = _End(socket.socket(fileno=client), is_read=False), _End(socket.socket(fileno=front), bytearray(replies))
        _end_output(ends[1].sock)
        self._begin(_Pair(*ends, stopwatch() + seconds, is_patient))
        self._sweep_soon()

    def _begin(self, pair: _Pair) -> None:
        self._pairs[pair] = None
        self._watch(pair)

    def release(self) -> list[tuple[int, int, bytes]]:
        """See Pipes."""
        pairs = list(self._pairs)
        for pair in pairs:
            self._forget(pair)
        return [(pair.client.sock.detach(), pair.front.sock.detach(), bytes(pair.front.piece)) for pair in pairs]

    def close_dead(self, patience: float) -> None:
        """See Pipes."""
        for pair in list(self._pairs):
            if seconds_unanswered(pair.front.sock.fileno()) >= patience:
                self._close(pair)

    async def _run(self) -> None:
        while True:
            with trio.move_on_after(self._seconds_to_wait()) as self._wait:
                await trio.lowlevel.wait_readable(self._poller.fileno())
            for fd, _ in self._poller.poll(0):
                if (pair := self._watched.get(fd)) is not None:
                    with contained("Relaying a client", partial(self._close, pair)):
                        self._advance(pair)
            for pair in [pair for pair in self._draining if _has_all_output(pair.client.sock)]:
                self._close(pair)
            if stopwatch() >= self._next_sweep:
                self._sweep()

    def _seconds_to_wait(self) -> float:
        return _LOOK_SECONDS if self._draining else max(0.0, self._next_sweep - stopwatch())

    def _advance(self, pair: _Pair) -> None:
        client, front = pair.client, pair.front
        if client.is_read and not _copy(client, front):
            client.is_read = False
            _end_output(front.sock)
        if _copy(front, client):
            self._watch(pair)
        elif _has_all_output(client.sock):
            self._close(pair)
        else:  # Closing a socket with unread input resets it, and discards its output.
            client.is_read = front.is_read = False
            _end_output(client.sock)
            self._draining[pair], pair.moved_at = None, stopwatch()
            self._watch(pair)
            self._sweep_soon()

    def _watch(self, pair: _Pair) -> None:
        try:
            for end, other in ((pair.client, pair.front), (pair.front, pair.client)):
                interest = READ if end.is_read and not end.piece else 0
                self._set_interest(pair, end, interest | (WRITE if other.is_read and other.piece else 0))
        except OSError:  # The system refuses to watch more sockets.
            self._close(pair)

    def _set_interest(self, pair: _Pair, end: _End, interest: int) -> None:
        """A socket without interest is not registered, because its hang-up would be reported again and again."""
        fd = end.sock.fileno()
        if interest and not end.interest:
            self._poller.register(fd, interest)
            self._watched[fd] = pair
        elif end.interest and not interest:
            self._poller.unregister(fd)
            del self._watched[fd]
        elif interest != end.interest:
            self._poller.modify(fd, interest)
        end.interest = interest

    def _sweep_soon(self) -> None:
        if self._next_sweep == inf:
            self._next_sweep = stopwatch() + _SWEEP_SECONDS
            self._wait.cancel()

    def _sweep(self) -> None:
        now = stopwatch()
        ending = [pair for pair in self._pairs if pair.deadline < inf or pair in self._draining]
        self._next_sweep = now + _SWEEP_SECONDS if ending else inf
        for pair in ending:
            with suppress(OSError):
                waiting = unacknowledged(pair.client.sock)
                if waiting != pair.undelivered or (pair.is_patient and not waiting):
                    pair.undelivered, pair.moved_at = waiting, now
            if now >= min(pair.deadline, pair.moved_at + LINGER_SECONDS):
                self._close(pair)

    def _forget(self, pair: _Pair) -> None:
        for end in (pair.client, pair.front):
            self._set_interest(pair, end, 0)
        self._pairs.pop(pair, None)
        self._draining.pop(pair, None)

    def _close(self, pair: _Pair) -> None:
        self._forget(pair)
        close_pair(pair.client.sock, pair.front.sock)


def close_pair(*ends: socket.socket) -> None:
    """Close the sockets of a pair at once."""
    for sock in ends:
        with sock, suppress(OSError):
            sock.shutdown(socket.SHUT_RDWR)  # a forked child may have the descriptor too


def _copy(source: _End, target: _End) -> bool:
    """Copy one piece, as far as that needs no waiting. Returns False at the end of input, and after an error."""
    try:
        if not source.piece:
            source.piece += source.sock.recv(PIECE_BYTES, socket.MSG_DONTWAIT)
        if not source.piece:
            return False
        del source.piece[: target.sock.send(source.piece, socket.MSG_DONTWAIT)]
    except OSError as error:
        return isinstance(error, BlockingIOError)
    return True


def _has_all_output(client: socket.socket) -> bool:
    """Whether a client has acknowledged all replies, or will read no more."""
    with suppress(OSError):
        return not unacknowledged(client) or has_hung_up(client)
    return True


def _end_output(sock: socket.socket) -> None:
    with suppress(OSError):
        sock.shutdown(socket.SHUT_WR)
