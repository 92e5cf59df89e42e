"""INFO persistence: snapshots, the AOF and loading progress."""

from typing import TYPE_CHECKING

from ....persist.aof.state import REWRITING_CHILD
from ....persist.losses import persistence_of
from ....persist.snapshots import SNAPSHOT_CHILDREN
from ....state.context import Context
from ....state.world import Facts
from .fields import Fields, two_decimals

if TYPE_CHECKING:
    from ....persist.loading import LoadProgress


def persistence(ctx: Context, facts: Facts) -> Fields:
    """The section. Times in seconds, sizes in bytes."""
    state, child = ctx.readiness.snapshots, facts["child"]
    saving = child is not None and child["kind"] in SNAPSHOT_CHILDREN
    keys, total = (child["keys"], child["keys_total"]) if child else (0, 0)
    return [
        ("loading", int(ctx.readiness.loading)),
        ("async_loading", int(ctx.readiness.loading_aside)),
        ("current_cow_peak", child["copied_peak"] if child else 0),
        ("current_cow_size", child["copied"] if child else 0),
        ("current_cow_size_age", int(child["copied_age"]) if child else 0),
        ("current_fork_perc", two_decimals(100 * keys / total if total else 0)),
        ("current_save_keys_processed", keys),
        ("current_save_keys_total", total),
        ("rdb_changes_since_last_save", ctx.keys.databases.changes - state.saved_changes),
        ("rdb_bgsave_in_progress", int(saving)),
        ("rdb_last_save_time", state.last_save),
        ("rdb_last_bgsave_status", "err" if state.is_failing else "ok"),
        ("rdb_last_bgsave_time_sec", state.last_seconds),
        ("rdb_current_bgsave_time_sec", int(child["seconds"]) if child and saving else -1),
        ("rdb_saves", state.saves),
        ("rdb_last_cow_size", state.last_copied),
        ("rdb_last_load_keys_expired", state.expired_keys),
        ("rdb_last_load_keys_loaded", state.loaded_keys),
        *_log(ctx, facts),
        ("module_fork_in_progress", 0),
        ("module_fork_last_cow_size", 0),
        ("shardkv_persistence", persistence_of(ctx.config).value),
        *(_aof_sizes(ctx) if ctx.readiness.aof.enabled else ()),
        *(() if ctx.readiness.progress is None else _loading(ctx.readiness.progress, ctx.now // 1000)),
    ]


def _log(ctx: Context, facts: Facts) -> Fields:
    """The state of the AOF and its rewrites. Times in seconds."""
    state, child = ctx.readiness.aof, facts["child"]
    rewriting = child is not None and child["kind"] == REWRITING_CHILD
    return [
        ("backup_in_progress", int(state.backup is not None and state.backup.status.in_progress)),
        ("aof_enabled", int(state.enabled)),
        ("aof_rewrite_in_progress", int(rewriting or state.installing)),
        ("aof_rewrite_scheduled", int(state.scheduled)),
        ("aof_last_rewrite_time_sec", state.last_seconds),
        ("aof_current_rewrite_time_sec", int(child["seconds"]) if child and rewriting else -1),
        ("aof_last_bgrewrite_status", "ok" if state.rewrite_ok else "err"),
        ("aof_rewrites", state.rewrites),
        ("aof_rewrites_consecutive_failures", state.failures),
        ("aof_last_write_status", "err" if state.fault else "ok"),
        ("aof_last_cow_size", state.last_copied),
    ]


def _aof_sizes(ctx: Context) -> Fields:
    """The sizes of the AOF and its buffer."""
    state = ctx.readiness.aof
    yield "aof_current_size", state.size
    yield "aof_base_size", state.base_size
    yield "aof_pending_rewrite", int(state.scheduled)
    yield "aof_buffer_length", state.buffered
    yield "aof_pending_bio_fsync", int(state.syncing)
    yield "aof_delayed_fsync", state.delayed
    if state.history is not None and (since := state.history.since) is not None:
        yield "shardkv_history_since", since


def _loading(progress: LoadProgress, now: int) -> Fields:
    """Loading progress, in seconds and bytes."""
    yield "loading_start_time", progress.started
    yield "loading_total_bytes", progress.total
    yield "loading_rdb_used_mem", progress.used_memory
    yield "loading_loaded_bytes", progress.loaded
    yield "loading_loaded_perc", two_decimals(progress.percent)
    yield "loading_eta_seconds", progress.seconds_left(now)
