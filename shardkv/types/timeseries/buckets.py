"""Computes the buckets of a compaction rule from the samples of its source."""

from .aggregation import NEVER, TWA, Aggregator, bucket_of
from .samples import MAX_TIME, SAMPLE, unpack
from .timeline import Timeline


def bucket_start(rule: Aggregator, time: int) -> int:
    return bucket_of(time, rule.duration, rule.alignment)[0]


def _feed(timeline: Timeline, rule: Aggregator, start: int, end: int) -> bytes:
    return b"".join(rule.feed(chunk.between(start, end)) for chunk in timeline.overlapping(start, end))


def lags(timeline: Timeline, rule: Aggregator) -> bool:
    """Whether there are samples after the open bucket, because the rule was suspended."""
    return NEVER < rule.end < timeline.tail.last_time


def catch_up(timeline: Timeline, rule: Aggregator) -> bytes:
    """Closes the buckets that a rule has missed while it was suspended."""
    return _feed(timeline, rule, rule.end + 1, MAX_TIME)


def recomputed(timeline: Timeline, rule: Aggregator, time: int) -> Aggregator:
    """A new aggregator that has been fed the bucket of ``time``."""
    start, end = bucket_of(time, rule.duration, rule.alignment)
    fresh = Aggregator(rule.kind, rule.duration, rule.alignment)
    if rule.kind == TWA and (previous := timeline.before(start)):
        fresh.previous_time, fresh.previous_value = previous
    _feed(timeline, fresh, max(start, timeline.horizon), end)
    return fresh


def closed_bucket(timeline: Timeline, rule: Aggregator, time: int) -> bytes:
    """The sample for the closed bucket of ``time``; empty if the bucket is."""
    fresh = recomputed(timeline, rule, time)
    following = timeline.after(fresh.end) if rule.kind == TWA else None
    return SAMPLE.pack(fresh.start, fresh.result(*following or ())) if fresh.count else b""


def store(destination: Timeline, run: bytes) -> None:
    for time, value in unpack(run):
        if time >= destination.horizon:
            destination.put(time, value)
