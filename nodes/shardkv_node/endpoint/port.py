"""A node's endpoint port and replica port. The front serves the clients of both, and other nodes relay their clients to
it. The exception is a replica that has all keys, which serves the clients of its replica port itself.

A connection stays with the node that serves it. When that node loses its role, it and the relays close these
connections, so that an application is never split between two fronts. As long as that node works, they first get the
replies to the requests that it has begun. A new connection waits until there is a front.
"""

import socket
from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING, Final

import trio

from shardkv.cluster.clients import front
from shardkv.cluster.topology.nodes import FAILING, Node, NodeId
from shardkv.state.mode import Mode

from ..clients.accepting import TOO_MANY, Arrival
from ..clients.connections import LINGER_SECONDS
from ..clients.listeners import Listeners
from ..process.periodic import repeat, while_true
from ..process.tasks import start_task
from .greetings import Greetings
from .listening import Listening
from .relays import Relays, refuse, speaks_tls

if TYPE_CHECKING:
    from shardkv.cluster.topology.view import ClusterView
    from shardkv.engine.engine import Engine
    from shardkv.state.session import Session

    from ..clients.reactor import Reactor
    from ..clients.tls import Tls
    from ..process.logs import Log

#: Seconds between two checks of the ports and of the connections that wait.
_CHECK_SECONDS: Final = 0.5


