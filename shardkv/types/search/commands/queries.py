"""FT.SEARCH and the commands that describe a query or an index."""

from collections.abc import Callable
from functools import cache
from heapq import merge
from itertools import chain
from typing import TYPE_CHECKING, Any, Final

from shardkv.declaration.grammar import block, flag, integer, maybe, one_of, value
from shardkv.module import Context, ReplyError
from shardkv.resp.replies import Reply, SetReply

from ..arguments import Arguments, Steps, simple
from ..declaration import READS, command, counted
from ..options import SearchOptions
from ..service import UNKNOWN_INDEX, Indexes, open_for_query, open_index
from ..slicing import encoded, in_slices
from .cluster import of_all_shards, packed

if TYPE_CHECKING:
    from ..index import Index


_LINES_PER_SLICE: Final = 128
_INDEX: Final = value("index")
_QUERY: Final = value("query")
_DIALECT: Final = maybe(integer("dialect", token="DIALECT"))
_MORE: Final = maybe(value("option", many=True))
_SEARCH: Final = (
    *(maybe(flag(token)) for token in ("NOCONTENT", "VERBATIM", "NOSTOPWORDS", "INORDER")),
    *(maybe(flag(token)) for token in ("WITHSCORES", "WITHPAYLOADS", "WITHSORTKEYS", "EXPLAINSCORE")),
    counted("INKEYS", "name"),
    counted("INFIELDS", "field"),
    counted("RETURN", "identifier"),
    *(
        maybe(block(token.lower(), flag(token), counted("FIELDS", "field"), _MORE))
        for token in ("SUMMARIZE", "HIGHLIGHT")
    ),
    *(maybe(integer(token.lower(), token=token)) for token in ("SLOP", "TIMEOUT")),
    *(maybe(value(token.lower(), token=token)) for token in ("LANGUAGE", "SCORER", "PAYLOAD")),
    maybe(block("sortby", value("field"), maybe(one_of("order", flag("ASC"), flag("DESC"))), token="SORTBY")),
    maybe(block("limit", integer("offset"), integer("num"), token="LIMIT")),
    counted("PARAMS", "name-and-value"),
    _DIALECT,
)
_PROFILE: Final = (
    one_of("command", flag("SEARCH"), flag("AGGREGATE"), flag("HYBRID")),
    maybe(flag("LIMITED")),
    value("query", token="QUERY"),
    _MORE,
)


@cache
def _searcher() -> Callable[[Context, list[bytes]], Reply]:
    """An import in the command itself would be a twentieth of a short query."""
    from ..results.search import answer

    return answer


@command("FT.SEARCH", READS, _INDEX, _QUERY, *_SEARCH, arity=-2, acl="read", complexity="O(N) for N matches")
def search(ctx: Context, words: list[bytes]) -> Reply:
    """Returns the number of documents that match a query, and the first of them by score or by a field."""
    return _searcher()(ctx, words)


@command("_FT.SEARCH", READS, value("mode"), value("statistics"), _INDEX, _QUERY, _MORE, acl="read", internal=True)
def search_shard(ctx: Context, words: list[bytes]) -> Reply:
    """This shard's part of FT.SEARCH."""
    from ..results.search import answer_coordinator

    return ctx.run_steps(answer_coordinator(ctx, words[1], words[2], words[3:]))


def _plan(ctx: Context, words: list[bytes], as_lines: bool) -> Steps[Reply]:
    from ..query.expansion import Expander
    from ..query.explain import explain
    from ..results.request import SearchRequest

    index = open_index(ctx, words[1])
    request = yield from SearchRequest(index, words, ctx.options(SearchOptions), ctx.resp3).parsed()
    root = yield from Expander(index.text.analyzer, request.options).expand(request.root)
    lines = yield from in_slices(chain(explain(root, index.schema), [b""]), _LINES_PER_SLICE)
    return (yield from encoded(lines, ctx.resp3, simple)) if as_lines else b"\n".join(lines)


