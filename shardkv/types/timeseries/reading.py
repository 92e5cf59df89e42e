"""Commands that read one series."""

from array import array
from collections.abc import Generator
from typing import Any, Final

from ...declaration import grammar
from ...declaration.flags import READ
from ...module import Context
from ...resp.replies import Encoded, Named, Reply, Simple
from . import syntax
from .aggregation import NAMES
from .arguments import refusal, wrong_arity
from .chunks import Chunk
from .compaction import open_bucket
from .declaration import module
from .options import SeriesOptions
from .range_query import RangeQuery
from .ranges import as_array_in_steps, evaluate
from .samples import SAMPLE, render
from .series import Series, existing, rules_in_force, source_of
from .shortcuts import render_array, render_last, short_range
from .tables import table

_KEY: Final = grammar.key("key", READ)
_SAMPLES_WITHOUT_BREAK: Final = 20_000
_RANGE_COST: Final = "O(log C + N) for C chunks and N samples in the range"


def last_sample(ctx: Context, key: bytes, series: Series, latest: bool, resp3: bool) -> bytes:
    """The reply of TS.GET."""
    if latest and (sample := open_bucket(ctx, key, series)):
        return render(SAMPLE.pack(*sample), resp3, 0)
    return render_last(series.timeline, resp3)


@module.command("TS.GET", grammar=(_KEY, syntax.LATEST), raw=True, since="1.0.0")
def ts_get(ctx: Context, words: list[bytes]) -> Reply:
    """Returns the last sample. With LATEST, a compaction returns its open bucket."""
    if len(words) > 3:
        raise wrong_arity(words)
    series = existing(ctx, words[1])
    if len(words) == 3 and words[2].upper() != b"LATEST":
        raise refusal("wrong 3rd argument")
    return Encoded(last_sample(ctx, words[1], series, len(words) == 3, ctx.resp3))


@module.command("TS.RANGE", grammar=(_KEY, *syntax.RANGE), raw=True, since="1.0.0", complexity=_RANGE_COST)
def ts_range(ctx: Context, words: list[bytes]) -> Reply:
    """Returns the samples between two timestamps, oldest first, optionally filtered and aggregated into buckets."""
    return _range(ctx, words, False)


@module.command("TS.REVRANGE", grammar=(_KEY, *syntax.RANGE), raw=True, since="1.4.0", complexity=_RANGE_COST)
def ts_revrange(ctx: Context, words: list[bytes]) -> Reply:
    """Returns the samples between two timestamps, newest first, optionally filtered and aggregated into buckets."""
    return _range(ctx, words, True)


def _range(ctx: Context, words: list[bytes], reverse: bool) -> Reply:
    series = existing(ctx, words[1])
    query = RangeQuery(words, 2, reverse)
    if (run := short_range(query, series.timeline, _SAMPLES_WITHOUT_BREAK)) is not None:
        return Encoded(render_array(run, ctx.resp3, query.shift))
    return ctx.run_steps(encoded(range_in_steps(ctx, words[1], series, query, ctx.resp3)))


def range_in_steps(
    ctx: Context, key: bytes, series: Series, query: RangeQuery, resp3: bool
) -> Generator[None, Any, bytes]:
    """The reply to any range query."""
    latest = open_bucket(ctx, key, series) if query.latest else None
    if len(query.kinds) > 1:
        return table(query, [(series.timeline, latest, query.kinds)], resp3, nested=False)
    return as_array_in_steps(evaluate(query, series.timeline, latest), resp3, query.shift)


def encoded(steps: Generator[None, Any, bytes]) -> Generator[None, Any, Reply]:
    return Encoded((yield from steps))


@module.command("TS.INFO", grammar=(_KEY, grammar.maybe(grammar.flag("DEBUG"))), raw=True, since="1.0.0")
def ts_info(ctx: Context, words: list[bytes]) -> Reply:
    """Returns the settings, rules and statistics of a series. DEBUG adds its chunks."""
    if len(words) > 3:
        raise wrong_arity(words)
    key = words[1]
    series = existing(ctx, key, writing=ctx.peek(key) is None)  # as in Redis, a missing key is no keyspace miss
    timeline = series.timeline
    rules = {
        name: [rule.duration, Simple(NAMES[rule.kind].decode()), rule.alignment]
        for name, rule in rules_in_force(ctx, key, series).items()
    }
    info = _fields(
        totalSamples=timeline.count - timeline.count_between(0, timeline.horizon - 1),
        memoryUsage=_nominal_memory(series, len(rules)),
        firstTimestamp=timeline.first_time(),
        lastTimestamp=timeline.tail.last_time,
        retentionTime=timeline.retention,
        chunkCount=len(timeline.chunks),
        chunkSize=timeline.chunk_size,
        chunkType=Simple("compressed" if timeline.tail.compressed else "uncompressed"),
        duplicatePolicy=Simple(series.policy or ctx.options(SeriesOptions).ts_duplicate_policy),
        labels=Named(series.labels),
        sourceKey=None if source_of(ctx, key, series) is None else series.source,
        rules=rules if ctx.resp3 else [[name, *rule] for name, rule in rules.items()],
        ignoreMaxTimeDiff=series.ignore_time,
        ignoreMaxValDiff=series.ignore_value,
    )
    if len(words) == 3 and words[2].upper() == b"DEBUG":
        info |= _fields(keySelfName=key, Chunks=list(map(_chunk_info, timeline.chunks)))
    return info


def _fields(**fields: Reply) -> dict[Simple, Reply]:
    return {Simple(name): value for name, value in fields.items()}


def _nominal_memory(series: Series, rules: int) -> int:
    """The size as Redis computes it. MEMORY USAGE has the real one."""
    timeline = series.timeline
    labels = sum(18 + len(name) + len(value) for name, value in series.labels)
    return 8 + 64 * rules + labels + timeline.size + len(timeline.chunks) * (80 if timeline.tail.compressed else 32)


def _chunk_info(chunk: Chunk) -> Reply:
    return _fields(
        startTimestamp=chunk.first_time if chunk.count else -1,
        endTimestamp=chunk.last_time if chunk.count else -1,
        samples=chunk.count,
        size=chunk.size,
        bytesPerSample=array("f", [chunk.size / chunk.count if chunk.count else 0])[0],
    )
