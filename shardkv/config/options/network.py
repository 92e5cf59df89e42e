"""Options of the network, of the process, and of its clients."""

from __future__ import annotations

from typing import Final

from ..kinds import (
    INT_MAX,
    LONG_MAX,
    UINT_MAX,
    Choice,
    Flag,
    Integer,
    Limit,
    Memory,
    MemoryOrPercent,
    Octal,
    Secret,
    Text,
)
from ..listkinds import Addresses, OutputLimits
from ..schema import IMMUTABLE, Option, Table
from ..templates import is_valid

PORT: Final = Integer(0, 65535)
ALLOWANCE: Final = Choice("no", "yes", "local")


_TITLE_PARTS: Final = ("title", "listen-addr", "server-mode", "port", "tls-port", "unixsocket", "config-file")


def _title_template(value: str) -> str | None:
    return None if is_valid(value, _TITLE_PARTS) else "template format is invalid or contains unknown variables"


_RDMA: Final = "clients come by TCP and Unix sockets"


def _no_rdma(value: int) -> str | None:
    return f"No RDMA support: {_RDMA}" if value else None


class Network(Table, title="network"):
    """Where the node listens."""

    port = Option(PORT, 6379, "The TCP port for clients. 0: none.")
    bind = Option(
        Addresses(),
        ("*", "-::*"),
        "The addresses to listen on, for clients and for the bus; one after a minus may be missing on this host.",
    )
    bind_source_addr = Option(
        Text(), "", "The local address from which this node dials its primary and the other nodes of its cluster."
    )
    unixsocket = Option(Text(), "", "The path of a Unix socket to listen on as well.", mutable=IMMUTABLE)
    unixsocketperm = Option(
        Octal(0, 0o777), 0, "The permissions of that socket's file. 0: as the umask has it.", mutable=IMMUTABLE
    )
    unixsocketgroup = Option(
        Text(), "", "The group of that socket's file. Empty: that of the process.", mutable=IMMUTABLE
    )
    tcp_backlog = Option(Integer(0), 511, "How many connections may wait to be accepted.", mutable=IMMUTABLE)
    tcp_keepalive = Option(
        Integer(0), 300, "Seconds of silence after which a connection is probed for a dead peer. 0: never."
    )
    timeout = Option(Integer(0), 0, "Seconds after which an idle client is closed. 0: never.")
    protected_mode = Option(Flag(), True, "Whether only local clients are served while no password is set.")
    socket_mark_id = Option(
        Integer(0, UINT_MAX),
        0,
        "A mark for the packets of listening sockets.",
        mutable=IMMUTABLE,
        no_effect="a mark is for routing rules of the host, and setting one needs privileges",
    )
    mptcp = Option(
        Flag(),
        False,
        "Whether clients may come by Multipath TCP.",
        mutable=IMMUTABLE,
        no_effect="the node listens for TCP, as which such a client comes then",
    )
    rdma_port = Option(PORT, 0, "The port for clients that come by RDMA. 0: none.", check=_no_rdma, no_effect=_RDMA)
    rdma_bind = Option(Addresses(), (), "The addresses for them.", no_effect=_RDMA)
    rdma_rx_size = Option(
        Integer(2**16, 2**24), 2**20, "The receive buffer of each of them.", mutable=IMMUTABLE, no_effect=_RDMA
    )
    rdma_completion_vector = Option(
        Integer(-1, 1024), -1, "The vector of their events.", mutable=IMMUTABLE, no_effect=_RDMA
    )
    max_new_connections_per_cycle = Option(Integer(1, 1000), 10, "How many connections are accepted in one round.")
    max_new_tls_connections_per_cycle = Option(
        Integer(1, 1000), 1, "How many TLS connections are accepted in one round."
    )


class Clients(Table, title="clients"):
    """What one client may use."""

    cluster_proxy = Option(
        Flag(),
        False,
        "Whether a client that knows nothing of clusters may talk to any node, which gets for it what others have.",
    )
    cluster_proxy_cross_slot = Option(
        Flag(),
        False,
        "Whether transactions and LMOVE of such a client may have keys of several slots. They are carried out slot by "
        "slot then, not at one moment.",
    )
    maxclients = Option(Integer(1, UINT_MAX), 10_000, "How many clients may be connected at once.")
    requirepass = Option(Secret(), b"", "The password of the default user. Empty: none is asked for.", sensitive=True)
    proto_max_bulk_len = Option(Memory(2**20, LONG_MAX), 512 * 2**20, "The longest word of a request, in bytes.")
    client_query_buffer_limit = Option(
        Limit(2**20),
        2**30,
        "How many bytes of unfinished requests a client may leave with us before it is closed.",
    )
    client_output_buffer_limit = Option(
        OutputLimits(),
        {"normal": (0, 0, 0), "replica": (256 * 2**20, 64 * 2**20, 60), "pubsub": (32 * 2**20, 8 * 2**20, 60)},
        "By class of client: one that leaves more than the hard limit unread, or more than the soft one for so many "
        "seconds, is closed. 0: no limit.",
    )
    maxmemory_clients = Option(
        MemoryOrPercent(-100, LONG_MAX),
        0,
        "The memory that all clients' buffers may take together; percent are of maxmemory. 0: no limit.",
    )
    tracking_table_max_keys = Option(
        Integer(0, LONG_MAX),
        1_000_000,
        "How many keys are remembered for client-side caching.",
    )


