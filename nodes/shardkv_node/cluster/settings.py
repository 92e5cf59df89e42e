"""Converts the node's options to the settings of the cluster machine."""

from shardkv.cluster.bus.validation import valid_name
from shardkv.cluster.quorum.wishes import Wish
from shardkv.cluster.settings import Endpoint, Settings
from shardkv.config import Config

#: A shorter timeout would make healthy peers appear failed. Redis, which checks ten times a second, cannot resolve one
#: either.
SHORTEST_NODE_TIMEOUT = 0.2


def settings_of(
    config: Config, relay_key: bytes = b"", shared_digest: bytes = b"", replica_port: int = 0, *, is_cache: bool = False
) -> Settings:
    """The cluster's options as the machine reads them."""
    return Settings(
        node_timeout=max(config.cluster_node_timeout / 1000, SHORTEST_NODE_TIMEOUT),
        require_full_coverage=config.cluster_require_full_coverage,
        allow_reads_when_down=config.cluster_allow_reads_when_down,
        allow_pubsubshard_when_down=config.cluster_allow_pubsubshard_when_down,
        allow_replica_migration=config.cluster_allow_replica_migration,
        changes_hosts=bool(config.cluster_host_change),
        no_failover=config.cluster_replica_no_failover or not config.replica_priority,
        validity_factor=config.cluster_replica_validity_factor,
        migration_barrier=config.cluster_migration_barrier,
        replica_max_lag=config.cluster_replica_max_lag / 1000,
        preferred_endpoint=Endpoint(config.cluster_preferred_endpoint_type),
        announce_ip=config.cluster_announce_ip,
        announce_port=config.cluster_announce_port or config.port,  # CONFIG SET may have changed the port
        announce_tls_port=config.cluster_announce_tls_port or config.tls_port,
        announce_bus_port=config.cluster_announce_bus_port,
        announce_hostname=config.cluster_announce_hostname,
        announce_human_nodename=config.cluster_announce_human_nodename,
        seeds=tuple((seed.host, seed.bus_port) for seed in config.cluster_seeds),
        zone=config.availability_zone if valid_name(config.availability_zone) else "",
        endpoint_port=config.endpoint_port,
        replica_port=replica_port,
        metrics_port=config.metrics_port,
        relay_key=relay_key,
        shared_digest=shared_digest,
        has_secret=bool(config.cluster_auth_secret),
        busy_timeout=config.cluster_busy_timeout / 1000,
        forget_ttl=config.cluster_blacklist_ttl,
        quorum=config.durability == "quorum",
        wish=wish_of(config, is_cache=is_cache),
        min_replicas=config.min_replicas_to_write if config.min_replicas_max_lag else 0,
        manual_failover_timeout=config.cluster_manual_failover_timeout / 1000,
    )


def wish_of(config: Config, *, is_cache: bool) -> Wish:
    """Which durability the options ask for. A validity factor of 0 asks for a failover to any replica, however stale,
    which quorum would refuse."""
    if config.is_given(Config.durability):
        return Wish.QUORUM if config.durability == "quorum" else Wish.LOCAL
    if not config.cluster_replica_validity_factor:
        return Wish.LOCAL
    return Wish.EITHER if is_cache else Wish.QUORUM
