"""Writes the queues of the bus's links to their sockets."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

import trio

from shardkv.cluster.bus.probes import Signal
from shardkv.cluster.timing import SLOW_ANSWER

from ..clients.polled import Polled, send_all
from ..process.tasks import start_task
from .bus_links import SOCKET_BUFFER, Link


class Writers:
    """Sends a short queue at once, because a writing task costs more than the system call."""

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._waiting: set[Link] = set()  # the links that have a writing task, or are held
        self.bytes_sent = 0

    def flush(self, link: Link) -> None:
        """Begin to send what is queued on a link, if it is being served."""
        if link.sock is None or link.nursery is None or link in self._waiting or not link.queued:
            return
        link.moved_at = self._clock()
        if link.queued <= SOCKET_BUFFER:
            data = link.next()
            try:
                sent = link.sock.send(data)
            except OSError:
                sent = 0  # The writing task waits for buffer space, or gets the same error.
            link.queued -= sent
            self.bytes_sent += sent
            if not link.queued:
                return
            if sent < len(data):
                link.queue.appendleft(data[sent:])
        self._waiting.add(link)
        finish = partial(self._finish, link)
        start_task(link.nursery, "Writing to a bus link", self._write, link, link.sock, afterwards=finish)

    def signal(self, link: Link, signal: Signal) -> None:
        """Send a probe or an answer, ahead of the link's backlog."""
        if signal is Signal.PROBE:
            link.probes += 1
        else:
            link.answered_at = self._clock()
        link.add(signal.value, None)
        self.flush(link)

    def hold(self, link: Link) -> None:
        """Send nothing on an idle link until ``release``."""
        link.is_held = True
        self._waiting.add(link)

    def release(self, link: Link) -> None:
        """Send what has been queued since ``hold``, if the link is held."""
        if link.is_held:
            link.is_held = False
            self._waiting.discard(link)
            self.flush(link)

    def forget(self, link: Link) -> None:
        """Call this when a link has ended."""
        self._waiting.discard(link)

    def is_writing(self, link: Link) -> bool:
        """Whether a link has bytes that could not be sent at once."""
        return link in self._waiting

    def queued(self) -> int:
        """Return how many such bytes all links have."""
        return sum(link.queued for link in self._waiting)

    def congested_nodes(self, most: int) -> list[str]:
        """Return the peers of the links that have more than ``most`` bytes queued, and do not stand still."""
        if not self._waiting:
            return []
        since = self._clock() - SLOW_ANSWER
        return [link.node for link in self._waiting if link.queued > most and link.moved_at > since]

    async def _write(self, link: Link, sock: Polled) -> None:
        while link.queued:
            data = link.next()
            try:
                await send_all(sock, data)
            except OSError:
                return
            link.queued, link.moved_at = link.queued - len(data), self._clock()
            self.bytes_sent += len(data)
            await trio.lowlevel.checkpoint()

    def _finish(self, link: Link) -> None:
        if link.queued:  # The writing has failed, perhaps in the middle of a frame.
            link.scope.cancel()
        else:
            self._waiting.discard(link)
