"""Encoders by value class, and decoders by RDB type.

An encoder appends the value's body to ``out`` and returns its type. A decoder takes the bytes and the position after
the type, and returns the value and its end position. It raises ``Short`` or IndexError for truncated input,
``Malformed`` for invalid input, ``Repairable`` for inconsistent but recoverable input, and ``EmptyValue``.
"""

from typing import TYPE_CHECKING, Any, Final

from ...values.arrays import ArrayValue
from ...values.bitmaps import BitmapValue
from ...values.corruption import Malformed
from ...values.hashes import HashValue
from ...values.lists import ListValue
from ...values.sets import SetValue
from ...values.streams import StreamValue
from ...values.timed_sets import TimedSet
from ...values.zsets import ZSetValue
from . import (
    array_codec,
    bitmap_codec,
    hash_codec,
    hash_templates,
    list_codec,
    module_codec,
    opcodes,
    set_codec,
    stream_codec,
    ziplist,
    zipmap,
    zset_codec,
)
from .faults import PATH_HASH
from .packing import Packing
from .primitives import read_string
from .rows import Decode, Encode

if TYPE_CHECKING:
    from ...config import Config


def _encode_bytes(value: bytes, out: list[bytes], packing: Packing) -> int:
    out.append(packing.text(value))
    return opcodes.STRING


def _encode_integer(value: int, out: list[bytes], packing: Packing) -> int:
    out.append(packing.text(b"%d" % value))
    return opcodes.STRING


def _encode_buffer(value: bytearray, out: list[bytes], packing: Packing) -> int:
    out.append(packing.text(bytes(value)))
    return opcodes.STRING


def _decode_string(data: bytes, at: int, config: Config) -> tuple[bytes, int]:
    return read_string(data, at)


def _refused(reason: str) -> Decode:
    def decode(data: bytes, at: int, config: Config) -> tuple[Any, int]:
        raise Malformed(reason)

    return decode


ENCODERS: Final[dict[type, Encode]] = {
    bytes: _encode_bytes,
    int: _encode_integer,
    bytearray: _encode_buffer,
    ListValue: list_codec.encode_list,
    SetValue: set_codec.encode_set,
    ZSetValue: zset_codec.encode_zset,
    HashValue: hash_codec.encode_hash,
    StreamValue: stream_codec.encode,
    ArrayValue: array_codec.encode,
    TimedSet: set_codec.encode_timed_set,
    BitmapValue: bitmap_codec.encode,
}
"""The encoders of the core types, by class."""


def encode_value(value: Any, out: list[bytes], packing: Packing, key: bytes, whole: bool) -> int:
    """Encode a value of any type. ``key`` and ``whole`` are for modules (see their ``Writer``). Raises SaveError."""
    encode = ENCODERS.get(type(value))
    return module_codec.encode(value, out, packing, key, whole) if encode is None else encode(value, out, packing)


_PREVIEW: Final = _refused("a hash with field TTLs in the format of a preview of Redis 7.4")
_MODULE: Final = _refused("a module value in the format of a preview of Redis 4.0")

DECODERS: Final[dict[int, Decode]] = {
    opcodes.STRING: _decode_string,
    opcodes.LIST: list_codec.decode_list,
    opcodes.SET: set_codec.decode_set,
    opcodes.ZSET: zset_codec.decode_zset,
    opcodes.HASH: hash_codec.decode_hash,
    opcodes.ZSET_2: zset_codec.decode_zset_2,
    opcodes.MODULE: _MODULE,
    opcodes.MODULE_2: module_codec.decode,
    opcodes.HASH_ZIPMAP: hash_codec.packed_hash(zipmap.decode),
    opcodes.LIST_ZIPLIST: list_codec.decode_list_ziplist,
    opcodes.SET_INTSET: set_codec.decode_intset,
    opcodes.ZSET_ZIPLIST: zset_codec.decode_zset_ziplist,
    opcodes.HASH_ZIPLIST: hash_codec.packed_hash(ziplist.decode),
    opcodes.LIST_QUICKLIST: list_codec.decode_quicklist,
    opcodes.STREAM: stream_codec.decoder(opcodes.STREAM),
    opcodes.HASH_LISTPACK: hash_codec.decode_hash_listpack,
    opcodes.ZSET_LISTPACK: zset_codec.decode_zset_listpack,
    opcodes.LIST_QUICKLIST_2: list_codec.decode_quicklist_2,
    opcodes.STREAM_2: stream_codec.decoder(opcodes.STREAM_2),
    opcodes.SET_LISTPACK: set_codec.decode_set_listpack,
    opcodes.STREAM_3: stream_codec.decoder(opcodes.STREAM_3),
    opcodes.HASH_FIELD_TIMES_OLD: _PREVIEW,
    opcodes.HASH_LISTPACK_TIMES_OLD: _PREVIEW,
    opcodes.HASH_FIELD_TIMES: hash_codec.decode_timed_hash,
    opcodes.HASH_LISTPACK_TIMES: hash_codec.decode_timed_listpack,
    opcodes.STREAM_4: stream_codec.decoder(opcodes.STREAM_4),
    opcodes.STREAM_5: stream_codec.decoder(opcodes.STREAM_5),
    opcodes.ARRAY: array_codec.decode,
    opcodes.HASH_TEMPLATE_PACKED: hash_templates.decode_packed,
    opcodes.HASH_TEMPLATE_STRINGS: hash_templates.decode_strings,
    opcodes.BITMAP: bitmap_codec.decode,
    opcodes.SET_LISTPACK_TIMES: set_codec.decode_timed_listpack,
    opcodes.SET_MEMBER_TIMES: set_codec.decode_timed_set,
    opcodes.GCRA: _refused("a GCRA rate limiter, which shardkv does not have"),
}
"""The decoders for Redis's files, by type."""

DECODERS_VALKEY: Final[dict[int, Decode]] = {
    **{kind: decode for kind, decode in DECODERS.items() if kind <= opcodes.STREAM_3},
    opcodes.HASH_FIELD_TIMES_OLD: hash_codec.decode_valkey_hash,
    opcodes.VALKEY_PATH_HASH: _refused(PATH_HASH),
}
"""The decoders for Valkey's files. From 22 on, its types are not those of Redis."""

KEEPERS: Final[dict[int, Decode]] = {
    opcodes.STREAM_2: stream_codec.keeper(opcodes.STREAM_2),
    opcodes.STREAM_3: stream_codec.keeper(opcodes.STREAM_3),
    opcodes.STREAM_4: stream_codec.keeper(opcodes.STREAM_4),
    opcodes.STREAM_5: stream_codec.keeper(opcodes.STREAM_5),
}
"""Decoders that leave the nodes of streams undecoded. Only safe if a checksum covers their contents."""
