"""Listpacks: many short elements in one string.

The layout is a header (total bytes, element count), the elements, and 0xFF. Each element ends with its size (the
back-length), for reverse iteration. Canonical integers are stored as numbers. Small integers and short strings have
fast paths.
"""

from collections.abc import Callable, Iterable
from struct import Struct
from struct import error as StructError
from typing import Any, Final

from .corruption import Malformed

HEADER: Final = 6
#: The size of a listpack without elements.
EMPTY: Final = 7
END: Final = b"\xff"
#: This element count means that the real count is unknown.
UNCOUNTED: Final = 0xFFFF

_HEAD: Final = Struct("<IH")
_read_head: Final = _HEAD.unpack_from
_UINT32: Final = Struct("<I").pack
_INT64_END: Final = 1 << 63
_INT64_DIGITS: Final = 20
_from_bytes: Final = int.from_bytes
#: From these sizes on, the back-length takes three, four and five bytes.
_TWO: Final = (1 << 14) - 1
_THREE: Final = (1 << 21) - 1
_FOUR: Final = (1 << 28) - 1
#: Total lengths of elements of exactly these sizes, whose back-length servers encode differently.
_DISPUTED: Final = frozenset((_TWO + 3, _THREE + 4, _FOUR + 5))
#: A smaller listpack has no such element.
DISPUTED_MIN: Final = min(_DISPUTED)

#: Small integers by their value, and how they are written, by their text.
_NUMBERS: Final = [b"%d" % number for number in range(128)]
_SMALL: Final = {text: bytes((number, 1)) for number, text in enumerate(_NUMBERS)}
#: The prefix and suffix of a string of up to 63 bytes, by length.
_BEFORE: Final = [bytes((0x80 | length,)) for length in range(64)]
_BEHIND: Final = [bytes((length + 1,)) for length in range(64)]
_INT16: Final = Struct("<BhB").pack
_INT32: Final = Struct("<BiB").pack
_INT64: Final = Struct("<BqB").pack
#: How integers of 24, 32 and 64 bits are read, and their sizes.
_INTEGERS: Final[tuple[tuple[Callable[[bytes], tuple[Any, ...]], int], ...]] = (
    (lambda raw: (int.from_bytes(raw, "little", signed=True),), 4),
    (Struct("<i").unpack, 5),
    (Struct("<q").unpack, 9),
)


class Listpack(bytes):
    """A listpack that a stream keeps undecoded until first access. Only its header has been validated."""

    __slots__ = ()

    @property
    def elements(self) -> int:
        """The element count in the header."""
        return self[4] | self[5] << 8


def keep(blob: bytes, most: int) -> Listpack | None:
    """Wrap these bytes if their header and terminator are valid and they have at most ``most`` elements."""
    size = len(blob)
    if HEADER < size < DISPUTED_MIN and blob[-1] == 0xFF:
        total, count = _read_head(blob)
        if total == size and 0 < count <= most:
            return Listpack(blob)
    return None


def integer_at(blob: bytes, at: int) -> tuple[int, int]:
    """The integer element at this offset, and the next offset. Raises Malformed for other elements."""
    if len(blob) - at > 9:
        head = blob[at]
        if head < 0x80:
            return head, at + 2
        if 0xC0 <= head < 0xE0:
            number = (head & 0x1F) << 8 | blob[at + 1]
            return (number if number < 0x1000 else number - 0x2000), at + 3
        if head == 0xF1:
            return _from_bytes(blob[at + 1 : at + 3], "little", signed=True), at + 4
    raise Malformed("a counter that is not a small integer")


# ---- writing


def back_length(size: int) -> bytes:
    """An element's back-length: seven bits per byte, read from right to left.

    The largest size that two, three or four bytes could hold takes one more, as in Redis before 8.8. Later ones, and
    Valkey 9.1, do not read that; ``is_disputed`` finds such elements, so that they can be written otherwise.
    """
    if size < 128:
        return bytes((size,))
    return _spread(size, 2 if size < _TWO else 3 if size < _THREE else 4 if size < _FOUR else 5)


def _spread(size: int, width: int) -> bytes:
    parts = [size >> (7 * place) & 0x7F | 0x80 for place in range(width - 1, -1, -1)]
    parts[0] &= 0x7F
    return bytes(parts)


def integer_entry(number: int) -> bytes:
    """The element of a signed 64-bit integer."""
    if 0 <= number < 128:
        return bytes((number, 1))
    if -4096 <= number < 4096:
        number &= 0x1FFF
        return bytes((0xC0 | number >> 8, number & 0xFF, 2))
    if -0x8000 <= number < 0x8000:
        return _INT16(0xF1, number, 3)
    if -0x800000 <= number < 0x800000:
        return b"\xf2" + (number & 0xFFFFFF | 4 << 24).to_bytes(4, "little")
    if -0x80000000 <= number < 0x80000000:
        return _INT32(0xF3, number, 5)
    return _INT64(0xF4, number, 9)


