"""Parses ``FIELDS numfields ...`` at any position among the options: the HEXPIRE family, HGETEX and HSETEX."""

from collections.abc import Callable, Iterator
from itertools import islice
from operator import length_hint
from typing import Final

from ...errors import ReplyError
from ...resp.numbers import parse_int_or
from ...utf8 import to_text

_INT_MAX: Final = 2**31 - 1


def read_fields(
    words: list[bytes],
    take_option: Callable[[bytes, Iterator[bytes]], bool],
    *,
    too_short: Callable[[], ReplyError],
    bad_count: str,
    width: int = 1,
    least: int = 2,
    keyword: bytes = b"FIELDS",
) -> list[bytes]:
    """The words of the FIELDS block, ``width`` for each field. Raises ReplyError.

    ``take_option(token, rest)`` gets every other word in upper case, and returns whether it is an option.
    ``too_short`` is the error if fewer than ``least`` words follow FIELDS. For sets the ``keyword`` is MEMBERS.
    """
    fields: list[bytes] = []
    rest = iter(words)
    for word in rest:
        token = word.upper()
        if token != keyword:
            if not take_option(token, rest):
                raise ReplyError(f"ERR unknown argument: {to_text(word)}")
            continue
        if fields:
            raise ReplyError(f"ERR {keyword.decode()} keyword specified multiple times")
        if length_hint(rest) < least:
            raise too_short()
        count = width * parse_int_or(next(rest), bad_count, 1, _INT_MAX)
        fields = list(islice(rest, count))
        if len(fields) < count:
            raise ReplyError("ERR wrong number of arguments")
    if not fields:
        raise ReplyError(f"ERR missing {keyword.decode()} argument")
    return fields
