"""Replies that wait until the writes that they could reveal are safe: on the in-sync replicas (``durability quorum``),
and on this node's disk (``appendfsync always``). A reply has an offset for the replicas and a period for the disk.

Output waits for all writes before it, unless it is known to reveal less. The reply to a read of named keys waits for
the last write to those keys (``key_scopes.py``, ``recent_writes.py``), and the reply to PING waits for nothing. No
output overtakes earlier output for the same client. Output that waits for all writes overtakes none at all, so an
invalidation still follows the reply that it invalidates, also on another connection.

A reply leaves the queue in one of two ways: the replicas and the disk allow it, or it is abandoned and its client is
disconnected. A change of the node's state releases nothing. It only decides whether *later* replies wait: once key
commands are refused, none of them can expose a write. Times are monotonic seconds.
"""

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from itertools import groupby

from ...cluster.quorum.in_sync import AwaitCopies
from ...extensions import SharedField
from ...resp.encoder import LARGE
from .quorum_acks import QuorumAcks
from .recent_writes import AT_ONCE
from .synced_writes import SyncedWrites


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


class HeldReplies[Client: Recipient]:
    """One queue serves all clients. The caller passes all writes to the replicas before it asks."""

    __slots__ = ("acks", "queue", "synced")

    def __init__(self, acks: QuorumAcks, synced: SyncedWrites) -> None:
        self.acks = acks
        self.synced = synced
        #: an offset, a time, the replies of that time that wait for that offset, and the period that they wait for;
        #: sorted by offset, then by age
        self.queue: deque[tuple[int, float, list[tuple[Client, bytes]], int]] = deque()

    def may_send(self, now: float) -> bool:
        """Whether all output that was made by now can be sent at once, whatever it reveals."""
        return not self.queue and self.synced.awaited == AT_ONCE and self._replicas_have_all(now)

    def _replicas_have_all(self, now: float) -> bool:
        if self.queue and self.queue[-1][0] != AT_ONCE:
            return False
        return not self.acks.holds or self.acks.release(self.acks.written, now)

    def awaited(self, client: Client, keys: list[bytes] | None, now: float) -> tuple[int, int] | None:
        """The offset and the period that a client's next output has to wait for, or None if it can be sent at once. The
        output can reveal these keys, or any if they are None."""
        offset, period = self.awaited_offset(client, keys, now), self.synced.awaited
        if period != AT_ONCE and not self.synced.could_reveal(keys):
            period = AT_ONCE
        is_behind_others = client.held or (keys is None and self.queue and self.queue[0][0] == AT_ONCE)
        return (offset, period) if is_behind_others or offset != AT_ONCE or period != AT_ONCE else None

    def awaited_offset(self, client: Client, keys: list[bytes] | None, now: float) -> int:
        """The offset of ``awaited``, or ``AT_ONCE``."""
        acks = self.acks
        if keys == [] or acks.order.refusal:
            return client.awaits if client.held else AT_ONCE
        if keys is None or not acks.holds:
            return AT_ONCE if self._replicas_have_all(now) else acks.written
        offset = acks.last_write(keys)
        if client.held:
            return max(offset, client.awaits)
        return AT_ONCE if acks.release(offset, now) else offset

    def keep(self, client: Client, data: bytes, offset: int, now: float, period: int = AT_ONCE) -> None:
        """Hold output for what is ``awaited``."""
        client.held += len(data)
        client.awaits = offset
        queue, at = self.queue, len(self.queue)
        while at and queue[at - 1][0] > offset:
            at -= 1
        if at and queue[at - 1][:2] == (offset, now) and queue[at - 1][3] == period:
            queue[at - 1][2].append((client, data))
        else:
            queue.insert(at, (offset, now, [(client, data)], period))

    def pieces(self) -> Iterator[bytes]:
        """All output that is held."""
        return (data for _, _, replies, _ in self.queue for _, data in replies)

    def _is_safe(self, offset: int, made: float, period: int) -> bool:
        return period <= self.synced.safe and (offset == AT_ONCE or self.acks.release(offset, made))

    def due(
        self, count: Callable[[int, float, list[tuple[Client, bytes]]], None] = lambda *_: None
    ) -> Iterator[tuple[Client, bytes]]:
        """Remove and yield the replies that are safe now. ``count`` gets those that have waited for replicas."""
        queue = self.queue
        while queue and self._is_safe(queue[0][0], queue[0][1], queue[0][3]):
            offset, made, replies, _ = queue.popleft()
            if offset != AT_ONCE:
                count(offset, made, replies)
            for client, data in replies:
                client.held -= len(data)
                yield client, data

    def due_despite_disk(self) -> Iterator[tuple[Client, bytes]]:
        """``due`` while the disk is failing: replies overtake those of other clients that wait for it. Call this once
        all output of a round is held. Later output does not wait for the disk, because it has passed the gates."""
        self.synced.awaited = AT_ONCE
        waiting: set[Client] = set()
        due: list[tuple[Client, bytes]] = []
        for offset, made, replies, period in self.queue:
            if not self._is_safe(offset, made, period):
                waiting.update(client for client, _ in replies)
            due += [each for each in replies if each[0] not in waiting]
            replies[:] = [each for each in replies if each[0] in waiting]
        self._remove({})
        for client, data in due:
            client.held -= len(data)
            yield client, data

    def take_early(self, client: Client, received: float) -> list[bytes]:
        """Remove and return a client's replies if they are safe, given that all its requests had been received by this
        time. They may have been made after the lease had ended."""
        own = [(period, data) for _, _, replies, period in self.queue for each, data in replies if each is client]
        if not own or not self._is_safe(client.awaits, received, max(period for period, _ in own)):
            return []
        self._remove({client: None})
        return [data for _, data in own]

    def abandoned_by(self, order: AwaitCopies, now: float, unanswered: Callable[[], Iterable[Client]]) -> list[Client]:
        """The clients that must get no further byte if this order applies. ``unanswered`` returns those whose replies
        have not come here yet, or whose requests are still running. After a refusal those replies would not wait."""
        if not (order.abandon or (order.refusal and self.acks.holds)):
            return []
        # A failing disk can hold a client for ever, while another node would serve it.
        stranded = self.abandoned_by_disk() if order.abandon and self.synced.is_failing else []
        return list(dict.fromkeys([*stranded, *self._abandoned_by_replicas(order, now, unanswered)]))

    def _abandoned_by_replicas(
        self, order: AwaitCopies, now: float, unanswered: Callable[[], Iterable[Client]]
    ) -> list[Client]:
        if self.synced.is_behind:
            self._await_only_disk()
        if self._replicas_have_all(now):
            return []
        waiting = [client for offset, _, replies, _ in self.queue if offset != AT_ONCE for client, _ in replies]
        lost = dict.fromkeys([*(waiting if order.abandon else ()), *unanswered()])
        self._remove(lost)
        return list(lost)

    def _await_only_disk(self) -> None:
        """Free the first replies from their offsets, as far as the replicas allow them. No order can undo that."""
        entries, is_allowed = list(self.queue), True
        self.queue.clear()
        for offset, made, replies, period in entries:
            is_allowed = is_allowed and self._is_safe(offset, made, AT_ONCE)
            self.queue.append((AT_ONCE if is_allowed else offset, made, replies, period))
            for client, _ in replies:
                client.awaits = self.queue[-1][0]

    def abandoned_by_disk(self) -> list[Client]:
        """The clients that must get no further byte, because the writes that are not on disk now never will be."""
        safe = self.synced.safe
        lost = dict.fromkeys(client for _, _, replies, period in self.queue if period > safe for client, _ in replies)
        self._remove(lost)
        return list(lost)

    def _remove(self, clients: dict[Client, None]) -> None:
        queue = self.queue
        for _, _, replies, _ in queue:
            replies[:] = [each for each in replies if each[0] not in clients]
        kept = [entry for entry in queue if entry[2]]
        queue.clear()
        queue.extend(kept)
        for client in clients:
            client.held = 0
