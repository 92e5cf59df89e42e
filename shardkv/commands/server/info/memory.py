"""INFO memory.

``used_memory`` excludes the interpreter and the program, so it can be compared with ``maxmemory``. It comes from the
memory accounting while that is on, and otherwise from what the process has allocated since its start.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any, Final

from ....keyspace.size_estimate import ENTRY, EXPIRY
from ....state.context import Context
from ....state.keys.footprint import STARTUP
from ....state.world import Facts

if TYPE_CHECKING:
    from ....state.scripting.scripts import Scripts

_UNITS: Final = ((1 << 40, "T"), (1 << 30, "G"), (1 << 20, "M"), (1 << 10, "K"))


def human(size: int) -> str:
    """Bytes in the largest fitting unit: ``1.19M``."""
    for unit, letter in _UNITS:
        if size >= unit:
            return f"{size / unit:.2f}{letter}"
    return f"{size}B"


def memory(ctx: Context, facts: Facts) -> Iterator[tuple[str, Any]]:
    """The fields of the section."""
    rss, startup = facts["rss"], facts["rss_startup"]
    used, dataset, overhead = in_use(ctx, facts)
    peak = max(facts["rss_peak"] - startup, used)
    yield "used_memory", used
    yield "used_memory_human", human(used)
    yield "used_memory_rss", rss
    yield "used_memory_rss_human", human(rss)
    yield "used_memory_peak", peak
    yield "used_memory_peak_human", human(peak)
    yield "used_memory_peak_time", facts["rss_peak_at"] // 1000
    yield "used_memory_peak_perc", f"{100 * used / peak if peak else 0:.2f}%"
    yield "used_memory_overhead", overhead
    yield "used_memory_startup", STARTUP
    yield "used_memory_dataset", dataset
    yield "used_memory_dataset_perc", f"{100 * dataset / max(1, used - STARTUP):.2f}%"
    for name in ("allocator_allocated", "allocator_active", "allocator_resident"):
        yield name, used
    yield "total_system_memory", facts["memory_total"]
    yield "total_system_memory_human", human(facts["memory_total"])
    yield from _scripts(ctx.scripts)
    limit = ctx.config.maxmemory
    yield "used_memory_hash_templates", 0  # hashes never share their field names here
    yield "maxmemory", limit
    yield "maxmemory_human", human(limit)
    yield "maxmemory_policy", ctx.config.maxmemory_policy
    for name in ("allocator_frag", "allocator_rss", "rss_overhead"):
        yield f"{name}_ratio", "1.00"
        yield f"{name}_bytes", 0
    yield "mem_fragmentation_ratio", f"{rss / used:.2f}"
    yield "mem_fragmentation_bytes", rss - used
    backlog = ctx.replication.history.backlog
    kept = 0 if backlog is None else backlog.length
    replicas = [
        session for session in ctx.clients.sessions.values() if session.replica is not None and session.is_replica
    ]
    held = [session.unsent + session.replica.queued for session in replicas if session.replica is not None]
    yield "mem_not_counted_for_evict", ctx.keys.memory.footprint.uncounted
    yield "mem_replication_backlog", kept
    yield "mem_total_replication_buffers", kept + max(held, default=0)  # replicas share their buffers
    yield "mem_clients_slaves", sum(held)
    normal = [session for session in ctx.clients.sessions.values() if not session.is_replica]
    yield "mem_clients_normal", sum(session.unsent + session.query_pending for session in normal)
    yield from _slot_migrations(ctx)
    yield "mem_cluster_links", 0
    yield "mem_aof_buffer", ctx.readiness.aof.buffered
    yield "mem_allocator", "pymalloc"
    yield "active_defrag_running", 0
    yield "lazyfree_pending_objects", sum(database.freeing.pending for database in ctx.keys.databases.opened)
    yield "lazyfreed_objects", sum(database.freeing.freed for database in ctx.keys.databases.opened)


def in_use(ctx: Context, facts: Facts) -> tuple[int, int, int]:
    """The used memory, split into data set and overhead."""
    ctx.keys.memory.measure()
    accounting, footprint = ctx.keys.memory.accounting, ctx.keys.memory.footprint
    if accounting is None:
        grown = facts["allocated"]() if "allocated" in facts else facts["rss"] - facts["rss_startup"]
        used = STARTUP + max(0, grown)
        overhead = min(used, footprint.beside)
    else:
        used = footprint.used(accounting.used)
        overhead = used - accounting.used
    return used, used - overhead, overhead


def _slot_migrations(ctx: Context) -> Iterator[tuple[str, int]]:
    """Bytes in transit in atomic migrations. A target applies each request as it arrives."""
    jobs = ctx.sharding.cluster.slot_migrations() if ctx.sharding.cluster else []
    running = [job for job in jobs if not job.over]
    received = sum(job.session.query_pending for job in running if job.session is not None)
    yield "mem_cluster_slot_migration_output_buffer", sum(job.unanswered_bytes for job in running)
    yield "mem_cluster_slot_migration_input_buffer", received
    yield "mem_cluster_slot_migration_input_buffer_peak", max([received, *(job.largest_request for job in jobs)])


def _scripts(scripts: Scripts) -> Iterator[tuple[str, Any]]:
    """The memory of the Lua interpreters (``vm``) and of the source texts."""
    for_eval, for_functions = scripts.eval_memory, scripts.function_memory
    cached, libraries = scripts.cache.bytes, scripts.store.registry.bytes
    yield "used_memory_lua", for_eval
    yield "used_memory_vm_eval", for_eval
    yield "used_memory_lua_human", human(for_eval)
    yield "used_memory_scripts_eval", cached
    yield "number_of_cached_scripts", len(scripts.cache)
    yield "number_of_functions", len(scripts.store.registry.functions)
    yield "number_of_libraries", len(scripts.store.registry.libraries)
    yield "used_memory_vm_functions", for_functions
    yield "used_memory_vm_total", for_eval + for_functions
    yield "used_memory_vm_total_human", human(for_eval + for_functions)
    yield "used_memory_functions", libraries
    yield "used_memory_scripts", cached + libraries
    yield "used_memory_scripts_human", human(cached + libraries)


def memory_report(ctx: Context) -> dict[bytes, Any]:
    """MEMORY STATS: the same numbers, and those of each database."""
    shown = dict(memory(ctx, ctx.world.facts()))
    used, startup, peak = shown["used_memory"], STARTUP, shown["used_memory_peak"]
    keys = sum(database.size for database in ctx.keys.databases.opened)
    dataset = shown["used_memory_dataset"]
    found: dict[bytes, Any] = {
        b"peak.allocated": peak,
        b"total.allocated": used,
        b"startup.allocated": startup,
        b"replication.backlog": shown["mem_replication_backlog"],
        b"clients.slaves": shown["mem_clients_slaves"],
        b"clients.normal": shown["mem_clients_normal"],
        b"cluster.links": shown["mem_cluster_links"],
        b"aof.buffer": shown["mem_aof_buffer"],
        b"lua.caches": shown["used_memory_scripts_eval"],
        b"functions.caches": shown["used_memory_functions"],
        b"hash.templates": shown["used_memory_hash_templates"],
    }
    found |= {f"module.{name}".encode(): size for name, size in ctx.keys.services.memory().items()}
    for database in sorted(ctx.keys.databases.opened, key=lambda opened: opened.index):
        if database.size:
            found[b"db.%d" % database.index] = {
                b"overhead.hashtable.main": ENTRY * database.size,
                b"overhead.hashtable.expires": EXPIRY * database.expiring,
                b"overhead.hashtable.slot-to-keys": 0,  # keys are stored by slot, so there is no index
            }
    found |= {
        b"overhead.total": shown["used_memory_overhead"],
        b"keys.count": keys,
        b"keys.bytes-per-key": dataset // keys if keys else 0,
        b"dataset.bytes": dataset,
        b"dataset.percentage": 100.0 * dataset / max(1, used - startup),
        b"peak.percentage": 100.0 * used / max(1, peak),
    }
    for name in ("allocated", "active", "resident"):
        found[b"allocator.%b" % name.encode()] = shown[f"allocator_{name}"]
    for theirs, ours in (
        (b"allocator-fragmentation", "allocator_frag"),
        (b"allocator-rss", "allocator_rss"),
        (b"rss-overhead", "rss_overhead"),
    ):
        found[theirs + b".ratio"] = float(shown[f"{ours}_ratio"])
        found[theirs + b".bytes"] = shown[f"{ours}_bytes"]
    found[b"fragmentation"] = float(shown["mem_fragmentation_ratio"])
    found[b"fragmentation.bytes"] = shown["mem_fragmentation_bytes"]
    return found
