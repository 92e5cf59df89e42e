"""Replication and cluster options."""

import re
from typing import Final

from ..kinds import INT_MAX, LONG_MAX, Choice, Flag, FlagOrWord, Integer, Limit, Memory, Secret, Switches, Text
from ..listkinds import PrimaryAddress
from ..schema import EQUAL, IMMUTABLE, OWN, Option, Table
from ..seeds import Seeds
from .network import PORT, address_only


def _host_name(value: str) -> str | None:
    if len(value) >= 256:
        return "Hostnames must be less than 256 characters"
    if not re.fullmatch(r"[A-Za-z0-9.-]*", value):
        return "Hostnames may only contain alphanumeric characters, hyphens or dots"
    return None


def _node_name(value: str) -> str | None:
    if len(value) > 128:
        return "Node names must be less than 128 characters"
    if not re.fullmatch(r"[A-Za-z0-9.-]*", value):
        return "Announced human node name contained invalid character"
    return None


_SAME_ADDRESS: Final = "peers and clients get the same address: see cluster-announce-ip and related options"


def _default_only(value: str | int) -> str | None:
    return _SAME_ADDRESS if value else None


class Replication(Table, title="replication"):
    """Primaries and replicas."""

    replicaof = Option(
        PrimaryAddress(),
        None,
        "The primary to replicate. Use REPLICAOF to change it at runtime.",
        mutable=IMMUTABLE,
        aliases=("slaveof",),
    )
    masterauth = Option(
        Secret(), b"", "The password for authenticating to the primary.", sensitive=True, aliases=("primaryauth",)
    )
    masteruser = Option(
        Text(), "", "The user name for authenticating to the primary.", sensitive=True, aliases=("primaryuser",)
    )
    replica_serve_stale_data = Option(
        Flag(),
        True,
        "Whether a replica serves requests while its link to the primary is down. Unless `yes` is given, a standalone "
        "replica without keys refuses reads until its first sync.",
        aliases=("slave-serve-stale-data",),
    )
    replica_read_only = Option(Flag(), True, "Whether a replica refuses writes.", aliases=("slave-read-only",))
    replica_lazy_flush = Option(
        Flag(),
        False,
        "Whether a replica frees its old keys in the background when it loads new ones.",
        aliases=("slave-lazy-flush",),
        no_effect="it always does",
    )
    replica_priority = Option(
        Integer(0),
        100,
        "Priority for promotion by Sentinel; the lowest wins. 0: never promote, also in a cluster.",
        scope=OWN,
        aliases=("slave-priority",),
    )
    replica_announced = Option(
        Flag(),
        True,
        "Whether Sentinel reports this replica. With endpoint-port: whether it has a replica port.",
        scope=OWN,
    )
    replica_announce_ip = Option(
        Text(), "", "The address a replica announces to its primary.", scope=OWN, aliases=("slave-announce-ip",)
    )
    replica_announce_port = Option(
        PORT,
        0,
        "The port a replica announces to its primary. 0: the port in use.",
        scope=OWN,
        aliases=("slave-announce-port",),
    )
    replica_ignore_disk_write_errors = Option(
        Flag(), False, "Whether a replica keeps applying writes after a disk error."
    )
    min_replicas_to_write = Option(
        Integer(0),
        0,
        "Refuse writes when fewer than this many replicas are in sync (see min-replicas-max-lag).",
        aliases=("min-slaves-to-write",),
    )
    min_replicas_max_lag = Option(
        Integer(0),
        10,
        "A replica counts as in sync if it was heard from within this many seconds.",
        aliases=("min-slaves-max-lag",),
    )
    repl_backlog_size = Option(
        Memory(1, LONG_MAX),
        2**20,
        "Size of the replication backlog, used for partial resynchronization.",
    )
    repl_backlog_ttl = Option(
        Integer(0, LONG_MAX),
        3600,
        "Free the backlog this many seconds after the last replica disconnects. 0: never.",
    )
    repl_ping_replica_period = Option(
        Integer(1),
        10,
        "Seconds between pings to the replicas.",
        aliases=("repl-ping-slave-period",),
    )
    repl_timeout = Option(Integer(1), 60, "Seconds without traffic after which a replication link is closed.")
    repl_disable_tcp_nodelay = Option(Flag(), False, "Whether small packets to replicas are delayed to save bandwidth.")
    repl_diskless_sync = Option(
        Flag(), True, "Whether a full sync streams the snapshot to the replica without writing a file."
    )
    repl_diskless_sync_delay = Option(
        Integer(0),
        5,
        "Seconds to wait for more replicas before a diskless sync. In a cluster the wait ends once all of the node's "
        "replicas are connected.",
    )
    repl_diskless_sync_max_replicas = Option(
        Integer(0), 0, "Start a diskless sync early once this many replicas are waiting. 0: always wait the full delay."
    )
    repl_diskless_load = Option(
        Choice("disabled", "on-empty-db", "swapdb", "flush-before-load", "flushdb"),
        "disabled",
        "Whether a replica loads a snapshot as it arrives. With flushdb or flush-before-load it does not serve its "
        "old data meanwhile, but keeps it until the load is complete.",
        awaits_data=True,
    )
    dual_channel_replication_enabled = Option(
        Flag(),
        False,
        "Whether a full sync sends the snapshot on a separate connection while the replica buffers the replication "
        "stream.",
        aliases=("repl-rdb-channel",),
        no_effect="one connection carries both, and the primary buffers the stream",
    )
    cluster_compatibility_sample_ratio = Option(
        Integer(0, 100),
        0,
        "Percentage of requests that a standalone server checks for cluster compatibility.",
        no_effect="requests are not sampled",
    )
    replica_full_sync_buffer_limit = Option(
        Memory(0, LONG_MAX),
        0,
        "Bytes of the replication stream that a replica buffers during a full sync.",
        no_effect="the primary buffers the stream",
    )
    repl_mptcp = Option(
        Flag(),
        False,
        "Whether a replica connects to its primary over Multipath TCP.",
        mutable=IMMUTABLE,
        no_effect="replicas use plain TCP",
    )
    rdb_version_check = Option(
        Choice("strict", "relaxed"),
        "strict",
        "Whether a snapshot with an unknown RDB version is rejected.",
        no_effect="it always is, because unreadable data would be lost",
    )
    propagation_error_behavior = Option(
        Choice("ignore", "panic", "panic-on-replicas"),
        "ignore",
        "What to do when a replicated command fails.",
    )


