"""Small collections as one bytes object, written and read by msgpack in C.

A packed hash is a msgpack map, a packed set an array. Elements are msgpack's *raw* strings, whose header is a
single byte for up to 31 bytes. A hash in the ``hashtable`` encoding has the widest header of a map, which msgpack uses
for no small one, so the bytes alone tell the encoding of an embedded hash.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from msgpack import Packer, unpackb

#: Packed collections with up to this many elements (or hash pairs) stay packed when they are read.
TINY: Final = 8

#: The first byte of a packed ``hashtable``; a count of 32 bits follows.
WIDE_MAP: Final = 0xDF

_FIX_MAP: Final = 0x80
_FIX_ARRAY: Final = 0x90
_FIX_END: Final = 0xA0

# Shared, because creating a packer with its buffer costs more than using it.
_PACKER: Final = Packer(use_bin_type=False)

pack_map: Final[Callable[[dict[bytes, bytes]], bytes]] = _PACKER.pack
"""A dict, packed."""
pack_list: Final[Callable[[list[bytes]], bytes]] = _PACKER.pack
"""A list, packed."""


def pack_wide_map(fields: dict[bytes, bytes]) -> bytes:
    """A dict, packed with the header ``WIDE_MAP``."""
    count = len(fields)
    header = len(_PACKER.pack_map_header(count))
    return (WIDE_MAP << 32 | count).to_bytes(5) + pack_map(fields)[header:]


def unpack_map(data: bytes) -> dict[bytes, bytes]:
    """A new dict from what ``pack_map`` or ``pack_wide_map`` made."""
    return unpackb(data, raw=True)  # type: ignore[no-any-return]  # msgpack says Any


def unpack_list(data: bytes) -> list[bytes]:
    """A new list from what ``pack_list`` made."""
    return unpackb(data, raw=True)  # type: ignore[no-any-return]  # msgpack says Any


def packed_length(data: bytes) -> int:
    """How many elements (pairs of a map) are packed, from the header alone."""
    head = data[0]
    if _FIX_MAP <= head < _FIX_END:
        return head & 0x0F
    # 16 bits after 0xDC and 0xDE, 32 bits after 0xDD and 0xDF
    return int.from_bytes(data[1 : 5 if head & 1 else 3])
