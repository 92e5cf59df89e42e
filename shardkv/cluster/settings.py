"""The options of the cluster, as the machine and the routing rules read them. All times are in seconds."""

from dataclasses import dataclass
from enum import Enum

from .quorum.wishes import Wish


class Endpoint(Enum):
    """``cluster-preferred-endpoint-type``: how nodes are named to clients."""

    IP = "ip"
    HOSTNAME = "hostname"
    UNKNOWN = "unknown-endpoint"


@dataclass(frozen=True, slots=True)
class Settings:
    """The immutable cluster options. CONFIG SET creates a new instance (``dataclasses.replace``).

    Unset ``announce_`` fields are empty or 0; the ports then come from this node's entry in the view.
    """

    node_timeout: float = 15.0
    require_full_coverage: bool = True
    allow_reads_when_down: bool = False
    allow_pubsubshard_when_down: bool = True
    allow_replica_migration: bool = True
    changes_hosts: bool = False
    """Whether ``add-host`` or ``remove-host`` is at work."""
    no_failover: bool = False
    validity_factor: int = 1
    """The maximum staleness of a failover candidate, in node timeouts; 0: no limit."""
    replica_max_lag: float = 0.0
    """The maximum staleness of replica reads; 0: no limit."""
    migration_barrier: int = 1
    manual_failover_timeout: float = 5.0
    """The timeout of a manual failover."""
    preferred_endpoint: Endpoint = Endpoint.IP
    announce_ip: str = ""
    announce_port: int = 0
    announce_tls_port: int = 0
    announce_bus_port: int = 0
    announce_hostname: str = ""
    announce_human_nodename: str = ""
    zone: str = ""
    endpoint_port: int = 0
    replica_port: int = 0
    metrics_port: int = 0
    relay_key: bytes = b""
    """The key with which other nodes sign the connections that they relay to this one (``front.py``)."""
    shared_digest: bytes = b""
    """The digest of the cluster-wide options and users that this node has stored (``shared_config.py``)."""
    busy_timeout: float = 15.0
    """For how long a peer's busy hints postpone its failure; 0: not at all."""
    last_hint: bytes = b""
    """The value against which other nodes check this one's next busy hint (``busy.py``)."""
    has_secret: bool = False
    seeds: tuple[tuple[str, int], ...] = ()
    """Hosts and bus ports for rediscovery; empty if addresses never change all at once."""
    forget_ttl: float = 60.0
    """How long a forgotten node may not come back by gossip."""
    quorum: bool = False
    """``durability quorum``: reply only once every in-sync copy has the data."""
    wish: Wish = Wish.LOCAL
    """Which durability this node's options ask for."""
    min_replicas: int = 0
    """With ``quorum``: how many other copies must have a write (``min-replicas-to-write``)."""
    writable_delay: float = 2.0
    """How long a primary waits after startup before its state is ok, so that it learns of a failover first."""
    hint_chains: int = 0
    """How many chains of busy hints this process has made."""

    @property
    def handshake_timeout(self) -> float:
        """How long a new node may take to answer a MEET."""
        return max(self.node_timeout, 1.0)

    @property
    def handover_timeout(self) -> float:
        """How long clients wait for a silent target while slots change their owner."""
        return min(max(self.node_timeout, 2.0), 5.0)

    @property
    def staleness_limit(self) -> float:
        """The maximum staleness of a candidate in seconds, never below the resolution of pings."""
        return max(self.node_timeout, 1.0) * self.validity_factor if self.validity_factor else float("inf")

    @property
    def watch_interval(self) -> float:
        """The time within which a replica notices that its primary is silent."""
        return min(max(self.node_timeout / 10, 0.1), 1.0)

    @property
    def rejoin_delay(self) -> float:
        """How long a primary that was in a minority waits before it serves again, to receive configuration updates
        first."""
        return min(max(self.node_timeout, 0.5), 5.0)
