"""The interface common to all value types.

A string is a plain ``bytes``, ``int`` or ``bytearray``; any other value is an object with these methods.
"""

from typing import Any, Protocol, Self

from .strings import string_encoding

#: What TYPE replies for values that belong to no module.
CORE_TYPES = frozenset({"string", "list", "set", "zset", "hash", "stream", "array", "bitmap"})
_STRINGS = (bytes, int, bytearray)


class Stored(Protocol):
    """The interface that generic commands use for non-string values."""

    @property
    def type_name(self) -> str:
        """The name for TYPE."""

    @property
    def encoding(self) -> str:
        """The name for OBJECT ENCODING."""

    def copy(self) -> Self:
        """An independent copy."""


def type_name(value: Any) -> str:
    """The type of a value, as TYPE reports it."""
    if type(value) in _STRINGS:
        return "string"
    name: str = value.type_name
    return name


def encoding(value: Any) -> str:
    """A value's OBJECT ENCODING."""
    if type(value) in _STRINGS:
        return string_encoding(value)
    name: str = value.encoding
    return name


def copied(value: Any) -> Any:
    """An independent copy; what cannot change is shared."""
    if type(value) in (bytes, int):
        return value
    return value.copy()