class Cluster(Table, title="cluster"):
    """Nodes that share the slots."""

    cluster_enabled = Option(Flag(), False, "Whether this node is part of a cluster.", mutable=IMMUTABLE)
    cluster_config_file = Option(
        Text(kept=True), "nodes.conf", "The file in which the node keeps its view of the cluster.", mutable=IMMUTABLE
    )
    cluster_node_timeout = Option(
        Integer(0, LONG_MAX),
        15_000,
        "Milliseconds a node may be unreachable before its peers flag it as failing (PFAIL). Values below 200 count "
        "as 200.",
        scope=EQUAL,
    )
    cluster_busy_timeout = Option(
        Integer(0),
        15_000,
        "For how many milliseconds a node may compute one request before its silence counts towards "
        "cluster-node-timeout. 0 turns that off.",
    )
    cluster_port = Option(PORT, 0, "The cluster bus port. 0: the client port plus 10000.", mutable=IMMUTABLE)
    endpoint_port = Option(
        PORT,
        0,
        "A port on which the cluster is one standalone server. It speaks TLS with tls-cluster, or if port is 0. The "
        "cluster then has as many databases as a standalone server, unless cluster-databases is set. Replicas serve "
        "reads on the replica port, which is 10000 higher. 0: none.",
        scope=OWN,
    )
    cluster_auth_secret = Option(
        Secret(),
        b"",
        "The secret by which nodes authenticate each other, on the bus and on their client ports. Empty: joining takes "
        "the password, if any, and nodes log in with masterauth.",
        sensitive=True,
        guarded=True,
    )
    cluster_auth_secret_accepted = Option(
        Secret(),
        b"",
        "A second secret that other nodes may use, while the secret is being changed.",
        sensitive=True,
        guarded=True,
    )
    cluster_auth_secret_file = Option(
        Text(),
        "",
        "A file with cluster-auth-secret, and on a second line cluster-auth-secret-accepted. It overrides both, "
        "and CONFIG SET of either writes it.",
        mutable=IMMUTABLE,
    )
    cluster_announce_ip = Option(
        Text(),
        "",
        "The address announced to peers and clients. Empty: detected from connections.",
        scope=OWN,
        check=address_only,
    )
    cluster_announce_port = Option(
        PORT, 0, "The client port announced to peers and clients. 0: the port in use.", scope=OWN
    )
    cluster_announce_tls_port = Option(
        PORT, 0, "The TLS port announced to peers and clients. 0: the port in use.", scope=OWN
    )
    cluster_announce_bus_port = Option(PORT, 0, "The bus port announced to peers. 0: the port in use.", scope=OWN)
    cluster_announce_hostname = Option(
        Text(), "", "The hostname announced to peers and clients.", scope=OWN, check=_host_name
    )
    cluster_announce_human_nodename = Option(
        Text(), "", "A readable name for this node, shown in logs.", scope=OWN, check=_node_name
    )
    cluster_seeds = Option(
        Seeds(),
        (),
        "Addresses to try when known nodes are unreachable. Names are resolved on every attempt, so nodes reconnect "
        "even if all their addresses have changed. Seeds never add a node to the cluster.",
        scope=OWN,
    )
    cluster_preferred_endpoint_type = Option(
        Choice("ip", "hostname", "unknown-endpoint"),
        "ip",
        "The endpoint given in redirections: IP address, hostname or none.",
    )
    cluster_require_full_coverage = Option(
        Flag(),
        True,
        "Whether the whole cluster goes down when a slot has no owner. Otherwise the remaining slots are still served.",
        scope=EQUAL,
    )
    cluster_allow_reads_when_down = Option(Flag(), False, "Whether reads are served while the cluster is down.")
    cluster_allow_pubsubshard_when_down = Option(
        Flag(), True, "Whether sharded pub/sub keeps working while the cluster is down."
    )
    cluster_link_sendbuf_limit = Option(
        Limit(),
        0,
        "Drop a bus link when its send buffer exceeds this many bytes. 0: only the built-in limit applies.",
    )
    cluster_blacklist_ttl = Option(
        Integer(0, LONG_MAX), 60, "Seconds before a node removed by CLUSTER FORGET can be added again."
    )
    cluster_manual_failover_timeout = Option(
        Integer(1),
        5000,
        "Timeout of CLUSTER FAILOVER, in milliseconds. Writes are paused during the failover. Give all nodes the same "
        "value. A replica with a longer one can be elected after its primary has resumed its writes, which are then "
        "lost unless durability is quorum.",
    )
    cluster_config_save_behavior = Option(
        Choice("sync", "best-effort"),
        "sync",
        "Whether a node continues if it cannot write nodes.conf.",
        no_effect="a node always saves the state that its peers rely on before it continues",
    )
    cluster_slot_migration_log_max_len = Option(
        Integer(0, LONG_MAX), 1000, "How many finished slot migrations CLUSTER GETSLOTMIGRATIONS reports."
    )
    slot_migration_max_failover_repl_bytes = Option(
        Memory(-1, LONG_MAX),
        0,
        "Maximum bytes still in flight when writes to migrating slots are paused.",
        no_effect="cluster-slot-migration-handoff-max-lag-bytes decides that",
    )
    cluster_announce_client_ipv4 = Option(
        Text(), "", "The address announced to IPv4 clients.", check=_default_only, no_effect=_SAME_ADDRESS
    )
    cluster_announce_client_ipv6 = Option(
        Text(), "", "The address announced to IPv6 clients.", check=_default_only, no_effect=_SAME_ADDRESS
    )
    cluster_announce_client_port = Option(
        PORT, 0, "The port announced to clients only.", check=_default_only, no_effect=_SAME_ADDRESS
    )
    cluster_announce_client_tls_port = Option(
        PORT, 0, "The TLS port announced to clients only.", check=_default_only, no_effect=_SAME_ADDRESS
    )
    cluster_databases = Option(
        Integer(1, INT_MAX),
        1,
        "Number of databases in cluster mode, numbered from 0. Each spans all slots. A running node can only raise it.",
        scope=EQUAL,
    )
    cluster_slot_migration_write_pause_timeout = Option(
        Integer(0, LONG_MAX),
        10_000,
        "Milliseconds for which writes to migrating slots may be paused while their last changes are sent. After that "
        "the attempt fails and writes resume.",
    )
    cluster_slot_migration_handoff_max_lag_bytes = Option(
        Memory(0, LONG_MAX),
        2**20,
        "How many bytes of writes the target of a migration may lack when writes are paused. The source waits longer "
        "while the lag keeps shrinking. A value below 16 KB counts as that.",
    )
    cluster_slot_stats_enabled = Option(
        Switches("yes", "cpu", "net", "mem"),
        (),
        "What CLUSTER SLOT-STATS reports besides key counts: CPU time, network traffic, estimated memory. yes is cpu "
        "and net. Requests take longer while it is on.",
    )
    cluster_replica_no_failover = Option(
        FlagOrWord({"if-empty": False}),
        False,
        "Whether automatic failover is disabled for this replica. Valkey's if-empty counts as no, since "
        "cluster-replica-validity-factor, unless it is 0, keeps a replica without a copy from being elected.",
        scope=OWN,
        aliases=("cluster-slave-no-failover",),
    )
    cluster_replica_validity_factor = Option(
        Integer(0),
        1,  # Redis's default of 10 can promote a replica that is minutes behind
        "How many node timeouts a replica may be behind its primary and still stand for election. 0: no limit.",
        aliases=("cluster-slave-validity-factor",),
    )
    cluster_replica_max_lag = Option(
        Integer(0),
        0,
        "Maximum staleness of replica reads, in milliseconds. A replica that lags more redirects reads to its "
        "primary, or refuses them on its replica port. 0: no limit.",
    )
    cluster_replaced_data_ttl = Option(
        Integer(0),
        86400,
        "For how many seconds a node keeps its AOF or snapshot in replaced-data: after CLUSTER RESET, after a full "
        "sync has replaced data of which its primary may lack some, and after it has overwritten a file that it had "
        "not loaded. It also applies outside a cluster. 0: it keeps none.",
    )
    cluster_replicas = Option(
        Integer(0),
        0,
        "How many replicas shardkv-admin plans for each shard. Its option --replicas sets this for the cluster. "
        "0: as many as the shards have.",
        scope=EQUAL,
    )
    cluster_host_change = Option(
        Text(),
        "",
        "The change of hosts that shardkv-admin has begun and not finished. An empty value cancels it. "
        "Meanwhile a shard that gives its last slot away waits for the tool to place its nodes.",
        scope=EQUAL,
    )
    cluster_migration_barrier = Option(
        Integer(0),
        1,
        "How many replicas a primary must keep when one migrates to another primary.",
    )
    cluster_allow_replica_migration = Option(Flag(), True, "Whether replicas migrate to primaries that have none.")
