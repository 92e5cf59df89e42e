"""AROP: one result from a range of an array."""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import reduce
from operator import and_, countOf, or_, xor
from typing import Final

from ...declaration.flags import Flags
from ...declaration.grammar import flag, one_of, value
from ...errors import NotAFloat, ReplyError
from ...resp.longdouble import Exact, add_exact, format_significant, parse_exact
from ...resp.numbers import INT64_MAX, INT64_MIN
from ...state.context import Context
from .indexes import KEY, RANGE, array_command, parse_index, read_array

_BITWISE: Final = {b"AND": and_, b"OR": or_, b"XOR": xor}
_NUMERIC: Final = (b"SUM", b"MIN", b"MAX", *_BITWISE)


@array_command(
    "AROP",
    KEY,
    *RANGE,
    one_of("operation", *(flag(name.decode()) for name in _NUMERIC), value("value", token="MATCH"), flag("USED")),
    flags=Flags.READONLY,
    complexity="O(log N + M) for M elements in the range",
)
def arop(ctx: Context, words: list[bytes]) -> bytes | int | None:
    """Aggregates the numbers in a range of an array, or counts its elements (USED) or those equal to a value."""
    start, end = sorted((parse_index(words[2]), parse_index(words[3])))
    operation = words[4].upper()
    if operation == b"MATCH":
        if len(words) != 6:
            raise ReplyError("ERR MATCH requires a value argument")
    elif operation != b"USED" and operation not in _NUMERIC:
        raise ReplyError("ERR unknown operation")
    elif len(words) != 5:
        raise ctx.command.arity_error()
    held = read_array(ctx, words[1])
    if operation == b"USED":
        return held.count_between(start, end)
    texts = (text for _, text in held.items(start, end))
    return countOf(texts, words[5]) if operation == b"MATCH" else _aggregate(operation, list(texts))


def _numbers(texts: Iterable[bytes]) -> Iterator[Exact]:
    for text in texts:
        if len(text) < 19 and text.isdigit():
            yield int(text)
        else:
            with suppress(NotAFloat):
                yield parse_exact(text)


def _aggregate(operation: bytes, texts: list[bytes]) -> bytes | int | None:
    numbers = list(_numbers(texts))
    if operation in _BITWISE:
        integers = [int(number) for number in numbers if INT64_MIN <= number <= INT64_MAX]
        return reduce(_BITWISE[operation], integers) if integers else None
    if not numbers:
        return None
    result = reduce(add_exact, numbers) if operation == b"SUM" else (min if operation == b"MIN" else max)(numbers)
    if result == 0:  # exact numbers have no negative zero, but Redis's floats do
        negative = [text.startswith(b"-") for text in texts if 0 in _numbers([text])]
        if sum(negative) == len(numbers) if operation == b"SUM" else negative[0]:
            return b"-0"
    return format_significant(result)
