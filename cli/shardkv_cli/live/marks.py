"""Digests of values, by which an import later tells whether somebody else has changed a key on the target. No I/O."""

from __future__ import annotations

from hashlib import blake2b
from math import inf
from struct import Struct
from typing import Any, Final

from msgpack import packb

from ..exits import Failure
from .reading import Value, content_of, decoded, element_expiries

#: A mark has three digests: of the payload, which usually saves decoding it; of the content, however it is packed; and
#: of the content without the fields or members that expire. Then follow the Unix times in milliseconds at which the
#: first of those expires, and at which the whole key is gone.
_MARK: Final = Struct("<8s8s8sQQ")
_NEVER: Final = 2**64 - 1
#: It fits no value.
NO_MARK: Final = _MARK.pack(b"", b"", b"", _NEVER, _NEVER)


def mark_of(value: Value) -> bytes:
    """What is recorded of a value."""
    packed, ends_at = _digest(value), _NEVER if value.expires_at < 0 else value.expires_at
    try:
        held = decoded(value.payload)
    except Failure:  # A format that is not known here can still be recognized by its bytes.
        return _MARK.pack(packed, packed, packed, _NEVER, ends_at)
    whole = _content_digest(held, value.expires_at, 0)
    if not (expiries := element_expiries(held).values()):
        return _MARK.pack(packed, whole, whole, _NEVER, ends_at)
    if not content_of(held, inf):
        ends_at = min(ends_at, max(expiries))
    return _MARK.pack(packed, whole, _content_digest(held, value.expires_at, inf), min(expiries), ends_at)


def fits(mark: bytes, value: Value | None, time: float) -> bool:
    """Whether a key still has the marked value, apart from what has expired by this Unix time in milliseconds."""
    packed, whole, lasting, changes_at, ends_at = _MARK.unpack(mark)
    if value is None:
        return bool(ends_at <= time)
    if packed == _digest(value):
        return True
    _, whole_now, lasting_now, _, _ = _MARK.unpack(mark_of(value))
    return bool(whole == whole_now or (changes_at <= time and lasting == lasting_now))


def has_payload(mark: bytes, value: Value) -> bool:
    """Whether a mark was made of exactly these bytes."""
    return mark.startswith(_digest(value))


def _content_digest(held: Any, expires_at: int, time: float) -> bytes:
    content = content_of(held, time)
    return _digest((sorted(content.items()) if isinstance(content, dict) else content, expires_at))


def _digest(content: object) -> bytes:
    return blake2b(packb(content, default=str), digest_size=8).digest()  # ``str`` is for the long IDs of streams
