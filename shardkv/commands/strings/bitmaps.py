"""Bitmap commands: single bits, counts, searches and bitwise operations. Fields of bits are in ``bitfields``."""

from collections.abc import Sequence
from itertools import islice, takewhile
from typing import Any, Final

from ...declaration.flags import CHANGE, READ, Flags, KeyUse
from ...declaration.grammar import block, flag, integer, key, maybe, one_of, value
from ...declaration.spec import TABLE, command
from ...errors import NotAnInteger, ReplyError, SyntaxFault
from ...resp.numbers import INT64_MAX, parse_int, parse_int_or
from ...state.context import Context
from ...values.bitmaps import BitmapValue
from ...values.bits import (
    OPERATIONS,
    bit_offsets,
    bit_text,
    combine,
    count_bits,
    find_bit,
    get_bit,
    grown,
    set_bit,
)
from .bitmap_type import Bits, length_of, makes_bitmaps, read_bits, refuse_clients, writable_bitmap

_UNIT: Final = one_of("unit", flag("BYTE"), flag("BIT"))
_OPERANDS: Final = (value("operation"), key("destkey", KeyUse.OW | KeyUse.UPDATE), key("key", READ, many=True))
#: Operations that compare the first string with the others.
_AGAINST_FIRST: Final = frozenset({"DIFF", "DIFF1", "ANDOR"})
#: The most offsets in a reply of BITRANGEINTARRAY.
_OFFSETS_MAX: Final = 10_000_000


def bit_offset(ctx: Context, word: bytes, width: int = 0) -> int:
    """Parse a bit offset. ``#3`` means 3 * ``width`` and is invalid if ``width`` is 0. Raises ReplyError."""
    counted = width > 0 and word.startswith(b"#")
    try:
        offset = parse_int(word[1:] if counted else word)
    except NotAnInteger:
        raise _bad_offset() from None
    if counted:
        offset *= width
    # The size limit does not apply to commands from the primary.
    if not 0 <= offset <= INT64_MAX or (offset >> 3 >= ctx.config.proto_max_bulk_len and not ctx.session.is_primary):
        raise _bad_offset()
    return offset


def _bad_offset() -> ReplyError:
    return ReplyError("ERR bit offset is not an integer or out of range")


def readable_bits(ctx: Context, name: bytes) -> Bits:
    """The string or bitmap at a key for a reading command, empty without one. Raises WrongType."""
    return read_bits(ctx, name) or b""


def writable_bits(ctx: Context, name: bytes, last: int) -> tuple[bytearray, bool]:
    """The string at a key, long enough for bit ``last``, and whether it was grown or created. Raises WrongType."""
    held = ctx.find_string(name)
    length = (last >> 3) + 1
    if held is None:
        data = bytearray(length)
        ctx.create(name, data)
        return data, True
    before = len(bit_text(held))
    data = grown(held, length)
    if data is not held:
        ctx.db.put(name, data)
    return data, before < length


@command(
    "SETBIT",
    key("key", CHANGE),
    integer("offset"),
    value("value"),
    flags=Flags.WRITE | Flags.DENYOOM,
    group="bitmap",
    since="2.2.0",
    raw=True,  # it has its own errors
)
def setbit(ctx: Context, words: list[bytes]) -> int:
    """Sets or clears one bit of the string at a key, and returns its previous value."""
    _, name, place, wanted = words
    offset = bit_offset(ctx, place)
    if wanted not in (b"0", b"1"):
        raise ReplyError("ERR bit is not an integer or out of range")
    bit = wanted == b"1"
    if found := writable_bitmap(ctx, name, offset):
        bitmap, longer = found
        before = bitmap.get_field(offset, 1)
        if longer or before != bit:
            bitmap.set_field(offset, 1, bit)
            ctx.touch(name, "bitmap:setbit")
        return before
    data, longer = writable_bits(ctx, name, offset)
    before = get_bit(data, offset)
    if longer or before != bit:
        set_bit(data, offset, bit)
        ctx.touch(name, "setbit")
    return before


