"""FT.SEARCH: the results of one shard, and the reply from those of all shards."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from heapq import merge, nsmallest
from itertools import chain, islice
from operator import attrgetter
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from msgpack import packb, unpackb
from pyroaring import BitMap

from shardkv.module import AskShards, Context, ReplyError
from shardkv.resp.replies import Reply, Simple

from ..options import SearchOptions
from ..query.hits import batches
from ..query.nodes import Knn, Nothing
from ..query.running import Matches, run_query
from ..query.scoring import Statistics, merge_statistics
from ..service import open_index
from .ordering import first_sorted
from .profile import Profile
from .request import SearchRequest
from .rows import Row, RowLoader, row_reply

if TYPE_CHECKING:
    from ..arguments import Steps
    from ..index import Index

_ROWS_PER_SLICE: Final = 32


class Part(NamedTuple):
    """What one shard found, with the rows in their final order."""

    total: int
    rows: list[Row]
    warnings: list[str]
    divisor: float  #: see Matches


def search(ctx: Context, words: Sequence[bytes], profile: Profile | None = None) -> Steps[Reply]:
    """The reply to FT.SEARCH."""
    index = open_index(ctx, words[1])
    request = SearchRequest(index, words, ctx.options(SearchOptions), ctx.resp3)
    if profile is not None:
        profile.parsed()
    if ctx.sharded:
        total, rows, warnings = _merged(request, (yield from _ask_shards(request, words, profile)))
    else:
        total, rows, warnings, _ = yield from _find(index, request, request.offset, request.count, profile)
    return (yield from _reply(request, total, rows, warnings))


def _find(index: Index, request: SearchRequest, offset: int, count: int, profile: Profile | None) -> Steps[Part]:
    matches = yield from run_query(index, request.root, request.options)
    if profile is not None:
        profile.matches = matches
        profile.step("Index", len(matches.ids))
    scores: dict[int, float] = {}
    values: dict[int, Any] = {}
    if count and request.sort_by is None:
        scores = dict((yield from matches.best(offset + count)))
    elif count and request.sort_by is not None:
        values = yield from first_sorted(index, matches, request.sort_by, request.descending, offset + count)
        if request.with_scores:
            scores = yield from _scores(matches, BitMap(values))
    if profile is not None:
        if request.needs_scores:
            profile.step("Scorer", len(matches.ids))
        profile.step("Sorter" if count else "Counter", len(values or scores) if count else 1)
    loader, rows = RowLoader(index, request, matches), []
    for number, doc in enumerate(islice(values or scores, offset, None), 1):
        if (row := loader.row(doc, scores.get(doc, 0.0), values.get(doc))) is not None:
            rows.append(row)
        if number % _ROWS_PER_SLICE == 0 or request.marks or request.explain_score:
            yield
    if profile is not None and count and not request.no_content:
        profile.step("Loader", len(rows))
    return Part(len(matches.ids), rows, matches.warnings, matches.divisor)


def _scores(matches: Matches, ids: BitMap) -> Steps[dict[int, float]]:
    scores: dict[int, float] = {}
    for batch in batches(ids, matches.root.batch_size(matches.scorer.cost)):
        scores.update(zip(batch, matches.scores(batch), strict=True))
        yield
    return scores


def _reply(request: SearchRequest, total: int, rows: Iterable[Row], warnings: list[str]) -> Steps[Reply]:
    results: list[Reply] = []
    for number, row in enumerate(rows, 1):
        reply = row_reply(request, row)
        results += [reply] if request.resp3 else reply.values()
        if number % _ROWS_PER_SLICE == 0:
            yield
    if not request.resp3:
        return [total, *results]
    return {
        Simple("attributes"): [],
        Simple("total_results"): total,
        Simple("format"): Simple("EXPAND" if request.options.expand else "STRING"),
        Simple("results"): results,
        Simple("warning"): list(map(Simple, warnings)),
    }


# ---- clusters


def _ask_shards(request: SearchRequest, words: Sequence[bytes], profile: Profile | None) -> Steps[list[Part]]:
    """Two rounds, so that every shard scores with the statistics of the whole cluster."""
    options = request.options
    arguments = [*words[1:], b"DIALECT", b"%d" % options.dialect, b"SCORER", options.scorer.encode()]
    statistics = b""
    if request.needs_scores and (request.root.children or not isinstance(request.root, Knn)):
        statistics = yield from cluster_statistics(arguments)
    mode = b"ROWS" if profile is None else b"LIMITED" if profile.limited else b"PROFILE"
    parts = []
    for reply in (yield AskShards([b"_FT.SEARCH", mode, statistics, *arguments])):
        (total, rows, warnings, divisor), report = unpackb(reply)
        parts.append(Part(total, list(map(Row._make, rows)), warnings, divisor))
        if profile is not None:
            profile.shards.append(report)
        yield
    return parts


def cluster_statistics(arguments: Sequence[bytes]) -> Steps[bytes]:
    """What the scores of an FT.SEARCH with these arguments depend on, over all shards and packed."""
    replies = yield AskShards([b"_FT.SEARCH", b"STATISTICS", b"", *arguments])
    return bytes(packb(merge_statistics(map(unpackb, replies))))


def answer_coordinator(ctx: Context, mode: bytes, statistics: bytes, arguments: Sequence[bytes]) -> Steps[Reply]:
    """This shard's reply to either round of ``_ask_shards``."""
    index = open_index(ctx, arguments[0])
    profile = Profile(index.keyspace, mode == b"LIMITED") if mode in (b"PROFILE", b"LIMITED") else None
    request = SearchRequest(index, [b"FT.SEARCH", *arguments], ctx.options(SearchOptions), resp3=True)
    root = request.root
    if mode == b"STATISTICS":
        scored = next(iter(root.children), Nothing()) if isinstance(root, Knn) else root
        return packb((yield from run_query(index, scored, request.options)).statistics())
    if statistics:
        request.options.statistics = unpacked_statistics(statistics)
    count = request.count and (min(root.k, 1 << 32) if isinstance(root, Knn) else request.offset + request.count)
    part = yield from _find(index, request, 0, count, profile)
    return packb([part, profile and profile.report()])


def unpacked_statistics(packed: bytes) -> Statistics:
    """The result of ``cluster_statistics``, checked."""
    try:
        documents, length, frequencies = unpackb(packed)
        return Statistics(abs(int(documents)), abs(int(length)), {k: max(1, int(n)) for k, n in frequencies.items()})
    except (ValueError, TypeError, AttributeError, OverflowError):
        raise ReplyError("ERR invalid statistics") from None


def _merged(request: SearchRequest, parts: list[Part]) -> tuple[int, Iterable[Row], list[str]]:
    total = sum(part.total for part in parts)
    runs = [part.rows for part in parts]
    if divisor := max(part.divisor for part in parts):
        runs = [[row._replace(score=row.score * (part.divisor / divisor)) for row in part.rows] for part in parts]
    descending = request.descending or request.sort_by is None

    def rank(row: Row) -> Any:
        if request.sort_by is None:
            return row.score
        return (not descending,) if row.sort_value is None else (descending, row.sort_value)

    if isinstance(request.root, Knn):
        total = min(total, request.root.k)
        runs = [sorted(nsmallest(total, chain(*runs), attrgetter("distance")), key=rank, reverse=descending)]
    rows = islice(merge(*runs, key=rank, reverse=descending), request.offset, request.offset + request.count)
    return total, rows, list(dict.fromkeys(warning for part in parts for warning in part.warnings))
