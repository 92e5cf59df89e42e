"""Sends replies from ``session.out``: at once, when their writes are safe, or when the socket is writable again."""

from collections.abc import Callable, Iterable, Iterator
from functools import partial
from typing import TYPE_CHECKING, Final

from shardkv.state.replication.held_replies import HeldReplies, join_small, revealed_in
from shardkv.state.replication.recent_writes import AT_ONCE
from shardkv.state.replication.reply_waits import ReplyWaits

from ..process.clock import stopwatch
from .connection import JOIN, SEND, SEND_LEAST
from .connections import UNREAD_MAX

if TYPE_CHECKING:
    from shardkv.cluster.quorum.in_sync import AwaitCopies
    from shardkv.engine.engine import Engine
    from shardkv.state.session import Session

    from .connection import Connection
    from .connections import Connections

#: The bytes of the stream by which a client may be ahead of the in-sync replicas. Without a limit, a bulk load would
#: outrun them, and the writes of all other clients would wait behind its backlog.
UNACKNOWLEDGED_MAX: Final = 2 * 1024 * 1024
#: A lower limit applies while a reply has waited for ``LATE_SECONDS``, as when the replicas are short of CPU.
UNACKNOWLEDGED_MAX_IF_LATE: Final = 256 * 1024
LATE_SECONDS: Final = 0.1


def unacknowledged_limit(held: HeldReplies[Connection], now: float) -> int:
    """Return how many bytes of the stream a client with a held reply may be ahead, before its input is paused."""
    oldest = held.queue[0][1]
    return UNACKNOWLEDGED_MAX_IF_LATE if now - oldest > LATE_SECONDS else UNACKNOWLEDGED_MAX


