"""Reads text files in UTF-8, UTF-16 or UTF-32, with an optional byte order mark and any line endings."""

import json

from ..utf8 import LOSSLESS


def read_text(data: bytes) -> str:
    """Decode a file, normalizing line endings to ``\\n`` and dropping the byte order mark.

    Invalid UTF-8 bytes are kept as surrogates (see ``utf8``), which preserves passwords in other encodings.
    """
    encoding = json.detect_encoding(data)
    text = data.decode(encoding, LOSSLESS if encoding.startswith("utf-8") else "replace")
    return text.replace("\r\n", "\n").replace("\r", "\n")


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
