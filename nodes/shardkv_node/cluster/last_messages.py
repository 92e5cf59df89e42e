"""Tells a stopping node whether the published messages that it has acknowledged have reached its peers.

Closing a socket with unread input discards its output. So a link is done when the peer's host has all of its bytes. A
peer would give up the rest of a main link's input at its first failed write, so it must also answer a probe after them.
"""

from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass

from shardkv.cluster.bus.probes import Signal
from shardkv.cluster.timing import SLOW_ANSWER

from ..platforms import unacknowledged
from .bus_links import Link
from .bus_writers import Writers


@dataclass(slots=True)
class _Progress:
    """How many bytes a link had left to deliver, and since when."""

    left: int
    since: float
    is_probed: bool = False


class LastMessages:
    """Watches the links that have carried published messages. One that stands still is given up."""

    def __init__(self, links: Iterable[Link], writers: Writers, clock: Callable[[], float]) -> None:
        self._links = links
        self._writers = writers
        self._clock = clock
        self._progress: dict[Link, _Progress] = {}

    def are_on_their_way(self) -> bool:
        """Call this repeatedly, once the clients can publish no more."""
        for link in [link for link in self._links if link.has_published]:
            link.has_published = False
            self._progress[link] = _Progress(-1, self._clock())
        self._progress = {link: each for link, each in self._progress.items() if self._is_delivering(link, each)}
        return bool(self._progress)

    def _is_delivering(self, link: Link, progress: _Progress) -> bool:
        if link.sock is None:
            return False
        left = link.queued
        with suppress(OSError):  # The link is about to end.
            left += unacknowledged(link.sock)
        if link.main is None and not (link.queued or progress.is_probed):
            progress.is_probed = True
            self._writers.signal(link, Signal.PROBE)
        if progress.is_probed:
            left = link.probes  # Later messages of the cluster do not count.
        if not 0 <= progress.left <= left:
            progress.since = self._clock()
        progress.left = left
        return bool(left) and self._clock() < progress.since + SLOW_ANSWER
