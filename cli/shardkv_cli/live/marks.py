"""Digests of values, by which an import compares them, and later tells whether somebody else has changed one. No I/O.

The mark of a plain value (see ``plain_content_pure``) is short: a digest of its content, and its expiry time if it has
one. Compiled code makes that without decoding the value. Any other value is decoded once, for a long mark.
"""

from hashlib import blake2b
from math import inf
from struct import Struct
from time import time as unix_time
from typing import TYPE_CHECKING, Any, Final

from msgpack import packb
from xxhash import xxh3_64_digest, xxh3_128_digest

from shardkv.extensions import is_compiled
from shardkv.persist.rdb.plain_content_pure import plain_content_of
from shardkv.values.streams import StreamValue

from ..exits import Failure
from .reading import FOOTER, Value, Values, content_at, content_of, decoded, element_expiries, groups_of

if is_compiled("shardkv.persist.rdb.plain_content"):
    from shardkv.persist.rdb.plain_content import common_content, plain_content
else:

    def plain_content(payload: bytes) -> bytes | None:
        return None  # Every value is decoded.

    def common_content(payload: object, other: object) -> bytes | None:
        return None


if TYPE_CHECKING:
    from .bulk import Readings

#: A long mark has three digests: of the payload, which usually saves decoding it; of the content, however it is packed;
#: and of the content without the fields or members that expire. Then follow the Unix times in milliseconds at which the
#: first of those expires, and at which the whole key is gone. A stored one may be of a plain value, from 0.11.0.
_LONG: Final = Struct("<8s8s8sQQ")
_DIGEST_BYTES: Final = 8
_NEVER: Final = 2**64 - 1
#: The marks of so many decoded values are remembered. That covers a batch of both sides.
_REMEMBERED_MAX: Final = 10_000

_remembered: Final[dict[tuple[bytes, int], bytes]] = {}


def mark_of(value: Value) -> bytes:
    """What is recorded of a value."""
    if content := plain_content(value.payload):
        return _short_mark(content, value.expires_at)
    identity = xxh3_128_digest(value.payload), value.expires_at
    if identity not in _remembered:
        if len(_remembered) >= _REMEMBERED_MAX:
            _remembered.clear()
        held = _held(value)
        content = plain_content_of(held)
        _remembered[identity] = _short_mark(content, value.expires_at) if content else _long_mark(value, held)
    return _remembered[identity]


def plain_marks(values: Readings, found: Readings) -> list[bytes]:
    """The mark of each key that has the same plain value in both, as far as that shows without decoding. The marks of
    the other keys are empty."""
    return [
        (xxh3_64_digest(content) if time == -1 else _short_mark(content, time))
        if time == time_there and type(time) is int and time >= -1 and (content := common_content(there, payload))
        else b""
        for payload, time, there, time_there in zip(
            values.payloads, values.times, found.payloads, found.times, strict=True
        )
    ]


def fits(mark: bytes, value: Value | None, time: float) -> bool:
    """Whether a key still has the marked value, apart from what has expired by this Unix time in milliseconds."""
    if len(mark) < _LONG.size:
        return _changes_at(mark) <= time if value is None else mark == mark_of(value)
    packed, whole, lasting, changes_at, ends_at = _LONG.unpack(mark)
    if value is None:
        return bool(ends_at <= time)
    if packed == _digest(value):
        return True
    if len(now := mark_of(value)) < _LONG.size:
        now = _long_mark(value, _held(value))
    _, whole_now, lasting_now, _, _ = _LONG.unpack(now)
    return bool(whole == whole_now or (changes_at <= time and lasting == lasting_now) or _fits_0_11(whole, value))


def _fits_0_11(whole: bytes, value: Value) -> bool:
    """A record may still have marks of 0.11.0, which made the digest of a stream from a list of all its entries."""
    held = _held(value)
    if not isinstance(held, StreamValue):
        return False
    return whole == _digest(((list(held.digest_items()), held.last_id, groups_of(held)), value.expires_at))


def has_payload(mark: bytes, value: Value) -> bool:
    """Whether a long mark was made of exactly these bytes."""
    return len(mark) == _LONG.size and mark.startswith(_digest(value))


def equal_at(time: float, one: Value | None, other: Value | None) -> bool:
    """Whether two keys have the same value and expiry times at this Unix time in milliseconds. Raises Failure."""
    if one and other and one.expires_at == other.expires_at and one.payload[:-FOOTER] == other.payload[:-FOOTER]:
        return True
    one, other = (None if value is None or 0 <= value.expires_at <= time else value for value in (one, other))
    marks = [mark_of(value) if value else b"" for value in (one, other)]
    if any(mark and (_changes_at(mark) <= time or _is_undecoded(mark)) for mark in marks):
        return content_at(time, one) == content_at(time, other)
    first, second = (mark[_DIGEST_BYTES:] if len(mark) == _LONG.size else mark for mark in marks)
    return first == second


def equal_ones(values: Values, found: Values) -> Values:
    """Those of the keys that were ``found`` on the target that have the source's ``values`` now."""
    return {name: there for name, there in found.items() if equal_at(unix_time() * 1000, values[name], there)}


def same(one: bytes, other: bytes) -> bool:
    """Whether two payloads of DUMP hold the same value, however each server has packed it."""
    return equal_at(0, Value(one, -1), Value(other, -1))


def _short_mark(content: bytes, expires_at: int) -> bytes:
    return xxh3_64_digest(content) + (b"" if expires_at < 0 else expires_at.to_bytes(8, "little"))


def _held(value: Value) -> Any:
    """The decoded value, or None if its format is not known here."""
    try:
        return decoded(value.payload)
    except Failure:
        return None


def _long_mark(value: Value, held: Any) -> bytes:
    packed, ends_at = _digest(value), _NEVER if value.expires_at < 0 else value.expires_at
    if held is None:  # It can still be recognized by its bytes.
        return _LONG.pack(packed, packed, packed, _NEVER, ends_at)
    whole = _content_digest(held, value.expires_at, 0)
    if not (expiries := element_expiries(held).values()):
        return _LONG.pack(packed, whole, whole, _NEVER, ends_at)
    if not content_of(held, inf):
        ends_at = min(ends_at, max(expiries))
    return _LONG.pack(packed, whole, _content_digest(held, value.expires_at, inf), min(expiries), ends_at)


def _is_undecoded(mark: bytes) -> bool:
    return len(mark) == _LONG.size and mark.startswith(mark[_DIGEST_BYTES : 2 * _DIGEST_BYTES])


def _changes_at(mark: bytes) -> int:
    """When the marked value, or a first part of it, expires."""
    if len(mark) == _LONG.size:
        return int(min(_LONG.unpack(mark)[3:]))
    return int.from_bytes(mark[_DIGEST_BYTES:], "little") if len(mark) > _DIGEST_BYTES else _NEVER


def _content_digest(held: Any, expires_at: int, time: float) -> bytes:
    content = content_of(held, time)
    return _digest((sorted(content.items()) if isinstance(content, dict) else content, expires_at))


def _digest(content: object) -> bytes:
    return blake2b(packb(content, default=str), digest_size=_DIGEST_BYTES).digest()  # ``str``: for IDs of streams
