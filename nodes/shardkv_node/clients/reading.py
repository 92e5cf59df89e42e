"""Reads requests from clients and runs them: on the fast path if it accepts the session, else through the parser."""

import sys
from collections.abc import Callable
from typing import TYPE_CHECKING, Final, cast

from shardkv.errors import FAULTS, ReplyError
from shardkv.resp.encoder import encode

from ..process.clock import stopwatch
from .connections import UNREAD_MAX

if TYPE_CHECKING:
    from socket import socket

    from shardkv.engine.engine import Engine
    from shardkv.state.session import Session

    from .connection import Connection
    from .connections import Connections
    from .sending import Sender

#: Bytes per read: more than a usual pipeline, too few for one client to occupy the node for long.
RECEIVE: Final = 32768
#: The rest of an argument is read at once up to this size.
RECEIVE_LARGE: Final = 1024 * 1024
#: Bytes per read while more than that is missing. Such a value needs new pages, which can take milliseconds per MB.
RECEIVE_HUGE: Final = 128 * 1024
#: The fast path parses an incomplete request again after each read. If a read adds less to a long one, it gives up.
PROGRESS_LEAST: Final = 1024
#: Requests of one client that run before their replies are sent. A long pipeline starts with fewer, because the size of
#: its replies is not known yet.
BATCH: Final = 64
FIRST_BATCH: Final = 4
#: How long one client's pipeline runs before other clients get a turn.
TURN_SECONDS: Final = 0.002
#: With quorum durability, a reply from ``FastPath.feed`` waits for all writes. Those may be waiting for the very
#: replica that is introducing itself, so a connection's first commands do not go that way.
HANDSHAKE_COMMANDS: Final = 8


