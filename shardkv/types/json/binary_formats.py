"""Reads the binary forms of JSON values that Redis uses: CBOR in snapshots since 8.8, and ``FORMAT BSON``.

Only the types that JSON has are accepted. Each function returns JSON text.
"""

from io import BytesIO
from struct import calcsize, iter_unpack, unpack
from struct import error as StructError
from typing import Any, Final

from ...errors import ReplyError
from .codec import dumps
from .nodes import MAX_DEPTH, MAX_VALUE_DEPTH
from .precision import shortened

_UNSIGNED, _NEGATIVE, _BYTES, _TEXT, _ARRAY, _MAP, _TAG, _SIMPLE = range(8)
_CBOR_ARGUMENTS: Final = {24: ">B", 25: ">H", 26: ">I", 27: ">Q"}
_CBOR_FLOATS: Final = {25: ">e", 26: ">f", 27: ">d"}
_CBOR_WORDS: Final = {20: False, 21: True, 22: None}
# Tags of little-endian typed arrays (RFC 8746); the one for BF16 is Redis's own.
_INTEGER_ARRAYS: Final = {64: "<B", 69: "<H", 70: "<I", 71: "<Q", 72: "<b", 77: "<h", 78: "<i", 79: "<q"}
_FLOAT_ARRAYS: Final = {84: ("<e", "FP16"), 85: ("<f", "FP32"), 86: ("<d", "FP64"), 0x10000: ("<f", "BF16")}

_BSON_STRING, _BSON_OBJECT, _BSON_ARRAY, _BSON_NULL = 2, 3, 4, 10
_BSON_FIXED: Final = {1: "<d", 8: "?", 16: "<i", 18: "<q"}
_DAMAGED: Final = (ValueError, KeyError, OverflowError, StructError)


class _Source(BytesIO):
    """Bytes that raise one of ``_DAMAGED`` where they end too early."""

    def number(self, code: str) -> Any:
        return unpack(code, self.read(calcsize(code)))[0]

    def exactly(self, size: int) -> bytes:
        data = self.read(size)
        _require(len(data) == size)
        return data


def _require(condition: bool) -> None:
    if not condition:
        raise ValueError


def from_cbor(data: bytes) -> bytes:
    """A value in CBOR with definite lengths."""
    source = _Source(data)
    try:
        value = _cbor(source, MAX_DEPTH)
        _require(not source.read(1))
    except _DAMAGED:
        raise ReplyError(f"invalid CBOR before byte {source.tell()}") from None
    return dumps(value)


def _cbor_head(source: _Source) -> tuple[int, Any]:
    major, short = divmod(source.number("B"), 32)
    if major == _SIMPLE:
        return major, source.number(_CBOR_FLOATS[short]) if short in _CBOR_FLOATS else _CBOR_WORDS[short]
    return major, short if short < 24 else source.number(_CBOR_ARGUMENTS[short])


def _cbor_string(source: _Source, expected: int) -> bytes:
    major, size = _cbor_head(source)
    _require(major == expected)
    return source.exactly(size)


def _cbor(source: _Source, depth: int) -> object:
    major, argument = _cbor_head(source)
    if major in (_UNSIGNED, _NEGATIVE, _SIMPLE):
        return -1 - argument if major == _NEGATIVE else argument
    if major == _TEXT:
        return source.exactly(argument).decode()
    if major == _TAG:
        return _typed_array(argument, _cbor_string(source, _BYTES))
    _require(major in (_ARRAY, _MAP) and depth > 0)
    members = {}
    for position in range(argument):
        name = _cbor_string(source, _TEXT).decode() if major == _MAP else position
        members[name] = _cbor(source, depth - 1)
    return members if major == _MAP else list(members.values())


def _typed_array(tag: int, data: bytes) -> list[float]:
    if tag in _INTEGER_ARRAYS:
        return [value for (value,) in iter_unpack(_INTEGER_ARRAYS[tag], data)]
    code, precision = _FLOAT_ARRAYS[tag]
    if precision == "BF16":
        data = b"".join(b"\0\0" + upper for (upper,) in iter_unpack("2s", data))
    return [shortened(value, precision) for (value,) in iter_unpack(code, data)]


def from_bson(data: bytes) -> bytes:
    """The first member of a BSON document, which is what Redis stores of it."""
    source = _Source(data)
    try:
        members = _bson(source, _BSON_ARRAY, MAX_VALUE_DEPTH + 1)
    except _DAMAGED:
        raise ReplyError(f"ERR invalid BSON, or a type that JSON lacks, before byte {source.tell()}") from None
    return dumps(members[0] if members else None)


def _bson(source: _Source, kind: int, depth: int) -> Any:
    if kind == _BSON_STRING:
        return source.exactly(source.number("<I"))[:-1].decode()
    if kind not in (_BSON_OBJECT, _BSON_ARRAY):
        return None if kind == _BSON_NULL else source.number(_BSON_FIXED[kind])
    _require(depth > 0)
    end, members = source.tell() + source.number("<I"), {}
    while member_kind := source.number("B"):
        name = b"".join(iter(lambda: source.exactly(1), b"\0")).decode()
        members[name] = _bson(source, member_kind, depth - 1)
    _require(source.tell() == end)
    return members if kind == _BSON_OBJECT else list(members.values())
