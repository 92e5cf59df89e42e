"""Intsets: the member width, the count, and the members in ascending order."""

import sys
from array import array
from operator import lt
from struct import Struct
from typing import Final

from ...values.corruption import Malformed
from ...values.packs import IntSet

_HEAD: Final = Struct("<II")
_CODES: Final = {2: "h", 4: "i", 8: "q"}
_SWAPPED: Final = sys.byteorder == "big"


def decode(blob: bytes) -> IntSet:
    """The members. Raises Malformed."""
    if len(blob) < _HEAD.size:
        raise Malformed("an intset without a header")
    width, count = _HEAD.unpack_from(blob)
    code = _CODES.get(width)
    if code is None or len(blob) != _HEAD.size + width * count:
        raise Malformed("an intset whose size does not match its header")
    numbers = array(code, blob[_HEAD.size :])
    if _SWAPPED:
        numbers.byteswap()
    if not all(map(lt, numbers, numbers[1:], strict=False)):
        raise Malformed("an intset that is not in order")
    return IntSet(blob)
