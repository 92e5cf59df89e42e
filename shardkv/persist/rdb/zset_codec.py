"""Sorted sets to bytes and back."""

from struct import Struct
from typing import TYPE_CHECKING, Final

from ...values import listpack
from ...values.corruption import Malformed
from ...values.packs import ZSET
from ...values.zsets import ZSetValue, parse_scores
from . import opcodes, ziplist
from .faults import Short
from .packing import Packing
from .primitives import length_bytes, read_string
from .rows import Unpack, read_adopted, read_count, read_large, read_packed

if TYPE_CHECKING:
    from ...config import Config

_DOUBLE: Final = Struct("<d")
#: Length bytes that encode special scores.
_OLD_NAN: Final = 253
_OLD_SCORES: Final = {254: float("inf"), 255: float("-inf")}


def encode_zset(value: ZSetValue, out: list[bytes], packing: Packing) -> int:
    """A listpack, or strings and doubles."""
    if (small := value.small) is not None:
        out.append(packing.blob(bytes(small)))
        return opcodes.ZSET_LISTPACK
    out.append(length_bytes(len(value)))
    # Descending order, so that a loader always inserts at the front.
    text, double = packing.text, _DOUBLE.pack
    out += [text(member) + double(score) for score, member in reversed(value.entries(0, len(value)))]
    return opcodes.ZSET_2


def decode_zset(data: bytes, at: int, config: Config) -> tuple[ZSetValue, int]:
    """Type 3: strings and texts of scores."""
    count, at = read_count(data, at)
    found: dict[bytes, float] = {}
    for _ in range(count):
        member, at = read_string(data, at)
        length = data[at]
        at += 1
        score = _OLD_SCORES.get(length)
        if score is None:
            if length == _OLD_NAN:
                raise Malformed("a score that is not a number")
            end = at + length
            if end > len(data):
                raise Short(end)
            [score] = parse_scores([data[at:end]])
            at = end
        found[member] = score
    return _zset_of(found, count, config), at


def decode_zset_2(data: bytes, at: int, config: Config) -> tuple[ZSetValue, int]:
    """Type 5: strings and doubles."""
    if large := read_large(opcodes.ZSET_2, data, at, ZSetValue.is_large, config):
        scores, order, end = large
        return ZSetValue.of_parts(scores, order), end
    count, at = read_count(data, at)
    found: dict[bytes, float] = {}
    read, size = _DOUBLE.unpack_from, len(data)
    for _ in range(count):
        member, at = read_string(data, at)
        end = at + 8
        if end > size:
            raise Short(end)
        (found[member],) = read(data, at)
        at = end
    if any(score != score for score in found.values()):
        raise Malformed("a score that is not a number")
    return _zset_of(found, count, config), at


def _zset_of(found: dict[bytes, float], count: int, config: Config) -> ZSetValue:
    if len(found) != count:
        raise Malformed("a duplicate element")
    return ZSetValue.of(found, config)


def _unpacked_zset(data: bytes, at: int, config: Config, unpack: Unpack) -> tuple[ZSetValue, int]:
    flat, at = read_packed(data, at, unpack)
    if len(flat) % 2:
        raise Malformed("a member without a score")
    return _zset_of(dict(zip(flat[::2], parse_scores(flat[1::2]), strict=True)), len(flat) // 2, config), at


def decode_zset_ziplist(data: bytes, at: int, config: Config) -> tuple[ZSetValue, int]:
    """Type 12: one ziplist."""
    return _unpacked_zset(data, at, config, ziplist.decode)


def decode_zset_listpack(data: bytes, at: int, config: Config) -> tuple[ZSetValue, int]:
    """Type 17: one listpack."""
    pack, end = read_adopted(data, at, ZSET, config.zset_max_listpack_entries, config.zset_max_listpack_value)
    return _unpacked_zset(data, at, config, listpack.decode) if pack is None else (ZSetValue(pack), end)