class Reader:
    """The input side of all client connections, and the fast path's host (see ``FastPath``)."""

    def __init__(
        self, engine: Engine, connections: Connections, sender: Sender, log: Callable[[str, str], None]
    ) -> None:
        self._engine = engine
        self._stats = engine.statistics.stats
        self._connections = connections
        self._sender = sender
        self._log = log
        self.raised = connections.abort

    def receive(self, connection: Connection) -> None:
        """Read once from a client, and run the requests that are complete."""
        data = self._read(connection)
        if not data:
            return
        is_trickling = len(data) < PROGRESS_LEAST
        if connection.partial_request:
            data = connection.partial_request + data
            connection.partial_request = b""
            self._engine.clients.limits.note_input(len(data))
        session, fast_path = connection.session, self._engine.fast_path
        # The fast path is not reentrant, and a busy script serves other clients from inside it.
        if (
            fast_path
            and fast_path.accepts(session)
            and connection.parser.between_requests
            and self._engine.scripts.running is None
            and (session.commands >= HANDSHAKE_COMMANDS or not self._sender.held.acks.holds)
        ):
            session.query_pending = 0
            rest = fast_path.feed(session, data, connection)
            if is_trickling and len(rest) > RECEIVE:
                self.fall_back(connection, rest)
                return
            connection.partial_request = rest
            session.query_pending += len(rest)
            if session.is_notable:
                session.notable.add(session)
            self.answered(connection)
        else:
            self._parse_and_run(connection, data)

    def _read(self, connection: Connection) -> bytes:
        """The client's next bytes, if any. Handles the end of its input."""
        if connection.ended:
            return b""
        size = RECEIVE if len(connection.partial_request) < RECEIVE else RECEIVE_HUGE
        if connection.prefetched:
            data, connection.prefetched = connection.prefetched, b""
            size = len(data)
        else:
            try:
                if not connection.parser.between_requests and not connection.session.secure:
                    if connection.parser.awaited > RECEIVE and self._read_large(connection):
                        return b""
                    # Stop at the argument's end, so that the fast path gets the next request.
                    size = min(connection.parser.awaited, RECEIVE) or RECEIVE
                data = connection.receive(size)
            except BlockingIOError:
                return b""
            except OSError:
                data = b""
        if not data:
            self._connections.end_input(connection)
            return b""
        self._stats.bytes_in += len(data)
        self._stats.reads += 1
        if len(data) == size:
            connection.rearm()  # there may be more
        return data

    def _read_large(self, connection: Connection) -> bool:
        """Read part of a large argument directly into its string. Returns whether that ends the client's turn."""
        parser = connection.parser
        most = RECEIVE_LARGE if parser.awaited <= RECEIVE_LARGE else RECEIVE_HUGE
        size = parser.read_awaited(cast("socket", connection.sock).recv_into, most)
        self._stats.bytes_in += size
        self._stats.reads += 1
        self._check_unparsed(connection)
        if connection.session.closed:
            return True
        if size and parser.awaited > RECEIVE:
            connection.rearm()
            return True
        return False

    def fall_back(self, connection: Connection, data: bytes) -> None:
        """Run the input that the fast path has left."""
        if connection.session.closed:
            return
        try:
            self._parse_and_run(connection, data)
        except FAULTS as error:
            self._connections.abort(connection, error)

    def answered(self, connection: Connection) -> None:
        """Queue a session's replies for the end of the round, or close it if it is finished."""
        session = connection.session
        if connection.ended:
            self._connections.linger(connection)
        if session.out:
            self._connections.answered.append(connection)
        elif session.close_after_reply and not connection.unsent and not connection.held:
            self._connections.drop(connection)

    # ---- parsing

    def _parse_and_run(self, connection: Connection, data: bytes) -> None:
        session, parser = connection.session, connection.parser
        parser.max_bulk = sys.maxsize if session.unlimited else self._engine.config.proto_max_bulk_len
        parser.authenticated |= session.authenticated  # it may have logged in on the fast path
        requests = parser.feed(data)
        was_pending = session.query_pending
        if was_pending and requests:
            self._engine.clients.limits.note_input(was_pending + len(data))
            session.query_pending = parser.pending  # Eviction must not make room for a stored value a second time.
            self._engine.clients.limits.weigh(session)
        if len(requests) > BATCH:
            if session.held:
                self._engine.hold_back(session, requests)
            else:
                session.waiting.extend(requests)
                self._run_waiting(connection)
            if session.closed:
                return
        elif requests:
            self._run(session, requests)
            if not parser.authenticated:
                self._parse_after_auth(connection)
        if not parser.between_requests:
            self._check_unparsed(connection)
        elif was_pending:
            session.query_pending = 0
            self._engine.clients.limits.weigh(session)
            if session.bulky:
                self._engine.statistics.instruments.end_large_request(session)
        self.answered(connection)

    def _run(self, session: Session, requests: list[list[bytes]]) -> None:
        try:
            self._engine.run(session, requests)
        except FAULTS as error:
            self._connections.report_bug(session, error)

    def _parse_after_auth(self, connection: Connection) -> None:
        """Size limits are higher after AUTH, so parse what was held back."""
        session, parser = connection.session, connection.parser
        if session.authenticated:
            parser.authenticated = True
            if requests := parser.feed(b""):
                self._run(session, requests)

    def _check_unparsed(self, connection: Connection) -> None:
        """Apply input limits to an incomplete request, or report a protocol error after all earlier replies."""
        session, parser = connection.session, connection.parser
        if parser.fault is not None:
            if not session.waiting and not session.held:
                self._protocol_error(session, parser.fault)
            return
        session.query_pending = parser.pending
        self._engine.statistics.instruments.begin_large_request(session, parser.pending + parser.awaited)
        session.last_seen = self._engine.time.now  # a client that sends a large request slowly is not idle
        if not self._engine.clients.limits.bound_input(session) and self._engine.config.maxmemory_clients:
            self._engine.clients.limits.evict()

    def _protocol_error(self, session: Session, fault: str) -> None:
        self._stats.protocol_faults += 1
        self._log("verbose", f"Protocol error ({fault}) from client: id={session.id} addr={session.address}")
        if not session.close_after_reply:
            self._stats.count_error("ERR")
            session.out.append(encode(ReplyError(f"ERR {fault}"), session.resp3))
            session.close_after_reply = True
            session.refresh()

    # ---- requests that wait in their session

    def serve_woken(self) -> None:
        """Continue with every session that was woken."""
        woken = self._connections.woken
        while woken:
            session = next(iter(woken))
            del woken[session]
            connection = self._connections.by_session.get(session.id)
            running = self._engine.scripts.running
            if connection is not None and running is not None and running.session is session:
                self._connections.answered.append(
                    connection
                )  # its other requests follow when its busy script has ended
            elif connection is not None:
                if session.waiting:
                    self._run_waiting(connection)
                self._finish(connection)
            if not woken:
                self._engine.observers.messages.end_round()

    def serve_postponed(self) -> None:
        """Continue with the pipeline that has waited longest."""
        postponed = self._connections.postponed
        session = next(iter(postponed))
        del postponed[session]
        connection = self._connections.by_session.get(session.id)
        if connection is None:
            return
        self._run_waiting(connection)
        if session not in postponed:
            self._finish(connection)
            if not session.closed:
                self._connections.watch(connection)

    def _run_waiting(self, connection: Connection) -> None:
        """Run waiting requests in batches and send in between, so that a long pipeline's large replies are not all in
        memory at once. Stops while the client has too much unread output."""
        session = connection.session
        batch = FIRST_BATCH
        until = stopwatch() + TURN_SECONDS
        while session.waiting and not session.held and not session.close_after_reply and not session.closed:
            if session.unsent >= UNREAD_MAX:
                return
            try:
                self._engine.resume(session, batch)
            except FAULTS as error:
                self._connections.report_bug(session, error)
            if not connection.parser.authenticated:
                self._parse_after_auth(connection)
            if not session.waiting:
                return
            if sum(map(len, session.out)) <= RECEIVE:
                batch = min(2 * batch, BATCH)
            else:
                batch = max(batch // 4, 1)
                self._sender.send_early(connection)
            if stopwatch() >= until and not session.closed:
                self._connections.postponed[session] = None
                self._connections.watch(connection)
                return

    def _finish(self, connection: Connection) -> None:
        """After waiting requests have run: report a protocol error that followed them, and queue the replies."""
        if connection.session.closed:
            return
        if connection.parser.fault is not None:
            self._check_unparsed(connection)
        self.answered(connection)
