"""TS.NRANGE and TS.NREVRANGE: the same range of several series, joined by timestamp."""

from typing import Final

from ...declaration import grammar
from ...declaration.flags import READ
from ...module import Context
from ...resp.replies import Reply
from . import syntax
from .aggregation import KINDS
from .arguments import Arguments, refusal, to_integer, wrong_arity
from .compaction import open_bucket
from .declaration import module
from .range_query import RangeQuery, parse_kinds
from .reading import encoded
from .series import existing
from .tables import table

_GRAMMAR: Final = (grammar.integer("numkeys"), grammar.key("key", READ, many=True), *syntax.range_options(per_key=True))
_COST: Final = "O(K*N) for K keys and N samples in the range"


@module.command("TS.NRANGE", grammar=_GRAMMAR, raw=True, since="8.10.0", complexity=_COST)
def ts_nrange(ctx: Context, words: list[bytes]) -> Reply:
    """Returns a range of several series as one row per timestamp, oldest first, with NaN for missing samples."""
    return _joined(ctx, words, False)


@module.command("TS.NREVRANGE", grammar=_GRAMMAR, raw=True, since="8.10.0", complexity=_COST)
def ts_nrevrange(ctx: Context, words: list[bytes]) -> Reply:
    """Returns a range of several series as one row per timestamp, newest first, with NaN for missing samples."""
    return _joined(ctx, words, True)


def _joined(ctx: Context, words: list[bytes], reverse: bool) -> Reply:
    count = to_integer(words[1], "numkeys must be a positive integer", 1)
    if count > len(words) - 4:
        raise wrong_arity(words)
    given, kinds = Arguments(words, count + 4), []
    if count > 1 and (at := given.find(b"AGGREGATION")):
        kinds = _kinds_per_key(given.upper[at:], count)
        words = words[: at + 1] + words[at + count :]
    query, sources = RangeQuery(words, count + 2, reverse), []
    for key, own in zip(words[2:], kinds or [query.kinds or (0,)] * count, strict=False):
        series = existing(ctx, key)
        sources.append((series.timeline, open_bucket(ctx, key, series) if query.latest else None, own))
    return ctx.run_steps(encoded(table(query, sources, ctx.resp3, nested=True)))


def _kinds_per_key(words: list[bytes], count: int) -> list[tuple[int, ...]]:
    own = words[:count]
    if len(own) < count or any(map(bytes.isdigit, own)) or not KINDS.keys().isdisjoint(words[count : count + 1]):
        raise refusal("the number of AGGREGATION arguments must be equal to numkeys")
    return list(map(parse_kinds, own))
