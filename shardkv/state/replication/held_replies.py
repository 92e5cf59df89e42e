"""Replies that wait until the writes that they could reveal are safe (``durability quorum``).

Output waits for all writes before it, unless it is known to reveal less. The reply to a read of named keys waits for
the last write to those keys (``key_scopes.py``, ``recent_writes.py``), and the reply to PING waits for nothing. No
output overtakes earlier output for the same client. Output that waits for all writes overtakes none at all, so an
invalidation still follows the reply that it invalidates, also on another connection.

A reply leaves the queue in one of two ways: ``QuorumAcks.release`` allows it, or it is abandoned and its client is
disconnected. A change of the node's state releases nothing. It only decides whether *later* replies wait: once key
commands are refused, none of them can expose a write. Times are monotonic seconds.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from itertools import groupby
from typing import Final, Generic, TypeVar

from ...cluster.quorum.in_sync import AwaitCopies
from ...extensions import SharedField
from ...resp.encoder import LARGE
from .quorum_acks import QuorumAcks

#: In place of an offset: the output need not wait.
AT_ONCE: Final = -1


class Recipient:
    """A client whose output may have to wait."""

    __slots__ = ("awaits", "held")

    def __init__(self) -> None:
        self.held: SharedField[int] = 0  #: bytes of its output in the queue
        self.awaits: SharedField[int] = 0  #: the offset that the last of them wait for


class ReadReply(bytes):
    """A piece of a session's output that can reveal only these keys."""

    keys: list[bytes]
    next_id = 0  #: the ``id`` of the next piece, if the same holds for it. Marking a large string itself would copy it


def read_reply(data: bytes, keys: list[bytes]) -> ReadReply:
    """Mark output as depending only on these keys."""
    reply = ReadReply(data)
    reply.keys = keys
    return reply


def join_small(out: list[bytes]) -> list[bytes]:
    """Join the pieces of output, except for the large ones, which keys and other clients may share."""
    if sum(map(len, out)) <= LARGE:
        return [b"".join(out)]
    pieces: list[bytes] = []
    for is_large, run in groupby(out, lambda piece: len(piece) > LARGE and type(piece) is bytes):
        alike = list(run)
        pieces += alike if is_large else [b"".join(alike)]
    return pieces


def mark_replies(out: list[bytes], start: int, keys: list[bytes] | None) -> None:
    """Mark a session's output from this index on, unless it can reveal any key."""
    if keys is None or len(out) <= start:
        return
    marked: list[bytes] = []
    for piece in join_small(out[start:]):
        if len(piece) > LARGE and marked and isinstance(marked[-1], ReadReply):
            marked[-1].next_id = id(piece)
            marked.append(piece)
        else:
            marked.append(read_reply(piece, keys))
    out[start:] = marked


def revealed_in(out: list[bytes]) -> list[bytes] | None:
    """The keys that a session's output can reveal; None if it can reveal any."""
    keys: list[bytes] = []
    next_id, last_keys = 0, None
    for piece in out:
        if isinstance(piece, ReadReply):
            if piece.keys is not last_keys:  # The pieces of one reply share their list.
                keys += piece.keys
            next_id, last_keys = piece.next_id, piece.keys
        elif id(piece) == next_id:
            next_id = 0
        else:
            return None
    return keys


Client = TypeVar("Client", bound=Recipient)


class HeldReplies(Generic[Client]):
    """One queue serves all clients. The caller passes all writes to the replicas before it asks."""

    __slots__ = ("acks", "queue")

    def __init__(self, acks: QuorumAcks) -> None:
        self.acks = acks
        #: an offset, a time, and the replies of that time that wait for that offset; sorted by offset, then by age
        self.queue: deque[tuple[int, float, list[tuple[Client, bytes]]]] = deque()

    def may_send(self, now: float) -> bool:
        """Whether all output that was made by now can be sent at once, whatever it reveals."""
        return not self.queue and (not self.acks.holds or self.acks.release(self.acks.written, now))

    def awaited_offset(self, client: Client, keys: list[bytes] | None, now: float) -> int:
        """The offset that a client's next output has to wait for, or ``AT_ONCE``. The output can reveal these keys, or
        any if they are None."""
        acks = self.acks
        if keys == [] or acks.order.refusal:
            return client.awaits if client.held else AT_ONCE
        if keys is None or not acks.holds:
            return AT_ONCE if not client.held and self.may_send(now) else acks.written
        offset = acks.last_write(keys)
        if client.held:
            return max(offset, client.awaits)
        return AT_ONCE if acks.release(offset, now) else offset

    def keep(self, client: Client, data: bytes, offset: int, now: float) -> None:
        """Hold output for its ``awaited_offset``."""
        client.held += len(data)
        client.awaits = offset
        queue, at = self.queue, len(self.queue)
        while at and queue[at - 1][0] > offset:
            at -= 1
        if at and queue[at - 1][:2] == (offset, now):
            queue[at - 1][2].append((client, data))
        else:
            queue.insert(at, (offset, now, [(client, data)]))

    def pieces(self) -> Iterator[bytes]:
        """All output that is held."""
        return (data for _, _, replies in self.queue for _, data in replies)

    def due(
        self, count: Callable[[int, float, list[tuple[Client, bytes]]], None] = lambda *_: None
    ) -> Iterator[tuple[Client, bytes]]:
        """Remove and yield the replies that are safe now. ``count`` gets each entry of the queue that has some."""
        queue = self.queue
        while queue and self.acks.release(queue[0][0], queue[0][1]):
            count(*queue[0])
            for client, data in queue.popleft()[2]:
                client.held -= len(data)
                yield client, data

    def take_early(self, client: Client, received: float) -> list[bytes]:
        """Remove and return a client's replies if they are safe, given that all its requests had been received by this
        time. They may have been made after the lease had ended."""
        if not client.held or not self.acks.release(client.awaits, received):
            return []
        taken = [data for _, _, replies in self.queue for recipient, data in replies if recipient is client]
        self._remove({client: None})
        return taken

    def abandoned_by(self, order: AwaitCopies, now: float, unanswered: Callable[[], Iterable[Client]]) -> list[Client]:
        """The clients that must get no further byte if this order applies. ``unanswered`` returns those whose replies
        have not come here yet, or whose requests are still running. After a refusal those replies would not wait."""
        if not (order.abandon or (order.refusal and self.acks.holds)) or self.may_send(now):
            return []
        queue = self.queue
        waiting = [client for _, _, replies in queue for client, _ in replies] if order.abandon else []
        lost = dict.fromkeys([*waiting, *unanswered()])
        self._remove(lost)
        return list(lost)

    def _remove(self, clients: dict[Client, None]) -> None:
        queue = self.queue
        kept = [(offset, made, [each for each in replies if each[0] not in clients]) for offset, made, replies in queue]
        queue.clear()
        queue.extend(entry for entry in kept if entry[2])
        for client in clients:
            client.held = 0
