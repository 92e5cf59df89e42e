"""Arguments shared by the vector set commands."""

from array import array
from math import isinf
from sys import byteorder
from typing import TYPE_CHECKING, Final, NamedTuple

from ...declaration.flags import CHANGE
from ...declaration.grammar import key
from ...errors import NotAFloat, ReplyError
from ...resp.numbers import parse_float, parse_int_or
from .codes import singles

if TYPE_CHECKING:
    from .codes import Singles

#: Redis reports only these key flags for module commands.
KEY: Final = key("key", CHANGE)
_BAD: Final = "ERR invalid vector specification"
#: The characters of finite decimal numbers.
_USUAL: Final = b"0123456789.+-eE,"


class BadVector(ReplyError):
    """The arguments are not a valid vector."""

    def __init__(self) -> None:
        super().__init__(_BAD)


class Given(NamedTuple):
    """A parsed vector. ``reduced``: the REDUCE dimension, or 0; ``end``: the index of the next argument."""

    vector: Singles
    reduced: int
    end: int


def read_vector(words: list[bytes], at: int, *, reducible: bool = False) -> Given:
    """Parse the vector that starts at this index. Raises BadVector."""
    reduced = 0
    if reducible and len(words) > at + 2 and words[at].upper() == b"REDUCE":
        reduced = _positive(words[at + 1])
        at += 2
    form = words[at].upper()
    if len(words) < at + 2 or form not in (b"FP32", b"VALUES"):
        raise BadVector
    at += 2
    if form == b"FP32":
        blob = words[at - 1]
        if not blob or len(blob) % 4:
            raise BadVector
        vector = array("f", blob)
        if byteorder == "big":
            vector.byteswap()
    else:
        start = at
        at += _positive(words[at - 1])
        if at > len(words):
            raise BadVector
        vector = _numbers(words[start:at])
    return Given(vector, reduced, at)


def _positive(word: bytes) -> int:
    return parse_int_or(word, _BAD, 1)


def _numbers(words: list[bytes]) -> Singles:
    try:
        joined = b",".join(words)
        if joined.translate(None, _USUAL) or joined.count(b",") != len(words) - 1:
            return singles(map(parse_float, words))
        numbers = list(map(float, words))
        for word, number in zip(words, numbers, strict=True):
            if not number or isinf(number):
                parse_float(word)  # it may be too small or too large
        return singles(numbers)
    except NotAFloat, ValueError:
        raise BadVector from None
