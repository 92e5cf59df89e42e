"""Cutting text into words."""

import re
from collections.abc import Iterator
from itertools import islice
from typing import Final

from ....utf8 import to_bytes, to_text
from ..arguments import Steps
from ..slicing import in_slices

SEPARATORS: Final = b" \t\r\n,./(){}[]:;~!@#$%^&*-=+|'`\"<>?"
MAX_WORD_BYTES: Final = 128
#: Further ones in a word are far beyond the bytes that count.
_MAX_ESCAPES: Final = 1 << 16
_WORDS_PER_SLICE: Final = 256

#: Dropped without separating words. So are line breaks that are escaped.
_CONTROLS: Final = bytes([*range(9), 11, 12, *range(14, 32), 127])
_ESCAPED_CONTROLS: Final = _CONTROLS + b"\r\n"
_TO_BLANKS: Final = bytes.maketrans(SEPARATORS, b" " * len(SEPARATORS))
#: Separators become NUL, controls become a backslash, and ASCII letters become lower case.
_TO_LAYOUT: Final = bytes.maketrans(SEPARATORS + _CONTROLS, bytes(len(SEPARATORS)) + b"\\" * len(_CONTROLS)).lower()
_TO_OUTLINE: Final = b"\0" + b"x" * 255
_LETTER: Final = rb"(?:\\.?|[^%b\\])" % re.escape(SEPARATORS)
#: In UTF-8: U+3400 to U+9FFF, and the punctuation of East Asian scripts.
_HAN: Final = rb"\xe3[\x90-\xbf].|[\xe4-\xe9].."
_WIDE_PUNCTUATION: Final = rb"\xe3\x80.|\xe2\x80.|\xef\xbc[\x80-\x8f\x9a-\xa0]"
_WORD: Final = re.compile(rb"((?:[^%b\\]++|\\.?)++)" % re.escape(SEPARATORS), re.DOTALL)
_CHINESE_WORD: Final = re.compile(
    rb"%b|(%b|(?:[0-9A-Za-z]++|(?!%b|%b)%b)++)" % (_WIDE_PUNCTUATION, _HAN, _HAN, _WIDE_PUNCTUATION, _LETTER),
    re.DOTALL,
)
_ESCAPE: Final = re.compile(rb"\\(.?)", re.DOTALL)


def fold(text: bytes) -> bytes:
    """The text in lower case, for all of Unicode. Bytes that are not UTF-8 stay as they are."""
    if text.isascii():
        return text.lower()
    # Python lowers a sigma by its place in the word; a prefix must fold like the word that it starts.
    return to_bytes(to_text(text).replace("Σ", "σ").lower())


def spans(text: bytes, language: str) -> Iterator[tuple[int, int, bytes]]:
    """The start, the end and the normal form of each word. In Chinese every character is a word."""
    pattern = _CHINESE_WORD if language == "chinese" else _WORD
    for match in pattern.finditer(text.partition(b"\0")[0]):
        word = match[1] or b""
        if b"\\" in word:
            word = b"".join(_ESCAPE.split(word, _MAX_ESCAPES))
        if word := fold(word.translate(None, _ESCAPED_CONTROLS)):
            yield match.start(), match.end(), word


def split(text: bytes, language: str = "english") -> list[bytes]:
    """The words of ``spans``, faster."""
    if b"\\" in text or language == "chinese":
        return [word for _, _, word in spans(text, language)]
    return fold(text.partition(b"\0")[0].translate(_TO_BLANKS, _CONTROLS)).split()


def laid_out(text: bytes, language: str) -> bytes | None:
    """The words of ``spans``, each in its place, with NUL bytes between them. None unless all keep their sizes."""
    layout = text.translate(_TO_LAYOUT)
    if b"\\" in layout or language == "chinese":
        return None
    if layout.isascii():
        return layout
    folded = fold(layout)
    return folded if folded.translate(_TO_OUTLINE) == layout.translate(_TO_OUTLINE) else None


def split_in_slices(text: bytes, most: int) -> Steps[list[bytes]]:
    """The first words of ``split``, for a text that may be long."""
    if len(text) <= 4 * _WORDS_PER_SLICE:
        return split(text)[:most]
    return (yield from in_slices((word for _, _, word in islice(spans(text, "english"), most)), _WORDS_PER_SLICE))
