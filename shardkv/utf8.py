"""Converts between bytes and text without loss. Bytes that are not valid UTF-8 become lone surrogates, and back."""

from typing import Final

#: The error handler that does so, for a library that decodes by itself.
LOSSLESS: Final = "surrogateescape"


def to_bytes(text: str) -> bytes:
    """Encode ``text``, restoring escaped bytes."""
    return text.encode("utf-8", LOSSLESS)


def to_text(data: bytes) -> str:
    """Decode ``data`` losslessly; the inverse of ``to_bytes``."""
    return data.decode("utf-8", LOSSLESS)
