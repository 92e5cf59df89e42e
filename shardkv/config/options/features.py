"""Options for scripts, notifications, the slow log, ACLs, TLS and metrics, and file-only directives."""

from typing import Final

from ..kinds import LONG_MAX, Choice, Flag, Integer, Memory, Text
from ..listkinds import EventClasses, Ignored, Lines, Percentiles, Refused, Renames
from ..schema import EQUAL, IMMUTABLE, OWN, PROTECTED, Option, Table
from .network import PORT

_SESSIONS: Final = "Python uses OpenSSL's default session cache"


class Observation(Table, title="slow log, latency and events"):
    """Monitoring."""

    slowlog_log_slower_than = Option(
        Integer(-1, LONG_MAX),
        10_000,
        "Log commands that take at least this many microseconds. -1: none; 0: all.",
        aliases=("commandlog-execution-slower-than",),
    )
    slowlog_max_len = Option(
        Integer(0, LONG_MAX),
        128,
        "Maximum number of slow log entries.",
        aliases=("commandlog-slow-execution-max-len",),
    )
    slowlog_entry_max_argc = Option(
        Integer(2), 32, "Maximum number of arguments kept in a slow log or command log entry."
    )
    slowlog_entry_max_string_len = Option(
        Integer(1, LONG_MAX), 128, "Maximum bytes kept of each argument in a slow log or command log entry."
    )
    key_memory_histograms = Option(
        Flag(),
        False,
        "Whether INFO keysizes includes memory histograms.",
        mutable=IMMUTABLE,
        no_effect="INFO keysizes counts lengths only; shardkv-admin bigkeys finds large keys",
    )
    commandlog_request_larger_than = Option(
        Integer(-1, LONG_MAX), 2**20, "Size threshold for the large-request log, in bytes. -1: log none; 0: log all."
    )
    commandlog_large_request_max_len = Option(
        Integer(0, LONG_MAX), 128, "Maximum number of entries in the large-request log."
    )
    commandlog_reply_larger_than = Option(
        Integer(-1, LONG_MAX), 2**20, "Size threshold for the large-reply log, in bytes. -1: log none; 0: log all."
    )
    commandlog_large_reply_max_len = Option(
        Integer(0, LONG_MAX), 128, "Maximum number of entries in the large-reply log."
    )
    latency_monitor_threshold = Option(
        Integer(0, LONG_MAX),
        0,
        "Record latency events of at least this many milliseconds. 0: disabled.",
    )
    latency_tracking = Option(Flag(), True, "Whether to keep a latency histogram for each command.")
    latency_tracking_info_percentiles = Option(
        Percentiles(),
        (50.0, 99.0, 99.9),
        "The percentiles that INFO latencystats shows.",
    )
    notify_keyspace_events = Option(
        EventClasses(),
        "",
        "Which keyspace notifications to publish: K (keyspace), E (keyevent), S, T, I and V (with hash fields), plus "
        "the event class letters.",
        scope=EQUAL,
    )
    metrics_port = Option(
        PORT,
        0,
        "The HTTP port for the dashboard (/) and Prometheus metrics (/metrics). 0: disabled. If the default user "
        "needs a password, requests must authenticate as a user allowed to run INFO.",
        scope=OWN,
    )


class Scripts(Table, title="scripts"):
    """Lua."""

    busy_reply_threshold = Option(
        Integer(0, LONG_MAX),
        5000,
        "Milliseconds a script may run before other clients get BUSY errors.",
        aliases=("lua-time-limit",),
    )
    lua_enable_insecure_api = Option(
        Flag(),
        False,
        "Whether scripts see functions that can break out of their sandbox.",
        aliases=("lua-enable-deprecated-api",),
        mutable=PROTECTED,
        no_effect="the sandbox has no such functions",
    )
    lua_memory_limit = Option(
        Memory(0, LONG_MAX),
        256 * 1024 * 1024,
        "Memory limit for scripts; function libraries have a separate limit of the same size. A script that exceeds "
        "it fails. 0: no limit, so a script can exhaust the node's memory.",
    )


class Access(Table, title="access control"):
    """Users."""

    aclfile = Option(Text(kept=True), "", "The file that defines ACL users.", mutable=IMMUTABLE)
    acl_pubsub_default = Option(
        Choice("allchannels", "resetchannels"), "resetchannels", "Default channel permissions of new users."
    )
    acllog_max_len = Option(Integer(0, LONG_MAX), 128, "Maximum number of ACL LOG entries.")


