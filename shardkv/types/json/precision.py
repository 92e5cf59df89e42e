"""Arrays of floats with less precision (``JSON.SET ... FPHA``). They are held as text, with the digits that matter."""

from math import inf, isfinite
from struct import pack, unpack
from typing import Final

from ...errors import ReplyError
from . import access
from .building import Builder
from .codec import dumps, number
from .nodes import ARRAY, CONTAINERS, NUMBERS, Node, Steps

#: The most significant digits that each type needs.
DIGITS: Final = {"BF16": 4, "FP16": 5, "FP32": 9, "FP64": 17}


def _nearest(value: float, precision: str) -> float:
    code = "<e" if precision == "FP16" else "<f"
    try:
        packed = pack(code, value)
    except OverflowError:
        return inf
    if precision == "BF16":  # the upper half of a 32-bit float, rounded to even
        (bits,) = unpack("<I", packed)
        packed = pack("<I", (bits + 0x7FFF + (bits >> 16 & 1)) & 0xFFFF0000)
    return float(unpack(code, packed)[0])


def shortened(value: float, precision: str) -> float:
    """The number with the fewest digits that is equal to ``value`` at this precision."""
    exact = value if precision == "FP64" else _nearest(value, precision)
    if not isfinite(exact):
        raise ReplyError(f"value out of range for {precision.replace('P', '')}")
    if precision == "FP64":
        return exact
    shortest = exact
    for digits in range(DIGITS[precision], 0, -1):
        if _nearest(shorter := float(f"{exact:.{digits}g}"), precision) != exact:
            break
        shortest = shorter
    return shortest


def rounded(node: Node, precision: str) -> Steps[Node]:
    """A value with the numbers of its arrays rounded; as in Redis, up to the first element of another type."""
    if node[0] not in CONTAINERS:
        return node
    builder, numeric = Builder(node[0]), node[0] == ARRAY
    for key, child in access.children(node):
        numeric = numeric and child[0] in NUMBERS
        child = dumps(shortened(float(number(child)), precision)) if numeric else (yield from rounded(child, precision))
        builder.add(child, key if isinstance(key, bytes) else b"")
        yield
    return (yield from builder.result())
