"""Commands that select series by label, in all shards of a cluster."""

from typing import Final

import msgpack

from ...declaration.grammar import flag, integer, maybe, one_of, value
from ...module import AskShards, Context, ReplyError
from ...resp.replies import Reply
from . import syntax
from .declaration import module
from .filters import Found
from .index import LabelIndex
from .label_queries import LabelQuery, Rows, Steps, parse_query
from .series import Series
from .shortcuts import stored_of_type

_NOT_PERMITTED: Final = (
    "NOPERM TSDB: current user doesn't have read permission to one or more keys that match the specified filter"
)
_PER_SERIES: Final = "O(N log N) for N matching series"
_PER_SAMPLE: Final = "O(N log N + M) for N matching series and M samples"
_RANGES: Final = (*syntax.RANGE, maybe(flag("EXCLUDEEMPTY")), *syntax.FILTER, syntax.GROUP)


@module.command(
    "TS.QUERYINDEX", grammar=(value("filterExpr", many=True),), raw=True, since="1.0.0", complexity=_PER_SERIES
)
def ts_queryindex(ctx: Context, words: list[bytes]) -> Reply:
    """Returns the keys of the series whose labels match all filter expressions."""
    return ctx.run_steps(_answer(ctx, b"TS.QUERYINDEX", words))


@module.command(
    "TS.QUERYLABELS",
    grammar=(one_of("subtype", flag("LABELS"), value("label", token="VALUES")), maybe(syntax.FILTER[1])),
    raw=True,
    since="8.10.0",
    complexity=_PER_SERIES,
)
def ts_querylabels(ctx: Context, words: list[bytes]) -> Reply:
    """Returns the names of the labels, or the values of one label, of the matching series that the user may read."""
    return ctx.run_steps(_answer(ctx, b"TS.QUERYLABELS", words))


@module.command("TS.MGET", grammar=(syntax.LATEST, *syntax.FILTER), raw=True, since="1.0.0", complexity=_PER_SERIES)
def ts_mget(ctx: Context, words: list[bytes]) -> Reply:
    """Returns the last sample of each series that matches the filter."""
    return ctx.run_steps(_answer(ctx, b"TS.MGET", words))


@module.command("TS.MRANGE", grammar=_RANGES, raw=True, arity=-4, since="1.0.0", complexity=_PER_SAMPLE)
def ts_mrange(ctx: Context, words: list[bytes]) -> Reply:
    """Runs TS.RANGE on each series that matches the filter. GROUPBY combines series that share a label's value."""
    return ctx.run_steps(_answer(ctx, b"TS.MRANGE", words))


@module.command("TS.MREVRANGE", grammar=_RANGES, raw=True, arity=-4, since="1.4.0", complexity=_PER_SAMPLE)
def ts_mrevrange(ctx: Context, words: list[bytes]) -> Reply:
    """Runs TS.REVRANGE on each series that matches the filter. GROUPBY combines series that share a label's value."""
    return ctx.run_steps(_answer(ctx, b"TS.MREVRANGE", words))


def _declare_shard_command(name: bytes) -> None:
    grammar = (integer("protocol"), value("argument", many=True))

    @module.command(f"_{name.decode()}", grammar=grammar, raw=True, internal=True, complexity=_PER_SAMPLE)
    def on_shard(ctx: Context, words: list[bytes]) -> Reply:
        """Returns this shard's rows of a query by labels, in the client's protocol version."""
        return ctx.run_steps(_packed_rows(ctx, parse_query(name, [name, *words[2:]], words[1] == b"3")))


for _name in (b"TS.QUERYINDEX", b"TS.QUERYLABELS", b"TS.MGET", b"TS.MRANGE", b"TS.MREVRANGE"):
    _declare_shard_command(_name)


def _answer(ctx: Context, name: bytes, words: list[bytes]) -> Steps[Reply]:
    query = parse_query(name, words, ctx.resp3)
    if ctx.sharded:
        rows: Rows = {}
        for packed in (yield AskShards([b"_" + name, b"3" if ctx.resp3 else b"2", *words[1:]])):
            rows |= msgpack.unpackb(packed)
            yield
    else:
        rows = yield from _rows(ctx, query)
    return (yield from query.reply(rows))


def _packed_rows(ctx: Context, query: LabelQuery) -> Steps[Reply]:
    return msgpack.packb((yield from _rows(ctx, query)))


def _rows(ctx: Context, query: LabelQuery) -> Steps[Rows]:
    """The rows of this node's series."""
    index = ctx.service(LabelIndex)
    yield from index.complete()
    keys, version = index.candidates(ctx.db.index, query.filter), index.version
    rows: Rows = {}
    for at in range(0, len(keys), query.series_per_step):
        found = _visible_series(ctx, index, keys[at : at + query.series_per_step])
        if query.filter:
            found = query.filter.select(found, have_required=ctx.service(LabelIndex).version == version)
        readable = found if ctx.may_read_all else [entry for entry in found if ctx.may_read(entry[0])]
        if len(readable) < len(found) and not query.skips_unreadable:
            raise ReplyError(_NOT_PERMITTED)
        rows |= yield from query.rows(ctx, readable)
    return rows


def _visible_series(ctx: Context, index: LabelIndex, keys: list[bytes]) -> Found:
    db, slots = ctx.db.index, ctx.db.values
    found = stored_of_type(slots, keys, Series)
    if len(found) < len(keys):
        index.changed(db, keys)
    if index.keyspace.all_visible(db):
        return found
    return [entry for entry in found if index.keyspace.visible(db, entry[0])]
