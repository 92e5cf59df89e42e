"""The pure Python version of ``slot_writer``: encodes the keys of a slot."""

from __future__ import annotations

from collections.abc import Callable
from struct import Struct
from typing import TYPE_CHECKING, Final

from . import opcodes
from .codecs import encode_value
from .packing import Packing
from .primitives import COMPRESS_MIN, SHORT_HEADS

if TYPE_CHECKING:
    from ...keyspace.database import Slot

_EXPIRES: Final = Struct("<Bq").pack
_TYPES: Final = [bytes((number,)) for number in range(opcodes.FIRST_OPCODE)]
_STRING: Final = _TYPES[opcodes.STRING]
_DIGITS_END: Final = ord("9")


def write_slot(
    held: Slot, times: dict[bytes, int] | None, packing: Packing, mark: Callable[[bytes], bytes] | None
) -> bytes:
    """A slot's keys, each preceded by its expiry time, if any, and the LRU/LFU data from ``mark``."""
    out: list[bytes] = []
    append = out.append
    text = packing.text
    heads, longest = SHORT_HEADS, COMPRESS_MIN
    for key, value in held.items():
        if times is not None and key in times:
            append(_EXPIRES(opcodes.EXPIRE_MS, times[key]))
        if mark is not None:
            append(mark(key))
        # The most common case: a short string whose first byte sorts after the digits is neither an integer nor
        # compressed.
        length = len(key)
        name = heads[length] + key if 0 < length <= longest and key[0] > _DIGITS_END else text(key)
        if type(value) is bytes:
            append(_STRING)
            append(name)
            length = len(value)
            if 0 < length <= longest and value[0] > _DIGITS_END:
                append(heads[length])
                append(value)
            else:
                append(text(value))
        else:
            place = len(out)
            append(b"")
            append(name)
            out[place] = _TYPES[encode_value(value, out, packing, key, True)]
    return b"".join(out)
