"""Options for snapshots, the AOF and the data directory."""

from collections.abc import Callable
from typing import Final

from ...utf8 import to_bytes
from ..kinds import INT_MAX, INT_MIN, LONG_MAX, Choice, Flag, FlagOrWord, Folder, Integer, Memory, Text
from ..listkinds import SaveRules, ShutdownWords
from ..schema import EQUAL, IMMUTABLE, OWN, PROTECTED, Option, Table

_NAME_MAX: Final = 255


def _preload_format(value: str) -> str | None:
    kind, _, path = value.partition(":")
    return None if not value or (kind in ("aof", "rdb") and path) else "preload-file must be aof:PATH or rdb:PATH"


def _name_only(option: str, what: str, empty: bool = False) -> Callable[[str], str | None]:
    def check(value: str) -> str | None:
        if "/" in value:
            return f"{option} can't be a path, just a {what}"
        if value in (".", "..") or len(to_bytes(value)) > _NAME_MAX:
            return f"{option} is not a valid {what}"
        if not value and not empty:
            return f"{option} can't be empty"
        return None

    return check


class Snapshots(Table, title="snapshotting"):
    """RDB files, and how the node shuts down."""

    dir = Option(
        Folder(),
        "",
        "The directory for all of the node's files. Empty: the working directory.",
        mutable=PROTECTED,
        awaits_data=True,
    )
    save = Option(
        SaveRules(),
        ((3600, 1), (300, 100), (60, 10_000)),
        "Pairs of SECONDS CHANGES: take a snapshot after SECONDS if there were at least CHANGES changes. Empty: never.",
    )
    dbfilename = Option(
        Text(kept=True),
        "dump.rdb",
        "The snapshot's file name.",
        mutable=PROTECTED,
        check=_name_only("dbfilename", "filename", empty=True),
    )
    stop_writes_on_bgsave_error = Option(Flag(), True, "Whether writes are refused after a snapshot failed.")
    rdbcompression = Option(
        FlagOrWord({"lzf": True, "lz4": True, "zstd": True}),
        True,
        "Whether strings of more than 20 bytes are compressed (LZF) in a snapshot. Valkey's lzf, lz4 and zstd count "
        "as yes.",
    )
    rdbchecksum = Option(Flag(), True, "Whether a snapshot ends with a checksum.", mutable=IMMUTABLE)
    rdb_save_incremental_fsync = Option(Flag(), True, "Whether a snapshot is fsynced incrementally as it is written.")
    rdb_del_sync_files = Option(Flag(), False, "Whether the snapshot files of replication are deleted after use.")
    sanitize_dump_payload = Option(
        Choice("no", "yes", "clients"),
        "no",
        "Whether compact encodings are fully validated on load.",
        no_effect="they are always validated",
    )
    shutdown_on_sigint = Option(ShutdownWords(), ("default",), "The SHUTDOWN options used on SIGINT.")
    shutdown_on_sigterm = Option(
        ShutdownWords(),
        ("default",),
        "The SHUTDOWN options used on SIGTERM. failover: a primary of a cluster first lets a replica take over. Unless "
        "it is given, it is failover in a cluster, except on a cache.",
        derivable=True,
    )
    shutdown_timeout = Option(
        Integer(0),
        10,
        "Seconds that a shutdown waits for replicas to catch up. The waits of a cluster node for its clients to move, "
        "and for its last replies to arrive, each have the same limit.",
    )


class Durability(Table, title="durability"):
    """When writes are acknowledged."""

    durability = Option(
        Choice("local", "quorum"),
        "local",
        "When a write is acknowledged: once this node has it, or (quorum) once it would survive the failure or "
        "isolation of a node. quorum needs cluster mode, and all nodes must have it. Unless it is given, it is quorum "
        "in a cluster.",
        scope=EQUAL,
        derivable=True,
    )


class AppendOnly(Table, title="append only file"):
    """The append only file (AOF)."""

    appendonly = Option(
        Flag(),
        False,
        "Whether writes are logged to the append only file (AOF). Unless it is given, it is yes, except on a cache.",
        scope=OWN,
        awaits_data=True,
        derivable=True,
    )
    appendfilename = Option(
        Text(kept=True),
        "appendonly.aof",
        "The prefix of AOF file names.",
        mutable=IMMUTABLE,
        check=_name_only("appendfilename", "filename"),
    )
    appenddirname = Option(
        Text(kept=True),
        "appendonlydir",
        "The directory for AOF files, inside dir.",
        mutable=IMMUTABLE,
        check=_name_only("appenddirname", "dirname"),
    )
    appendfsync = Option(
        Choice("everysec", "always", "no"),
        "everysec",
        "When the AOF is fsynced: every second, before each reply, or when the kernel decides. Unless it is given, it "
        "is always on a primary with an AOF.",
        derivable=True,
    )
    no_appendfsync_on_rewrite = Option(Flag(), False, "Whether to skip AOF fsyncs during a background save or rewrite.")
    auto_aof_rewrite_percentage = Option(
        Integer(0, INT_MAX),
        100,
        "Rewrite the AOF when it has grown by this percentage since the last rewrite. 0: never.",
    )
    auto_aof_rewrite_min_size = Option(
        Memory(0, LONG_MAX),
        64 * 2**20,
        "Minimum AOF size for an automatic rewrite. Unless it is given, it is at most an eighth of the disk's free "
        "space at the node's start.",
        derivable=True,
    )
    aof_load_truncated = Option(Flag(), True, "Whether a truncated AOF is loaded up to its last complete command.")
    aof_load_corrupt_tail_max_size = Option(
        Integer(0, LONG_MAX),
        0,
        "A corrupt tail of the last AOF file is truncated at start-up if it has at most this many bytes.",
    )
    backupdirname = Option(
        Text(kept=True),
        "backupdir",
        "The directory that BACKUP writes to, inside dir.",
        mutable=IMMUTABLE,
        check=_name_only("backupdirname", "dirname"),
    )
    backup_sealed_ttl = Option(Integer(0), 0, "Seconds after which a sealed backup is deleted. 0: never.")
    preload_file = Option(
        Text(),
        "",
        "A file to load at start-up instead of the node's own data: aof:MANIFEST, aof:FILE or rdb:FILE. Once the "
        "node has saved these data, later starts load its own files.",
        mutable=IMMUTABLE,
        check=_preload_format,
    )
    aof_use_rdb_preamble = Option(Flag(), True, "Whether a rewritten AOF starts with an RDB snapshot.")
    aof_timestamp_enabled = Option(
        Flag(), False, "Whether the AOF includes timestamps. The node then also keeps a history of its earlier AOFs."
    )
    aof_history_ttl = Option(
        Integer(0),
        86400,
        "For how many seconds a node with aof-timestamp-enabled keeps an AOF that a rewrite or a full sync has "
        "replaced, while the disk has room. 0: it keeps none.",
    )
    aof_rewrite_incremental_fsync = Option(
        Flag(), True, "Whether an AOF rewrite is fsynced incrementally as it is written."
    )
    aof_disable_auto_gc = Option(Flag(), False, "Whether obsolete AOF files are kept.")
    loading_process_events_interval_bytes = Option(
        Integer(1024), 2 * 2**20, "While loading, serve clients each time this many bytes have been read.", hidden=True
    )
    key_load_delay = Option(Integer(INT_MIN), 0, "Microseconds to wait after each loaded key, for tests.", hidden=True)
    rdb_key_save_delay = Option(
        Integer(INT_MIN), 0, "Microseconds to wait after each saved key, for tests.", hidden=True
    )
