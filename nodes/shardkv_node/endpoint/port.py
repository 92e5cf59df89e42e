"""A node's endpoint port. The front serves its clients; any other node relays them there.

A connection stays with the front that it has reached. When that node is no longer the front, both it and the relays
close its connections, so that an application is never split between two. A new connection waits for a front.
"""

from __future__ import annotations

import socket
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import trio

from shardkv.cluster import front
from shardkv.cluster.nodes import FAILING, Node, NodeId
from shardkv.errors import FAULTS

from ..clients.accepting import TOO_MANY, Arrival
from ..process.faults import Faults
from .relays import Relays, Unreachable

if TYPE_CHECKING:
    from shardkv.cluster.view import ClusterView
    from shardkv.engine.engine import Engine

    from ..clients.reactor import Reactor
    from ..clients.tls import Tls
    from ..process.logs import Log

#: Seconds between two attempts to reach one front.
_PAUSE_LEAST: Final = 0.005
_PAUSE_MOST: Final = 0.5
#: A connection waits for a front for two node timeouts and this many seconds, as a forwarded request does.
_PATIENCE_SECONDS: Final = 10.0


class EndpointPort:
    """``key``: what relays sign their greetings with. ``key_of`` returns another node's."""

    def __init__(
        self, engine: Engine, reactor: Reactor, tls: Tls, log: Log, key: bytes, key_of: Callable[[NodeId], bytes | None]
    ) -> None:
        self._engine = engine
        self._config = engine.config
        self._reactor = reactor
        self._tls = tls
        self._log = log
        self._faults = Faults(log)
        self._key = key
        self._relays = Relays(engine.config, key_of)
        self._nursery: trio.Nursery | None = None
        self._view: ClusterView | None = None
        self._remote: Node | None = None  #: the front, if that is another node and reachable
        self._failing: frozenset[NodeId] = frozenset()
        self._attempts: set[trio.CancelScope] = set()  #: of the connections that wait for a front
        self._waiting = 0
        self._told = ""  #: the logged reason why connections are given up
        self.is_front = False

    @property
    def secure(self) -> bool:
        """Whether clients speak TLS. With ``tls-cluster`` they must, because their bytes are relayed as they are."""
        return self._config.tls_cluster or not self._config.port

    def statistics(self) -> list[tuple[str, int]]:
        """Fields for INFO."""
        return [
            ("endpoint_port", self._config.endpoint_port),
            ("endpoint_front", int(self.is_front)),
            ("endpoint_relayed_clients", len(self._relays)),
            ("endpoint_waiting_clients", self._waiting),
        ]

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Relay connections until cancelled."""
        async with trio.open_nursery() as self._nursery:
            await self._nursery.start(self._relays.run)
            task_status.started()

    # ---- the front changes

    def notice(self, view: ClusterView) -> None:
        """``view_changed`` if it has. Suspicions begin and end without a new route, and they count here."""
        if view is not self._view:
            self.view_changed(view)

    def view_changed(self, view: ClusterView) -> None:
        """Follow the front. A node becomes it once it may serve, and then stays it while its lease is renewed."""
        self._view = view
        if not (self._config.endpoint_port or self.is_front or self._remote):
            return
        node = front.serving(view) if self._config.endpoint_port else None
        is_front = node is view.me and (self.is_front or view.state == "ok")
        remote = None if node is None or node is view.me or node.flags & FAILING else node
        moved = (is_front, _place(remote)) != (self.is_front, _place(self._remote))
        failing = frozenset(each.id for each in view.nodes.values() if each.flags & FAILING)
        if self.is_front and (moved or failing - self._failing):
            # The clients of a failed relay have gone elsewhere. Their blocked requests must not take any more jobs.
            self._close_sessions(lambda relay: moved or relay in failing)
        self.is_front, self._remote, self._failing = is_front, remote, failing
        if moved:
            self._relays.close_all()
            for attempt in self._attempts:
                attempt.cancel()
            where = "this node" if is_front else "no node for now" if remote is None else remote.address
            self._log("notice", f"Connections to the endpoint port go to {where}.")

    def _close_sessions(self, relayed_by: Callable[[str], bool]) -> None:
        for session in list(self._engine.clients.sessions.values()):
            if session.endpoint and relayed_by(session.relay):
                self._reactor.close(session)

    # ---- new connections

    def arrive(self, sock: socket.socket, peer: tuple[str, int]) -> None:
        """Take a client that has connected to this node's endpoint port."""
        if self.is_front:
            self._serve(sock, Arrival(peer))
        elif self._nursery is None or len(self._relays) + self._waiting >= self._config.maxclients:
            self._engine.statistics.stats.rejected_connections += 1
            self._refuse(sock, TOO_MANY)
        else:
            self._waiting += 1
            self._nursery.start_soon(self._find_front, sock, peer)

    def _serve(self, sock: socket.socket, arrival: Arrival) -> None:
        self._reactor.reception.admit(sock, arrival.client, self._tls.welcome if self.secure else None, arrival)

    def _refuse(self, sock: socket.socket, error: bytes) -> None:
        with sock, suppress(OSError):
            sock.setblocking(False)
            if not self.secure:
                sock.send(error)
                sock.recv(65536)  # unread input would reset the connection, and the error with it

    async def _find_front(self, sock: socket.socket, peer: tuple[str, int]) -> None:
        """Try until the connection is the front's, the client has left, or time is up."""
        deadline = trio.current_time() + 2 * self._config.cluster_node_timeout / 1000 + _PATIENCE_SECONDS
        try:
            while not self.is_front:
                with trio.CancelScope() as attempt:
                    self._attempts.add(attempt)
                    try:
                        await self._relay(sock, peer, deadline)
                        return
                    finally:
                        self._attempts.discard(attempt)
            self._serve(sock, Arrival(peer))
        except Unreachable as fault:
            self._give_up(sock, str(fault))
        except FAULTS as error:
            sock.close()
            self._faults.report("Relaying a connection", error)
        finally:
            self._waiting -= 1

    async def _relay(self, sock: socket.socket, peer: tuple[str, int], deadline: float) -> None:
        """Hand a connection to the present front; cancelled when that changes. Raises Unreachable."""
        pause, reason = _PAUSE_LEAST, "no primary serves"
        with trio.move_on_at(deadline):
            while not _has_left(sock):
                try:
                    if self._remote is not None and self._view is not None:
                        await self._relays.open(sock, peer, self._view.myself, self._remote, secure=self.secure)
                        self._told = ""
                        return
                except Unreachable as fault:
                    if fault.final:
                        raise
                    reason = str(fault)
                await trio.sleep(pause)
                pause = min(2 * pause, _PAUSE_MOST)
        raise Unreachable(reason)

    def _give_up(self, sock: socket.socket, reason: str) -> None:
        if _has_left(sock):  # it may still read, and would take an error for the reply to its next request
            sock.close()
            return
        if reason != self._told:
            self._told = reason
            self._log("warning", f"Closing connections to the endpoint port: {reason}.")
        self._refuse(sock, f"-CLUSTERDOWN The endpoint cannot be served: {reason}\r\n".encode())

    async def take_relayed(self, stream: trio.SocketStream) -> None:
        """Answer a connection to the bus port that begins with a greeting. The caller closes the stream."""
        head = await _receive(stream, front.HEAD_SIZE)
        greeting = front.read_greeting(await _receive(stream, front.rest_size(head)), self._key)
        relay = None if greeting is None or self._view is None else self._view.nodes.get(greeting.relay)
        if greeting is None or relay is None or relay.flags & FAILING or not self.is_front:
            await stream.send_all(front.LATER)
        elif greeting.secure != self.secure:
            await stream.send_all(front.MISMATCH)
        else:
            # Without a checkpoint, so that this node is still the front. A new socket has room for a byte.
            relay_address = stream.socket.getpeername()
            sock = socket.socket(fileno=stream.socket.detach())
            try:
                sock.send(front.ACCEPTED)
            except OSError:
                sock.close()
            else:
                self._serve(sock, Arrival(greeting.client, greeting.local, relay.id, relay_address))


def _place(node: Node | None) -> tuple[object, ...] | None:
    return None if node is None else (node.id, node.ip, node.bus_port)


def _has_left(sock: socket.socket) -> bool:
    """Whether a client has closed its connection without a request."""
    try:
        return not sock.recv(1, socket.MSG_PEEK | socket.MSG_DONTWAIT)
    except BlockingIOError:
        return False
    except OSError:
        return True


async def _receive(stream: trio.SocketStream, size: int) -> bytes:
    """Exactly this many bytes. Raises BrokenResourceError."""
    data = b""
    while len(data) < size:
        piece = await stream.receive_some(size - len(data))
        if not piece:
            raise trio.BrokenResourceError
        data += piece
    return data
