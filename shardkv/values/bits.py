"""Strings as arrays of bits: bit 0 is the highest of the first byte, and bits past the end are zero.

Long strings are processed in chunks, each turned into one integer, because Python counts and combines an integer's bits
in C.
"""

import re
from collections.abc import Iterator, Sequence
from enum import Enum
from itertools import compress
from operator import and_, or_, xor
from typing import TYPE_CHECKING, Final

from ..extensions import is_compiled
from .strings import StringValue, string_bytes

type Text = bytes | bytearray

#: Bytes that become one integer.
CHUNK: Final = 1 << 16
_UINT64: Final = (1 << 64) - 1


class Overflow(Enum):
    """What happens to a number that does not fit its field."""

    WRAP = "WRAP"
    SAT = "SAT"  #: the nearest number that fits
    FAIL = "FAIL"  #: nothing is written


def bit_text(value: StringValue) -> Text:
    """The bytes of a string for reading; only an integer needs converting."""
    return b"%d" % value if type(value) is int else value  # type: ignore[return-value]  # type() does not narrow as isinstance does


def grown(value: StringValue, length: int) -> bytearray:
    """The string as a ``bytearray`` of at least ``length`` bytes; one that is a ``bytearray`` grows in place."""
    data = value if type(value) is bytearray else bytearray(string_bytes(value))
    if len(data) < length:
        data.extend(bytes(length - len(data)))
    return data


def get_bit(text: Text, offset: int) -> int:
    """One bit, 0 past the end."""
    place = offset >> 3
    return text[place] >> (7 - (offset & 7)) & 1 if place < len(text) else 0


def set_bit(data: bytearray, offset: int, bit: int) -> None:
    """Change one bit inside ``data``."""
    mask = 0x80 >> (offset & 7)
    if bit:
        data[offset >> 3] |= mask
    else:
        data[offset >> 3] &= ~mask


def count_in_bytes(text: Text, start: int, end: int) -> int:
    """How many bits are set in ``text[start:end]``."""
    return sum(int.from_bytes(text[at : min(at + CHUNK, end)], "little").bit_count() for at in range(start, end, CHUNK))


def count_bits(text: Text, first: int, last: int) -> int:
    """How many bits are set from bit ``first`` to bit ``last``, both inside the string."""
    start, end = first >> 3, last >> 3
    total = count_in_bytes(text, start, end + 1)
    before = text[start] >> (8 - (first & 7))
    behind = text[end] & (0x7F >> (last & 7))
    return total - before.bit_count() - behind.bit_count()


def find_bit(text: Text, bit: int, first: int, last: int) -> int | None:
    """The position of the first ``bit`` from bit ``first`` to bit ``last``, both inside the string, or None."""
    start, end = first >> 3, last >> 3
    passed = 0 if bit else 0xFF  #: a byte without the wanted bit
    skip = bytes((passed,))
    head = 0xFF >> (first & 7)  #: bits of the first byte that count
    tail = 0xFF00 >> ((last & 7) + 1) & 0xFF
    if start == end:
        return _first_in(text[start] ^ passed, head & tail, start)
    found = _first_in(text[start] ^ passed, head, start)
    if found is not None:
        return found
    for at in range(start + 1, end, CHUNK):
        chunk = text[at : min(at + CHUNK, end)]
        rest = chunk.lstrip(skip)
        if rest:
            return _first_in(rest[0] ^ passed, 0xFF, at + len(chunk) - len(rest))
    return _first_in(text[end] ^ passed, tail, end)


def bit_offsets(text: Text, bit: int, first: int, last: int) -> Iterator[int]:
    """The positions of each ``bit`` from bit ``first`` to bit ``last``, both inside the string."""
    for found in re.compile(rb"[^\0]{1,64}" if bit else rb"[^\xff]{1,64}").finditer(text, first >> 3, (last >> 3) + 1):
        start, end = 8 * found.start(), 8 * found.end()
        digits = f"{int.from_bytes(found[0]):0{end - start}b}"[max(0, first - start) :]
        yield from compress(range(max(first, start), min(last + 1, end)), map(str(bit).__eq__, digits))


def _first_in(byte: int, mask: int, place: int) -> int | None:
    found = byte & mask
    return place * 8 + 8 - found.bit_length() if found else None


# ---- BITOP


