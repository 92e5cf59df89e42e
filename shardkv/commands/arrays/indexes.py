"""Array indexes in requests and replies, and what the declarations of array commands share."""

import re
from functools import partial
from typing import Final

from ...declaration.flags import READ
from ...declaration.grammar import integer, key
from ...declaration.spec import command
from ...errors import ReplyError
from ...resp.numbers import INT64_MAX, parse_int
from ...resp.replies import BigNumber
from ...state.context import Context
from ...values.arrays import MAX_INDEX, ArrayValue

#: Raw, because indexes are unsigned and have an error of their own.
array_command: Final = partial(command, group="array", since="8.8.0", raw=True)
KEY: Final = key("key", READ)
RANGE: Final = (integer("start"), integer("end"))
_EMPTY: Final = ArrayValue()


def read_array(ctx: Context, name: bytes) -> ArrayValue:
    """The array at a key, or an empty one that must not be changed. Raises WrongType."""
    return ctx.read(name, ArrayValue) or _EMPTY


def parse_index(word: bytes, most: int = MAX_INDEX) -> int:
    """An index; as in Redis it may have leading blanks, zeros and a plus. Raises ReplyError."""
    if len(word) < 20 and word.isdigit():
        return int(word)
    found = re.fullmatch(rb"\s*\+?0*(\d{1,20})", word.partition(b"\0")[0])
    if found is None or int(found[1]) > most:
        raise ReplyError("ERR invalid array index")
    return int(found[1])


def parse_limit(word: bytes) -> int:
    """The number after LIMIT. Raises ReplyError."""
    limit = parse_int(word)
    if limit <= 0:
        raise ReplyError("ERR LIMIT must be positive")
    return limit


def index_reply(index: int) -> int | BigNumber:
    """An index or length as a reply: RESP integers are signed."""
    return index if index <= INT64_MAX else BigNumber(b"%d" % index)
