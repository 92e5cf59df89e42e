"""Options for parts of Redis and Valkey that shardkv does not have. They are accepted so that config files load."""

from typing import Final

from ..kinds import LONG_MAX, Choice, ChoiceOrLevel, Flag, Integer, MemoryOrPercent, Text
from ..listkinds import Ignored, Lines
from ..schema import IMMUTABLE, OWN, Option, Table

_FORK: Final = "snapshots in the background always fork"
_CERTIFICATE: Final = "a node has one certificate"
_PRIORITY: Final = "clients have no priorities"
_HOT_KEYS: Final = "HOTKEYS START takes such settings as arguments"
_GROUPS: Final = "OpenSSL's default groups are used"
_PEER_NAME: Final = "a node checks who has signed the certificate of a peer, but not its name"
_BUS: Final = "a node does not insist on a protected bus; protect it with cluster-auth-secret or tls-cluster"


def _hidden(doc: str) -> Option[None]:
    """An option that Redis or Valkey does not list, and that tunes or tests their internals."""
    return Option(Ignored(), None, doc, mutable=IMMUTABLE, file_only=True, no_effect="these internals differ")


class Foreign(Table, title="other options of Redis and Valkey", scope=OWN):
    """None of them has an effect."""

    off_cpu_tracking = Option(
        Flag(), True, "Whether the slow log shows CPU time.", no_effect="it shows only the duration"
    )
    stream_stats = Option(Flag(), False, "Whether INFO has histograms of streams.", no_effect="it has none")
    vset_force_single_threaded_execution = Option(
        Flag(), False, "Whether vector sets avoid threads.", no_effect="they always do"
    )
    tls_groups = Option(
        Text(),
        "",
        "The groups to allow for key exchange.",
        check=lambda value: _GROUPS if value else None,
        no_effect=_GROUPS,
    )
    tls_expected_peer_name = Option(
        Text(),
        "",
        "The name that the certificates of other nodes must have.",
        check=lambda value: _PEER_NAME if value else None,
        no_effect=_PEER_NAME,
    )
    cluster_bus_port_protected_mode = Option(
        Flag(),
        False,
        "Whether a cluster node refuses to run without TLS on the bus.",
        check=lambda value: _BUS if value else None,
        no_effect=_BUS,
    )
    tls_alt_cert_file = Option(Text(), "", "A second certificate.", no_effect=_CERTIFICATE)
    tls_alt_key_file = Option(Text(), "", "The private key of the second certificate.", no_effect=_CERTIFICATE)
    tls_alt_key_file_pass = Option(Text(), "", "The passphrase of that key.", sensitive=True, no_effect=_CERTIFICATE)
    repl_compression = Option(
        ChoiceOrLevel("no", "yes", "lz4", "zstd"),
        "no",
        "How the replication stream is compressed.",
        no_effect="it never is",
    )
    repl_compression_max_latency = Option(
        Integer(0), 100, "How long compression may delay the replication stream.", no_effect="it is never compressed"
    )
    repl_throttling_enabled = Option(
        Flag(), False, "Whether writes slow down for a lagging replica.", no_effect="Valkey's throttling is absent"
    )
    forkless_infrastructure_enabled = Option(Flag(), False, "Whether snapshots can avoid a fork.", no_effect=_FORK)
    forkless_policy = Option(
        Choice("require-fork", "prefer-forkless"), "require-fork", "When snapshots avoid a fork.", no_effect=_FORK
    )
    priority_preemptive_poll_interval_us = Option(
        Integer(0), 2000, "Microseconds between polls of the clients with priority.", no_effect=_PRIORITY
    )
    priority_subnets = Option(
        Lines(),
        (),
        "The networks whose clients have priority.",
        mutable=IMMUTABLE,
        file_only=True,
        no_effect=_PRIORITY,
    )
    maxclients_reserved = Option(
        Integer(0), 0, "Connections that are kept for clients with priority.", no_effect=_PRIORITY
    )
    cluster_replica_priority = Option(
        Integer(0, LONG_MAX),
        0,
        "The rank of this replica in a failover.",
        no_effect="replicas are ranked by their data",
    )
    maxmemory_scripts = Option(
        MemoryOrPercent(-100, LONG_MAX), 0, "The memory for cached scripts.", no_effect="see lua-memory-limit"
    )
    hotkeys_top_k = Option(Integer(0), 0, "How many hot keys are tracked all the time.", no_effect=_HOT_KEYS)
    hotkeys_sampling_percentage = Option(
        Integer(0, 100), 1, "The share of accesses that are sampled.", no_effect=_HOT_KEYS
    )
    hotkeys_window_seconds = Option(Integer(0), 1, "The period over which accesses are counted.", no_effect=_HOT_KEYS)

    cluster_ping_interval = _hidden("Milliseconds between pings on the bus.")
    cluster_message_gossip_perc = _hidden("The share of the nodes that a ping reports on.")
    cluster_slot_migration_max_archived_tasks = _hidden("How many finished migrations are listed.")
    cluster_slot_migration_sync_buffer_drain_timeout = _hidden("How long a migration may take to catch up.")
    lazyexpire_nested_arbitrary_keys = _hidden("Whether SCAN deletes expired keys inside a transaction.")
    debug_context = _hidden("A text for crash reports.")
    enable_debug_assert = _hidden("Whether further assertions are checked.")
    min_io_threads_avoid_copy_reply = _hidden("The I/O threads from which replies are not copied.")
    min_string_size_avoid_copy_reply = _hidden("The size from which a reply is not copied.")
    min_string_size_avoid_copy_reply_threaded = _hidden("The same size with I/O threads.")
