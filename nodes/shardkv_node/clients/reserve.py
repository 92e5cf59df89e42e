"""Keeps the reserve beyond ``maxclients`` free for those who need it (``shardkv/state/clients/reserve.py``)."""

from contextlib import suppress
from typing import TYPE_CHECKING, Final

from shardkv.state.clients.reserve import TOO_MANY_CLIENTS, is_privileged

from ..process.clock import stopwatch
from ..process.process import raise_descriptor_limit
from ..process.resolver import resolver

if TYPE_CHECKING:
    from shardkv.cluster.topology.view import ClusterView
    from shardkv.engine.engine import Engine

    from .connection import Connection

#: The reserve has this many connections, and some more for each node of the cluster.
_SIZE: Final = 16
_SIZE_PER_NODE: Final = 4
#: The connections that a node itself opens to each other one, for the proxy, transactions, migrations and options.
_DIALLED_PER_NODE: Final = 4
#: A connection has this many seconds to introduce itself.
_PATIENCE_SECONDS: Final = 1.0
REFUSAL: Final = f"-{TOO_MANY_CLIENTS}\r\n".encode()


class Reserve:
    """The connections that were accepted beyond ``maxclients``."""

    def __init__(self, engine: Engine) -> None:
        self._engine = engine
        self._accepted: dict[Connection, float] = {}  #: with the time of arrival, oldest first
        self._wanted = (0, 0)
        self._limit = 0

    def limit(self, view: ClusterView) -> int:
        """Return ``maxclients``, or less if the limit on open files would otherwise leave too few descriptors for the
        reserve and for the node's own connections."""
        wanted = self._engine.config.maxclients, _SIZE + (_SIZE_PER_NODE + _DIALLED_PER_NODE) * len(view.nodes)
        if wanted != self._wanted:
            self._wanted, self._limit = wanted, raise_descriptor_limit(sum(wanted)) - wanted[1]
        return self._limit

    def make_room(self, view: ClusterView) -> bool:
        """Return whether one more connection fits. If necessary, close the oldest that has not introduced itself, but
        spare those from the hosts of nodes as long as there are others."""
        strangers = self._find_strangers()
        if len(self._accepted) < _SIZE + _SIZE_PER_NODE * len(view.nodes):
            return True
        hosts = {resolver.reached(node.ip) for node in view.nodes.values()}
        if strangers:
            self._refuse(min(strangers, key=lambda each: each.session.address.rpartition(":")[0].strip("[]") in hosts))
        return bool(strangers)

    def add(self, connection: Connection) -> None:
        """Put a new connection on the reserve."""
        self._accepted[connection] = stopwatch()
        connection.session.on_reserve = True
        connection.session.refresh()

    @property
    def has_strangers(self) -> bool:
        """Whether a connection has yet to introduce itself."""
        return bool(self._accepted and self._find_strangers())

    def expire(self) -> None:
        """Close the connections that have not introduced themselves in time."""
        for connection in self._find_strangers() if self._accepted else ():
            if stopwatch() >= self._accepted[connection] + _PATIENCE_SECONDS:
                self._refuse(connection)

    def _find_strangers(self) -> list[Connection]:
        self._accepted = {each: since for each, since in self._accepted.items() if not each.session.closed}
        return [each for each in self._accepted if each.session.on_reserve and not is_privileged(each.session)]

    def _refuse(self, connection: Connection) -> None:
        self._engine.statistics.stats.rejected_connections += 1
        if not (connection.session.secure or connection.unsent):
            with suppress(OSError):
                connection.send(REFUSAL)
        self._engine.world.close(connection.session)