#: The steps of ``fold``; ``kernels.pyx`` has the same numbers.
_AND, _OR, _XOR, _AND_NOT = range(4)
_FOLDS: Final = (and_, or_, xor, lambda one, other: one & ~other)
#: The step that adds each further string to the first.
_STEPS: Final = {"AND": _AND, "OR": _OR, "XOR": _XOR, "DIFF": _AND_NOT}
#: The step that adds the first string to the union of the others.
_LAST_STEPS: Final = {"DIFF1": _AND_NOT, "ANDOR": _AND}
_INVERTED: Final = bytes(range(255, -1, -1))

#: The names of the operations.
OPERATIONS: Final = frozenset({*_STEPS, *_LAST_STEPS, "ONE", "NOT"})


def fold(step: int, made: bytearray, text: Text) -> None:
    """Combine ``made`` in place with a string that is not longer."""
    for at in range(0, len(made) if step == _AND else len(text), CHUNK):
        # Little-endian, so that a shorter string needs no padding.
        one, other = (int.from_bytes(whole[at : at + CHUNK], "little") for whole in (made, text))
        made[at : at + CHUNK] = _FOLDS[step](one, other).to_bytes(min(CHUNK, len(made) - at), "little")


def _folded(step: int, texts: Sequence[Text], length: int) -> bytearray:
    made = bytearray(texts[0] if texts else b"")
    made += bytes(length - len(made))
    for text in texts[1:]:
        fold(step, made, text)
    return made


def combine(operation: str, texts: Sequence[Text]) -> bytearray:
    """The strings combined bit by bit, as long as the longest. ``NOT`` takes one string, others one or more."""
    if operation == "NOT":
        return bytearray(texts[0].translate(_INVERTED))
    length = max(map(len, texts))
    if operation in _STEPS:
        return _folded(_STEPS[operation], texts, length)
    if operation in _LAST_STEPS:
        made = _folded(_OR, texts[1:], length)
        fold(_LAST_STEPS[operation], made, texts[0])
        return made
    made, twice = bytearray(length), bytearray(length)
    for text in texts:
        fold(_OR, twice, _folded(_AND, (made[: len(text)], text), len(text)))
        fold(_OR, made, text)
    fold(_AND_NOT, made, twice)
    return made


# ---- BITFIELD


def get_field(text: Text, offset: int, width: int, *, signed: bool) -> int:
    """The number in the ``width`` bits from bit ``offset`` on."""
    start, end = offset >> 3, (offset + width + 7) >> 3
    window = int.from_bytes(text[start:end].ljust(end - start, b"\0"), "big")
    number = window >> (end * 8 - offset - width) & ((1 << width) - 1)
    return number - (1 << width) if signed and number >> (width - 1) else number


def set_field(data: bytearray, offset: int, width: int, number: int) -> None:
    """Write a number, negative ones as their two's complement, into ``width`` bits inside ``data``."""
    start, end = offset >> 3, (offset + width + 7) >> 3
    shift = end * 8 - offset - width
    mask = (1 << width) - 1
    window = int.from_bytes(data[start:end], "big")
    window = window & ~(mask << shift) | (number & mask) << shift
    data[start:end] = window.to_bytes(end - start, "big")


if not TYPE_CHECKING and is_compiled(".kernels", __package__):
    from .kernels import count_in_bytes as count_in_bytes
    from .kernels import fold as fold
    from .kernels import get_field as get_field
    from .kernels import set_field as set_field


def fitted(number: int, width: int, overflow: Overflow, *, signed: bool) -> int | None:
    """The number as a field of ``width`` bits holds it, or None if it does not fit and must FAIL."""
    low = -(1 << (width - 1)) if signed else 0
    high = low + (1 << width) - 1
    if low <= number <= high:
        return number
    if overflow is Overflow.FAIL:
        return None
    if overflow is Overflow.SAT:
        return high if number > high else low
    return (number - low) % (1 << width) + low


def as_unsigned(number: int) -> int:
    """Reinterpret a 64-bit number as unsigned, as C does for an unsigned field."""
    return number & _UINT64


def saturating(number: int, width: int) -> int:
    """Adjust a signed 64-bit number for SET with SAT.

    In Redis its distance from the field's maximum overflows for the lowest numbers, so they saturate upwards.
    """
    high = (1 << (width - 1)) - 1
    return high if width < 64 and high - number >= 1 << 63 else number
