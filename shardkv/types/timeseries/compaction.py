"""Keeps the destinations of compaction rules up to date. Replicas do the same; the results are not propagated."""

from collections.abc import Iterator

from ...module import Context
from .aggregation import NEVER, Aggregator
from .buckets import bucket_start, catch_up, closed_bucket, lags, recomputed, store
from .samples import SAMPLE, Sample
from .series import Series, destination_of, source_of
from .timeline import Timeline


def open_bucket(ctx: Context, key: bytes, series: Series) -> Sample | None:
    """The provisional sample that LATEST adds to a compaction."""
    source = source_of(ctx, key, series)
    if source is None or not (rule := source.rules[key]).count:
        return None
    return rule.start, rule.result()


def after_append(ctx: Context, key: bytes, series: Series, previous_time: int) -> None:
    """Applies the rules to the last sample, which is new."""
    tail = series.timeline.tail
    run = SAMPLE.pack(tail.last_time, tail.last_value)
    for name, rule in list(series.rules.items()):
        if rule.start == NEVER or tail.last_time <= rule.end:
            rule.feed(run)
        elif (destination := _destination(ctx, key, series, name)) is not None:
            closed = rule.feed(run) if previous_time <= rule.end else catch_up(series.timeline, rule)
            if closed:
                store(destination, closed)
                ctx.touch(name, "ts.add:dest")


def after_update(ctx: Context, key: bytes, series: Series, time: int) -> None:
    """Recomputes the bucket of a sample that came late or was overwritten."""
    timeline, suspended = series.timeline, dict(series.rules)
    for name, rule, destination in _changing(ctx, key, series):
        del suspended[name]
        if time >= bucket_start(rule, timeline.tail.last_time):
            series.rules[name] = recomputed(timeline, rule, time)
        elif closed := closed_bucket(timeline, rule, time):
            store(destination, closed)
        else:
            destination.delete(bucket_start(rule, time), bucket_start(rule, time))
    for name, rule in suspended.items():
        if name in series.rules and (rule.start == NEVER or time <= rule.end):
            series.rules[name] = recomputed(timeline, rule, time)  # it will catch up from this bucket


def after_delete(ctx: Context, key: bytes, series: Series, start: int, end: int, previous_time: int) -> None:
    """Recomputes or deletes the buckets that have lost samples. ``previous_time`` was the last timestamp."""
    timeline = series.timeline
    last_time = timeline.tail.last_time
    for name, rule, destination in _changing(ctx, key, series):
        open_from = bucket_start(rule, previous_time)
        destination.delete(bucket_start(rule, start), min(bucket_start(rule, end), open_from - 1))
        for time in (start, end):
            if time < open_from:
                store(destination, closed_bucket(timeline, rule, time))
        if end < open_from:
            continue
        # If the open bucket has lost all its samples, the last closed one is reopened.
        last_from = bucket_start(rule, last_time)
        if last_from == open_from or destination.delete(last_from, last_from):
            series.rules[name] = recomputed(timeline, rule, last_time)
        else:
            series.rules[name] = Aggregator(rule.kind, rule.duration, rule.alignment)


def can_recompute(timeline: Timeline, rule: Aggregator, time: int) -> bool:
    """Whether the whole bucket of a timestamp is within the retention period."""
    return bucket_start(rule, time) >= timeline.horizon


def _destination(ctx: Context, key: bytes, series: Series, name: bytes) -> Timeline | None:
    """The samples of a rule's destination. A rule that has lost its destination is dropped.

    In a cluster it is only suspended: while a slot migrates key by key, the two series are on different nodes.
    """
    destination = destination_of(ctx, key, name)
    if destination is not None:
        ctx.edit(name, Series)  # eviction counts this as a use
        return destination.timeline
    if not ctx.config.cluster_enabled:
        del series.rules[name]
    return None


def _changing(ctx: Context, key: bytes, series: Series) -> Iterator[tuple[bytes, Aggregator, Timeline]]:
    """The rules in force. Each destination is marked as changed when the caller is done with it."""
    for name, rule in list(series.rules.items()):
        if (destination := _destination(ctx, key, series, name)) is not None:
            if lags(series.timeline, rule):
                store(destination, catch_up(series.timeline, rule))
            yield name, rule, destination
            ctx.touch(name, None)
