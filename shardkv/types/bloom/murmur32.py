"""MurmurHash2 (Austin Appleby, public domain). It is part of the format of count-min and Top-K sketches."""

from struct import unpack_from
from typing import Final

_FACTOR: Final = 0x5BD1E995
_MASK: Final = 0xFFFFFFFF


def murmur32(data: bytes, seed: int) -> int:
    """The 32-bit hash of ``data`` as a little-endian machine computes it."""
    words, tail = divmod(len(data), 4)
    mixed = (seed ^ len(data)) & _MASK
    for word in unpack_from(f"<{words}I", data):
        word = word * _FACTOR & _MASK
        mixed = (mixed * _FACTOR ^ (word ^ word >> 24) * _FACTOR) & _MASK
    if tail:
        mixed = (mixed ^ int.from_bytes(data[-tail:], "little")) * _FACTOR & _MASK
    mixed = (mixed ^ mixed >> 13) * _FACTOR & _MASK
    return mixed ^ mixed >> 15


def cells_of(item: bytes, width: int, depth: int) -> list[int]:
    """The item's cell in each row of a table that is stored row by row."""
    return [row * width + murmur32(item, row) % width for row in range(depth)]
