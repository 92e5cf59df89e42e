"""Extracts one field from a JSON object without parsing the rest, for vector set filters.

As in Redis, names are compared verbatim, only single-letter escapes are decoded, and the text after the field is
ignored. If the JSON before the field is invalid, the field counts as missing.
"""

import re
from typing import TYPE_CHECKING, Final

from ...extensions import is_compiled

#: A number (also of true and false), a string, null, or a list of these.
type Value = float | bytes | tuple[Value, ...] | None

_SPACE: Final = re.compile(rb"[ \t-\r]*")
_STRING: Final = re.compile(rb'"((?:[^"\\]|\\.)*+)"', re.DOTALL)
_NUMBER: Final = re.compile(rb"[0-9+.eE-]+")
_WORD: Final = re.compile(rb"(true|false|null)(?=[ \t-\r,\]}]|$)")
_ESCAPE: Final = re.compile(rb"\\(.)", re.DOTALL)
_LETTERS: Final = {b"n": b"\n", b"r": b"\r", b"t": b"\t"}
_WORDS: Final[dict[bytes, float | None]] = {b"true": 1.0, b"false": 0.0, b"null": None}
_BRACKETS: Final = {b"{": re.compile(rb'["{}]'), b"[": re.compile(rb'["\[\]]')}
#: Lists that are nested more deeply cannot be read.
MAX_DEPTH: Final = 128


class _NotJson(Exception):
    """The text is invalid or unsupported JSON."""


def past_space(text: bytes, at: int) -> int:
    """The position after whitespace."""
    found = _SPACE.match(text, at)
    return at if found is None else found.end()


def _end(found: re.Match[bytes] | None) -> int:
    if found is None:
        raise _NotJson
    return found.end()


def _skip(text: bytes, at: int) -> int:
    """The position after a value."""
    first = text[at : at + 1]
    if first == b'"':
        return _end(_STRING.match(text, at))
    if first in _BRACKETS:
        depth = 1
        at += 1
        while depth:
            found = _BRACKETS[first].search(text, at)
            at = _end(found)
            mark = text[at - 1 : at]
            if mark == b'"':
                at = _end(_STRING.match(text, at - 1))
            else:
                depth += 1 if mark == first else -1
        return at
    for word in _WORDS:
        if text.startswith(word, at):
            return at + len(word)
    return _end(_NUMBER.match(text, at))


def _read(text: bytes, at: int, depth: int = 0) -> tuple[Value, int]:
    """The value there, and the position after it."""
    at = past_space(text, at)
    first = text[at : at + 1]
    if first == b'"':
        found = _STRING.match(text, at)
        end = _end(found)
        return _ESCAPE.sub(lambda escape: _LETTERS.get(escape[1], escape[1]), text[at + 1 : end - 1]), end
    if first == b"[":
        return _list(text, at + 1, depth + 1)
    word = _WORD.match(text, at)
    if word is not None:
        return _WORDS[word[1]], word.end()
    if not first.isdigit() and first not in (b"-", b"+"):
        raise _NotJson
    number = _NUMBER.match(text, at)
    end = _end(number)
    try:
        return float(text[at:end]), end
    except ValueError:
        raise _NotJson from None


def _list(text: bytes, at: int, depth: int) -> tuple[Value, int]:
    if depth > MAX_DEPTH:
        raise _NotJson
    items: list[Value] = []
    at = past_space(text, at)
    if text[at : at + 1] == b"]":
        return (), at + 1
    while True:
        item, at = _read(text, at, depth)
        items.append(item)
        at = past_space(text, at)
        mark = text[at : at + 1]
        at += 1
        if mark == b"]":
            return tuple(items), at
        if mark != b",":
            raise _NotJson


def _seek(text: bytes, name: bytes) -> Value:
    at = past_space(text, 0)
    before = b"{"
    while text[at : at + 1] == before:
        start = past_space(text, at + 1)
        end = _end(_STRING.match(text, start))
        at = past_space(text, end)
        if text[at : at + 1] != b":":
            break
        at = past_space(text, at + 1)
        if text[start + 1 : end - 1] == name:
            return _read(text, at)[0]
        at = past_space(text, _skip(text, at))
        before = b","
    raise _NotJson


def field(text: bytes, name: bytes) -> tuple[Value] | None:
    """The value of a field, in a tuple; None if there is none that can be read."""
    try:
        return (_seek(text, name),)
    except _NotJson:
        return None


if not TYPE_CHECKING and is_compiled(".kernels", __package__):
    from .kernels import field as field