class Sender:
    """The output side of all client connections."""

    def __init__(self, engine: Engine, connections: Connections) -> None:
        self._engine = engine
        self._stats = engine.statistics.stats
        self._observer = engine.statistics.instruments
        self._connections = connections
        self._stream = engine.replication.history.stream.pieces  #: writes not yet sent to replicas
        self.commit: Callable[[], None] | None = None  #: writes the AOF; called before replies are sent
        self.check_lease: Callable[[], object] = tuple  #: in a cluster, ``Bridge.before_replies``
        self.held: HeldReplies[Connection] = HeldReplies(
            engine.replication.quorum_acks, engine.replication.propagation.synced
        )
        self.held.synced.on_loss = lambda: self._cut_off(self.held.abandoned_by_disk())
        engine.clients.limits.output.held = self.held.pieces
        self.waits = ReplyWaits(self.held, engine.statistics)
        #: the clients whose last command was slow, each with their count of commands and with when that one began
        self._slow: dict[Connection, tuple[int, float]] = {}

    def end_round(self, replicas_first: bool) -> None:
        """Check the lease, send the stream, write the AOF, then send the held replies that are due and the new ones."""
        connections = self._connections
        self.check_lease()
        answered = connections.answered.copy()
        connections.answered.clear()
        if replicas_first:
            self._send_each(connection for connection in answered if connection.session.is_replica)
        if self.commit is not None:
            self.commit()
        if connections.rounds is not None:
            connections.rounds.send_due()
        elif self.held.queue:
            for connection, data in self.held.due(partial(self.waits.count, now=stopwatch())):
                self.release(connection, data)
        self._send_each(answered)
        if self._slow:
            self._release_slow()
        if self.held.synced.is_failing:
            for connection, data in self.held.due_despite_disk():
                self.release(connection, data)

    def _send_each(self, answered: Iterable[Connection]) -> None:
        for connection in answered:
            if connection.session.out and not connection.session.closed:
                try:
                    self.send(connection)
                except Exception as error:
                    self._connections.abort(connection, error)

    def send_early(self, connection: Connection) -> None:
        """Send the replies to a part of a long pipeline, before the round has ended."""
        self.check_lease()
        if self.commit is not None:
            self.commit()
        self._send_each([connection])

    def send(self, connection: Connection) -> None:
        """Send a session's replies, or hold them until they are safe. The lease must have been checked since."""
        held = self.held
        if not (held.acks.holds or held.queue or held.synced.awaited != AT_ONCE) or connection.session.is_replica:
            self._send_now(connection)
            return
        if self._stream:
            self._engine.replication.flush()
        out, now = connection.session.out, stopwatch()
        if (awaited := held.awaited(connection, revealed_in(out), now)) is None:
            self._send_now(connection)
            return
        (offset, period), pieces = awaited, join_small(out)
        if len(pieces) > 1 and not self._engine.clients.limits.admits(connection.session, sum(map(len, pieces))):
            return  # The pieces are released one by one, but the limit is for all together.
        for piece in pieces:
            held.keep(connection, piece, offset, now, period)
        out.clear()
        if connection.held >= UNREAD_MAX or offset - held.acks.released > unacknowledged_limit(held, now):
            self.pause_input(connection)

    def _send_now(self, connection: Connection) -> None:
        """Send a session's replies, and buffer what the socket does not accept."""
        session = connection.session
        out = session.out
        size = len(out[0]) if len(out) == 1 else sum(map(len, out))
        if size >= self._observer.long_output and not self._engine.clients.limits.admits(session, size):
            return
        if connection.recall is not None and self._connections.rounds is not None:
            self._connections.rounds.recall_if_sending(session.fd)
        if connection.unsent or size > JOIN or connection.ended:
            connection.keep(size)
            self.flush(connection)
            return
        data = b"".join(out)
        out.clear()
        try:
            sent = connection.send(data)
        except BlockingIOError:
            sent = 0
        except OSError:
            self._connections.drop(connection)
            return
        self._stats.bytes_out += sent
        self._stats.writes += 1
        session.last_seen = self._engine.time.now  # time spent blocked or paused is not idle time
        if sent < size:
            connection.unsent.append(data)
            connection.unsent_at = sent
            session.unsent = size - sent
            self._connections.watch(connection)
        elif session.close_after_reply:
            self._connections.drop(connection)

    def flush(self, connection: Connection) -> None:
        """Send buffered output, up to this client's share of a round."""
        session, connections = connection.session, self._connections
        try:
            pushed = connection.push(max(SEND_LEAST, SEND // max(1, connections.writers)))
        except OSError:
            if not connection.ended:
                connections.drop(connection)
                return
            connection.discard_unsent()  # Its remaining requests still run.
            pushed = 0
        if pushed:
            connection.ended = connection.ended and stopwatch()
            self._stats.bytes_out += pushed
            self._stats.writes += 1
            session.last_seen = self._engine.time.now  # a client that reads a large reply slowly is not idle
        if not connection.unsent:
            session.unsent = 0
            if session.close_after_reply and not connection.held:
                connections.drop(connection)
                return
        if session.waiting and session.unsent < UNREAD_MAX:
            connections.woken[session] = None
        connections.watch(connection)

    # ---- held replies

    def pause_input(self, connection: Connection) -> None:
        """Read no more from a client until the replies that are held for it now have been released."""
        if not connection.held_before_input:
            connection.held_before_input = connection.held
            self._connections.watch(connection)

    def _count_released(self, connection: Connection, size: int) -> None:
        """Count bytes that are no longer held, and resume a paused client's input after the last of them."""
        if connection.held_before_input:
            connection.held_before_input = max(0, connection.held_before_input - size)
            if not connection.held_before_input and not connection.session.closed:
                self._connections.watch(connection)

    def record_slow_command(self, session: Session, began: float) -> None:
        """A command has ended that may have outlasted the lease. Its reply is still right if it began within it."""
        connection = self._connections.by_session.get(session.id)
        if connection is not None and self.held.acks.holds and began < self.held.acks.order.until <= stopwatch():
            self._slow[connection] = session.commands, began

    def _release_slow(self) -> None:
        for connection, (commands, began) in list(self._slow.items()):
            is_last = connection.session.commands == commands and not connection.session.closed
            if is_last and (replies := self.held.take_early(connection, began)):
                self.release(connection, *replies)
            if not (is_last and connection.held):
                del self._slow[connection]

    def await_copies(self, order: AwaitCopies, unanswered: Callable[[], Iterable[Session]]) -> None:
        """Change what replies wait for, and cut off the clients whose replies will never be safe."""
        downstream = self._engine.replication.downstream
        downstream.flush()
        self.waits.before_order(stopwatch())
        if order.abandon:
            self._release_slow()
        self._cut_off(self.held.abandoned_by(order, stopwatch(), lambda: self._at_risk(unanswered())))
        downstream.await_copies(order)
        self.waits.after_order(stopwatch())

    def _cut_off(self, abandoned: list[Connection]) -> None:
        for connection in abandoned:
            if not connection.session.closed:
                connection.cut_off()
                self._connections.woken[connection.session] = None
                self._count_released(connection, connection.held_before_input)

    def _at_risk(self, unanswered: Iterable[Session]) -> Iterator[Connection]:
        """The connections of these sessions, and those of caching clients with held replies. During a refusal an
        invalidation does not wait, so it could overtake such a reply on another connection."""
        by_session = self._connections.by_session
        yield from filter(None, (by_session.get(session.id) for session in unanswered))
        yield from (each for each in by_session.values() if each.held and each.session.tracking is not None)

    def release(self, connection: Connection, *pieces: bytes) -> None:
        """Send a held reply, but none of the client's later replies."""
        session = connection.session
        self._count_released(connection, sum(map(len, pieces)))
        if session.closed:
            return
        later, session.out[:] = session.out.copy(), pieces
        if session.plain and not later:
            self._send_now(connection)  # a plain session is not closing
            return
        closing = session.close_after_reply
        session.close_after_reply = closing and not later and not connection.held
        try:
            self._send_now(connection)
        except Exception as error:
            self._connections.abort(connection, error)
        if not session.closed:
            session.close_after_reply = closing
            session.out += later