@command(
    "GETBIT",
    key("key", READ),
    integer("offset"),
    flags=Flags.READONLY | Flags.FAST,
    group="bitmap",
    since="2.2.0",
    raw=True,  # it has its own error
)
def getbit(ctx: Context, words: list[bytes]) -> int:
    """Returns the bit at an offset of the string at a key, 0 beyond its end."""
    offset = bit_offset(ctx, words[2])
    bits = readable_bits(ctx, words[1])
    return bits.get_field(offset, 1) if isinstance(bits, BitmapValue) else get_bit(bits, offset)


def _in_bits(word: bytes) -> bool:
    """Whether a unit is BIT and not BYTE."""
    unit = word.upper()
    if unit not in (b"BIT", b"BYTE"):
        raise SyntaxFault
    return unit == b"BIT"


def _span(start: int, end: int, length: int, *, in_bits: bool) -> tuple[int, int]:
    """The first and the last bit of a range of bits or bytes in ``length`` bytes; last before first if it is empty."""
    size = length * 8 if in_bits else length
    start = max(0, start + size if start < 0 else start)
    end = min(size - 1, max(0, end + size if end < 0 else end))
    if start > end:
        return 0, -1
    return (start, end) if in_bits else (start * 8, end * 8 + 7)


@command(
    "BITCOUNT",
    key("key", READ),
    maybe(block("range", integer("start"), integer("end"), maybe(_UNIT))),
    flags=Flags.READONLY,
    group="bitmap",
    since="2.6.0",
    complexity="O(N) for N bytes counted",
    history={"7.0.0": "Added the `BYTE|BIT` option."},
    raw=True,  # start and end must be given together
)
def bitcount(ctx: Context, words: list[bytes]) -> int:
    """Counts the bits that are set in the string at a key, or in a range of its bytes or bits."""
    start, end, in_bits = 0, -1, False
    if len(words) in (4, 5):
        start, end = parse_int(words[2]), parse_int(words[3])
        in_bits = len(words) == 5 and _in_bits(words[4])
    elif len(words) != 2:
        raise SyntaxFault
    text = readable_bits(ctx, words[1])
    if start < 0 and end < 0 and start > end:
        return 0
    first, last = _span(start, end, length_of(text), in_bits=in_bits)
    return _count(text, first, last) if first <= last else 0


def _count(bits: Bits, first: int, last: int) -> int:
    return bits.count(first, last) if isinstance(bits, BitmapValue) else count_bits(bits, first, last)


@command(
    "BITRANGEINTARRAY",
    key("key", READ),
    integer("start"),
    integer("end"),
    maybe(_UNIT),
    maybe(integer("limit", token="LIMIT")),
    maybe(flag("ZEROS")),
    flags=Flags.READONLY,
    group="bitmap",
    since="8.12.0",
    complexity="O(N) for N bytes scanned",
    raw=True,  # the limit has its own error
)
def bitrangeintarray(ctx: Context, words: list[bytes]) -> Any:
    """Returns the offsets of the ones, or of the zeros, in a range of a string or bitmap. With BYTE, LIMIT still
    completes the last byte."""
    start, end = parse_int(words[2]), parse_int(words[3])
    in_bits, limit, bit, rest = False, INT64_MAX, 1, iter(words[4:])
    for token in map(bytes.upper, rest):
        if token == b"ZEROS":
            bit = 0
        elif token == b"LIMIT" and (word := next(rest, None)) is not None:
            limit = parse_int_or(word, "ERR LIMIT must be an integer that is not negative", 0)
        else:
            in_bits = _in_bits(token)
    bits = readable_bits(ctx, words[1])
    first, last = _span(start, end, length_of(bits), in_bits=in_bits)
    if first > last or end < start < 0:
        return []
    if limit > _OFFSETS_MAX:
        ones = _count(bits, first, last)
        limit = ones if bit else last - first + 1 - ones
        if limit > _OFFSETS_MAX:
            raise ReplyError(f"ERR the reply would have more than {_OFFSETS_MAX} offsets; use a lower LIMIT")
    offsets = bits.offsets(bit, first, last) if isinstance(bits, BitmapValue) else bit_offsets(bits, bit, first, last)
    found = list(islice(offsets, limit))
    if found and not in_bits:
        found += takewhile((found[-1] | 7).__ge__, offsets)
    return found