class Process(Table, title="general"):
    """The process itself."""

    daemonize = Option(Flag(), False, "Whether the node goes to the background.", mutable=IMMUTABLE)
    supervised = Option(
        Choice("upstart", "systemd", "auto", "no"),
        "no",
        "Who is told that the node is ready.",
        mutable=IMMUTABLE,
    )
    pidfile = Option(Text(), "", "A file for the process's id.", mutable=IMMUTABLE)
    loglevel = Option(
        Choice("debug", "verbose", "notice", "warning", "nothing"),
        "notice",
        "The least important lines that are logged.",
    )
    logfile = Option(Text(kept=True), "", "The file of the log. Empty: standard output.", mutable=IMMUTABLE)
    log_format = Option(
        Choice("legacy", "logfmt", "json"),
        "legacy",
        "How a log line looks; legacy is Redis's. The others are one line an event, also for a text of several lines.",
    )
    log_timestamp_format = Option(
        Choice("legacy", "iso8601", "milliseconds"),
        "legacy",
        "How the time stands in a log line.",
    )
    hide_user_data_from_log = Option(
        Flag(),
        False,
        "Whether keys and values are kept out of the log.",
        no_effect="no log line holds a key or a value",
    )
    syslog_enabled = Option(Flag(), False, "Whether the log goes to syslog, too.", mutable=IMMUTABLE)
    syslog_ident = Option(Text(kept=True), "redis", "The program's name in syslog.", mutable=IMMUTABLE)
    syslog_facility = Option(
        Choice("user", *(f"local{number}" for number in range(8))),
        "local0",
        "The facility in syslog.",
        mutable=IMMUTABLE,
    )
    availability_zone = Option(
        Text(),
        "",
        "Where the node stands, for clients that prefer near replicas: HELLO and INFO tell it and, if it is a name "
        "like a host's, CLUSTER SHARDS and SLOTS.",
    )
    extended_redis_compatibility = Option(
        Flag(),
        False,
        "Whether HELLO and INFO speak of Redis.",
        no_effect="they do in any case",
    )
    databases = Option(
        Integer(1, INT_MAX),
        16,
        "How many databases there are, numbered from 0. A cluster has cluster-databases.",
        mutable=IMMUTABLE,
    )
    hz = Option(
        Integer(0, INT_MAX, clamp=(1, 500)),
        10,
        "How often a second the node does its background work (expiry, idle clients).",
    )
    active_expire_effort = Option(Integer(1, 10), 1, "How eagerly keys whose time is over are looked for: 1 to 10.")
    always_show_logo = Option(
        Flag(), False, "Whether the banner is shown when the log is a file, too.", mutable=IMMUTABLE
    )
    set_proc_title = Option(
        Flag(),
        True,
        "Whether the process list shows the node's address and role.",
        mutable=IMMUTABLE,
    )
    proc_title_template = Option(
        Text(),
        "{title} {listen-addr} {server-mode}",
        "What the process list shows, with {title}, {listen-addr}, {server-mode}, {port}, "
        "{tls-port}, {unixsocket} and {config-file} filled in.",
        check=_title_template,
    )
    locale_collate = Option(
        Text(kept=True), "", "The locale by which SORT ALPHA compares what it does not store. Empty: the environment's."
    )
    ignore_warnings = Option(
        Text(kept=True),
        "",
        "Start-up warnings to keep still about.",
        no_effect="the kernel defects that it silences are not looked for",
    )
    enable_debug_command = Option(
        ALLOWANCE, "no", "Whether DEBUG may be used: no, yes, or by local clients.", mutable=IMMUTABLE
    )
    enable_module_command = Option(
        ALLOWANCE,
        "no",
        "Whether MODULE LOAD, LOADEX and UNLOAD are allowed: no, yes, or by local clients.",
        mutable=IMMUTABLE,
    )
    enable_protected_configs = Option(
        ALLOWANCE,
        "no",
        "Whether CONFIG SET may change dir and dbfilename: no, yes, or for local clients.",
        mutable=IMMUTABLE,
    )
