"""Cutting text into words."""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import islice
from typing import Final

from ..arguments import Steps
from ..slicing import in_slices

SEPARATORS: Final = b" \t,./(){}[]:;~!@#$%^&*-=+|'`\"<>?"
MAX_WORD_BYTES: Final = 128
#: Further ones in a word are far beyond the bytes that count.
_MAX_ESCAPES: Final = 1 << 16
_WORDS_PER_SLICE: Final = 256

#: Dropped without separating words, line breaks too.
_CONTROLS: Final = bytes([*range(9), *range(10, 32), 127])
_TO_BLANKS: Final = bytes.maketrans(SEPARATORS, b" " * len(SEPARATORS))
_LETTER: Final = rb"(?:\\.?|[^%b\\])" % re.escape(SEPARATORS)
#: In UTF-8: U+3400 to U+9FFF, and the punctuation of East Asian scripts.
_HAN: Final = rb"\xe3[\x90-\xbf].|[\xe4-\xe9].."
_WIDE_PUNCTUATION: Final = rb"\xe3\x80.|\xe2\x80.|\xef\xbc[\x80-\x8f\x9a-\xa0]|[\r\n]"
_WORD: Final = re.compile(rb"((?:[^%b\\]++|\\.?)++)" % re.escape(SEPARATORS), re.DOTALL)
#: Without the last alternative, which never matches, Python 3.11.2 takes the character after a word into it.
_CHINESE_WORD: Final = re.compile(
    rb"%b|(%b|(?:[0-9A-Za-z]++|(?!%b|%b)%b|(?!))++)" % (_WIDE_PUNCTUATION, _HAN, _HAN, _WIDE_PUNCTUATION, _LETTER),
    re.DOTALL,
)
_ESCAPE: Final = re.compile(rb"\\(.?)", re.DOTALL)


def fold(text: bytes) -> bytes:
    """The text in lower case, for all of Unicode. Bytes that are not UTF-8 stay as they are."""
    if text.isascii():
        return text.lower()
    # Python lowers a sigma by its place in the word; a prefix must fold like the word that it starts.
    return text.decode("utf-8", "surrogateescape").replace("Σ", "σ").lower().encode("utf-8", "surrogateescape")


def spans(text: bytes, language: str) -> Iterator[tuple[int, int, bytes]]:
    """The start, the end and the normal form of each word. In Chinese every character is a word."""
    pattern = _CHINESE_WORD if language == "chinese" else _WORD
    for match in pattern.finditer(text.partition(b"\0")[0]):
        word = match[1] or b""
        if b"\\" in word:
            word = b"".join(_ESCAPE.split(word, _MAX_ESCAPES))
        if word := fold(word.translate(None, _CONTROLS)):
            yield match.start(), match.end(), word


def split(text: bytes, language: str = "english") -> list[bytes]:
    """The words of ``spans``, faster."""
    if b"\\" in text or language == "chinese":
        return [word for _, _, word in spans(text, language)]
    return fold(text.partition(b"\0")[0].translate(_TO_BLANKS, _CONTROLS)).split()


def split_in_slices(text: bytes, most: int) -> Steps[list[bytes]]:
    """The first words of ``split``, for a text that may be long."""
    if len(text) <= 4 * _WORDS_PER_SLICE:
        return split(text)[:most]
    return (yield from in_slices((word for _, _, word in islice(spans(text, "english"), most)), _WORDS_PER_SLICE))
