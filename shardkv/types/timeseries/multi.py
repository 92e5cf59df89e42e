"""Commands that select series by label, in all shards of a cluster."""

from __future__ import annotations

from typing import Final

import msgpack

from ...commands.declaration.grammar import integer, value
from ...module import AskShards, Context, ReplyError
from ...resp.replies import Reply
from . import syntax
from .declaration import module
from .index import LabelIndex
from .label_queries import LabelQuery, Rows, Steps, parse_query
from .series import Series

_NOT_PERMITTED: Final = (
    "NOPERM TSDB: current user doesn't have read permission to one or more keys that match the specified filter"
)
_PER_SERIES: Final = "O(N log N) for N matching series"
_PER_SAMPLE: Final = "O(N log N + M) for N matching series and M samples"
_RANGES: Final = (*syntax.RANGE, *syntax.FILTER, syntax.GROUP)
_SERIES_PER_STEP: Final = 16


@module.command(
    "TS.QUERYINDEX", grammar=(value("filterExpr", many=True),), raw=True, since="1.0.0", complexity=_PER_SERIES
)
def ts_queryindex(ctx: Context, words: list[bytes]) -> Reply:
    """Returns the keys of the series whose labels match all filter expressions."""
    return ctx.run_steps(_answer(ctx, b"TS.QUERYINDEX", words))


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
        """Returns this shard's rows of a query by labels, for a client that speaks the given protocol."""
        return ctx.run_steps(_packed_rows(ctx, parse_query(name, [name, *words[2:]], words[1] == b"3")))


for _name in (b"TS.QUERYINDEX", b"TS.MGET", b"TS.MRANGE", b"TS.MREVRANGE"):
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
    index, db = ctx.service(LabelIndex), ctx.db.index
    yield from index.complete()
    keyspace, keys, rows = index.keyspace, index.candidates(db, query.filter), {}
    for at in range(0, len(keys), _SERIES_PER_STEP):
        all_visible, all_readable = keyspace.all_visible(db), ctx.may_read_all
        for key in keys[at : at + _SERIES_PER_STEP]:
            series = keyspace.get(db, key)
            if type(series) is not Series:
                index.changed(db, [key])
            elif query.filter.matches(series.labels) and (all_visible or keyspace.visible(db, key)):
                if not (all_readable or ctx.may_read(key)):
                    raise ReplyError(_NOT_PERMITTED)
                row = query.row(ctx, key, series)
                rows[key] = row if isinstance(row, bytes) else (yield from row)
        yield
    return rows
