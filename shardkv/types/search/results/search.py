"""FT.SEARCH: the results of one shard, and the reply from those of all shards."""

from array import array
from collections.abc import Callable, Iterable, Iterator, Sequence
from heapq import merge, nsmallest
from itertools import chain, islice, starmap
from operator import attrgetter
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from msgpack import packb, unpackb

from shardkv.module import AskShards, Context, ReplyError
from shardkv.resp.encoder import encode
from shardkv.resp.replies import EncodedParts, Reply

from ..options import SearchOptions
from ..query.nodes import Knn, Nothing
from ..query.running import Matches, run_query
from ..query.scoring import Statistics, merge_statistics
from ..service import open_for_query
from ..slicing import finished, release
from .nearest import plan_for
from .ordering import Ranking, first_sorted
from .prepared import Prepared, is_short, prepare, put, take
from .profile import Profile
from .reply import ReplyWriter
from .request import SearchRequest
from .rows import Page, Row, RowLoader, page_of

if TYPE_CHECKING:
    from ..arguments import Steps
    from ..index import Index

_ROWS_PER_SLICE: Final = 32
_FIELDS_PER_SLICE: Final = 512
#: A query with more words or tags than this is freed in slices.
_MANY_PARTS: Final = 1024


class Part(NamedTuple):
    """What one shard found, with the rows in their final order."""

    total: int
    rows: Iterable[Row]
    warnings: list[str]
    divisor: float  #: see Matches


def answer(ctx: Context, words: Sequence[bytes]) -> Reply:
    """The reply to FT.SEARCH: at once if there is a plan for it, else in slices."""
    index = open_for_query(ctx, words[1])
    prepared = take(index.prepared, words, ctx.options(SearchOptions), ctx.resp3)
    if prepared is not None and not asks_primaries(ctx, None):
        if prepared.plan is None and (plan := plan_for(index, prepared.request, prepared.root)) is not None:
            prepared = prepared._replace(plan=plan)
        if prepared.plan is not None and (reply := prepared.plan.answer()) is not None:
            put(index.prepared, prepared)
            return reply
    return ctx.run_steps(_search(ctx, index, words, prepared, None))


def search(ctx: Context, words: Sequence[bytes], profile: Profile | None = None) -> Steps[Reply]:
    """The reply to FT.SEARCH, in slices."""
    return _search(ctx, open_for_query(ctx, words[1]), words, None, profile)


def _search(
    ctx: Context, index: Index, words: Sequence[bytes], prepared: Prepared | None, profile: Profile | None
) -> Steps[Reply]:
    kept = index.prepared  # of the current schema
    if prepared is not None:
        request = prepared.request
    else:
        request = SearchRequest(index, words, ctx.options(SearchOptions), ctx.resp3)
        if is_short(words) and profile is None:
            prepared = prepare(finished(request.parsed()), words)
        else:
            yield from request.parsed()
    if profile is not None:
        profile.parsed(request.options)
    writer = ReplyWriter(request)
    if asks_primaries(ctx, profile):
        total, rows, warnings = _merged(request, (yield from _ask_shards(request, words, profile)))
        for _ in islice(rows, request.offset):
            yield
        while some := list(islice(rows, _ROWS_PER_SLICE)):
            writer.add(page_of(some))
            yield
    else:
        matches = yield from _find(index, request, request.offset, request.count, profile, writer.add)
        total, warnings = len(matches.ids), matches.warnings
        if len(request.root.children) > _MANY_PARTS and prepared is None and profile is None:
            parts, matches.root.children = list(matches.root.children), ()
            yield from release(parts, request.root.children)
    if prepared is not None:
        put(kept, prepared)
    return writer.reply(total, warnings)


