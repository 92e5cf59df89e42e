"""The pure Python version of ``slot_writer``: encodes the keys of a slot."""

from collections.abc import Iterable, Iterator
from struct import Struct
from typing import TYPE_CHECKING, Any, Final

from . import opcodes
from .codecs import encode_value
from .packing import Packing
from .primitives import COMPRESS_MIN, SHORT_HEADS
from .usage_marks import UsageMarks

if TYPE_CHECKING:
    from ...keyspace.table import KeyTable

_EXPIRES: Final = Struct("<Bq").pack
_TYPES: Final = [bytes((number,)) for number in range(opcodes.FIRST_OPCODE)]
_STRING: Final = _TYPES[opcodes.STRING]
_DIGITS_END: Final = ord("9")


def write_slot(
    table: KeyTable, packing: Packing, marks: UsageMarks | None, chunk: int, blessed: set[bytes] | None = None
) -> Iterator[bytes]:
    """The keys of a table, each after its expiry time and its mark, in pieces. The compiled version makes these
    about ``chunk`` bytes long. The table must not change meanwhile."""
    yield _write(table, table.items(), packing, marks, blessed)


def write_keys(table: KeyTable, packing: Packing, keys: list[bytes]) -> bytes:
    """Those of ``keys`` that a table has, each after its expiry time."""
    return _write(table, ((key, table.view(key)) for key in keys if key in table), packing, None)


def _write(
    table: KeyTable,
    items: Iterable[tuple[bytes, Any]],
    packing: Packing,
    marks: UsageMarks | None,
    blessed: set[bytes] | None = None,
) -> bytes:
    out: list[bytes] = []
    append = out.append
    text = packing.text
    heads, longest = SHORT_HEADS, COMPRESS_MIN
    expiring = table.expiring
    for key, value in items:
        if expiring and (at := table.expiry(key)) is not None:
            append(_EXPIRES(opcodes.EXPIRE_MS, at))
        if marks is not None:
            append(marks.encode(table.stamp(key)))
        if blessed and key in blessed:
            append(bytes((opcodes.NO_EVICT,)))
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
