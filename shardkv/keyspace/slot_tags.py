"""Finds a hash tag for a slot: the first of the shortest alphanumeric ones."""

from binascii import crc_hqx
from functools import cache
from itertools import product
from typing import Final

from .slots import SLOT_MASK

_ALPHABET: Final = b"0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"


def _slot(text: bytes) -> int:
    return crc_hqx(text, 0) & SLOT_MASK


@cache
def _short_tags() -> dict[int, bytes]:
    """Tags of one and two bytes by their slots."""
    found: dict[int, bytes] = {}
    for length in (1, 2):
        for letters in product(_ALPHABET, repeat=length):
            found.setdefault(_slot(bytes(letters)), bytes(letters))
    return found


@cache
def _beginnings() -> dict[int, tuple[int, bytes]]:
    """Two-byte prefixes with their rank, keyed by the slot of the prefix followed by a NUL."""
    found: dict[int, tuple[int, bytes]] = {}
    for place, letters in enumerate(product(_ALPHABET, repeat=2)):
        found.setdefault(_slot(bytes((*letters, 0))), (place, bytes(letters)))
    return found


@cache
def tag_of_slot(slot: int) -> bytes:
    """The tag without its braces, one to three bytes; Valkey takes the same."""
    short = _short_tags().get(slot)
    if short is not None:
        return short
    # This CRC is linear: what the last byte adds to the slot does not depend on those before it.
    ends = ((last, slot ^ _slot(bytes((last,)))) for last in _ALPHABET)
    beginnings = _beginnings()
    (_, start), last = min((beginnings[rest], last) for last, rest in ends if rest in beginnings)
    return start + bytes((last,))
