"""The element types of vectors, and conversions between numbers and blobs."""

import struct
from array import array
from collections.abc import Sequence
from typing import Final

#: Element types and their ``struct`` codes. The order is that of snapshots and of the compiled kernels.
FORMATS: Final = {"FLOAT32": "f", "FLOAT64": "d", "BFLOAT16": "H", "FLOAT16": "e", "INT8": "b", "UINT8": "B"}
ELEMENTS: Final = tuple(FORMATS)
METRICS: Final = ("L2", "IP", "COSINE")


def element_size(element: str) -> int:
    """Bytes per element."""
    return struct.calcsize(FORMATS[element])


def pack(element: str, numbers: Sequence[float]) -> bytes:
    """The blob of a vector. Raises ValueError if a number does not fit the element type."""
    try:
        if element == "BFLOAT16":  # the upper half of a float32, rounded to even
            singles = array("I", array("f", numbers).tobytes())
            numbers = [(bits + 0x7FFF + (bits >> 16 & 1)) >> 16 for bits in singles]
        return struct.pack(f"<{len(numbers)}{FORMATS[element]}", *numbers)
    except struct.error, OverflowError:
        raise ValueError(f"a value does not fit {element}") from None


def unpack(element: str, blob: bytes | bytearray) -> Sequence[float]:
    """The numbers of a blob."""
    numbers = struct.unpack(f"<{len(blob) // element_size(element)}{FORMATS[element]}", blob)
    if element == "BFLOAT16":
        return array("f", array("I", [half << 16 for half in numbers]).tobytes())
    return numbers
