"""Commands that change numbers, booleans and strings."""

import math
import operator
from collections.abc import Callable
from functools import partial

from ...module import Context, ReplyError
from ...resp.replies import Reply
from . import access
from .applying import update
from .arguments import wrong_value
from .codec import INT64, dumps, number
from .editing import extended
from .nodes import BOOLEANS, NUMBERS, STRING, Location, Node, Steps, type_name
from .parsing import parse
from .paths import read_path
from .results import Each, JsonArray, Results, usual


def _operand(word: bytes) -> Steps[Node | str]:
    """A value, or the text of its error: as in Redis, that is raised only if the path has a match to apply it to."""
    try:
        return (yield from parse(word, prefix="ERR "))
    except ReplyError as error:
        return error.text


def _power(base: float, exponent: float) -> float:
    if isinstance(base, int) and isinstance(exponent, int):
        exponent %= 1 << 32  # Redis takes it as an unsigned 32-bit number
        if abs(base) > 1 and exponent > 64:
            return pow(base, exponent, 2 * INT64) + 2 * INT64  # out of range, with the right low bits
        return int(base**exponent)
    try:
        return math.pow(base, exponent)
    except ValueError, OverflowError:
        return math.nan


def _calculate(
    ctx: Context, words: list[bytes], operation: Callable[[float, float], float], start: Node | None = None
) -> Steps[Reply]:
    path, resp3 = (yield from read_path(words[2])), ctx.resp3
    operand = yield from _operand(words[3])

    def change(location: Location, node: Node) -> tuple[Node, Reply]:
        if isinstance(operand, str):
            raise ReplyError(operand)
        if operand[0] not in NUMBERS:
            raise ReplyError("bad input number")
        result = operation(number(node), number(operand))
        if isinstance(result, int) and not -INT64 <= result < INT64:
            if not ctx.applying_stream:
                raise ReplyError("ERR numeric overflow")
            result = (result + INT64) % (2 * INT64) - INT64  # It wraps in Redis Stack and in AOFs before 0.4.0.
        elif not math.isfinite(result):
            raise ReplyError("ERR result is not a number")
        text = dumps(result)
        return text, result if resp3 else text

    collector: Callable[[], Results] = JsonArray
    if resp3:
        collector = partial(Each, resp3)
    elif path.legacy:
        collector = usual(ctx, path, "does not contains a number")
    return (yield from update(ctx, words[1], path, NUMBERS, change, collector, start))


def numincrby(ctx: Context, words: list[bytes]) -> Steps[Reply]:
    """JSON.NUMINCRBY."""
    return _calculate(ctx, words, operator.add, b"0")


def nummultby(ctx: Context, words: list[bytes]) -> Steps[Reply]:
    """JSON.NUMMULTBY."""
    return _calculate(ctx, words, operator.mul)


def numpowby(ctx: Context, words: list[bytes]) -> Steps[Reply]:
    """JSON.NUMPOWBY."""
    return _calculate(ctx, words, _power)


def toggle(ctx: Context, words: list[bytes]) -> Steps[Reply]:
    """JSON.TOGGLE."""
    path = yield from read_path(words[2])

    def change(location: Location, node: Node) -> tuple[Node, Reply]:
        new = b"false" if node == b"true" else b"true"
        return new, new if path.legacy else int(new == b"true")

    return (yield from update(ctx, words[1], path, BOOLEANS, change, usual(ctx, path, "not a bool")))


def strappend(ctx: Context, words: list[bytes]) -> Steps[Reply]:
    """JSON.STRAPPEND."""
    word, text = words[2:4] if len(words) > 3 else (b".", words[2])
    path = yield from read_path(word)
    suffix = yield from _operand(text)

    def change(location: Location, node: Node) -> tuple[Node, Reply]:
        if isinstance(suffix, str):
            raise ReplyError(suffix)
        if suffix[0] != STRING:
            raise wrong_value("string", suffix if isinstance(suffix, bytes) else type_name(suffix))
        node = extended(node, access.length(node), suffix)
        return node, access.length(node)

    return (yield from update(ctx, words[1], path, b'"', change, usual(ctx, path, "not a string"), b'""'))
