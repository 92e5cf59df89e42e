"""FT.AGGREGATE and FT.HYBRID requests as plans. In a cluster, the asked node and each shard build the same plan."""

from collections.abc import Sequence
from typing import NamedTuple

from shardkv.module import Context, ReplyError

from ..arguments import Arguments, Steps, shown
from ..options import SearchOptions
from ..query.nodes import Knn, distance_names
from ..query.options import QueryOptions
from ..query.parser import parse_query
from ..service import open_for_query
from .clauses import Clauses, Loading, Paging
from .fusion import Candidates, Fuse
from .hybrid_request import HybridRequest
from .loading import KEY, SCORE, Matching
from .plan import DEFAULT_ROWS, AggregatePlan, Layout
from .sorting import Nearest
from .stages import Filter


class Request(NamedTuple):
    """``scored`` is the text of the query whose scores the plan needs, if any."""

    plan: AggregatePlan
    paging: Paging | None
    scored: bytes | None


def aggregate_request(ctx: Context, words: Sequence[bytes], settings: SearchOptions) -> Steps[Request]:
    """The plan of FT.AGGREGATE."""
    index, args = open_for_query(ctx, words[1]), Arguments(words, 2)
    text = args.required("No query string provided")
    options, clauses, flags = QueryOptions(settings), Clauses(settings, ctx.rng.random), set()
    while args:
        if args.peek() in (b"ADDSCORES", b"WITHCOUNT", b"WITHOUTCOUNT", b"NOCONTENT", b"WITHSORTKEYS"):
            flags.add(args.word().upper())
        elif args.peek() in (b"RETURN", b"HIGHLIGHT", b"SUMMARIZE"):
            raise ReplyError(f"{shown(args.peek())} is not supported on FT.AGGREGATE")
        elif not (yield from clauses.take(args)) and not options.take(args):
            raise ReplyError(f"Unknown argument `{shown(args.word())}` at position {args.at - 3} for <main>")
        yield
    options.check_format(index.schema, ctx.resp3)
    root = yield from parse_query(text, index.schema, options)
    origin = Matching(index, root, options)
    origin.with_scores = b"ADDSCORES" in flags
    plan = AggregatePlan(index, options, origin, [*distance_names(root), *[SCORE] * origin.with_scores])
    if isinstance(root, Knn) and root.alias is not None:
        plan.stages.append(Nearest(root.alias, min(root.k, 1 << 32)))
    if b"WITHCOUNT" in flags:
        _count_exactly(clauses, settings.search_max_aggregate_results)
    for step in clauses.steps:
        plan.add(step)
        yield
    sort_by = clauses.arranging.keys[0][0] if clauses.arranging and clauses.arranging.keys else None
    plan.layout = Layout(b"NOCONTENT" not in flags, b"WITHSORTKEYS" in flags, sort_by)
    origin.with_terms = plan.uses_terms
    return Request(plan, clauses.paging, text if origin.with_scores else None)


def _count_exactly(clauses: Clauses, default_rows: int) -> None:
    """A sort without keys makes the pipeline read all rows before the total is reported."""
    last = clauses.arrange()
    if last.keys is None:
        last.keys = []
        last.count = default_rows if last.count is None else last.count
    for step in clauses.steps:
        if isinstance(step, Filter):
            step.exact = True


def hybrid_request(
    ctx: Context, words: Sequence[bytes], settings: SearchOptions, only: str | None = None
) -> Steps[Request]:
    """The plan of FT.HYBRID; see Fuse for ``only``."""
    index = open_for_query(ctx, words[1], f"No such index {shown(words[1])}")
    request = HybridRequest(words, settings, ctx.rng.random)
    yield from request.read_rest()
    request.options.check_format(index.schema, ctx.resp3)
    clauses = request.clauses
    loads = [step for step in clauses.steps if isinstance(step, Loading)]
    aliases = [name for name in (request.text_alias, request.vector_alias, request.combined_alias) if name is not None]
    for alias in aliases:
        if alias in index.schema.fields or aliases.count(alias) > 1:
            raise ReplyError(f"Property `{shown(alias)}` specified more than once")
    if not loads:
        loads = [Loading({KEY: KEY} if request.combined_alias else {KEY: KEY, SCORE: SCORE})]
    candidates = Candidates(index, request)
    yield from candidates.parse()
    plan = AggregatePlan(index, request.options, candidates, ())
    plan.stages.append(fuse := Fuse(request, only))
    for load in loads:
        for name, path in (load.fields or {}).items():
            if path == SCORE:
                fuse.score_names.append(name)
            if path == SCORE or name in aliases:
                plan.names[name] = None
            else:
                plan.add(Loading({name: path}))
            yield
        if load.fields is None:
            plan.add(load)
    plan.names |= dict.fromkeys(aliases)
    if clauses.paging is None:
        _count_exactly(clauses, DEFAULT_ROWS)
    for step in clauses.steps:
        if not isinstance(step, Loading):
            plan.add(step)
    return Request(plan, clauses.paging, request.text)
