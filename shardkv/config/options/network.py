"""Network, process and client options."""

import re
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
from ..schema import EQUAL, IMMUTABLE, OWN, Option, Table
from ..templates import is_valid

PORT: Final = Integer(0, 65535)
ALLOWANCE: Final = Choice("no", "yes", "local")


_TITLE_PARTS: Final = ("title", "listen-addr", "server-mode", "port", "tls-port", "unixsocket", "config-file")


def address_only(value: str) -> str | None:
    """The check of an IP address or host name, which may be empty."""
    return None if re.fullmatch(r"[0-9A-Za-z.:_%-]{0,255}", value) else "argument must be an IP address or a host name"


def _title_template(value: str) -> str | None:
    return None if is_valid(value, _TITLE_PARTS) else "template format is invalid or contains unknown variables"


_RDMA: Final = "only TCP and Unix sockets are supported"


def _no_rdma(value: int) -> str | None:
    return f"No RDMA support: {_RDMA}" if value else None


class Network(Table, title="network"):
    """Where the node listens."""

    port = Option(PORT, 6379, "The TCP port for clients. 0: disabled.", scope=OWN)
    bind = Option(
        Addresses(),
        ("*", "-::*"),
        "The addresses to listen on for clients and the cluster bus. An address prefixed with - is skipped if the "
        "host does not have it.",
        scope=OWN,
    )
    bind_source_addr = Option(
        Text(),
        "",
        "The source address for connections to the primary and to other cluster nodes.",
        scope=OWN,
        check=address_only,
    )
    unixsocket = Option(Text(), "", "The path of a Unix socket to listen on as well.", mutable=IMMUTABLE)
    unixsocketperm = Option(
        Octal(0, 0o777), 0, "Permissions of the Unix socket. 0: follow the umask.", mutable=IMMUTABLE
    )
    unixsocketgroup = Option(Text(), "", "Group of the Unix socket. Empty: the process's group.", mutable=IMMUTABLE)
    tcp_backlog = Option(Integer(0), 511, "How many connections may wait to be accepted.", mutable=IMMUTABLE)
    tcp_keepalive = Option(Integer(0), 300, "Idle seconds before TCP keepalive probes are sent. 0: disabled.")
    timeout = Option(Integer(0), 0, "Seconds after which an idle client is disconnected. 0: never.")
    protected_mode = Option(Flag(), True, "Whether only local clients are served while no password is set.")
    socket_mark_id = Option(
        Integer(0, UINT_MAX),
        0,
        "A mark for the packets of listening sockets.",
        mutable=IMMUTABLE,
        no_effect="socket marks are for host routing rules and need privileges",
    )
    mptcp = Option(
        Flag(),
        False,
        "Whether clients may connect over Multipath TCP.",
        mutable=IMMUTABLE,
        no_effect="such clients fall back to plain TCP",
    )
    rdma_port = Option(PORT, 0, "The RDMA port for clients. 0: disabled.", check=_no_rdma, no_effect=_RDMA)
    rdma_bind = Option(Addresses(), (), "The addresses to listen on for RDMA.", no_effect=_RDMA)
    rdma_rx_size = Option(
        Integer(2**16, 2**24), 2**20, "Receive buffer size per RDMA connection.", mutable=IMMUTABLE, no_effect=_RDMA
    )
    rdma_completion_vector = Option(
        Integer(-1, 1024), -1, "The RDMA completion vector.", mutable=IMMUTABLE, no_effect=_RDMA
    )
    max_new_connections_per_cycle = Option(
        Integer(1, 1000), 10, "How many connections are accepted per event loop iteration."
    )
    max_new_tls_connections_per_cycle = Option(
        Integer(1, 1000), 1, "How many TLS connections are accepted per event loop iteration."
    )


