"""Connects the machine for transactions across shards to the proxy's connections and to the reactor."""

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Final

from shardkv.cluster.proxy.remote_requests import RemoteRequest

from .forwarder import connection_refused
from .links import Delivery, Link, LinkProtocol

if TYPE_CHECKING:
    from shardkv.cluster.topology.nodes import NodeId
    from shardkv.cluster.topology.view import ClusterView
    from shardkv.engine.cluster.transactions.machine import Machine

    from ...clients.reactor import Reactor
    from .pool import Pool

_UNSENT: Final = b"-CLUSTERDOWN The node cannot be reached\r\n"


class TransactionLinks:
    """Implements ``shardkv.state.ports.Peers``."""

    def __init__(self, reactor: Reactor, pool: Pool, views: Callable[[], ClusterView]) -> None:
        self._reactor = reactor
        self._pool = pool
        self._views = views
        self._links: dict[tuple[NodeId, str], Link] = {}
        self._machine: Machine
        self.end_round_soon = reactor.request_end_of_round

    def serve(self, machine: Machine) -> None:
        """Deliver pushes and the ends of rounds to this machine."""
        self._machine = machine
        self._reactor.transactions = machine

    def send(self, node: NodeId, on: str, words: list[bytes], returned: Callable[[bytes | None], None]) -> None:
        """See ``Peers``."""
        link = self._links.get((node, on))
        if link is None:
            known = self._views().nodes.get(node)
            if known is None or known.failing:
                returned(_UNSENT)
                return
            link = self._links[node, on] = self._pool.shared(known, LinkProtocol(True, 0, on))
            link.pushed, link.ended = partial(self._machine.on_push, node), partial(self._ended, node, on)
        link.give(Delivery(RemoteRequest((words,), repeatable=True), partial(_returned, returned)))
        link.flush()

    def _ended(self, node: NodeId, on: str) -> None:
        del self._links[node, on]
        self._machine.on_connection_lost(node, on)


def _returned(returned: Callable[[bytes | None], None], delivery: Delivery, replies: list[bytes] | None) -> None:
    if replies is not None:
        returned(replies[0])
    elif delivery.refused_for:
        returned(connection_refused(delivery.refused_for))
    else:
        returned(None if delivery.left else _UNSENT)
