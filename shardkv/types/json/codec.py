"""Conversion between JSON text and Python values by msgspec, which is imported at first use.

Its output is RedisJSON's: no spaces, only the necessary escapes, floats in their shortest form.
"""

import re
from collections.abc import Callable
from functools import cache
from typing import Any, Final

from .nodes import ARRAY, Node

INT64: Final = 1 << 63


@cache
def pattern(source: bytes) -> re.Pattern[bytes]:
    """A regular expression of this package, compiled at first use."""
    return re.compile(source, re.DOTALL)


@cache
def _library() -> tuple[Callable[[Any], Any], ...]:
    from msgspec import Raw
    from msgspec.json import Decoder, Encoder

    return Decoder().decode, Encoder().encode, Decoder(list[Raw] | dict[str, Raw]).decode


def loads(text: bytes) -> Any:
    """The value of a JSON text. Raises ValueError."""
    return _library()[0](text)


def dumps(value: object) -> bytes:
    """The compact JSON text of a plain value."""
    text: bytes = _library()[1](value)
    return text


def rewritten(text: bytes) -> bytes | None:
    """The compact form of a text, or None if it is not valid JSON."""
    decode, encode, _ = _library()
    try:
        compact: bytes = encode(decode(text))
    except ValueError:
        return None
    return bytes(memoryview(compact))  # msgspec leaves up to half as much again allocated behind its result


def split(text: bytes) -> tuple[list[str], list[bytes]]:
    """The names (none for an array) and the texts of the members of a container."""
    members = _library()[2](text)
    if text[0] == ARRAY:
        return [], list(map(bytes, members))
    return list(members), list(map(bytes, members.values()))


def unquoted(text: bytes) -> bytes:
    """The UTF-8 bytes that a compact JSON string stands for."""
    return loads(text).encode() if b"\\" in text else text[1:-1]


def number(node: Node) -> int | float:
    """A number as Redis computes with it: an integer of 2**63 or more is stored exactly, but used as a float."""
    assert isinstance(node, bytes)
    value: int | float = loads(node)
    return value if value < INT64 else float(value)
