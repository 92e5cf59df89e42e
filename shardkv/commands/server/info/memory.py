"""INFO memory.

``used_memory`` excludes the interpreter and the program, so it can be compared with ``maxmemory``. The allocator's
figures add to it what the pages of the process's heap hold beyond their blocks.
"""

from typing import TYPE_CHECKING, Any, Final

from ....resp.info_text import human
from ....state.context import Context
from ....state.keys.footprint import STARTUP
from ....state.world import Facts
from ....values import heap
from .fields import Fields, two_decimals

if TYPE_CHECKING:
    from ....state.scripting.scripts import Scripts

#: About what a link of the cluster bus takes without its buffers, in bytes.
_LINK_BYTES: Final = 1000


def memory(ctx: Context, facts: Facts) -> Fields:
    """The fields of the section."""
    rss, footprint = facts["rss"], ctx.keys.memory.footprint
    used, dataset, overhead = in_use(ctx)
    pages = heap.figures()
    active, resident = used + pages.active - pages.allocated, used + pages.resident - pages.allocated
    peak = footprint.peak
    limit = ctx.config.maxmemory
    pending = freed = 0
    for database in ctx.keys.databases.opened:
        pending += database.freeing.pending
        freed += database.freeing.freed
    return [
        ("used_memory", used),
        ("used_memory_human", human(used)),
        ("used_memory_rss", rss),
        ("used_memory_rss_human", human(rss)),
        ("used_memory_peak", peak),
        ("used_memory_peak_human", human(peak)),
        ("used_memory_peak_time", footprint.peak_at // 1000),
        ("used_memory_peak_perc", two_decimals(100 * used / peak if peak else 0) + "%"),
        ("used_memory_overhead", overhead),
        ("used_memory_startup", STARTUP),
        ("used_memory_dataset", dataset),
        ("used_memory_dataset_perc", two_decimals(100 * dataset / max(1, used - STARTUP)) + "%"),
        ("allocator_allocated", used),
        ("allocator_active", active),
        ("allocator_resident", resident),
        ("total_system_memory", facts["memory_total"]),
        ("total_system_memory_human", human(facts["memory_total"])),
        *_scripts(ctx.scripts),
        ("used_memory_hash_templates", 0),  # hashes never share their field names here
        ("maxmemory", limit),
        ("maxmemory_human", human(limit)),
        ("maxmemory_policy", ctx.config.maxmemory_policy),
        ("allocator_frag_ratio", two_decimals(active / used)),
        ("allocator_frag_bytes", active - used),
        ("allocator_rss_ratio", two_decimals(resident / active)),
        ("allocator_rss_bytes", resident - active),
        ("rss_overhead_ratio", two_decimals(rss / resident)),
        ("rss_overhead_bytes", rss - resident),
        ("mem_fragmentation_ratio", two_decimals(rss / used)),
        ("mem_fragmentation_bytes", rss - used),
        *_buffers(ctx),
        *_slot_migrations(ctx),
        ("mem_cluster_links", _cluster_links(ctx)),
        ("mem_aof_buffer", ctx.readiness.aof.buffered),
        ("mem_allocator", heap.ALLOCATOR),
        ("active_defrag_running", ctx.config.active_defrag_cycle_max if ctx.keys.compaction.running else 0),
        ("lazyfree_pending_objects", pending),
        ("lazyfreed_objects", freed),
    ]


def in_use(ctx: Context) -> tuple[int, int, int]:
    """The used memory, split into data set and overhead."""
    ctx.keys.memory.measure()
    used, dataset = ctx.keys.memory.footprint.used, ctx.keys.memory.accounting.used
    return used, dataset, used - dataset


def _buffers(ctx: Context) -> Fields:
    """The backlog, and the buffers of replicas and of other clients."""
    backlog = ctx.replication.history.backlog
    kept = 0 if backlog is None else backlog.length
    normal, held = ctx.clients.limits.output.measure(), [0]
    for session in ctx.clients.sessions.notable_ones():
        if not session.is_replica:
            normal += session.query_pending
        elif session.replica is not None:
            held.append(session.unsent + session.replica.queued)
    return [
        ("mem_not_counted_for_evict", ctx.keys.memory.footprint.uncounted),
        ("mem_replication_backlog", kept),
        ("mem_total_replication_buffers", kept + max(held)),  # replicas share their buffers
        ("mem_clients_slaves", sum(held)),
        ("mem_clients_normal", normal),
    ]


def _cluster_links(ctx: Context) -> int:
    """The bytes of the cluster bus's links, with the messages that they have yet to send."""
    cluster = ctx.sharding.cluster
    links, queued = (0, 0) if cluster is None else cluster.link_totals()
    return links * _LINK_BYTES + queued


def _slot_migrations(ctx: Context) -> Fields:
    """Bytes in transit in atomic migrations. A target applies each request as it arrives."""
    sent = received = largest = 0
    for job in ctx.sharding.cluster.migrations.slot_migrations() if ctx.sharding.cluster else ():
        largest = max(largest, job.largest_request)
        if not job.over:
            sent += job.unanswered_bytes
            received += 0 if job.session is None else job.session.query_pending
    return [
        ("mem_cluster_slot_migration_output_buffer", sent),
        ("mem_cluster_slot_migration_input_buffer", received),
        ("mem_cluster_slot_migration_input_buffer_peak", max(received, largest)),
    ]


def _scripts(scripts: Scripts) -> Fields:
    """The memory of the Lua interpreters (``vm``) and of the source texts."""
    for_eval, for_functions = scripts.eval_memory, scripts.function_memory
    cached, libraries = scripts.cache.bytes, scripts.store.registry.bytes
    return [
        ("used_memory_lua", for_eval),
        ("used_memory_vm_eval", for_eval),
        ("used_memory_lua_human", human(for_eval)),
        ("used_memory_scripts_eval", cached),
        ("number_of_cached_scripts", len(scripts.cache)),
        ("number_of_functions", len(scripts.store.registry.functions)),
        ("number_of_libraries", len(scripts.store.registry.libraries)),
        ("used_memory_vm_functions", for_functions),
        ("used_memory_vm_total", for_eval + for_functions),
        ("used_memory_vm_total_human", human(for_eval + for_functions)),
        ("used_memory_functions", libraries),
        ("used_memory_scripts", cached + libraries),
        ("used_memory_scripts_human", human(cached + libraries)),
    ]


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
                b"overhead.hashtable.main": database.tally.table_bytes,
                b"overhead.hashtable.expires": 0,  # a key's time is in its entry
                b"overhead.hashtable.slot-to-keys": 0,  # keys are stored by slot, so there is no index
                **({b"overhead.hashtable.blessed": database.blessed.memory} if database.blessed else {}),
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
