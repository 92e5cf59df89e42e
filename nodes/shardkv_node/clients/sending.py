"""Sends replies from ``session.out``: at once, when a quorum has the writes, or when the socket is writable again."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from .connection import JOIN, SEND, SEND_LEAST
from .connections import UNREAD_MAX
from .held_replies import HeldReplies
from .poller import READ

if TYPE_CHECKING:
    from shardkv.engine.engine import Engine
    from shardkv.state.replication.quorum_acks import QuorumAcks

    from .connection import Connection
    from .connections import Connections


class Sender:
    """The output side of all client connections."""

    def __init__(self, engine: Engine, connections: Connections) -> None:
        self._engine = engine
        self._stats = engine.statistics.stats
        self._observer = engine.statistics.instruments
        self._connections = connections
        self._stream = engine.replication.history.stream.pieces  #: writes not yet sent to replicas
        self.commit: Callable[[], None] | None = None  #: writes the AOF; called before replies are sent
        self._held: HeldReplies | None = None
        self._abandoned: dict[Connection, None] = {}  #: their held replies will never be sent

    def end_round(self, replicas_first: bool) -> None:
        """Write the AOF, then send the held replies that are due and the replies of this round."""
        connections = self._connections
        if self.commit is not None:
            self.commit()
        if self._held is not None:
            for connection, data in self._held.due():
                rest = data if connections.rounds is None else connections.rounds.send_held(connection, data)
                if rest:
                    self._release(connection, rest)
        while self._abandoned:
            connections.drop(self._abandoned.popitem()[0])
        if not connections.answered:
            return
        answered = connections.answered.copy()
        connections.answered.clear()
        if replicas_first:
            answered.sort(key=_is_not_replica)
        for connection in answered:
            if connection.session.out and not connection.session.closed:
                try:
                    self.send(connection)
                except Exception as error:
                    connections.abort(connection, error)

    def send(self, connection: Connection) -> None:
        """Send a session's replies, or hold them until they are safe."""
        held = self._held
        if held is None or connection.session.is_replica:
            self._send_now(connection)
            return
        if self._stream:
            self._engine.replication.flush()
        if held.may_send():
            self._send_now(connection)
            return
        held.keep([(connection, b"".join(connection.session.out))])
        connection.session.out.clear()
        if connection.held >= UNREAD_MAX:
            self._connections.watch(connection)

    def _send_now(self, connection: Connection) -> None:
        """Send a session's replies, and buffer what the socket does not accept."""
        session = connection.session
        out = session.out
        size = len(out[0]) if len(out) == 1 else sum(map(len, out))
        if size >= self._observer.long_output and not self._engine.clients.limits.admits(session, size):
            return
        if connection.ended:
            self._send_last(connection)
            return
        if connection.recall is not None and self._connections.rounds is not None:
            self._connections.rounds.recall_if_sending(session.fd)
        if connection.unsent or size > JOIN:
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

    def _send_last(self, connection: Connection) -> None:
        session = connection.session
        connection.send_last(b"".join(session.out))
        session.out.clear()
        if session.close_after_reply and not connection.held:
            self._connections.drop(connection)

    def flush(self, connection: Connection) -> None:
        """Send buffered output, up to this client's share of a round."""
        session, connections = connection.session, self._connections
        try:
            pushed = connection.push(max(SEND_LEAST, SEND // max(1, connections.writers)))
        except OSError:
            connections.drop(connection)
            return
        if pushed:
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

    # ---- durability quorum

    def hold_until_safe(self, quorum_acks: QuorumAcks | None, *, abandon: bool) -> None:
        """Send replies only when ``quorum_acks`` allows it; None: at once. ``abandon``: the replies held now are
        discarded, and their clients disconnected at the end of the round."""
        held = self._held
        if held is not None and (abandon or quorum_acks is None):
            for connection, data in held.all():
                if abandon:
                    self._abandoned[connection] = None
                else:
                    self._release(connection, data)
        if quorum_acks is None or held is None:
            self._held = None if quorum_acks is None else HeldReplies(quorum_acks)
        if self._connections.rounds is not None:
            self._connections.rounds.holds = quorum_acks is not None

    def may_answer(self) -> bool:
        """Whether the replies just produced may be sent at once."""
        return self._held is None or self._held.may_send()

    def hold(self, replies: list[tuple[Connection, bytes]]) -> None:
        """Hold replies of the compiled rounds, after ``may_answer`` returned False."""
        assert self._held is not None
        self._held.keep(replies)

    def _release(self, connection: Connection, data: bytes) -> None:
        """Send a held reply, but none of the client's later replies."""
        session = connection.session
        if session.closed:
            return
        later, session.out[:] = session.out.copy(), (data,)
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
            if not connection.interest & READ:
                self._connections.watch(connection)


def _is_not_replica(connection: Connection) -> bool:
    return not connection.session.is_replica
