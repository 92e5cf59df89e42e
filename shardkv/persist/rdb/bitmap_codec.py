"""Bitmaps: the length in bytes, and the ones as a string in the portable format of 64-bit Roaring."""

from typing import TYPE_CHECKING

from ...values.bitmaps import BitmapValue
from . import opcodes
from .packing import Packing
from .primitives import length_bytes, read_length, read_string

if TYPE_CHECKING:
    from ...config import Config


def encode(value: BitmapValue, out: list[bytes], packing: Packing) -> int:
    """Append the bitmap and return its type."""
    out += (length_bytes(value.length), packing.blob(value.serialize()))
    return opcodes.BITMAP


def decode(data: bytes, at: int, config: Config) -> tuple[BitmapValue, int]:
    """A bitmap and the position after it."""
    length, at = read_length(data, at)
    ones, at = read_string(data, at)
    return BitmapValue.loaded(length, ones), at
