"""Arrays: the number of elements, the cursor if it was moved, then each element's index, kind and value.

Every kind is read. Values are written as strings, which Redis accepts for all of them.
"""

from struct import unpack
from typing import TYPE_CHECKING, Final

from ...resp.numbers import format_double
from ...values.arrays import MAX_INDEX, ArrayValue
from ...values.corruption import Malformed
from . import opcodes
from .faults import EmptyValue
from .packing import Packing
from .primitives import length_bytes, read_fixed, read_length, read_string

if TYPE_CHECKING:
    from ...config import Config

_STRING, _INTEGER, _DOUBLE, _SHORT_STRING = range(4)
_AS_STRING: Final = length_bytes(_STRING)


def encode(value: ArrayValue, out: list[bytes], packing: Packing) -> int:
    """Append the array and return its type."""
    out += (length_bytes(value.count), b"\1" + length_bytes(value.cursor - 1) if value.cursor else b"\0")
    out += [length_bytes(index) + _AS_STRING + packing.text(text) for index, text in value.items()]
    return opcodes.ARRAY


def decode(data: bytes, at: int, config: Config) -> tuple[ArrayValue, int]:
    """An array and the position after it."""
    value = ArrayValue()
    count, at = read_length(data, at)
    has_cursor, at = read_length(data, at)
    if has_cursor > 1:
        raise Malformed("an array with an invalid cursor flag")
    if has_cursor:
        last, at = _read_index(data, at)
        value.cursor = last + 1
    if not count:
        raise EmptyValue(at)
    for _ in range(count):
        index, at = _read_index(data, at)
        text, at = _read_element(data, at)
        value.set(index, text)
    return value, at


def _read_index(data: bytes, at: int) -> tuple[int, int]:
    index, at = read_length(data, at)
    if index > MAX_INDEX:
        raise Malformed("an array index that is out of range")
    return index, at


def _read_element(data: bytes, at: int) -> tuple[bytes, int]:
    kind, at = read_length(data, at)
    if kind in (_STRING, _SHORT_STRING):
        return read_string(data, at)
    if kind not in (_INTEGER, _DOUBLE):
        raise Malformed(f"an array element of the unknown kind {kind}")
    raw, at = read_fixed(data, at, 8)
    if kind == _INTEGER:
        return b"%d" % int.from_bytes(raw, "little", signed=True), at
    text = format_double(*unpack("<d", raw))
    return text + b".0" if text.lstrip(b"-").isdigit() else text, at