class Tls(Table, title="TLS", scope=OWN):
    """Encrypted links."""

    tls_port = Option(PORT, 0, "The TLS port for clients. 0: disabled.")
    tls_cluster = Option(Flag(), False, "Whether the cluster bus uses TLS.")
    tls_replication = Option(Flag(), False, "Whether a replica connects to its primary over TLS.")
    tls_auth_clients = Option(Choice("no", "yes", "optional"), "yes", "Whether clients must present a certificate.")
    tls_cert_file = Option(Text(), "", "This node's certificate.", rereads=True)
    tls_key_file = Option(Text(), "", "The private key of the certificate in tls-cert-file.", rereads=True)
    tls_key_file_pass = Option(Text(), "", "The passphrase of the private key.", sensitive=True)
    tls_client_cert_file = Option(
        Text(), "", "The certificate for outgoing connections. Empty: use tls-cert-file.", rereads=True
    )
    tls_client_key_file = Option(
        Text(), "", "The private key of the certificate in tls-client-cert-file.", rereads=True
    )
    tls_client_key_file_pass = Option(Text(), "", "The passphrase of the private key.", sensitive=True)
    tls_auth_clients_user = Option(
        Choice("CN", "URI", "off"),
        "off",
        "The field of a verified client certificate that names its ACL user: the common name, or a URI among the "
        "alternative names. If that user exists and is enabled, the client needs no AUTH.",
    )
    tls_auto_reload_interval = Option(
        Integer(0),
        0,
        "Seconds between checks for changed certificates and keys, which are then reloaded. 0: reload only on CONFIG "
        "SET.",
    )
    tls_ca_cert_file = Option(Text(), "", "A file of trusted CA certificates.", rereads=True)
    tls_ca_cert_dir = Option(Text(), "", "A directory of trusted CA certificates.", rereads=True)
    tls_dh_params_file = Option(Text(), "", "A file of Diffie-Hellman parameters.", rereads=True)
    tls_protocols = Option(
        Text(), "", 'Allowed TLS versions, such as "TLSv1.2 TLSv1.3". Empty: the library\'s default.'
    )
    tls_ciphers = Option(Text(), "", "The ciphers to allow up to TLS 1.2.")
    tls_ciphersuites = Option(
        Text(), "", "The cipher suites to allow in TLS 1.3. Rejected before Python 3.15, which is needed to set them."
    )
    tls_prefer_server_ciphers = Option(Flag(), False, "Whether the server's cipher order overrides the client's.")
    tls_session_caching = Option(Flag(), True, "Whether TLS sessions can be resumed.")
    tls_session_cache_size = Option(Integer(0), 20_480, "Maximum number of cached TLS sessions.", no_effect=_SESSIONS)
    tls_session_cache_timeout = Option(Integer(0), 300, "Seconds a TLS session stays cached.", no_effect=_SESSIONS)


class Directives(Table, title="directives"):
    """Directives for config files and the command line; not available through CONFIG."""

    rename_command = Option(
        Renames(),
        (),
        "Renames a command; an empty new name disables it.",
        mutable=IMMUTABLE,
        file_only=True,
    )
    user = Option(
        Lines(),
        (),
        "A user and their rules, as in ACL SETUSER.",
        mutable=IMMUTABLE,
        file_only=True,
        sensitive=True,
    )
    role = Option(
        Lines(),
        (),
        "A role of Valkey and its rules. A user line with role=NAME gets them as further selectors.",
        mutable=IMMUTABLE,
        file_only=True,
    )
    loadmodule = Option(
        Lines(),
        (),
        "A Python module to load (package.module, an entry point or a .py file), followed by option-value pairs. "
        "Redis's libraries for the built-in types are accepted with their arguments.",
        mutable=IMMUTABLE,
        file_only=True,
    )
    sentinel = Option(
        Refused(
            "shardkv-node has no Sentinel mode: run Redis's redis-sentinel, which can watch these nodes, or use a "
            "cluster (shardkv-admin up), which fails over by itself"
        ),
        None,
        "Sentinel directives. Rejected, because there is no Sentinel mode.",
        mutable=IMMUTABLE,
        file_only=True,
    )
    list_max_ziplist_entries = Option(
        Ignored(),
        None,
        "Replaced by list-max-listpack-size.",
        mutable=IMMUTABLE,
        file_only=True,
        no_effect="removed in Redis 3.2 but still found in config files",
    )
    list_max_ziplist_value = Option(
        Ignored(),
        None,
        "Replaced by list-max-listpack-size.",
        mutable=IMMUTABLE,
        file_only=True,
        no_effect="removed in Redis 3.2 but still found in config files",
    )
    events_per_io_thread = Option(
        Ignored(),
        None,
        "Pending events per active I/O thread.",
        mutable=IMMUTABLE,
        file_only=True,
        no_effect="removed in Valkey 9 but still found in config files",
    )
    lua_replicate_commands = Option(
        Ignored(),
        None,
        "Whether scripts are replicated by their effects.",
        mutable=IMMUTABLE,
        file_only=True,
        no_effect="removed in Redis 7.0 but still found in config files",
    )
