"""What ``codec`` takes from msgspec, by the standard library: msgspec cannot be built for free-threaded Python 3.13."""

from __future__ import annotations

import json
import re
from math import isfinite
from typing import Any, Final

_SUSPECT: Final = re.compile(r"e[-+]\d|NaN|Infinity")
_TOKEN: Final = re.compile(r'"(?:[^"\\]++|\\.)*+"|(\d[.\d]*+)(?:e([-+]\d+))?|(NaN|-?Infinity)')


def _finite(digits: str) -> float:
    if not isfinite(value := float(digits)):
        raise ValueError(digits)
    return value


_DECODER: Final = json.JSONDecoder(parse_float=_finite, parse_constant=_finite)
_ENCODER: Final = json.JSONEncoder(ensure_ascii=False, check_circular=False, separators=(",", ":"))


def _respelled(token: re.Match[str]) -> str:
    digits, exponent, not_finite = token.groups()
    if exponent is None:
        return "null" if not_finite else token[0]
    return "0.0000" + digits.replace(".", "") if int(exponent) == -5 else f"{digits}e{int(exponent)}"


def decode(text: bytes) -> Any:
    return _DECODER.decode(text.decode())


def encode(value: object) -> bytes:
    """Compact text, with floats spelled as in Redis."""
    if type(value) is int:
        return b"%d" % value
    text = _ENCODER.encode(value)
    return (_TOKEN.sub(_respelled, text) if _SUSPECT.search(text) else text).encode()


def decode_members(text: bytes) -> list[bytes] | dict[str, bytes]:
    """A container whose members stay text."""
    members = decode(text)
    if isinstance(members, list):
        return list(map(encode, members))
    return {name: encode(value) for name, value in members.items()}