def entry(element: bytes) -> bytes:
    """An element of any kind."""
    length = len(element)
    if length <= _INT64_DIGITS and element:
        if element.isdigit():
            small = _SMALL.get(element)
            if small is not None:
                return small
            if element[0] != 48:
                number = int(element)
                if number < _INT64_END:
                    return integer_entry(number)
        elif element[0] == 45 and element[1:2] not in b"-0" and element[1:].isdigit():
            number = int(element)
            if number >= -_INT64_END:
                return integer_entry(number)
    if length < 64:
        return _BEFORE[length] + element + _BEHIND[length]
    if length < 4096:
        return bytes((0xE0 | length >> 8, length & 0xFF)) + element + back_length(length + 2)
    return b"\xf0" + _UINT32(length) + element + back_length(length + 5)


def entry_size(element: bytes) -> int:
    """``len(entry(element))``."""
    length = len(element)
    if length <= _INT64_DIGITS and element[:1] < b":":
        return len(entry(element))
    length += 1 if length < 64 else 2 if length < 4096 else 5
    return length + (1 if length < 128 else len(back_length(length)))


def entries(elements: Iterable[bytes]) -> list[bytes]:
    """Encode each element."""
    before, behind, other = _BEFORE, _BEHIND, entry
    return [
        before[length] + element + behind[length]
        if (length := len(element)) < 64 and element and element[0] > 57  # usually not a digit
        else other(element)
        for element in elements
    ]


def is_disputed(element: bytes) -> bool:
    """Whether some servers cannot read a listpack with this element."""
    return entry_size(element) in _DISPUTED


def with_short_back_length(encoded: bytes) -> bytes:
    """An encoded element as Redis 8.8 and Valkey 9.1 read it, which differs only if it is disputed."""
    if len(encoded) not in _DISPUTED:
        return encoded
    size = 5 + _from_bytes(encoded[1:5], "little")
    return encoded[:size] + _spread(size, len(encoded) - size - 1)


def wrap(parts: list[bytes], count: int) -> bytes:
    """A listpack of already encoded elements."""
    body = b"".join(parts)
    return _HEAD.pack(HEADER + len(body) + 1, min(count, UNCOUNTED)) + body + END


def encode(elements: Iterable[bytes]) -> bytes:
    """A listpack of these elements."""
    parts = entries(elements)
    return wrap(parts, len(parts))


# ---- reading


def decode(blob: bytes) -> list[bytes]:
    """The elements of a listpack, integers as their texts. Raises Malformed for invalid data."""
    found = decode_numbers(blob)
    if int in map(type, found):
        numbers = _NUMBERS
        for place, element in enumerate(found):
            if type(element) is int:
                found[place] = numbers[element] if 0 <= element < 128 else b"%d" % element
    return found


def decode_numbers(blob: bytes) -> list[Any]:
    """The elements of a listpack, bytes, or int for those that are held as such. Raises Malformed."""
    size = len(blob)
    if size <= HEADER:
        raise Malformed("a listpack without a header")
    total, count = _read_head(blob)
    end = size - 1
    if total != size or blob[end] != 0xFF:
        raise Malformed("a listpack whose size does not match its header")
    found: list[Any] = []
    append = found.append
    at = HEADER
    try:
        while at < end:
            head = blob[at]
            if 0x80 <= head < 0xC0:
                size = head - 0x7F
                close = at + size
                append(blob[at + 1 : close])
            elif head < 0x80:
                append(head)
                size = 1
                close = at + 1
            elif head == 0xF1:
                number = blob[at + 1] | blob[at + 2] << 8
                append(number if number < 0x8000 else number - 0x10000)
                size = 3
                close = at + 3
            elif head < 0xE0:
                number = (head & 0x1F) << 8 | blob[at + 1]
                append(number if number < 0x1000 else number - 0x2000)
                size = 2
                close = at + 2
            elif head > 0xF1:
                read, size = _INTEGERS[head - 0xF2]
                close = at + size
                append(read(blob[at + 1 : close])[0])
            else:
                element, at = _long_string(blob, at, head)
                append(element)
                continue
            if blob[close] != size:
                raise Malformed("a listpack element with a wrong back-length")
            at = close + 1
    except IndexError, StructError:
        raise Malformed("a listpack element that is truncated or has an unknown encoding") from None
    if at != end:
        raise Malformed("a truncated listpack element")
    if count != len(found) and count != UNCOUNTED:
        raise Malformed("a listpack whose element count does not match its header")
    return found


def _long_string(blob: bytes, at: int, head: int) -> tuple[bytes, int]:
    """A string of 64 bytes and more, and the position after it."""
    if head < 0xF0:
        start = at + 2
        close = start + ((head & 0x0F) << 8 | blob[at + 1])
    else:
        start = at + 5
        close = start + _from_bytes(blob[at + 1 : start], "little")
    if close < len(blob):
        behind = back_length(close - at)
        after = close + len(behind)
        if blob[close:after] == behind:
            return blob[start:close], after
        if close - at in (_TWO, _THREE, _FOUR):  # as Redis 8.8 and Valkey 9.1 have it
            after -= 1
            if blob[close:after] == _spread(close - at, len(behind) - 1):
                return blob[start:close], after
    raise Malformed("a listpack element with a wrong back-length")