def _find(
    index: Index, request: SearchRequest, offset: int, count: int, profile: Profile | None, emit: Callable[[Page], None]
) -> Steps[Matches]:
    matches = yield from run_query(index, request.root, request.options)
    if profile is not None:
        profile.matches = matches
        profile.step("Index", len(matches.ids))
    ranking: Ranking = []
    if len(matches.ids) == 1 and count and request.sort_by is None and not request.with_scores:
        ranking = [(matches.ids[0], 0.0)]  # Its score would be neither shown nor compared.
    elif count and request.sort_by is None:
        ranking = yield from matches.best(offset + count)
    elif count and request.sort_by is not None:
        ranking = yield from first_sorted(index, matches, request.sort_by, request.descending, offset + count)
    if profile is not None:
        if request.needs_scores:
            profile.step("Scorer", len(matches.ids))
        profile.step("Sorter" if count else "Counter", len(ranking) if count else 1)
    loader, loaded = RowLoader(index, request, matches), 0
    size = 1 if request.explain_score or (request.marks and loader.wide) else _ROWS_PER_SLICE
    if request.returned:
        size = max(1, min(size, _FIELDS_PER_SLICE // len(request.returned)))
    for start in range(offset, len(ranking), size):
        if start > offset:
            yield
        docs, values = zip(*ranking[start : start + size], strict=True)
        explanation = (yield from matches.scorer.explain(docs[0])) if request.explain_score else None
        scores: Sequence[float]
        if request.sort_by is None:
            scores, values = values, (None,) * len(docs)
        else:
            scores = (yield from _scores(matches, docs)) if request.with_scores else [0.0] * len(docs)
        page = (yield from loader.wide_page(docs, scores, values)) if loader.wide else loader.page(docs, scores, values)
        index.check_open()
        index.check_kept(docs)
        if request.marks:
            yield from loader.mark(page)
        if request.explain_score and page[0]:
            page = page_of([Row(*(column[0] for column in page))._replace(explanation=explanation)])
        loaded += len(page[0])
        emit(page)
    if len(ranking) > _ROWS_PER_SLICE:
        yield from release(ranking)
    if profile is not None and count and not request.no_content:
        profile.step("Loader", loaded)
    return matches


def _scores(matches: Matches, docs: Sequence[int]) -> Steps[list[float]]:
    ids = array("I", sorted(docs))
    scores = dict(zip(ids, (yield from matches.scores(ids)), strict=True))
    return [scores[doc] for doc in docs]


# ---- clusters


def asks_primaries(ctx: Context, profile: Profile | None) -> bool:
    """Whether a query is answered by the primaries. Every node numbers its documents itself, and the numbers break
    ties, so a replica asks even the only primary of a cluster, unless the client has chosen it, as with READONLY."""
    if ctx.sharded:
        return True
    if profile is not None or ctx.inside or ctx.session.readonly:
        return False
    return ctx.sharding.can_ask_primary(ctx.session) and ctx.replication.linked


def _ask_shards(request: SearchRequest, words: Sequence[bytes], profile: Profile | None) -> Steps[list[Part]]:
    """Two rounds, so that every shard scores with the statistics of the whole cluster."""
    options = request.options
    arguments = [*words[1:], b"DIALECT", b"%d" % options.dialect, b"SCORER", options.scorer.encode()]
    statistics = b""
    if request.needs_scores and (request.root.children or not isinstance(request.root, Knn)):
        statistics = yield from cluster_statistics(arguments)
    mode = b"ROWS" if profile is None else b"LIMITED" if profile.limited else b"PROFILE"
    parts = []
    for reply in (yield AskShards([b"_FT.SEARCH", mode, statistics, *arguments], primary_first=True)):
        total, warnings, divisor, report = unpackb(reply[0])
        parts.append(Part(total, starmap(Row, chain.from_iterable(map(unpackb, reply[1:]))), warnings, divisor))
        if profile is not None:
            profile.shards.append(report)
        yield
    return parts


def cluster_statistics(arguments: Sequence[bytes]) -> Steps[bytes]:
    """What the scores of an FT.SEARCH with these arguments depend on, over all shards and packed."""
    replies = yield AskShards([b"_FT.SEARCH", b"STATISTICS", b"", *arguments], primary_first=True)
    return bytes(packb(merge_statistics(map(unpackb, replies))))


def answer_coordinator(ctx: Context, mode: bytes, statistics: bytes, arguments: Sequence[bytes]) -> Steps[Reply]:
    """This shard's reply to either round of ``_ask_shards``."""
    index = open_for_query(ctx, arguments[0])
    profile = Profile(index.keyspace, mode == b"LIMITED") if mode in (b"PROFILE", b"LIMITED") else None
    request = SearchRequest(index, [b"FT.SEARCH", *arguments], ctx.options(SearchOptions), resp3=True)
    root = (yield from request.parsed()).root
    if profile is not None:
        profile.parsed(request.options)
    if mode == b"STATISTICS":
        scored = next(iter(root.children), Nothing()) if isinstance(root, Knn) else root
        return packb((yield from run_query(index, scored, request.options)).statistics())
    if statistics:
        request.options.statistics = unpacked_statistics(statistics)
    request.with_scores |= request.sort_by is None  # The asked node merges the rows by their scores.
    count = request.count and (min(root.k, 1 << 32) if isinstance(root, Knn) else request.offset + request.count)
    pages: list[bytes] = []

    def pack(page: Page) -> None:
        columns = page if request.with_ids else page[:-1]
        pages.append(encode(packb(list(zip(*columns, strict=True))), ctx.resp3))

    matches = yield from _find(index, request, 0, count, profile, pack)
    report = None if profile is None else (yield from profile.report())
    summary = packb([len(matches.ids), matches.warnings, matches.divisor, report])
    return EncodedParts((b"*%d\r\n" % (1 + len(pages)), encode(summary, ctx.resp3), *pages))


def unpacked_statistics(packed: bytes) -> Statistics:
    """The result of ``cluster_statistics``, checked."""
    try:
        documents, length, frequencies = unpackb(packed)
        return Statistics(abs(int(documents)), abs(int(length)), {k: max(1, int(n)) for k, n in frequencies.items()})
    except ValueError, TypeError, AttributeError, OverflowError:
        raise ReplyError("ERR invalid statistics") from None


def _scaled(rows: Iterable[Row], factor: float) -> Iterator[Row]:
    return (row._replace(score=row.score * factor) for row in rows)


def _merged(request: SearchRequest, parts: list[Part]) -> tuple[int, Iterator[Row], list[str]]:
    total = sum(part.total for part in parts)
    runs = [part.rows for part in parts]
    if divisor := max(part.divisor for part in parts):
        runs = [_scaled(part.rows, part.divisor / divisor) for part in parts]
    descending = request.descending or request.sort_by is None

    def rank(row: Row) -> Any:
        if request.sort_by is None:
            return row.score
        return (not descending,) if row.sort_value is None else (descending, row.sort_value)

    if isinstance(request.root, Knn):
        total = min(total, request.root.k)
        runs = [sorted(nsmallest(total, chain(*runs), attrgetter("distance")), key=rank, reverse=descending)]
    rows = islice(merge(*runs, key=rank, reverse=descending), request.offset + request.count)
    return total, rows, list(dict.fromkeys(warning for part in parts for warning in part.warnings))
