"""Opens and closes a node's endpoint port and replica port.

A node that is cut off from most voters or from the front closes its endpoint port, so that a client with several
addresses tries the next. The replica port is the endpoint port plus a fixed offset. If that port is taken, the node
runs without a replica port.
"""

from collections.abc import Callable
from typing import TYPE_CHECKING, Final

from ..clients.listeners import Listeners, ListenFault

if TYPE_CHECKING:
    from shardkv.config import Config

    from ..process.logs import Log

REPLICA_PORT_OFFSET: Final = 10_000


class Listening:
    """The listeners of both ports. ``announce`` is called when ``replica_port`` has changed."""

    def __init__(
        self, config: Config, log: Log, endpoint: Listeners, replica: Listeners, announce: Callable[[], None]
    ) -> None:
        self._config = config
        self._log = log
        self.endpoint = endpoint
        self.replica = replica
        self._announce = announce
        self._faults: dict[str, str] = {}  #: the logged reason why a port is not open
        self.replica_port = 0

    @property
    def lacks_port(self) -> bool:
        """Whether a port could not be opened."""
        return bool(self._faults)

    def update(self, *, cut_off: bool) -> None:
        """Open and close the ports. Call it regularly, since a port that is taken may become free."""
        config = self._config
        self._open(self.endpoint, "endpoint port", 0 if cut_off else config.endpoint_port)
        wanted = config.endpoint_port + REPLICA_PORT_OFFSET if config.endpoint_port and config.replica_announced else 0
        port = self._open(self.replica, "replica port", wanted)
        if port != self.replica_port:
            self.replica_port = port
            self._announce()

    def _open(self, listeners: Listeners, name: str, port: int) -> int:
        """Listen on a port, or close the listeners if it is 0. Returns the port if it is open now, and otherwise 0."""
        try:
            if port > 0xFFFF:
                raise ListenFault(f"{port} is no port number")
            if listeners.where != (tuple(self._config.bind), port):
                listeners.open(self._config.bind, port)
        except ListenFault as fault:
            listeners.open(self._config.bind, 0)
            if self._faults.get(name) != str(fault):
                self._faults[name] = str(fault)
                self._log("warning", f"This node has no {name}: {fault}")
            return 0
        self._faults.pop(name, None)
        return port
