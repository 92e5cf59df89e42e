"""The connection pool of ``cluster-proxy``. Per node it has a shared connection for each protocol and database, and a
dedicated one for each client that blocks or watches keys there."""

from collections.abc import Callable, Container
from functools import partial
from typing import TYPE_CHECKING, Final

import trio

from shardkv.cluster.topology.nodes import PFAIL

from ...process.periodic import UNTIL_WOKEN, Rest, repeat
from ...process.tasks import start_task
from .links import Link, LinkProtocol

if TYPE_CHECKING:
    from shardkv.cluster.topology.nodes import Node, NodeId
    from shardkv.cluster.topology.view import ClusterView
    from shardkv.state.session import Session

    from ...clients.reactor import Reactor
    from ..dialling import Dialler

#: Seconds between checks of the connections.
LOOK_SECONDS: Final = 0.2
#: Connections are closed after this many idle seconds.
IDLE_SECONDS_MAX: Final = 60.0


class Pool:
    """``watching``: clients whose connections must stay open because they hold watches."""

    def __init__(
        self,
        reactor: Reactor,
        views: Callable[[], ClusterView],
        dialler: Dialler,
        watching: Container[Session],
    ) -> None:
        self._reactor = reactor
        self._views = views
        self._dialler = dialler
        self._watching = watching
        self._shared: dict[tuple[NodeId, LinkProtocol], Link] = {}
        self._private: dict[Session, dict[NodeId, Link]] = {}
        self._dialling = 0
        self._nursery: trio.Nursery

    def shared(self, node: Node, protocol: LinkProtocol) -> Link:
        """The shared connection to a node."""
        link = self._shared.get((node.id, protocol))
        if link is None or link.closed:
            link = self._shared[node.id, protocol] = self._new(node, protocol, shared=True)
        return link

    def private(self, session: Session, node: Node, protocol: LinkProtocol) -> Link:
        """A client's dedicated connection to a node."""
        link = self.kept(session, node.id)
        if link is not None and link.protocol != protocol:
            link.switch(protocol)
        if link is None or link.closed:
            link = self._private.setdefault(session, {})[node.id] = self._new(node, protocol, shared=False)
        return link

    def kept(self, session: Session, node: NodeId) -> Link | None:
        """A client's own connection to a node, if it is still there."""
        link = self._private.get(session, {}).get(node)
        return None if link is None or link.closed else link

    def disconnect(self, session: Session) -> None:
        """Close a disconnected client's connections."""
        for link in self._private.pop(session, {}).values():
            link.close()

    def start(self, nursery: trio.Nursery) -> None:
        """Begin to open connections, and to close those that are not needed."""
        self._nursery = nursery
        start_task(nursery, "Checking the proxy's connections", repeat, LOOK_SECONDS, self._maintain, self._rest)

    def _new(self, node: Node, protocol: LinkProtocol, *, shared: bool) -> Link:
        link = Link(node, protocol, self._reactor, shared=shared)
        link.logged = self._name_sender
        self._dialling += 1
        self._reactor.keep_yielding("proxy", True)
        finish = partial(self._finish_dialling, link)
        start_task(self._nursery, "Opening a proxy connection", link.open, self._dialler, afterwards=finish)
        return link

    def _name_sender(self, link: Link, entry: int, client: Session) -> None:
        """Tell a node whose request it has logged as slow. A client's own connection may be blocked meanwhile."""
        self.shared(link.node, link.protocol).tell((b"_SENDER", b"%d" % entry, client.address.encode(), client.name))

    def _finish_dialling(self, link: Link) -> None:
        self._dialling -= 1
        self._reactor.keep_yielding("proxy", bool(self._dialling))
        if not link.was_opened:
            link.close()
        self._reactor.flush_woken()

    def _rest(self) -> Rest:
        return Rest(every=1.0, under_requests=0.0) if self._shared or self._private else UNTIL_WOKEN

    def _maintain(self) -> None:
        if self._shared or self._private:
            self._close_unneeded(self._shared, stay=False)
            for session, links in list(self._private.items()):
                self._close_unneeded(links, stay=session in self._watching)
            # Closing a connection can disconnect its client, which is then gone from this table already.
            self._private = {session: links for session, links in self._private.items() if links}
            self._reactor.flush_woken()

    def _close_unneeded[Key](self, links: dict[Key, Link], *, stay: bool) -> None:
        """Close idle and dead connections, and those to nodes that are gone or have moved."""
        nodes, now = self._views().nodes, trio.current_time()
        for key, link in list(links.items()):
            node = nodes.get(link.node.id)
            gone = node is None or node.failing or (node.ip, node.port) != (link.node.ip, link.node.port)
            if not link.idle:
                link.used = now
            # Without a majority a frozen node is never marked FAIL, and reads would wait for it without a time limit.
            silent = node is not None and node.flags & PFAIL and link.may_be_abandoned
            gone = gone or (not link.idle and link.is_dead(self._dialler.patience))
            if gone or silent or (link.used < now - IDLE_SECONDS_MAX and not stay and not link.protocol.purpose):
                link.close()
            if link.closed:
                links.pop(key, None)
