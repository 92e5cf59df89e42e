"""INFO. Each section is a function that yields its fields."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import Any, Final, TypeAlias

from ....acl.selector import Reason
from ....pubsub.channels import Way
from ....resp.info_text import field_lines, one_word
from ....state.context import Context
from ....state.versions import REDIS_VERSION, SHARDKV_VERSION
from ....state.world import Facts
from ...clients.connection import mode_of
from ...hashes.expired_fields import hashes_that_expire
from .clients import clients
from .memory import memory
from .persistence import persistence
from .replication import replication

Fields: TypeAlias = Iterator[tuple[str, Any]]
Section: TypeAlias = "Callable[[Context, Facts], Fields]"

_DAY: Final = 86400
_LRU_MASK: Final = 2**24 - 1


def _server(ctx: Context, facts: Facts) -> Fields:
    uptime = max(0, ctx.now - facts["started"]) // 1000
    yield "redis_version", REDIS_VERSION
    yield "redis_git_sha1", "00000000"
    yield "redis_git_dirty", 0
    yield "redis_build_id", "0"
    yield "redis_mode", mode_of(ctx)
    yield "shardkv_version", SHARDKV_VERSION
    yield "shardkv_data_plane", "pure" if ctx.readiness.lane is None else "compiled"
    yield "python_version", facts["python"]
    yield "os", facts["os"]
    yield "arch_bits", 64
    yield "monotonic_clock", "POSIX clock_gettime"
    yield "multiplexing_api", facts["multiplexing"]
    yield "atomicvar_api", "gil"  # one thread at a time runs Python
    yield "gcc_version", facts["compiler"]
    yield "process_id", facts["pid"]
    yield "process_supervised", facts["supervised"]
    yield "run_id", facts["run_id"]
    yield "tcp_port", facts["tcp_port"]
    yield "server_time_usec", ctx.world.microseconds()
    yield "uptime_in_seconds", uptime
    yield "uptime_in_days", uptime // _DAY
    yield "hz", ctx.config.hz
    yield "configured_hz", ctx.config.hz
    yield "lru_clock", ctx.now // 1000 & _LRU_MASK
    yield "executable", facts["executable"]
    yield "config_file", facts["config_file"]
    yield "io_threads_active", int(facts.get("io_threads_active", False))
    if ctx.config.availability_zone:
        yield "availability_zone", ctx.config.availability_zone
    yield from _listeners(ctx)
    if ctx.replication.stopping.waiting:
        yield "shutdown_in_milliseconds", ctx.replication.stopping.left


def _listeners(ctx: Context) -> Fields:
    """The addresses that the node listens on."""
    config = ctx.config
    listeners: list[tuple[str, tuple[str, ...], str]] = []
    for name, port in (("tcp", config.port), ("tls", config.tls_port)):
        if port:
            listeners.append((name, config.bind, f",port={port}"))
    if config.unixsocket:
        listeners.append(("unix", (config.unixsocket,), ""))
    for number, (name, addresses, port_shown) in enumerate(listeners):
        where = "".join(f",bind={one_word(address)}" for address in addresses)
        yield f"listener{number}", f"name={name}{where}{port_shown}"


_REASONS: Final = {
    Reason.AUTH: "auth",
    Reason.COMMAND: "cmd",
    Reason.KEY: "key",
    Reason.CHANNEL: "channel",
    Reason.TLS_CERT: "tls_cert",
}


def _stats(ctx: Context, facts: Facts) -> Fields:
    stats = ctx.statistics.stats
    hits, misses = ctx.statistics.stats.hits, ctx.statistics.stats.misses
    yield "total_connections_received", stats.connections
    yield "total_commands_processed", stats.commands
    yield "instantaneous_ops_per_sec", round(stats.commands_rate.per_second)
    yield "total_net_input_bytes", stats.bytes_in
    yield "total_net_output_bytes", stats.bytes_out
    yield "total_net_repl_input_bytes", stats.replication_bytes_in
    yield "total_net_repl_output_bytes", stats.replication_bytes_out
    yield "instantaneous_input_kbps", f"{stats.input_rate.per_second / 1024:.2f}"
    yield "instantaneous_output_kbps", f"{stats.output_rate.per_second / 1024:.2f}"
    yield "instantaneous_input_repl_kbps", f"{stats.replication_input_rate.per_second / 1024:.2f}"
    yield "instantaneous_output_repl_kbps", f"{stats.replication_output_rate.per_second / 1024:.2f}"
    yield "rejected_connections", stats.rejected_connections
    yield "sync_full", ctx.replication.syncs.full
    yield "sync_partial_ok", ctx.replication.syncs.partial
    yield "sync_partial_err", ctx.replication.syncs.refused
    yield "expired_subkeys", stats.expired_fields
    yield "expired_keys", stats.expired
    yield "expired_stale_perc", f"{stats.expired_stale_percent:.2f}"
    yield "expired_time_cap_reached_count", stats.expire_time_cap_reached
    yield "expire_cycle_cpu_milliseconds", int(stats.expire_cycle_cpu_ms)
    yield "evicted_keys", stats.evicted
    yield "evicted_clients", stats.evicted_clients
    yield "evicted_scripts", ctx.scripts.cache.evicted
    exceeded, exceeded_now = ctx.keys.memory.exceeded_ms
    yield "total_eviction_exceeded_time", exceeded
    yield "current_eviction_exceeded_time", exceeded_now
    yield "keyspace_hits", hits
    yield "keyspace_misses", misses
    channels = ctx.observers.messages.channels
    yield "pubsub_channels", channels.total()
    yield "pubsub_patterns", channels.total(Way.PATTERN)
    yield "pubsubshard_channels", channels.total(Way.SHARD)
    yield "latest_fork_usec", round(facts["fork_seconds"] * 1e6)
    yield "total_forks", facts["forks"]
    yield "migrate_cached_sockets", facts["migrate_connections"]
    yield "slave_expires_tracked_keys", len(ctx.keys.expiring.remembered)
    for name in (
        "active_defrag_hits",
        "active_defrag_misses",
        "active_defrag_key_hits",
        "active_defrag_key_misses",
        "total_active_defrag_time",
        "current_active_defrag_time",
    ):
        yield name, 0
    table = ctx.observers.messages.tracking
    yield "tracking_total_keys", table.keys
    yield "tracking_total_items", table.items
    yield "tracking_total_prefixes", table.prefixes
    yield "unexpected_error_replies", stats.unexpected_errors
    yield "total_error_replies", stats.error_replies
    yield "dump_payload_sanitizations", 0
    yield "total_reads_processed", stats.reads
    yield "total_writes_processed", stats.writes
    yield "io_threaded_reads_processed", stats.threaded_reads
    yield "io_threaded_writes_processed", stats.threaded_writes
    yield "client_query_buffer_limit_disconnections", stats.query_limit_disconnections
    yield "client_output_buffer_limit_disconnections", stats.output_limit_disconnections
    yield "reply_buffer_shrinks", 0
    yield "reply_buffer_expands", 0
    for reason, count in ctx.clients.access.denied.items():
        yield f"acl_access_denied_{_REASONS[reason]}", count
    counts, totals, longest = zip((0, 0.0, 0.0), *ctx.statistics.stats.slow_commands.values(), strict=True)
    yield "slowlog_commands_count", sum(counts)
    yield "slowlog_commands_time_ms_max", f"{max(longest):.2f}"
    yield "slowlog_commands_time_ms_sum", f"{sum(totals):.2f}"
    yield "hash_templates", 0  # hashes never share their field names here
    yield "hash_template_keys", 0


def _cpu(ctx: Context, facts: Facts) -> Fields:
    yield "used_cpu_sys", f"{facts['cpu_sys']:.6f}"
    yield "used_cpu_user", f"{facts['cpu_user']:.6f}"
    yield "used_cpu_sys_children", f"{facts['cpu_sys_children']:.6f}"
    yield "used_cpu_user_children", f"{facts['cpu_user_children']:.6f}"
    yield "used_cpu_sys_main_thread", f"{facts['cpu_sys_main']:.6f}"
    yield "used_cpu_user_main_thread", f"{facts['cpu_user_main']:.6f}"


def _modules(ctx: Context, facts: Facts) -> Fields:
    for module in ctx.modules.listing():
        name = module[b"name"].decode()
        yield "module", f"name={name},ver={module[b'ver']},api=1,filters=0,usedby=[],using=[],options=[]"
    yield from ctx.keys.services.info()


def _commandstats(ctx: Context, facts: Facts) -> Fields:
    for name, stats in ctx.statistics.stats.by_command.items():
        if stats.calls or stats.rejected or stats.failed:
            each = stats.microseconds / stats.calls if stats.calls else 0.0
            yield (
                f"cmdstat_{name}",
                f"calls={stats.calls},usec={round(stats.microseconds)},usec_per_call={each:.2f},"
                f"rejected_calls={stats.rejected},failed_calls={stats.failed}{_slow_calls(ctx, name)}",
            )


def _slow_calls(ctx: Context, name: str) -> str:
    slow = ctx.statistics.stats.slow_commands.get(name)
    return ",slowlog_count={},slowlog_time_ms_sum={:.2f},slowlog_time_ms_max={:.2f}".format(*slow) if slow else ""


def _hotkeys(ctx: Context, facts: Facts) -> Fields:
    tracker = ctx.statistics.instruments.hot_keys
    if tracker.latest is not None:
        yield "hotkeys-tracking-active", int(tracker.running(ctx.now) is not None)
        yield "hotkeys-cmd-cpu-time", round(1000 * tracker.latest.overhead)


def _latencystats(ctx: Context, facts: Facts) -> Fields:
    wanted = ctx.config.latency_tracking_info_percentiles
    for name, stats in ctx.statistics.stats.by_command.items():
        durations = stats.durations
        if wanted and durations.calls:
            found = zip(wanted, durations.percentiles(wanted), strict=True)
            yield f"latency_percentiles_usec_{name}", ",".join(f"p{share:g}={value:.3f}" for share, value in found)


def _errorstats(ctx: Context, facts: Facts) -> Fields:
    for code, count in sorted(ctx.statistics.stats.errors.items()):
        yield f"errorstat_{code}", f"count={count}"


def _cluster(ctx: Context, facts: Facts) -> Fields:
    yield "cluster_enabled", int(ctx.sharding.cluster is not None)
    transactions = ctx.sharding.transactions
    if transactions is not None and (ctx.sharding.spanning or ctx.sharding.ledger):
        yield from transactions.statistics()


def _keyspace(ctx: Context, facts: Facts) -> Fields:
    for index, database in enumerate(ctx.keys.databases):
        if database is not None and database.shown:
            average = round(ctx.keys.expiring.cycles[index].average_ttl)
            yield (
                f"db{index}",
                f"keys={database.shown},expires={database.expiring},avg_ttl={average},"
                f"subexpiry={hashes_that_expire(database)}",
            )


def _keysizes(ctx: Context, facts: Facts) -> Fields:
    histograms, age = ctx.keys.sizes.latest()
    for (index, kind), counts in histograms.items():
        yield f"db{index}_distrib_{kind}", ",".join(f"{_least_size(bits)}={counts[bits]}" for bits in sorted(counts))
    if age:
        yield "keysizes_age_seconds", age


def _least_size(bits: int) -> str:
    """The least size of this bit length: 0, 1, 2, 4 ... 512, 1K, 2K ..."""
    unit, power = divmod(bits - 1, 10)
    return f"{1 << power}{('', 'K', 'M', 'G', 'T')[unit]}" if bits else "0"


#: All sections in their order.
SECTIONS: Final[dict[str, Section]] = {
    "Server": _server,
    "Clients": clients,
    "Memory": memory,
    "Persistence": persistence,
    "Stats": _stats,
    "Replication": replication,
    "CPU": _cpu,
    "Hotkeys": _hotkeys,
    "Modules": _modules,
    "Commandstats": _commandstats,
    "Errorstats": _errorstats,
    "Latencystats": _latencystats,
    "Cluster": _cluster,
    "Keyspace": _keyspace,
    "Keysizes": _keysizes,
}
#: Sections that are not in the default output.
_EXTRA: Final = ("commandstats", "latencystats", "keysizes")
_ALL: Final = tuple(title.lower() for title in SECTIONS)
_GROUPS: Final = {
    "default": tuple(name for name in _ALL if name not in _EXTRA),
    "all": _ALL,
    "everything": _ALL,
}


def _text(title: str, fields: Iterable[tuple[str, object]]) -> str:
    return f"# {one_word(title)}\r\n" + field_lines(fields)


def _module_text(title: str, fields: Iterable[tuple[str, object]]) -> str:
    """A module's field whose value is a dict is a section of its own."""
    fields = list(fields)
    sections = (_text(name, value.items()) for name, value in fields if isinstance(value, dict))
    return "\r\n".join((_text(title, [field for field in fields if not isinstance(field[1], dict)]), *sections))


def render(ctx: Context, sections: Iterable[str]) -> str:
    """The text of INFO. ``sections`` are lower-case section or module names, ``default``, ``all`` or ``everything``.
    Unknown names are ignored."""
    wanted: dict[str, None] = {}
    for name in list(sections) or ["default"]:
        wanted.update(dict.fromkeys(_GROUPS.get(name, (name,))))
    facts = ctx.world.facts()
    texts = []
    for title, section in SECTIONS.items():
        if title.lower() in wanted and (
            section is not _hotkeys or ctx.statistics.instruments.hot_keys.latest is not None
        ):
            texts.append((_module_text if section is _modules else _text)(title, section(ctx, facts)))
    for module in ctx.modules.listing() if wanted.keys() - _ALL else ():
        name = module[b"name"].decode()
        if name.lower() in wanted:
            fields = [
                field
                for kind in ctx.modules.service_classes(name)
                for field in ctx.keys.services.get(kind, name).info().items()
            ]
            texts += [_module_text(name, fields)] if fields else []
    return "\r\n".join(texts)