@command(
    "BITPOS",
    key("key", READ),
    integer("bit"),
    maybe(block("range", integer("start"), maybe(block("end-unit-block", integer("end"), maybe(_UNIT))))),
    flags=Flags.READONLY,
    group="bitmap",
    since="2.8.7",
    complexity="O(N) for N bytes scanned",
    history={"7.0.0": "Added the `BYTE|BIT` option."},
    raw=True,  # the unit is validated before the end
)
def bitpos(ctx: Context, words: list[bytes]) -> int:
    """Finds the first bit that is 1, or 0, in the string at a key or in a range of it."""
    bit = parse_int(words[2])
    if bit not in (0, 1):
        raise ReplyError("ERR The bit argument must be 1 or 0.")
    count = len(words)
    if count > 6:
        raise SyntaxFault
    start = parse_int(words[3]) if count > 3 else 0
    in_bits = count == 6 and _in_bits(words[5])
    end = parse_int(words[4]) if count > 4 else -1
    text = read_bits(ctx, words[1])
    if text is None:
        return -1 if bit else 0
    first, last = _span(start, end, length_of(text), in_bits=in_bits)
    if first > last:
        return -1
    if isinstance(text, BitmapValue):
        found = next(text.offsets(bit, first, last), None)
    else:
        found = find_bit(text, bit, first, last)
    if found is not None:
        return found
    # Without an end the string is followed by zeros.
    return length_of(text) * 8 if bit == 0 and count < 5 else -1


@command(
    "BITOP",
    *_OPERANDS,
    flags=Flags.WRITE | Flags.DENYOOM,
    group="bitmap",
    since="2.6.0",
    complexity="O(N) for N bytes of all the strings",
)
def bitop(ctx: Context, operation: bytes, target: bytes, *names: bytes) -> int:
    """Combines strings bit by bit, stores the result at another key, and returns its length."""
    return _bitop(ctx, operation, target, names, as_bitmap=False)


@command("BITROAROP", *_OPERANDS, flags=Flags.WRITE, group="bitmap", since="8.12.0")
def bitroarop(ctx: Context, operation: bytes, target: bytes, *names: bytes) -> int:
    """An internal command that does what BITOP does, but always stores a bitmap."""
    refuse_clients(ctx)
    return _bitop(ctx, operation, target, names, as_bitmap=True)


TABLE["bitroarop"].internal = True


def _bitop(ctx: Context, operation: bytes, target: bytes, names: Sequence[bytes], *, as_bitmap: bool) -> int:
    verb = operation.decode("latin-1").upper()
    if verb not in OPERATIONS:
        raise SyntaxFault
    if verb == "NOT" and len(names) != 1:
        raise ReplyError("ERR BITOP NOT must be called with a single source key.")
    if verb in _AGAINST_FIRST and len(names) < 2:
        raise ReplyError(f"ERR BITOP {verb} must be called with at least two source keys.")
    sources = [readable_bits(ctx, name) for name in names]
    texts = [source for source in sources if not isinstance(source, BitmapValue)]
    length = max(map(length_of, sources))
    if not length:
        ctx.drop(target)
        return 0
    made: Bits
    if len(texts) < len(sources):
        if verb == "NOT" and length > ctx.config.proto_max_bulk_len and not ctx.applying_stream:
            raise ReplyError("ERR the bitmap is too long to be inverted (proto-max-bulk-len)")
        bitmaps = [source if isinstance(source, BitmapValue) else BitmapValue.of(source) for source in sources]
        made = BitmapValue.combined(verb, bitmaps)
    elif as_bitmap or makes_bitmaps(ctx):
        made = BitmapValue.of(combine(verb, texts))
        ctx.replicate(b"BITROAROP", operation, target, *names)
    else:
        made = combine(verb, texts)
    ctx.store(target, made)
    ctx.touch(target, "bitmap:set" if isinstance(made, BitmapValue) else "set")
    return length
