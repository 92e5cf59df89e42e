"""INFO. Each section is a function that gives its fields."""

from collections.abc import Callable, Iterable, Iterator
from functools import lru_cache
from typing import TYPE_CHECKING, Final

from ....acl.selector import Reason
from ....cluster.clients.routing import client_port
from ....cluster.proxy.reports import MERGED_SECTIONS, lacking
from ....pubsub.channels import ChannelKind
from ....resp.info_text import field_lines, one_word
from ....state.context import Context
from ....state.mode import Mode
from ....state.standing import standing
from ....state.versions import REDIS_VERSION, SHARDKV_VERSION
from ....state.world import Facts
from ...hashes.expired_fields import hashes_that_expire
from .clients import clients
from .fields import Fields, two_decimals
from .memory import memory
from .persistence import persistence
from .replication import replication

if TYPE_CHECKING:
    from ....cluster.machine import ClusterMachine
    from ....cluster.topology.view import ClusterView

type Section = Callable[[Context, Facts], Fields]

_DAY: Final = 86400
_LRU_MASK: Final = 2**24 - 1


def _server(ctx: Context, facts: Facts) -> Fields:
    uptime = max(0, ctx.now - facts["started"]) // 1000
    config, stopping = ctx.config, ctx.replication.stopping
    phase, reason = standing(ctx)
    return [
        ("redis_version", REDIS_VERSION),
        ("redis_git_sha1", "00000000"),
        ("redis_git_dirty", 0),
        ("redis_build_id", "0"),
        ("redis_mode", _mode(ctx, facts)),
        ("shardkv_version", SHARDKV_VERSION),
        ("shardkv_data_plane", "pure" if ctx.readiness.fast_path is None else "compiled"),
        ("shardkv_phase", phase.value),
        ("shardkv_not_ready", " ".join(reason.split())),
        ("shardkv_not_ready_code", reason.code.value),
        ("shardkv_not_ready_nodes", ",".join(reason.nodes)),
        ("python_version", facts["python"]),
        ("os", facts["os"]),
        ("arch_bits", 64),
        ("monotonic_clock", "POSIX clock_gettime"),
        ("multiplexing_api", facts["multiplexing"]),
        ("atomicvar_api", "gil"),  # one thread at a time runs Python
        ("gcc_version", facts["compiler"]),
        ("process_id", facts["pid"]),
        ("process_supervised", facts["supervised"]),
        ("run_id", facts["run_id"]),
        ("tcp_port", facts["tcp_port"]),
        ("server_time_usec", ctx.world.microseconds()),
        ("uptime_in_seconds", uptime),
        ("uptime_in_days", uptime // _DAY),
        ("hz", config.hz),
        ("configured_hz", config.hz),
        ("lru_clock", ctx.now // 1000 & _LRU_MASK),
        ("executable", facts["executable"]),
        ("config_file", facts["config_file"]),
        ("io_threads_active", int(facts.get("io_threads_active", False))),
        *([("availability_zone", config.availability_zone)] if config.availability_zone else ()),
        *facts.get("certificates", ()),
        *_listeners(config.bind, config.port, config.tls_port, config.unixsocket),
        *([("shutdown_in_milliseconds", stopping.left)] if stopping.waiting else ()),
    ]


def _mode(ctx: Context, facts: Facts) -> str:
    """The mode that INFO's client sees. Metrics have no client."""
    return "standalone" if ctx.sharding.cluster is None or facts.get("by_endpoint") else "cluster"


@lru_cache(maxsize=1)
def _listeners(bind: tuple[str, ...], tcp_port: int, tls_port: int, unixsocket: str) -> Fields:
    """The addresses that the node listens on."""
    listeners: list[tuple[str, tuple[str, ...], str]] = []
    for name, port in (("tcp", tcp_port), ("tls", tls_port)):
        if port:
            listeners.append((name, bind, f",port={port}"))
    if unixsocket:
        listeners.append(("unix", (unixsocket,), ""))
    fields = []
    for number, (name, addresses, port_shown) in enumerate(listeners):
        where = "".join(f",bind={one_word(address)}" for address in addresses)
        fields.append((f"listener{number}", f"name={name}{where}{port_shown}"))
    return tuple(fields)


_DENIALS: Final = {
    Reason.AUTH: "acl_access_denied_auth",
    Reason.COMMAND: "acl_access_denied_cmd",
    Reason.KEY: "acl_access_denied_key",
    Reason.CHANNEL: "acl_access_denied_channel",
    Reason.TLS_CERT: "acl_access_denied_tls_cert",
}


def _stats(ctx: Context, facts: Facts) -> Fields:
    stats = ctx.statistics.stats
    if stats.commands_rate.is_outdated(now := ctx.time.stopwatch()):  # A quiet node takes few samples.
        stats.sample(now)
    exceeded, exceeded_now = ctx.keys.memory.exceeded_ms
    channels = ctx.observers.messages.channels
    table = ctx.observers.messages.tracking
    counts, totals, longest = zip((0, 0.0, 0.0), *stats.slow_commands.values(), strict=True)
    return [
        ("total_connections_received", stats.connections),
        ("total_commands_processed", stats.commands),
        ("instantaneous_ops_per_sec", round(stats.commands_rate.per_second)),
        ("total_net_input_bytes", stats.bytes_in),
        ("total_net_output_bytes", stats.bytes_out),
        ("total_net_repl_input_bytes", stats.replication_bytes_in),
        ("total_net_repl_output_bytes", stats.replication_bytes_out),
        ("instantaneous_input_kbps", two_decimals(stats.input_rate.per_second / 1024)),
        ("instantaneous_output_kbps", two_decimals(stats.output_rate.per_second / 1024)),
        ("instantaneous_input_repl_kbps", two_decimals(stats.replication_input_rate.per_second / 1024)),
        ("instantaneous_output_repl_kbps", two_decimals(stats.replication_output_rate.per_second / 1024)),
        ("rejected_connections", stats.rejected_connections),
        ("sync_full", ctx.replication.syncs.full),
        ("sync_partial_ok", ctx.replication.syncs.partial),
        ("sync_partial_err", ctx.replication.syncs.refused),
        ("expired_subkeys", stats.expired_fields),
        ("expired_keys", stats.expired),
        ("expired_stale_perc", two_decimals(stats.expired_stale_percent)),
        ("expired_time_cap_reached_count", stats.expire_time_cap_reached),
        ("expire_cycle_cpu_milliseconds", int(stats.expire_cycle_cpu_ms)),
        ("evicted_keys", stats.evicted),
        ("blessed_keys", sum(len(database.blessed) for database in ctx.keys.databases.opened)),
        ("evicted_clients", stats.evicted_clients),
        ("evicted_scripts", ctx.scripts.cache.evicted),
        ("total_eviction_exceeded_time", exceeded),
        ("current_eviction_exceeded_time", exceeded_now),
        ("keyspace_hits", stats.hits),
        ("keyspace_misses", stats.misses),
        ("pubsub_channels", channels.total()),
        ("pubsub_patterns", channels.total(ChannelKind.PATTERN)),
        ("pubsubshard_channels", channels.total(ChannelKind.SHARD)),
        ("latest_fork_usec", round(facts["fork_seconds"] * 1e6)),
        ("total_forks", facts["forks"]),
        ("migrate_cached_sockets", facts["migrate_connections"]),
        ("slave_expires_tracked_keys", len(ctx.keys.expiring.remembered)),
        ("active_defrag_hits", stats.defrag_hits),
        ("active_defrag_misses", stats.defrag_misses),
        ("active_defrag_key_hits", stats.defrag_key_hits),
        ("active_defrag_key_misses", stats.defrag_key_misses),
        ("total_active_defrag_time", stats.defrag_ms + ctx.keys.compaction.current_ms),
        ("current_active_defrag_time", ctx.keys.compaction.current_ms),
        ("tracking_total_keys", table.keys),
        ("tracking_total_items", table.items),
        ("tracking_total_prefixes", table.prefixes),
        ("unexpected_error_replies", stats.unexpected_errors),
        ("total_error_replies", stats.error_replies),
        ("dump_payload_sanitizations", 0),
        ("total_reads_processed", stats.reads),
        ("total_writes_processed", stats.writes),
        ("io_threaded_reads_processed", stats.threaded_reads),
        ("io_threaded_writes_processed", stats.threaded_writes),
        ("client_query_buffer_limit_disconnections", stats.query_limit_disconnections),
        ("client_output_buffer_limit_disconnections", stats.output_limit_disconnections),
        ("reply_buffer_shrinks", 0),
        ("reply_buffer_expands", 0),
        *[(_DENIALS[reason], count) for reason, count in ctx.clients.access.denied.items()],
        ("slowlog_commands_count", sum(counts)),
        ("slowlog_commands_time_ms_max", two_decimals(max(longest))),
        ("slowlog_commands_time_ms_sum", two_decimals(sum(totals))),
        ("hash_templates", 0),  # hashes never share their field names here
        ("hash_template_keys", 0),
    ]


def _cpu(ctx: Context, facts: Facts) -> Fields:
    yield "used_cpu_sys", f"{facts['cpu_sys']:.6f}"
    yield "used_cpu_user", f"{facts['cpu_user']:.6f}"
    yield "used_cpu_sys_children", f"{facts['cpu_sys_children']:.6f}"
    yield "used_cpu_user_children", f"{facts['cpu_user_children']:.6f}"
    yield "used_cpu_sys_main_thread", f"{facts['cpu_sys_main']:.6f}"
    yield "used_cpu_user_main_thread", f"{facts['cpu_user_main']:.6f}"


def _modules(ctx: Context, facts: Facts) -> Fields:
    for module in ctx.modules.listing():
        yield "module", _module_line(module[b"name"], module[b"ver"])
    yield from ctx.keys.services.info()


@lru_cache(maxsize=64)
def _module_line(name: bytes, version: int) -> str:
    return f"name={name.decode()},ver={version},api=1,filters=0,usedby=[],using=[],options=[]"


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
        if wanted and durations:
            found = zip(wanted, durations.percentiles(wanted), strict=True)
            yield f"latency_percentiles_usec_{name}", ",".join(f"p{share:g}={value:.3f}" for share, value in found)


def _errorstats(ctx: Context, facts: Facts) -> Fields:
    for code, count in sorted(ctx.statistics.stats.errors.items()):
        yield f"errorstat_{code}", f"count={count}"


def _cluster(ctx: Context, facts: Facts) -> Fields:
    cluster = ctx.sharding.cluster
    yield "cluster_enabled", int(_mode(ctx, facts) == "cluster")
    if cluster is not None and _mode(ctx, facts) == "cluster":
        yield "cluster_lateness_ms", int(1000 * cluster.machine.lateness)
        yield "cluster_dropped_messages", cluster.machine.dropped_messages
    if cluster is not None and len(cluster.view.nodes) > 1 and _mode(ctx, facts) == "cluster":
        position = cluster.machine.position
        yield "shardkv_last_write", f"term={position.term},epoch={position.epoch},offset={position.offset}"
        yield "shardkv_wanted_replicas", ctx.config.cluster_replicas
        yield "shardkv_host_change", " ".join(ctx.config.cluster_host_change.split())
        yield "shardkv_former_addresses", ",".join(_former_addresses(cluster.machine.view, tls=ctx.config.tls_cluster))
    if cluster is not None and _mode(ctx, facts) == "cluster":
        yield from _stale_files(ctx, cluster.machine)
    if cluster is not None and ctx.config.endpoint_port:
        yield from cluster.endpoint_statistics()
    transactions = ctx.sharding.transactions
    if transactions is not None and (ctx.sharding.spanning or ctx.sharding.ledger):
        yield from transactions.statistics()


def _former_addresses(view: ClusterView, *, tls: bool) -> Iterator[str]:
    """Where the peers were at whose addresses other nodes have answered."""
    for node in view.nodes.values():
        if (there := node.last_location) is not None:
            yield f"{node.id}={there.ip}:{client_port(there, tls)}"


def _stale_files(ctx: Context, machine: ClusterMachine) -> Fields:
    """The fields about files that are out of date. Each is there only while it applies."""
    view, replication = machine.view, ctx.replication
    fields: dict[str, str | int] = {
        "shardkv_data_of_another_shard": int(machine.has_data_of_another_shard),
        "shardkv_given_up_nodes": ",".join(sorted(view.given_up)),
        "shardkv_no_copy_because": machine.why_no_copy.replace(",", ""),
        "shardkv_nodes_conf_error": ctx.readiness.nodes_conf_error,
        "shardkv_primary_rolled_back": int(machine.has_rolled_back_primary),
        "shardkv_refuses_full_sync": int(bool(replication.sync_refusal)),
        "shardkv_replaced_primary": int(view.me.is_primary and view.is_replaced(view.me)),
        "shardkv_replaced_data": ",".join(f"{each.parent.name}/{each.name}" for each in replication.replaced_data()),
    }
    return [(name, value) for name, value in fields.items() if value]


def _keyspace(ctx: Context, facts: Facts) -> Fields:
    for index, database in enumerate(ctx.keys.databases):
        if database is not None and database.shown:
            average = ctx.keys.expiring.cycles[index].average_ttl(ctx.time.now)
            expiring = database.expiring - sum(database.values[slot].expiring for slot in database.hidden)
            yield (
                f"db{index}",
                f"keys={database.shown},expires={expiring},avg_ttl={average},subexpiry={hashes_that_expire(database)}",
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
_TITLES: Final = {title.lower(): title for title in SECTIONS}
_ALL: Final = frozenset(_TITLES)
_GROUPS: Final = {"default": _ALL.difference(_EXTRA), "all": _ALL, "everything": _ALL}


def _module_text(title: str, fields: Fields) -> str:
    """A module's field whose value is a dict is a section of its own."""
    own, sections = [], ""
    for name, value in fields:
        if isinstance(value, dict):
            sections += f"\r\n# {one_word(name)}\r\n{field_lines(value.items())}"
        else:
            own.append((name, value))
    return f"# {one_word(title)}\r\n{field_lines(own)}{sections}"


def render(ctx: Context, sections: Iterable[str]) -> str:
    """The text of INFO. ``sections`` are lower-case section or module names, ``default``, ``all`` or ``everything``.
    Unknown names are ignored."""
    wanted: set[str] = set()
    for name in (named := list(sections)) or ["default"]:
        wanted.update(_GROUPS.get(name, (name,)))
    if ctx.statistics.instruments.hot_keys.latest is None:
        wanted.discard("hotkeys")
    facts = ctx.world.facts()
    if ctx.session.mode.hides_cluster:
        assert ctx.sharding.cluster is not None
        port = ctx.config.endpoint_port if ctx.session.mode.forwards else ctx.sharding.cluster.view.me.replica_port
        facts = facts | {"by_endpoint": True, "tcp_port": port}
    texts = []
    for name, title in _TITLES.items():
        if name in wanted:
            fields = SECTIONS[title](ctx, facts)
            texts.append(_module_text(title, fields) if name == "modules" else f"# {title}\r\n{field_lines(fields)}")
    if "keysizes" in named:
        ctx.keys.sizes.hurry()
    if ctx.session.mode is Mode.ENDPOINT and ctx.sharding.sharded and not wanted.isdisjoint(MERGED_SECTIONS):
        assert ctx.sharding.cluster is not None
        texts.append(lacking(ctx.sharding.cluster.view.size - 1))
    for module in ctx.modules.listing() if wanted - _ALL else ():
        name = module[b"name"].decode()
        if name.lower() in wanted:
            fields = [
                field
                for kind in ctx.modules.service_classes(name)
                for field in ctx.keys.services.get(kind, name).info().items()
            ]
            texts += [_module_text(name, fields)] if fields else []
    return "\r\n".join(texts)
