"""Splitting and quoting of configuration lines, as in redis.conf.

This package uses ``str`` throughout. Invalid UTF-8 bytes are kept as surrogates (``utf8.py``), so values from
files and CONFIG SET round-trip unchanged.
"""

import re
from typing import Final

from ..utf8 import to_bytes, to_text

# One argument: an unquoted part, then an optional quoted part whose closing quote must end it. Possessive quantifiers
# (*+) prevent backtracking to an empty match and reject a bad line in one pass.
_PIECE: Final = re.compile(
    rb"""\s*+(?:(?P<bare>[^\s"']*+)(?:"(?P<double>(?:\\.|[^"\\])*+)"(?=\s|\Z)"""
    rb"""|'(?P<single>(?:\\'|\\(?!')|[^'\\])*+)'(?=\s|\Z)|(?=\s|\Z)))""",
    re.DOTALL,
)
_BARE: Final = re.compile(r"""[^\x00-\x20"']+""")
_ESCAPE: Final = re.compile(rb"\\x([0-9a-fA-F]{2})|\\(.)", re.DOTALL)
_LETTERS: Final = {b"n": b"\n", b"r": b"\r", b"t": b"\t", b"b": b"\b", b"a": b"\a"}
_NAMES: Final = {10: "\\n", 13: "\\r", 9: "\\t", 8: "\\b", 7: "\\a", 34: '\\"', 92: "\\\\"}


def split_words(line: str) -> list[str] | None:
    """The words of a line; None when its quotes are unbalanced.

    Double quotes take ``\\xHH``, ``\\n \\r \\t \\b \\a`` and a backslash before any other character; single quotes only
    ``\\'``.
    """
    data = to_bytes(line).strip()
    words: list[str] = []
    position = 0
    while position < len(data):
        match = _PIECE.match(data, position)
        if match is None:
            return None
        word = match["bare"]
        if match["double"] is not None:
            word += _ESCAPE.sub(_unescape, match["double"])
        elif match["single"] is not None:
            word += match["single"].replace(b"\\'", b"'")
        words.append(to_text(word))
        position = match.end()
    return words


def quote(text: str) -> str:
    """``text`` in double quotes, with everything escaped that is not printable ASCII (as Redis writes it)."""
    return '"' + "".join(_quoted_byte(byte) for byte in to_bytes(text)) + '"'


def quote_if_needed(text: str) -> str:
    """``text`` as one word of a line."""
    return text if _BARE.fullmatch(text) else quote(text)


def _quoted_byte(byte: int) -> str:
    return _NAMES.get(byte) or (chr(byte) if 32 <= byte < 127 else f"\\x{byte:02x}")


def _unescape(match: re.Match[bytes]) -> bytes:
    digits, letter = match.groups()
    if digits is not None:
        return bytes((int(digits, 16),))
    return _LETTERS.get(letter, letter)