class Clients(Table, title="clients"):
    """Client access and limits."""

    cluster_proxy = Option(
        Flag(),
        False,
        "Whether clients without cluster support can use any node. The node forwards requests for keys on other nodes.",
        scope=EQUAL,
    )
    cluster_proxy_cross_slot = Option(
        Flag(),
        False,
        "Whether proxied commands, transactions and scripts may span slots, with the atomicity of one server.",
        scope=EQUAL,
    )
    cluster_proxy_ordered_pipelines = Option(
        Flag(),
        False,
        "Whether the requests of a proxied pipeline take effect in order, as they always do on the endpoint port.",
        scope=EQUAL,
    )
    cluster_proxy_sentinel_names = Option(
        Text(),
        "mymaster",
        "The service names, separated by spaces, for Sentinel clients. Needs endpoint-port or cluster-proxy.",
        scope=EQUAL,
    )
    maxclients = Option(Integer(1, UINT_MAX), 10_000, "How many clients may be connected at once.")
    requirepass = Option(Secret(), b"", "The password of the default user. Empty: no password.", sensitive=True)
    proto_max_bulk_len = Option(Memory(2**20, LONG_MAX), 512 * 2**20, "Maximum length of a request argument, in bytes.")
    client_query_buffer_limit = Option(
        Limit(2**20),
        2**30,
        "How many bytes of incomplete requests are buffered before the client is disconnected.",
    )
    client_output_buffer_limit = Option(
        OutputLimits(),
        {"normal": (0, 0, 0), "replica": (256 * 2**20, 64 * 2**20, 60), "pubsub": (32 * 2**20, 8 * 2**20, 60)},
        "Output buffer limits per client class. A client is disconnected when it exceeds the hard limit, or stays "
        "above the soft limit for the given seconds. 0: no limit.",
    )
    maxmemory_clients = Option(
        MemoryOrPercent(-100, LONG_MAX),
        0,
        "Memory limit for all client buffers together, in bytes or as a percentage of maxmemory. 0: no limit.",
    )
    tracking_table_max_keys = Option(
        Integer(0, LONG_MAX),
        1_000_000,
        "Maximum number of keys tracked for client-side caching.",
    )


class Process(Table, title="general"):
    """The process itself."""

    daemonize = Option(Flag(), False, "Whether the node runs as a daemon.", mutable=IMMUTABLE)
    supervised = Option(
        Choice("upstart", "systemd", "auto", "no"),
        "no",
        "The supervisor to notify when the node is ready.",
        mutable=IMMUTABLE,
    )
    pidfile = Option(Text(), "", "The file to write the process ID to.", mutable=IMMUTABLE)
    loglevel = Option(
        Choice("debug", "verbose", "notice", "warning", "nothing"),
        "notice",
        "The lowest severity that is logged.",
    )
    logfile = Option(Text(kept=True), "", "The log file. Empty: standard output.", mutable=IMMUTABLE)
    log_format = Option(
        Choice("legacy", "logfmt", "json"),
        "legacy",
        "The log line format; legacy is Redis's. The other formats write one line per event, even for multi-line "
        "messages.",
    )
    log_timestamp_format = Option(
        Choice("legacy", "iso8601", "milliseconds"),
        "legacy",
        "The timestamp format in the log.",
    )
    hide_user_data_from_log = Option(Flag(), False, "Whether keys and values are kept out of the log.")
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
        "The node's zone, for clients that prefer nearby replicas. Reported by HELLO and INFO, and by CLUSTER SHARDS "
        "and SLOTS if it has the form of a hostname.",
        scope=OWN,
    )
    extended_redis_compatibility = Option(
        Flag(),
        False,
        "Whether HELLO and INFO identify the server as Redis.",
        no_effect="they always do",
    )
    databases = Option(
        Integer(1, INT_MAX),
        16,
        "Number of databases, numbered from 0. Cluster mode uses cluster-databases instead.",
        mutable=IMMUTABLE,
    )
    hz = Option(
        Integer(0, INT_MAX, clamp=(1, 500)),
        10,
        "How many times per second background tasks run (expiry, idle clients).",
    )
    active_expire_effort = Option(Integer(1, 10), 1, "Effort spent on finding expired keys, from 1 to 10.")
    always_show_logo = Option(Flag(), False, "Whether the banner is also written to a log file.", mutable=IMMUTABLE)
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
        Text(kept=True), "", "The locale for SORT ALPHA without STORE. Empty: taken from the environment.", scope=OWN
    )
    ignore_warnings = Option(
        Text(kept=True),
        "",
        "Start-up warnings to suppress.",
        no_effect="the node does not check for these kernel bugs",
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
