"""Writes the queues of the bus's links to their sockets."""

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Final

import trio

from shardkv.cluster.bus.probes import Signal
from shardkv.cluster.timing import SLOW_ANSWER

from ..clients.polled import Polled, send_all
from ..platforms import unacknowledged
from ..process.tasks import start_task
from .bus_links import SOCKET_BUFFER, Link

#: The seconds between two looks at a full window. No event says when it has room again.
_FIRST_PAUSE: Final = 0.0005
_LONGEST_PAUSE: Final = 0.016


class Writers:
    """Sends a short queue at once, because a writing task costs more than the system call."""

    def __init__(self, clock: Callable[[], float], longest_delay: Callable[[], float]) -> None:
        """``longest_delay`` returns that limit of ``BusLimits``."""
        self._clock = clock
        self._longest_delay = longest_delay
        self._waiting: set[Link] = set()  # the links that have a writing task, or are held
        self.bytes_sent = 0

    def flush(self, link: Link) -> None:
        """Begin to send what is queued on a link, if it is being served."""
        if link.sock is None or link.nursery is None or link in self._waiting or not link.queued:
            return
        link.moved_at = self._clock()
        if link.queued <= SOCKET_BUFFER and self._has_room(link, link.sock):
            data = link.next()
            try:
                sent = link.sock.send(data)
            except OSError:
                sent = 0  # The writing task waits for buffer space, or gets the same error.
            self._count_sent(link, sent)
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

    def _has_room(self, link: Link, sock: Polled) -> bool:
        """Only a pub/sub link has a window. The small socket buffers limit the others."""
        if link.window is not None:
            with suppress(OSError):  # The next send gets the error too.
                return link.window.has_room(unacknowledged(sock), self._clock(), self._longest_delay())
        return True

    def _count_sent(self, link: Link, size: int) -> None:
        link.queued -= size
        self.bytes_sent += size
        if link.window is not None:
            link.window.sent += size

    async def _write(self, link: Link, sock: Polled) -> None:
        pause = _FIRST_PAUSE
        while link.queued:
            if not self._has_room(link, sock):
                await trio.sleep(pause)
                pause = min(2 * pause, _LONGEST_PAUSE)
                continue
            data, pause = link.next(), _FIRST_PAUSE
            try:
                await send_all(sock, data)
            except OSError as error:
                if isinstance(error, ConnectionError) and not link.is_outbound and (link.main or link.pubsub):
                    await trio.sleep_forever()  # The peer has left. Its last messages are read before the link ends.
                return
            self._count_sent(link, len(data))
            link.moved_at = self._clock()
            await trio.lowlevel.checkpoint()

    def _finish(self, link: Link) -> None:
        if link.queued:  # The writing has failed, perhaps in the middle of a frame.
            link.scope.cancel()
        else:
            self._waiting.discard(link)
