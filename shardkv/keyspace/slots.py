"""From a key to its hash slot.

CRC16/XMODEM of the key, or of its hash tag: the bytes between the first ``{`` and the first ``}`` after it, if there
are any.
"""

from binascii import crc_hqx
from typing import TYPE_CHECKING, Final

from ..extensions import is_compiled

SLOT_BITS: Final = 14
SLOT_COUNT: Final = 1 << SLOT_BITS
SLOT_MASK: Final = SLOT_COUNT - 1


def hash_tag(key: bytes) -> bytes:
    """The part of ``key`` that is hashed."""
    start = key.find(b"{")
    if start < 0:
        return key
    end = key.find(b"}", start + 1)
    if end <= start + 1:
        return key
    return key[start + 1 : end]


def key_slot(key: bytes) -> int:
    """The slot (0 to 16383) of ``key``."""
    if 123 in key:  # "{": as an integer the search is three times cheaper than as bytes
        start = key.find(b"{") + 1  # what hash_tag does, without the price of a call
        end = key.find(b"}", start)
        if end > start:
            return crc_hqx(key[start:end], 0) & SLOT_MASK
    return crc_hqx(key, 0) & SLOT_MASK


if not TYPE_CHECKING and is_compiled(".hash_slots", __package__):
    from .hash_slots import key_slot as key_slot
