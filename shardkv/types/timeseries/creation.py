"""Creates series and links them by rules.

Options of the node apply only to requests of clients. What they contribute is spelled out for replicas and the AOF,
which therefore arrive at the same series under any configuration.
"""

from copy import copy

from ...config.redaction import redact
from ...keyspace.slots import key_slot
from ...module import Context, ReplyError
from .aggregation import NAMES, Aggregator
from .index import LabelIndex
from .options import SeriesOptions, compaction_rules
from .series import Series
from .settings import Settings, create_request


def create(ctx: Context, key: bytes, settings: Settings, *, implicitly: bool) -> Series:
    """Stores a new series. If it is created ``implicitly``, by its first sample, ``ts-compaction-policy`` applies."""
    if ctx.applying_stream:
        return _store(ctx, key, settings)
    options = ctx.options(SeriesOptions)
    planned = _planned(ctx, key, options.ts_compaction_policy) if implicitly else {}
    configured = settings.add_defaults(options)
    series = _store(ctx, key, settings)
    if configured or planned:
        ctx.replicate(*create_request(key, series))
    for name, (rule, retention) in planned.items():
        kind, duration = NAMES[rule.kind], b"%d" % rule.duration
        derived = copy(settings)
        derived.labels = (*series.labels, (b"aggregation", kind), (b"time_bucket", duration))
        derived.retention, derived.policy, derived.ignore = retention, "", None
        derived.chunk_size, derived.encoding = options.ts_chunk_size_bytes, options.ts_encoding
        destination = _store(ctx, name, derived)
        series.rules[name], destination.source = rule, key
        ctx.touch(name, None)
        ctx.replicate(*create_request(name, destination))
        ctx.replicate(b"TS.CREATERULE", key, name, b"AGGREGATION", kind, duration, b"%d" % rule.alignment)
    return series


def _store(ctx: Context, key: bytes, settings: Settings) -> Series:
    series = settings.new_series()
    ctx.store(key, series)
    if series.labels:
        ctx.service(LabelIndex)  # starts the index now, rather than at the first query
    return series


def _planned(ctx: Context, key: bytes, policy: str) -> dict[bytes, tuple[Aggregator, int]]:
    """The rule and the retention for each destination of a compaction policy."""
    planned = {}
    for kind, duration, retention, alignment in compaction_rules(policy):
        suffix = b"_%b_%d" % (NAMES[kind], duration) + (b"_%d" % alignment if alignment else b"")
        name = _in_same_slot(key, suffix) if ctx.config.cluster_enabled else key + suffix
        if not ctx.may_write(name):
            raise ReplyError("NOPERM TSDB: current user can't write the keys that ts-compaction-policy creates")
        if ctx.peek(name) is None:
            planned[name] = Aggregator(kind, duration, alignment), retention
        else:
            shown = redact(ctx.config, repr(name))
            ctx.log("warning", f"A rule of ts-compaction-policy is skipped because the key {shown} exists")
    return planned


def _in_same_slot(key: bytes, suffix: bytes) -> bytes:
    """A key without a hash tag becomes the hash tag of its compactions."""
    name = key + suffix if b"}" in key else b"{%b}%b" % (key, suffix)
    if key_slot(name) != key_slot(key):
        raise ReplyError("ERR TSDB: this key needs a hash tag, so that ts-compaction-policy can use its slot")
    return name