@command("FT.EXPLAIN", READS, _INDEX, _QUERY, _DIALECT)
def explain(ctx: Context, words: list[bytes]) -> Reply:
    """Returns how a query is parsed and expanded."""
    return ctx.run_steps(_plan(ctx, words, as_lines=False))


@command("FT.EXPLAINCLI", READS, _INDEX, _QUERY, _DIALECT)
def explain_lines(ctx: Context, words: list[bytes]) -> Reply:
    """Returns how a query is parsed and expanded, as a list of lines."""
    return ctx.run_steps(_plan(ctx, words, as_lines=True))


@command("FT.PROFILE", READS, _INDEX, *_PROFILE, acl="read", since="2.2.0", complexity="O(N) for N matches")
def profile(ctx: Context, words: list[bytes]) -> Reply:
    """Runs a query, and returns its results with the time and the number of rows of each stage."""
    return ctx.run_steps(_profile(ctx, words))


def _profile(ctx: Context, words: list[bytes]) -> Steps[Reply]:
    from ..aggregate.running import aggregate, hybrid
    from ..results.profile import Profile
    from ..results.search import search

    args = Arguments(words, 2)
    run = {b"SEARCH": search, b"AGGREGATE": aggregate, b"HYBRID": hybrid}.get(args.word().upper())
    if run is None:
        open_index(ctx, words[1])  # an unknown index is reported first
        raise ReplyError("No `SEARCH` or `AGGREGATE` provided")
    report = Profile(ctx.service(Indexes).keyspace, args.accept(b"LIMITED"))
    if not args.accept(b"QUERY"):
        raise ReplyError("The QUERY keyword is expected")
    results = yield from run(ctx, [b"FT." + words[2], words[1], *words[args.at :]], report)
    return (yield from report.reply(results, ctx.resp3))


def _own_info(ctx: Context, index: Index) -> Steps[dict[str, Any]]:
    from ..results.info import index_info

    return index_info(index, ctx.service(Indexes).statistics.sums()["cursors"])


@command("FT.INFO", READS, _INDEX, arity=-2)
def info(ctx: Context, words: list[bytes]) -> Reply:
    """Returns the definition, the size, the progress and the indexing errors of an index."""
    index = open_index(ctx, words[1], UNKNOWN_INDEX)

    def steps() -> Steps[Reply]:
        from ..results.info import info_reply

        parts = yield from of_all_shards(ctx, [b"_FT.INFO", words[1]], _own_info(ctx, index))
        return info_reply(index, parts, ctx.resp3)

    return ctx.run_steps(steps())


@command("_FT.INFO", READS, _INDEX, internal=True)
def info_of_shard(ctx: Context, words: list[bytes]) -> Reply:
    """This shard's part of FT.INFO."""
    return ctx.run_steps(packed(_own_info(ctx, open_index(ctx, words[1], UNKNOWN_INDEX))))


def _own_tags(ctx: Context, words: list[bytes]) -> Steps[list[bytes]]:
    from ..results.info import tag_values

    return tag_values(open_for_query(ctx, words[1], "Unknown Index name"), words[2])


@command("FT.TAGVALS", READS, _INDEX, value("field"), acl="read slow dangerous", complexity="O(N)")
def tag_values(ctx: Context, words: list[bytes]) -> Reply:
    """Returns the distinct values of a TAG field."""

    def steps() -> Steps[Reply]:
        parts = yield from of_all_shards(ctx, [b"_FT.TAGVALS", *words[1:]], _own_tags(ctx, words))
        return SetReply(list(dict.fromkeys(merge(*parts))))

    return ctx.run_steps(steps())


@command("_FT.TAGVALS", READS, _INDEX, value("field"), acl="read slow dangerous", internal=True)
def tag_values_of_shard(ctx: Context, words: list[bytes]) -> Reply:
    """This shard's part of FT.TAGVALS."""
    return ctx.run_steps(packed(_own_tags(ctx, words)))
