"""Replies that wait until what they tell can't be lost any more (``durability quorum``).

When they may leave is for ``shardkv.state.replication.answers`` to say. They do so in the order in which they were
made, so that one queue serves all clients.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from typing import TYPE_CHECKING

from ..process.clock import stopwatch

if TYPE_CHECKING:
    from shardkv.state.replication.answers import Answers

    from .connection import Connection


class HeldReplies:
    """The queue. How much of it is a client's stands in ``connection.held``."""

    __slots__ = ("_answers", "_queue")

    def __init__(self, answers: Answers) -> None:
        self._answers = answers
        self._queue: deque[tuple[int, float, list[tuple[Connection, bytes]]]] = deque()

    def may_leave(self) -> bool:
        """Whether what was made just now, with all writes shared, need not wait."""
        return not self._queue and self._answers.release(self._answers.written, stopwatch())

    def keep(self, replies: list[tuple[Connection, bytes]]) -> None:
        """Have the replies of a round wait."""
        self._queue.append((self._answers.written, stopwatch(), replies))
        for connection, data in replies:
            connection.held += len(data)

    def due(self) -> Iterator[tuple[Connection, bytes]]:
        """What has waited long enough."""
        queue = self._queue
        while queue and self._answers.release(queue[0][0], queue[0][1]):
            yield from self._take()

    def all(self) -> Iterator[tuple[Connection, bytes]]:
        """What waits, whatever the reason."""
        while self._queue:
            yield from self._take()

    def _take(self) -> Iterator[tuple[Connection, bytes]]:
        for reply in self._queue.popleft()[2]:
            connection, data = reply
            connection.held -= len(data)
            yield reply
