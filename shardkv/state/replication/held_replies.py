"""Replies that wait until the writes before them are safe (``durability quorum``).

A reply leaves this queue in one of two ways: ``QuorumAcks.release`` allows it, or it is abandoned and its client is
disconnected. A change of the node's state releases nothing. It only decides whether *later* replies wait: once key
commands are refused, none of them can expose a write. Times are monotonic seconds.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from typing import Generic, TypeVar

from ...cluster.quorum.in_sync import AwaitCopies
from .quorum_acks import QuorumAcks

Client = TypeVar("Client")


class HeldReplies(Generic[Client]):
    """One queue serves all clients, because replies become safe in the order in which they were made. The caller
    passes all writes to the replicas before it asks."""

    __slots__ = ("acks", "queue")

    def __init__(self, acks: QuorumAcks) -> None:
        self.acks = acks
        #: the offset after the last write, the time, and the replies that were made by then
        self.queue: deque[tuple[int, float, list[tuple[Client, bytes]]]] = deque()

    def may_send(self, now: float) -> bool:
        """Whether the replies that were made by now can be sent at once."""
        return not self.queue and (not self.acks.holds or self.acks.release(self.acks.written, now))

    def keep(self, replies: list[tuple[Client, bytes]], now: float) -> None:
        """Hold replies that cannot."""
        self.queue.append((self.acks.written, now, replies))

    def due(self) -> Iterator[tuple[Client, bytes]]:
        """Remove and yield the replies that are safe now."""
        queue = self.queue
        while queue and self.acks.release(queue[0][0], queue[0][1]):
            yield from queue.popleft()[2]

    def abandoned_by(self, order: AwaitCopies, now: float, unanswered: Callable[[], Iterable[Client]]) -> list[Client]:
        """The clients that must get no further byte if this order is obeyed. ``unanswered`` returns those whose replies
        have not come here yet, or whose requests are still running."""
        if not (order.abandon or order.refusal) or self.may_send(now):
            return []
        clients = [client for _, _, replies in self.queue for client, _ in replies]
        self.queue.clear()
        return list(dict.fromkeys([*clients, *unanswered()]))
