"""LZF string compression for RDB, using liblzf and validating its results."""

from collections.abc import Callable
from typing import Final

from lzf import compress as _compress
from lzf import decompress as _decompress

from ...values.corruption import Malformed

#: The maximum output for three input bytes. Larger declared lengths are rejected before allocating.
EXPANSION_MAX: Final = 264

compress: Final[Callable[[bytes, int], bytes | None]] = _compress
"""``compress(data, room)``: the data in at most ``room`` bytes, or None when it does not fit."""


def decompress(data: bytes, length: int) -> bytes:
    """``data`` decompressed to exactly ``length`` bytes. Raises Malformed; an impossible length is rejected before
    allocating."""
    if length > len(data) * EXPANSION_MAX:
        raise Malformed("compressed data with an impossible length")
    try:
        text: bytes | None = _decompress(data, length) if length else b""
    except ValueError:
        text = None
    if text is None or len(text) != length:
        raise Malformed("compressed data is damaged")
    return text
