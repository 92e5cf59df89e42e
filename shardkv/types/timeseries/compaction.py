"""Keeps the destinations of compaction rules up to date. Replicas do the same; the results are not propagated."""

from __future__ import annotations

from collections.abc import Iterator

from ...module import Context
from .aggregation import NEVER, TWA, Aggregator, bucket_of
from .samples import MAX_TIME, SAMPLE, Sample, unpack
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
            closed = rule.feed(run) if previous_time <= rule.end else _catch_up(series.timeline, rule)
            if closed:
                _store(destination, closed)
                ctx.touch(name, "ts.add:dest")


def after_update(ctx: Context, key: bytes, series: Series, time: int) -> None:
    """Recomputes the bucket of a sample that came late or was overwritten."""
    timeline = series.timeline
    for name, rule, destination in _changing(ctx, key, series):
        if time >= _bucket_start(rule, timeline.tail.last_time):
            series.rules[name] = _recomputed(timeline, rule, time)
        elif closed := _closed(timeline, rule, time):
            _store(destination, closed)
        else:
            destination.delete(_bucket_start(rule, time), _bucket_start(rule, time))


def after_delete(ctx: Context, key: bytes, series: Series, start: int, end: int, previous_time: int) -> None:
    """Recomputes or deletes the buckets that have lost samples. ``previous_time`` was the last timestamp."""
    timeline = series.timeline
    last_time = timeline.tail.last_time
    for name, rule, destination in _changing(ctx, key, series):
        open_from = _bucket_start(rule, previous_time)
        destination.delete(_bucket_start(rule, start), min(_bucket_start(rule, end), open_from - 1))
        for time in (start, end):
            if time < open_from:
                _store(destination, _closed(timeline, rule, time))
        if end < open_from:
            continue
        # If the open bucket has lost all its samples, the last closed one is reopened.
        last_from = _bucket_start(rule, last_time)
        if last_from == open_from or destination.delete(last_from, last_from):
            series.rules[name] = _recomputed(timeline, rule, last_time)
        else:
            series.rules[name] = Aggregator(rule.kind, rule.duration, rule.alignment)


def can_recompute(timeline: Timeline, rule: Aggregator, time: int) -> bool:
    """Whether the whole bucket of a timestamp is within the retention period."""
    return _bucket_start(rule, time) >= timeline.horizon


def _bucket_start(rule: Aggregator, time: int) -> int:
    return bucket_of(time, rule.duration, rule.alignment)[0]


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
            if NEVER < rule.end < series.timeline.tail.last_time:
                _store(destination, _catch_up(series.timeline, rule))
            yield name, rule, destination
            ctx.touch(name, None)


def _feed(timeline: Timeline, rule: Aggregator, start: int, end: int) -> bytes:
    return b"".join(rule.feed(chunk.between(start, end)) for chunk in timeline.overlapping(start, end))


def _catch_up(timeline: Timeline, rule: Aggregator) -> bytes:
    """Closes the buckets that a rule has missed while it was suspended."""
    return _feed(timeline, rule, rule.end + 1, MAX_TIME)


def _recomputed(timeline: Timeline, rule: Aggregator, time: int) -> Aggregator:
    """A new aggregator that has been fed the bucket of ``time``."""
    start, end = bucket_of(time, rule.duration, rule.alignment)
    fresh = Aggregator(rule.kind, rule.duration, rule.alignment)
    if rule.kind == TWA and (previous := timeline.before(start)):
        fresh.previous_time, fresh.previous_value = previous
    _feed(timeline, fresh, max(start, timeline.horizon), end)
    return fresh


def _closed(timeline: Timeline, rule: Aggregator, time: int) -> bytes:
    """The sample for the closed bucket of ``time``; empty if the bucket is."""
    fresh = _recomputed(timeline, rule, time)
    following = timeline.after(fresh.end) if rule.kind == TWA else None
    return SAMPLE.pack(fresh.start, fresh.result(*following or ())) if fresh.count else b""


def _store(destination: Timeline, run: bytes) -> None:
    for time, value in unpack(run):
        if time >= destination.horizon:
            destination.put(time, value)
