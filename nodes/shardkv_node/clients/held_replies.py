"""Replies that wait until the writes they reflect are on a quorum (``durability quorum``).

``shardkv.state.replication.quorum_acks`` decides when. They are released in order, so one queue serves all clients.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from typing import TYPE_CHECKING

from ..process.clock import stopwatch

if TYPE_CHECKING:
    from shardkv.state.replication.quorum_acks import QuorumAcks

    from .connection import Connection


class HeldReplies:
    """The queue. ``connection.held`` counts each client's bytes in it."""

    __slots__ = ("_queue", "_quorum_acks")

    def __init__(self, quorum_acks: QuorumAcks) -> None:
        self._quorum_acks = quorum_acks
        self._queue: deque[tuple[int, float, list[tuple[Connection, bytes]]]] = deque()

    def may_send(self) -> bool:
        """Whether a new reply can be sent at once. All writes must have been passed to the replicas."""
        return not self._queue and self._quorum_acks.release(self._quorum_acks.written, stopwatch())

    def keep(self, replies: list[tuple[Connection, bytes]]) -> None:
        """Hold the replies of a round."""
        self._queue.append((self._quorum_acks.written, stopwatch(), replies))
        for connection, data in replies:
            connection.held += len(data)

    def due(self) -> Iterator[tuple[Connection, bytes]]:
        """Remove and yield the replies that are safe now."""
        queue = self._queue
        while queue and self._quorum_acks.release(queue[0][0], queue[0][1]):
            yield from self._take()

    def all(self) -> Iterator[tuple[Connection, bytes]]:
        """Remove and yield all replies."""
        while self._queue:
            yield from self._take()

    def _take(self) -> Iterator[tuple[Connection, bytes]]:
        for reply in self._queue.popleft()[2]:
            connection, data = reply
            connection.held -= len(data)
            yield reply