class EndpointPort:
    """Decides who serves each new connection.

    Relays sign their greetings to this node with ``key``, and ``key_of`` returns the key of another node. ``is_lost``
    says whether this node cannot reach a node that most voters can. ``announce`` is called when the replica port
    changes.
    """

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
        listeners = (
            self._make_listeners(self._accept_endpoint_client),
            self._make_listeners(self._accept_replica_client),
        )
        self.listening = Listening(engine.config, log, *listeners, announce)
        self._view: ClusterView | None = None
        self._remote_front: Node | None = None  #: the front, if that is another node and reachable
        self._relay_keys: dict[NodeId, bytes | None] = {}  #: the key of each node that has relayed clients here
        self._has_all_keys = self._running = False
        self._suspected_front: Node | None = None  #: the front, if this node suspects it and no majority has agreed
        self._closed_reason = ""  #: why the endpoint port is closed
        self.is_front = False
        self.is_stopping = False  #: the node accepts no more clients, also from relays

    def _make_listeners(self, door: Callable[[socket.socket, tuple[str, int]], None]) -> Listeners:
        reception = self._reactor.reception
        return Listeners(partial(reception.listen, door=door), reception.stop_listening, self._config.tcp_backlog)

    def statistics(self) -> list[tuple[str, int]]:
        """Return the fields for INFO."""
        return [
            ("endpoint_port", self._config.endpoint_port),
            ("endpoint_replica_port", self.listening.replica_port),
            ("endpoint_front", int(self.is_front)),
            ("endpoint_relayed_clients", self._relays.relayed),
            ("endpoint_waiting_clients", self._relays.waiting),
        ]

    def start(
        self,
        nursery: trio.Nursery,
        bus_port: Sequence[socket.socket],
        on_bus_link: Callable[[socket.socket], None],
        on_hint: Callable[[bytes], None],
    ) -> None:
        """Begin to serve. That includes accepting on the bus port: ``on_bus_link`` gets the links of the bus,
        and ``on_hint`` the busy hints."""
        greetings = Greetings(self._reactor, self._accept_relayed_client, on_bus_link, on_hint)

        def check() -> None:
            greetings.expire()
            self._relays.expire()
            self.update_ports()

        def is_waiting() -> bool:
            return greetings.has_silent or self._relays.has_clients or self.listening.lacks_port

        self._relays.start(nursery)
        self._reactor.reception.listen(bus_port, door=greetings.receive)
        self._running = True
        self.update_ports()
        start_task(nursery, "Checking the endpoint port", repeat, _CHECK_SECONDS, check, while_true(is_waiting))

    def update_ports(self) -> None:
        """Open or close the ports as the options and the cluster's state require."""
        if self._running:
            self.listening.update(cut_off=bool(self._closed_reason))

    def close_relayed(self, seconds: float = 0.0) -> None:
        """Close the connections that wait for a front, and those that another node serves. The latter get so many
        seconds for their last replies."""
        self._relays.close_all(seconds)

    @property
    def is_finishing(self) -> bool:
        """Whether a relayed connection waits for its last replies."""
        return self._relays.is_finishing

    # ---- the cluster changes

    def check_view(self, view: ClusterView) -> None:
        """Call ``on_view_change`` if the view is new. Otherwise check for unreachable nodes, which can change without a
        new view."""
        if view is not self._view:
            self.on_view_change(view)
            return
        self._close_clients_of_lost_relays(view)
        if self._suspected_front is not None and self._is_lost(self._suspected_front.id):
            self._set_closed_reason(
                f"this node cannot reach the primary {self._suspected_front.address}, although other nodes can"
            )

    def on_view_change(self, view: ClusterView) -> None:
        """Send connections to the front of this view. This node becomes the front only once it may serve, but stays the
        front while it renews its lease."""
        self._view = view
        enabled = bool(self._config.endpoint_port)
        if not (enabled or self.is_front or self._remote_front or self._has_all_keys):
            return
        had_all_keys, self._has_all_keys = self._has_all_keys, enabled and front.has_all_keys(view, view.me)
        if had_all_keys and not self._has_all_keys:
            self._close_sessions(lambda session: session.mode is Mode.REPLICA, self._reactor.close)
        node = front.front_of(view) if enabled else None
        is_front = node is view.me and (self.is_front or view.state == "ok")
        remote = None if node is None or node is view.me or node.flags & FAILING else node
        if (is_front, _identity_of(remote)) != (self.is_front, _identity_of(self._remote_front)):
            self._change_front(view, remote, is_front=is_front)
        self._close_clients_of_lost_relays(view)
        before, self._suspected_front = (
            self._suspected_front,
            node if node is not None and node.flags & FAILING else None,
        )
        if node is None and view.size and front.is_cut_off(view):
            self._set_closed_reason("this node reaches no majority")
        elif self._engine.sharding.former_view is not None:
            self._set_closed_reason("this node is removed from its cluster")
        elif self._suspected_front is None or _identity_of(self._suspected_front) != _identity_of(before):
            self._set_closed_reason("")

    def _set_closed_reason(self, reason: str) -> None:
        """Close the endpoint port for this reason, so that clients try another node. An empty reason opens the port."""
        if reason != self._closed_reason:
            self._closed_reason = reason
            self.update_ports()
            if reason:
                self._log("warning", f"The endpoint port is closed while {reason}.")
                self._relays.turn_away(reason)

    def _change_front(self, view: ClusterView, remote: Node | None, *, is_front: bool) -> None:
        if self.is_front:
            close = self._reactor.finish if view.state == "ok" else self._reactor.close
            self._close_sessions(lambda session: session.mode is Mode.ENDPOINT, close)
            self._relay_keys.clear()
        if self._remote_front is not None:
            seconds = max(LINGER_SECONDS, self._config.shutdown_timeout)
            self._relays.end_relayed(seconds if _is_healthy(view, self._remote_front.id) else 0.0, is_patient=False)
        self.is_front, self._remote_front = is_front, remote
        where = "this node" if is_front else "no node for now" if remote is None else remote.address
        self._log("notice", f"Connections to the endpoint port go to {where}.")
        if is_front:
            for sock, peer in self._relays.release():
                self._serve(sock, Arrival(peer))
        else:
            self._relays.follow(view.myself, remote)

    def _close_clients_of_lost_relays(self, view: ClusterView) -> None:
        """Close the clients of each relay that is suspected, removed or restarted. These clients have reconnected
        elsewhere, so their blocked requests must not pop any more elements."""
        lost = {id for id, key in self._relay_keys.items() if not _is_healthy(view, id) or self._key_of(id) != key}
        if lost:
            self._relay_keys = {id: key for id, key in self._relay_keys.items() if id not in lost}
            self._close_sessions(lambda session: session.relay in lost, self._reactor.close)

    def _close_sessions(self, is_chosen: Callable[[Session], bool], close: Callable[[Session], None]) -> None:
        for session in list(filter(is_chosen, self._engine.clients.sessions.values())):
            close(session)

    # ---- new connections

    def _accept_endpoint_client(self, sock: socket.socket, peer: tuple[str, int]) -> None:
        """Serve, relay or refuse a new client of the endpoint port."""
        if self.is_front:
            self._serve(sock, Arrival(peer))
        elif self._relays.is_full:
            self._engine.statistics.stats.rejected_connections += 1
            refuse(self._config, sock, TOO_MANY)
        else:
            self._relays.take(sock, peer)
            if self._closed_reason:
                self._relays.turn_away(self._closed_reason)

    def _accept_replica_client(self, sock: socket.socket, peer: tuple[str, int]) -> None:
        """Serve a new client of the replica port if this replica has all keys. Otherwise treat it as a client of the
        endpoint port."""
        if self._has_all_keys and self._engine.readiness.is_replica:
            self._serve(sock, Arrival(peer, mode=Mode.REPLICA))
        else:
            self._accept_endpoint_client(sock, peer)

    def _serve(self, sock: socket.socket, arrival: Arrival) -> None:
        welcome = self._tls.welcome if speaks_tls(self._config) else None
        self._reactor.reception.admit(sock, arrival.client, welcome, arrival)

    def _accept_relayed_client(self, sock: socket.socket, relay_address: tuple[str, int], signed: bytes) -> None:
        """Answer a relay's greeting, and serve its client if this node is the front."""
        greeting, answer = front.read_greeting(signed, self._key), front.LATER
        # A new node must wait until its key is known, because the key's arrival would look like a restart.
        is_known = greeting is not None and self._key_of(greeting.relay)
        serves = self.is_front and not self.is_stopping
        if greeting and is_known and serves and self._view and _is_healthy(self._view, greeting.relay):
            answer = front.ACCEPTED if greeting.secure == speaks_tls(self._config) else front.MISMATCH
        try:
            sock.send(answer, socket.MSG_DONTWAIT)  # a new socket has room for a byte
        except OSError:
            answer = front.LATER
        if greeting is None or answer != front.ACCEPTED:
            sock.close()
            return
        self._relay_keys.setdefault(greeting.relay, self._key_of(greeting.relay))
        self._serve(sock, Arrival(greeting.client, greeting.local, greeting.relay, relay_address))


def _identity_of(node: Node | None) -> tuple[object, ...] | None:
    return None if node is None else (node.id, node.ip, node.bus_port)


def _is_healthy(view: ClusterView, id: NodeId) -> bool:
    return id in view.nodes and not view.nodes[id].flags & FAILING
