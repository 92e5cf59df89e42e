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
    from ...keyspace.table import KeyTable

_EXPIRES: Final = Struct("<Bq").pack
_TYPES: Final = [bytes((number,)) for number in range(opcodes.FIRST_OPCODE)]
_STRING: Final = _TYPES[opcodes.STRING]
_DIGITS_END: Final = ord("9")


def write_slot(
    table: KeyTable, packing: Packing, mark: Callable[[bytes], bytes] | None, keys: list[bytes] | None = None
) -> bytes:
    """The keys of a table, or those of ``keys`` that it has, each after its expiry time and ``mark(key)``."""
    out: list[bytes] = []
    append = out.append
    text = packing.text
    heads, longest = SHORT_HEADS, COMPRESS_MIN
    expiring = table.expiring
    for key, value in table.items() if keys is None else ((key, table.view(key)) for key in keys if key in table):
        if expiring and (at := table.expiry(key)) is not None:
            append(_EXPIRES(opcodes.EXPIRE_MS, at))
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
