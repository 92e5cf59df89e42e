"""TS.READ: the samples from a timestamp on, optionally waiting for them."""

from collections.abc import Iterable
from typing import Final

from ...declaration.flags import READ, Flags
from ...declaration.grammar import block, integer, key, maybe, value
from ...module import Context, ReplyError
from ...resp.numbers import parse_int_or
from ...resp.replies import Encoded, Reply
from .arguments import Arguments, wrong_arity
from .declaration import module
from .range_query import RangeQuery
from .ranges import as_array_in_steps, evaluate
from .reading import encoded
from .samples import MAX_TIME
from .series import Series
from .shortcuts import render_array

_GRAMMAR: Final = (
    key("key", READ),
    value("timestamp"),
    maybe(block("block", integer("milliseconds"), integer("min_count"), token="BLOCK")),
    maybe(integer("max_count", token="MAX_COUNT")),
)


@module.command(
    "TS.READ",
    grammar=_GRAMMAR,
    raw=True,
    flags=Flags.READONLY | Flags.BLOCKING,
    since="8.10.0",
    complexity="O(log C + N) for C chunks and N samples returned",
)
def ts_read(ctx: Context, words: list[bytes]) -> Reply:
    """Returns the samples from a timestamp on: `-` is the first, `+` the last, `$` only new ones. BLOCK waits for
    min_count samples; after the timeout (0: none) it returns those that exist."""
    name, (timeout, least, most) = words[1], _limits(words)
    series = ctx.read(name, Series)
    start, resp3 = _start(words[2], series), ctx.resp3
    if _has_enough(series, start, least):
        return ctx.run_steps(encoded(as_array_in_steps(_samples(series, start, most), resp3, 0)))
    if ctx.inside:
        raise ReplyError(
            "TSDB: blocking TS.READ (with BLOCK) is not allowed inside MULTI, EVAL, or a deny-blocking context"
        )
    until = ctx.now + timeout if timeout else None

    def attempt(ctx: Context) -> Reply:
        current = ctx.read(name, Series)
        if current is None or (until is not None and ctx.now >= until) or _has_enough(current, start, least):
            return Encoded(render_array(b"".join(_samples(current, start, most)), resp3, 0))
        return None

    return ctx.block([name], None, attempt, [], again=until)


def _limits(words: list[bytes]) -> tuple[int, int, int]:
    """The timeout, and the least and the most samples to return."""
    given = Arguments(words, 3)
    block_at, most_at = given.find(b"BLOCK"), given.find(b"MAX_COUNT")
    if len(words) != 3 + 3 * bool(block_at) + 2 * bool(most_at):
        raise wrong_arity(words)
    timeout, least, most = 0, 0, MAX_TIME
    if block_at:
        timeout = parse_int_or(given.word(block_at), "TSDB: BLOCK milliseconds must be a non-negative integer", 0)
        least = parse_int_or(given.word(block_at + 1), "TSDB: BLOCK min_count must be a positive integer", 1)
    if most_at:
        most = parse_int_or(given.word(most_at), "TSDB: MAX_COUNT must be a positive integer", 1)
    if least > most:
        raise ReplyError("TSDB: BLOCK min_count must be <= MAX_COUNT")
    return timeout, least, most


def _start(word: bytes, series: Series | None) -> int:
    if word not in (b"-", b"+", b"$"):
        return parse_int_or(word, "TSDB: invalid timestamp", 0)
    if word == b"-" or series is None or not series.timeline.count:
        return 0
    return series.timeline.tail.last_time + (word == b"$")


def _has_enough(series: Series | None, start: int, least: int) -> bool:
    if not least or series is None or start > MAX_TIME:
        return not least
    return series.timeline.count_between(max(start, series.timeline.horizon), MAX_TIME) >= least


def _samples(series: Series | None, start: int, most: int) -> Iterable[bytes]:
    if series is None or start > MAX_TIME:
        return ()
    return evaluate(RangeQuery([b"%d" % start, b"+", b"COUNT", b"%d" % most], 0, False), series.timeline, None)
