"""Argument checks equivalent to lauxlib's, with the same error messages.

An argument is what lupa makes of a Lua value: None, bool, int or float (a whole number is an int), bytes, or an object
of lupa's. Positions are counted from 1.
"""

import re
from math import inf, isfinite
from typing import Any, Final

from lupa.lua51 import lua_type

from .lua_functions import ArgumentFault

_DECIMAL: Final = re.compile(rb"[ \t-\r]*([+-]?(?:\d+\.?\d*|\.\d+)(?:[eE][+-]?\d+)?)[ \t-\r]*")
_HEXADECIMAL: Final = re.compile(
    rb"[ \t-\r]*([+-]?0[xX](?:[0-9a-fA-F]+\.?[0-9a-fA-F]*|\.[0-9a-fA-F]+)(?:[pP][+-]?\d+)?)[ \t-\r]*"
)
_UNUSUAL: Final = re.compile(rb"[ \t-\r]*([+-]?(?:inf(?:inity)?|nan))[ \t-\r]*", re.IGNORECASE)
#: On arm64 lupa passes the number 2^63 as this integer, which no double equals.
SATURATED: Final = 2**63 - 1
_NAMES: Final = {type(None): b"nil", bool: b"boolean", int: b"number", float: b"number", bytes: b"string"}


def type_name(value: Any) -> bytes:
    """What Lua's ``type`` returns."""
    name = _NAMES.get(type(value))
    return name if name is not None else lua_type(value).encode()


def wrong_type(arguments: tuple[Any, ...], place: int, wanted: bytes) -> ArgumentFault:
    """The error for an argument of the wrong type."""
    got = type_name(arguments[place - 1]) if place <= len(arguments) else b"no value"
    return ArgumentFault(place, wanted + b" expected, got " + got)


def text_number(text: bytes) -> float | None:
    """Parse a string as a Lua number; None if invalid. As in C, it ends at a NUL."""
    text = text.split(b"\0", 1)[0]
    if found := _DECIMAL.fullmatch(text):
        return float(found[1])
    if found := _HEXADECIMAL.fullmatch(text):
        try:
            return float.fromhex(found[1].decode())
        except OverflowError:
            return -inf if found[1].startswith(b"-") else inf
    if found := _UNUSUAL.fullmatch(text):
        return float(found[1])
    return None


def number(arguments: tuple[Any, ...], place: int) -> int | float:
    """``luaL_checknumber``."""
    value = arguments[place - 1] if place <= len(arguments) else None
    if type(value) is int or type(value) is float:
        return 2.0**63 if value == SATURATED else value
    if type(value) is bytes and (read := text_number(value)) is not None:
        return read
    raise wrong_type(arguments, place, b"number")


def integer(arguments: tuple[Any, ...], place: int, default: int | None = None) -> int:
    """``luaL_checkinteger``, or ``luaL_optinteger`` with a default: cut off toward zero, 64 bits."""
    if default is not None and (place > len(arguments) or arguments[place - 1] is None):
        return default
    value = number(arguments, place)
    # On x86-64, C converts out-of-range values to the minimum integer.
    return int(value) if isfinite(value) and -(2.0**63) <= value < 2.0**63 else -(1 << 63)


def c_int(value: int) -> int:
    """Truncate an integer to 32 bits."""
    return (value + 0x80000000 & 0xFFFFFFFF) - 0x80000000


def text(arguments: tuple[Any, ...], place: int) -> bytes:
    """``luaL_checklstring``: a string, or a number's text."""
    value = arguments[place - 1] if place <= len(arguments) else None
    if type(value) is bytes:
        return value
    if type(value) is int or type(value) is float:
        return b"%.14g" % value
    raise wrong_type(arguments, place, b"string")


def option(arguments: tuple[Any, ...], place: int, options: tuple[bytes, ...]) -> bytes:
    """``luaL_checkoption``: one of these words."""
    word = text(arguments, place)
    if word not in options:
        raise ArgumentFault(place, b"invalid option '" + word + b"'")
    return word
