"""Finds the structure of JSON text without decoding it. ``kernels.pyx`` has the same functions, compiled.

A ``page`` is the compact text of an array or object; a ``text`` comes from a client and may be anything.
"""

from typing import TYPE_CHECKING, Final

from ...extensions import is_compiled
from .codec import dumps, pattern, split
from .nodes import FILL, PAGE

_CHARACTERS: Final = rb'(?:[^"\\]++|\\.?)*+'
_STRING: Final = b'"%b"?' % _CHARACTERS


def values(page: bytes) -> list[bytes]:
    """The texts of the members."""
    return split(page)[1]


def names(page: bytes) -> list[bytes]:
    """The names of an object's members, with their quotes."""
    return list(map(dumps, split(page)[0]))


def count(page: bytes) -> int:
    """The number of members."""
    return len(split(page)[1])


def offset(page: bytes, position: int) -> int:
    """Where the member at a position starts, including its name."""
    before, texts = split(page)
    return 1 + position + sum(map(len, texts[:position])) + sum(len(dumps(name)) + 1 for name in before[:position])


def string_end(text: bytes, start: int, limit: int) -> int:
    """The offset of the first quote from ``start`` on that is not escaped, or ``limit``."""
    found = pattern(_CHARACTERS).match(text, start, limit)
    assert found is not None
    return found.end()


def run_end(text: bytes, start: int) -> int:
    """The offset of the comma or bracket after a page's worth of members; ``start`` if the first is too long."""
    depth, end = 0, start
    for token in pattern(_STRING + rb"|[][{},]").finditer(text, start, start + PAGE):
        first = text[token.start()]
        if first in b"[{":
            depth += 1
        elif first in b"]}":
            if not depth:
                return token.start()
            depth -= 1
        elif first in b"," and not depth:
            end = token.start()
            if end - start >= FILL:
                break
    return end


def is_ordinary(text: bytes, max_depth: int) -> bool:
    """Whether msgspec reads a text as Redis does: no ``-0``, no integer near 64 bits, no nesting past the limit."""
    bare = pattern(_STRING).sub(b'"', text)
    if pattern(rb"(?<![-+.0-9eE])(?:-0|[-0-9][0-9]{19,})(?![-+.0-9eE])").search(bare):
        return False
    depth = 0
    for bracket in pattern(rb"[][{}]").findall(bare):
        depth += 1 if bracket in b"[{" else -1
        if depth > max_depth:
            return False
    return True


if not TYPE_CHECKING and is_compiled(".kernels", __package__):
    from .kernels import count as count
    from .kernels import is_ordinary as is_ordinary
    from .kernels import names as names
    from .kernels import offset as offset
    from .kernels import run_end as run_end
    from .kernels import string_end as string_end
    from .kernels import values as values
