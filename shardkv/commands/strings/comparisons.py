"""The conditions of SET and DELEX that compare a string with a value or a digest."""

from typing import Final

from xxhash import xxh3_64_hexdigest

from ...declaration.grammar import Arg, value
from ...errors import ReplyError
from ...values.strings import StringValue, string_bytes

#: Grammar of the four comparisons.
COMPARISONS: Final[tuple[Arg, ...]] = (
    value("ifeq-value", token="IFEQ"),
    value("ifne-value", token="IFNE"),
    value("ifdeq-digest", token="IFDEQ"),
    value("ifdne-digest", token="IFDNE"),
)
TOKENS: Final = frozenset({b"IFEQ", b"IFNE", b"IFDEQ", b"IFDNE"})
_NEGATIVE: Final = frozenset({b"IFNE", b"IFDNE"})
_DIGEST_LENGTH: Final = 16


def digest(held: StringValue) -> bytes:
    """The digest of a string: its 64-bit XXH3 in 16 hexadecimal digits."""
    return xxh3_64_hexdigest(string_bytes(held)).encode()


def agrees(held: StringValue | None, token: bytes, word: bytes) -> bool:
    """Whether a value passes a comparison. A missing key equals nothing. Raises ReplyError for an invalid digest."""
    if held is None:
        return token in _NEGATIVE
    if token.startswith(b"IFD") and len(word) != _DIGEST_LENGTH:
        raise ReplyError("ERR must be exactly 16 hexadecimal characters")
    equal = digest(held) == word.lower() if token.startswith(b"IFD") else string_bytes(held) == word
    return equal != (token in _NEGATIVE)
