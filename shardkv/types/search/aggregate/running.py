"""Runs FT.AGGREGATE and FT.HYBRID, for a client or for the node that coordinates a cluster's shards."""

from collections.abc import Sequence
from itertools import chain
from math import inf

from shardkv.module import Context, ReplyError, Simple
from shardkv.resp.replies import Reply

from ..arguments import Arguments, Steps
from ..options import SearchOptions
from ..results.profile import Profile
from ..results.search import asks_primaries, cluster_statistics, unpacked_statistics
from .cursors import Cursors
from .encoding import joined, labelled
from .fusion import TEXT_SCORE, VECTOR_SCORE
from .pipeline import Pipeline
from .request import Request, aggregate_request, hybrid_request
from .shards import FromShards, answer_shard


def aggregate(ctx: Context, words: Sequence[bytes], profile: Profile | None = None) -> Steps[Reply]:
    """The reply to FT.AGGREGATE."""
    settings = ctx.options(SearchOptions)
    request = yield from aggregate_request(ctx, words, settings)
    pipeline = yield from _start(ctx, request, b"_FT.AGGREGATE", words, profile)
    if request.paging is not None:
        cursors = ctx.service(Cursors)
        return (yield from cursors.read(cursors.add(ctx, pipeline, request.paging), ctx.resp3))
    reply = yield from pipeline.reply(settings.search_max_aggregate_results, ctx.resp3)
    pipeline.report(profile)
    return reply


def hybrid(ctx: Context, words: Sequence[bytes], profile: Profile | None = None) -> Steps[Reply]:
    """The reply to FT.HYBRID."""
    request = yield from hybrid_request(ctx, words, ctx.options(SearchOptions))
    if request.paging is not None and profile is None:
        return (yield from _hybrid_cursors(ctx, words))
    stopwatch = request.plan.index.keyspace.stopwatch
    started = stopwatch()
    pipeline = yield from _start(ctx, request, b"_FT.HYBRID", words, profile)
    rows = yield from pipeline.encoded_rows(inf, resp3=ctx.resp3, wrapped=False)
    pipeline.report(profile)
    return labelled(
        total_results=pipeline.last.total,
        results=joined(*rows),
        warnings=list(map(Simple, pipeline.warnings)),
        execution_time=(stopwatch() - started) * 1000.0,
    )


def _hybrid_cursors(ctx: Context, words: Sequence[bytes]) -> Steps[Reply]:
    """WITHCURSOR opens a cursor for each of the two queries, and fuses nothing."""
    numbers = {}
    for name, score in (("SEARCH", TEXT_SCORE), ("VSIM", VECTOR_SCORE)):
        request = yield from hybrid_request(ctx, words, ctx.options(SearchOptions), score)
        pipeline = yield from _start(ctx, request, b"_FT.HYBRID", words, None)
        assert request.paging is not None
        numbers[name] = ctx.service(Cursors).add(ctx, pipeline, request.paging)
    return labelled(**numbers, warnings=list(map(Simple, pipeline.warnings)))


def _start(
    ctx: Context, request: Request, shard_command: bytes, words: Sequence[bytes], profile: Profile | None
) -> Steps[Pipeline]:
    plan, options = request.plan, request.plan.options
    if profile is not None:
        if request.paging is not None:
            raise ReplyError("FT.PROFILE does not support cursor")
        profile.parsed(options)
    if asks_primaries(ctx, profile):
        statistics = b"" if request.scored is None else (yield from cluster_statistics(_as_search(request)))
        defaults = b"%d" % options.dialect, b"%d" % options.timeout, options.scorer.encode()
        plan.split(on_shard=False)
        plan.origin = FromShards([shard_command, statistics, *defaults, *words[1:]], profile)
    return (yield from Pipeline.start(plan, profile))


def _as_search(request: Request) -> list[bytes]:
    """The arguments of an FT.SEARCH that scores the same terms."""
    options = request.plan.options
    words = [request.plan.index.schema.name, request.scored or b"", b"DIALECT", b"%d" % options.dialect]
    words += [b"VERBATIM"] * options.verbatim + [b"NOSTOPWORDS"] * (not options.stopwords)
    if options.language:
        words += [b"LANGUAGE", options.language.encode()]
    if options.params:
        words += [b"PARAMS", b"%d" % (2 * len(options.params)), *chain(*options.params.items())]
    return words


def answer_coordinator(ctx: Context, words: list[bytes], profile: Profile | None = None) -> Steps[Reply]:
    """This shard's reply to the request that ``_start`` sends. The coordinator's defaults replace this node's."""
    args, settings, own = Arguments(words, 2), SearchOptions(), ctx.options(SearchOptions)
    for option in filter(own.is_given, SearchOptions.options.values()):
        settings.give(option, getattr(own, option.attribute))
    settings.set(
        [(name, args.word()) for name in (b"search-default-dialect", b"search-timeout", b"search-default-scorer")]
    )
    original = [words[0], *words[args.at :]]
    if words[0].upper() == b"_FT.HYBRID":
        request = yield from hybrid_request(ctx, original, settings)
    else:
        request = yield from aggregate_request(ctx, original, settings)
    if words[1]:
        request.plan.options.statistics = unpacked_statistics(words[1])
    if profile is not None:
        profile.parsed(request.plan.options)
    return (yield from answer_shard(request.plan, request.paging is not None, profile))
