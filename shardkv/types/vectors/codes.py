"""Vector quantization: vectors are normalized, then stored as floats, bytes or bits.

All arithmetic is rounded to single precision at each step, so codes and distances match Redis's exactly.
"""

from array import array
from collections.abc import Iterable, Iterator
from enum import IntEnum
from itertools import chain
from math import isinf, sqrt
from operator import add, mul, truediv
from typing import TYPE_CHECKING, Final, NamedTuple

from ...extensions import is_compiled

if TYPE_CHECKING:
    type Singles = array[float]

#: The largest quantized value.
TOP: Final = 127
_WORD_BITS: Final = 64


class Coding(IntEnum):
    """Quantization types, numbered as in RDB."""

    FLOATS = 0
    BYTES = 1
    BITS = 2

    @property
    def shown(self) -> str:
        """The name in VINFO."""
        return ("f32", "int8", "bin")[self]

    def size(self, dimension: int) -> int:
        """Bytes of a code."""
        if self is Coding.BITS:
            return (dimension + _WORD_BITS - 1) // _WORD_BITS * 8
        return dimension if self is Coding.BYTES else 4 * dimension


class Code(NamedTuple):
    """A quantized vector. ``scale``: the value of the largest byte; ``length``: the norm before normalization."""

    data: bytes
    scale: float
    length: float


def singles(numbers: Iterable[float]) -> Singles:
    """Numbers rounded to single precision."""
    return array("f", numbers)


def single(number: float) -> float:
    """A number rounded to single precision."""
    return array("f", (number,))[0]


def rounded_sum(parts: Iterable[float]) -> float:
    """The sum in this order, rounded at each step."""
    total = array("f", (0.0,))
    for part in parts:
        total[0] += part
    return total[0]


def groups(products: Singles, size: int) -> Iterator[Singles]:
    """Sums of four in a row, each of them at every ``size``-th place; at the end what is left over."""
    whole = len(products) - len(products) % size
    for start in range(0, size, 4):
        sums = products[start:whole:size]
        for place in range(start + 1, start + 4):
            sums = singles(map(add, sums, products[place:whole:size], strict=False))
        yield sums
    yield products[whole:]


def encode(vector: Singles, coding: int) -> tuple[bytes, float, float]:
    """Quantize a vector into the fields of a ``Code``. If its norm is zero or overflows, it counts as all zeros."""
    length = single(sqrt(rounded_sum(chain.from_iterable(groups(singles(map(mul, vector, vector, strict=False)), 4)))))
    if length:
        vector = singles(number / length for number in vector)
    else:
        length = 1.0
    if coding == Coding.FLOATS:
        return vector.tobytes(), 0.0, length
    if coding == Coding.BITS:
        bits = sum(1 << place for place, number in enumerate(vector) if number > 0)
        return bits.to_bytes(Coding.BITS.size(len(vector)), "little"), 0.0, length
    scale = max((abs(number) for number in vector if number == number), default=0.0)
    by = single(TOP / scale) if scale else 0.0
    if not by or isinf(by):
        return bytes(len(vector)), 0.0, length
    scaled = singles(number * by for number in vector)
    return array("b", (int(number + (0.5 if number > 0 else -0.5)) for number in scaled)).tobytes(), scale, length


if not TYPE_CHECKING and is_compiled(".kernels", __package__):
    from .kernels import encode as encode


def decode(code: Code, coding: Coding, dimension: int) -> Singles:
    """Reconstruct the approximate vector from a code."""
    if coding is Coding.BITS:
        bits = int.from_bytes(code.data, "little")
        return singles(1.0 if bits >> place & 1 else -1.0 for place in range(dimension))
    if coding is Coding.FLOATS:
        vector = array("f", code.data)
    else:
        scaled = singles(number * code.scale for number in memoryview(code.data).cast("b"))
        vector = singles(map(truediv, scaled, (float(TOP),) * dimension, strict=False))
    return singles(number * code.length for number in vector)
