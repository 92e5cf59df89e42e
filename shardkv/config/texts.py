"""Reads text files in UTF-8 or UTF-16, with an optional byte order mark and any line endings."""

from __future__ import annotations

import codecs
from typing import Final

from .quoting import to_text

# Longest first: the UTF-32 mark starts with the UTF-16 mark.
_MARKS: Final = (
    (codecs.BOM_UTF8, "utf-8"),
    (codecs.BOM_UTF32_LE, "utf-32-le"),
    (codecs.BOM_UTF32_BE, "utf-32-be"),
    (codecs.BOM_UTF16_LE, "utf-16-le"),
    (codecs.BOM_UTF16_BE, "utf-16-be"),
)


def read_text(data: bytes) -> str:
    """Decode a file, normalizing line endings to ``\\n`` and dropping the byte order mark.

    Invalid UTF-8 bytes are kept as surrogates (see ``quoting``), which preserves passwords in other encodings. UTF-16
    is detected by its mark, or by a zero byte in each of the first two characters.
    """
    mark, encoding = next((pair for pair in _MARKS if data.startswith(pair[0])), (b"", _without_mark(data[:4])))
    data = data[len(mark) :]
    text = to_text(data) if encoding == "utf-8" else data.decode(encoding, "replace")
    return text.replace("\r\n", "\n").replace("\r", "\n")


def _without_mark(start: bytes) -> str:
    zeros = tuple(byte == 0 for byte in start)
    if zeros == (False, True, False, True):
        return "utf-16-le"
    return "utf-16-be" if zeros == (True, False, True, False) else "utf-8"


def encoding_warning(source: str, number: int, line: str) -> str:
    """A warning about a line that is not valid UTF-8, or an empty string."""
    try:
        line.encode()
    except UnicodeEncodeError:
        return (
            f"{source}, line {number} is not in UTF-8: its bytes are used unchanged, and clients must send the same "
            "bytes"
        )
    return ""
