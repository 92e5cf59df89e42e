"""A node's endpoint port and replica port. The front serves their clients; any other node relays them there. Only a
replica that has all keys serves those of its replica port itself.

A connection stays with the node that serves it. When that node loses its role, both it and the relays close its
connections, so that an application is never split between two fronts. A new connection waits for a front.
"""

from __future__ import annotations

import socket
from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING, Final

import trio

from shardkv.cluster import front
from shardkv.cluster.nodes import FAILING, Node, NodeId
from shardkv.state.mode import Mode

from ..clients.accepting import TOO_MANY, Arrival
from ..clients.listeners import Listeners
from ..process.periodic import repeat
from .greetings import Greetings
from .listening import Listening
from .relays import Relays, refuse, speaks_tls

if TYPE_CHECKING:
    from shardkv.cluster.view import ClusterView
    from shardkv.engine.engine import Engine
    from shardkv.state.session import Session

    from ..clients.reactor import Reactor
    from ..clients.tls import Tls
    from ..process.logs import Log

#: Seconds between two checks of the ports and of the connections that wait.
_LOOK_SECONDS: Final = 0.5


class EndpointPort:
    """``key``: what relays sign their greetings with. ``key_of`` returns another node's. ``is_lost``: whether this
    node cannot reach one that most voters can. See also ``Listening``."""

    def __init__(
        self,
        engine: Engine,
        reactor: Reactor,
        tls: Tls,
        log: Log,
        key: bytes,
        key_of: Callable[[NodeId], bytes | None],
        is_lost: Callable[[NodeId], bool],
        announce: Callable[[], None],
    ) -> None:
        self._engine = engine
        self._config = engine.config
        self._reactor = reactor
        self._tls = tls
        self._log = log
        self._key = key
        self._key_of = key_of
        self._is_lost = is_lost
        self._relays = Relays(engine.config, reactor, log, key_of)
        listeners = self._listeners(self._arrive), self._listeners(self._arrive_to_read)
        self.listening = Listening(engine.config, log, *listeners, announce)
        self._view: ClusterView | None = None
        self._remote: Node | None = None  #: the front, if that is another node and reachable
        self._relayed_by: dict[NodeId, bytes | None] = {}  #: the nodes that have brought clients, with their keys
        self._has_all_keys = self._running = False
        self._suspected: Node | None = None  #: the front, if this node suspects it and no majority has agreed
        self._cut_off = ""  #: why the endpoint port is closed
        self.is_front = False

    def _listeners(self, door: Callable[[socket.socket, tuple[str, int]], None]) -> Listeners:
        reception = self._reactor.reception
        return Listeners(partial(reception.listen, door=door), reception.stop_listening, self._config.tcp_backlog)

    def statistics(self) -> list[tuple[str, int]]:
        """Fields for INFO."""
        return [
            ("endpoint_port", self._config.endpoint_port),
            ("endpoint_replica_port", self.listening.replica_port),
            ("endpoint_front", int(self.is_front)),
            ("endpoint_relayed_clients", self._relays.relayed),
            ("endpoint_waiting_clients", self._relays.waiting),
        ]

    async def run(
        self,
        bus_port: Sequence[socket.socket],
        bus: Callable[[socket.socket], None],
        hinted: Callable[[bytes], None],
        *,
        task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED,
    ) -> None:
        """Serve until cancelled. That includes accepting on the bus port: ``bus`` gets the links of the bus, and
        ``hinted`` the busy hints."""
        greetings = Greetings(self._reactor, self._take_relayed, bus, hinted)

        def look() -> None:
            greetings.expire()
            self._relays.expire()
            self.update_ports()

        async with trio.open_nursery() as nursery:
            await nursery.start(self._relays.run)
            self._reactor.reception.listen(bus_port, door=greetings.arrive)
            self._running = True
            self.update_ports()
            task_status.started()
            await repeat(_LOOK_SECONDS, look)

    def update_ports(self) -> None:
        """Call after the options have changed."""
        if self._running:
            self.listening.update(cut_off=bool(self._cut_off))

    def close_relayed(self) -> None:
        """Close the connections that another node serves, or that wait for one."""
        self._relays.close_all()

    # ---- the cluster changes

    def notice(self, view: ClusterView) -> None:
        """``view_changed`` if it has. Suspicions begin and end without a new route, and they count here."""
        if view is not self._view:
            self.view_changed(view)
            return
        self._forget_lost_relays(view)
        if self._suspected is not None and self._is_lost(self._suspected.id):
            self._close_for(f"this node cannot reach the primary {self._suspected.address}, although other nodes can")

    def view_changed(self, view: ClusterView) -> None:
        """Follow the front. A node becomes it once it may serve, and then stays it while its lease is renewed."""
        self._view = view
        enabled = bool(self._config.endpoint_port)
        if not (enabled or self.is_front or self._remote or self._has_all_keys):
            return
        had_all_keys, self._has_all_keys = self._has_all_keys, enabled and front.has_all_keys(view, view.me)
        if had_all_keys and not self._has_all_keys:
            self._close_sessions(lambda session: session.mode is Mode.REPLICA)
        node = front.serving(view) if enabled else None
        is_front = node is view.me and (self.is_front or view.state == "ok")
        remote = None if node is None or node is view.me or node.flags & FAILING else node
        if (is_front, _place(remote)) != (self.is_front, _place(self._remote)):
            self._move(view, remote, is_front=is_front)
        self._forget_lost_relays(view)
        before, self._suspected = self._suspected, node if node is not None and node.flags & FAILING else None
        if node is None and view.size and front.is_cut_off(view):
            self._close_for("this node reaches no majority")
        elif self._suspected is None or _place(self._suspected) != _place(before):
            self._close_for("")

    def _close_for(self, reason: str) -> None:
        """Close the endpoint port, so that clients try another node. Without a reason, open it."""
        if reason != self._cut_off:
            self._cut_off = reason
            self.update_ports()
            if reason:
                self._log("warning", f"The endpoint port is closed while {reason}.")
                self._relays.turn_away(reason)

    def _move(self, view: ClusterView, remote: Node | None, *, is_front: bool) -> None:
        if self.is_front:
            self._close_sessions(lambda session: session.mode is Mode.ENDPOINT)
            self._relayed_by.clear()
        self.is_front, self._remote = is_front, remote
        where = "this node" if is_front else "no node for now" if remote is None else remote.address
        self._log("notice", f"Connections to the endpoint port go to {where}.")
        if is_front:
            for sock, peer in self._relays.release():
                self._serve(sock, Arrival(peer))
        else:
            self._relays.follow(view.myself, remote)

    def _forget_lost_relays(self, view: ClusterView) -> None:
        """Close the clients of a relay that is suspected, has been removed or has restarted. They have gone elsewhere,
        and their blocked requests must not take any more jobs."""
        lost = {id for id, key in self._relayed_by.items() if not _is_healthy(view, id) or self._key_of(id) != key}
        if lost:
            self._relayed_by = {id: key for id, key in self._relayed_by.items() if id not in lost}
            self._close_sessions(lambda session: session.relay in lost)

    def _close_sessions(self, chosen: Callable[[Session], bool]) -> None:
        for session in list(filter(chosen, self._engine.clients.sessions.values())):
            self._reactor.close(session)

    # ---- new connections

    def _arrive(self, sock: socket.socket, peer: tuple[str, int]) -> None:
        """Take a client of the endpoint port."""
        if self.is_front:
            self._serve(sock, Arrival(peer))
        elif self._relays.is_full:
            self._engine.statistics.stats.rejected_connections += 1
            refuse(self._config, sock, TOO_MANY)
        else:
            self._relays.take(sock, peer)
            if self._cut_off:
                self._relays.turn_away(self._cut_off)

    def _arrive_to_read(self, sock: socket.socket, peer: tuple[str, int]) -> None:
        """Take a client of the replica port."""
        if self._has_all_keys and self._engine.readiness.is_replica:
            self._serve(sock, Arrival(peer, mode=Mode.REPLICA))
        else:
            self._arrive(sock, peer)

    def _serve(self, sock: socket.socket, arrival: Arrival) -> None:
        welcome = self._tls.welcome if speaks_tls(self._config) else None
        self._reactor.reception.admit(sock, arrival.client, welcome, arrival)

    def _take_relayed(self, sock: socket.socket, relay_address: tuple[str, int], signed: bytes) -> None:
        """Answer a relay's greeting."""
        greeting, answer = front.read_greeting(signed, self._key), front.LATER
        # A node that has just joined is listed before its key is known, which would later look like a restart.
        is_known = greeting is not None and self._key_of(greeting.relay)
        if greeting and is_known and self.is_front and self._view and _is_healthy(self._view, greeting.relay):
            answer = front.ACCEPTED if greeting.secure == speaks_tls(self._config) else front.MISMATCH
        try:
            sock.send(answer, socket.MSG_DONTWAIT)  # a new socket has room for a byte
        except OSError:
            answer = front.LATER
        if greeting is None or answer != front.ACCEPTED:
            sock.close()
            return
        self._relayed_by.setdefault(greeting.relay, self._key_of(greeting.relay))
        self._serve(sock, Arrival(greeting.client, greeting.local, greeting.relay, relay_address))


def _place(node: Node | None) -> tuple[object, ...] | None:
    return None if node is None else (node.id, node.ip, node.bus_port)


def _is_healthy(view: ClusterView, id: NodeId) -> bool:
    return id in view.nodes and not view.nodes[id].flags & FAILING
