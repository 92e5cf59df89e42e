"""The sorted terms of a text index or of a TAG field, and the patterns that select among them."""

import re
from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterator
from typing import Final

from ....utf8 import to_text
from ..tables.loops import untracked
from . import loops
from .words import MAX_WORD_BYTES

_BLOCK_TERMS: Final = 1024
_PATTERN_PART: Final = re.compile(r"\\.|.", re.DOTALL)
_LITERAL_START: Final = re.compile(rb"[^*?\\]*")


def _text(term: bytes) -> str:
    return to_text(term)


def _wildcard(pattern: bytes) -> Callable[[str], object]:
    """The predicate of a pattern with ``*`` and ``?``. Atomic groups keep it from backtracking."""
    runs = [""]
    for part in _PATTERN_PART.findall(_text(pattern)):
        if part == "*":
            runs.append("")
        else:
            runs[-1] += "." if part == "?" else re.escape(part[-1])
    middle = "".join(f"(?>.*?{run})" for run in runs[1:-1] if run)
    return re.compile(runs[0] + middle + (f".*{runs[-1]}" if len(runs) > 1 else ""), re.DOTALL).fullmatch


class Vocabulary:
    """A sorted set of terms. Searches yield short lists, and terms may be added or removed between them."""

    def __init__(self) -> None:
        self._blocks: list[list[bytes]] = [[]]
        self._signatures = [array("Q")]  #: of each term, to rule it out for a fuzzy pattern without reading it
        self._lows = [b""]  #: a block has the terms from its entry here up to the next one

    def _place(self, term: bytes) -> tuple[int, int]:
        number = bisect_right(self._lows, term) - 1
        return number, bisect_left(self._blocks[number], term)

    def add(self, term: bytes) -> None:
        """Add a term that is new."""
        number, at = self._place(term)
        block, signatures = self._blocks[number], self._signatures[number]
        block.insert(at, term)
        signatures.insert(at, loops.signature(_text(term)))
        if len(block) > _BLOCK_TERMS:
            half = len(block) // 2
            self._blocks[number : number + 1] = untracked(block[:half]), untracked(block[half:])
            self._signatures[number : number + 1] = signatures[:half], signatures[half:]
            self._lows.insert(number + 1, block[half])

    def remove(self, term: bytes) -> None:
        """Remove a term that is there."""
        number, at = self._place(term)
        blocks = self._blocks
        del blocks[number][at], self._signatures[number][at]
        if number and (not blocks[number] or len(blocks[number - 1]) + len(blocks[number]) <= _BLOCK_TERMS // 2):
            blocks[number - 1] += blocks.pop(number)
            self._signatures[number - 1] += self._signatures.pop(number)
            del self._lows[number]

    def take_apart(self) -> Iterator[None]:
        """Free the terms in slices."""
        while len(self._blocks) > 1:
            del self._blocks[-1], self._signatures[-1], self._lows[-1]
            yield

    def _places(self, low: bytes, end: bytes | None = None) -> Iterator[tuple[int, int]]:
        """Each block with terms from ``low`` up to ``end``, and the place of its first term that was not seen yet."""
        lows = self._lows
        while end is None or low < end:
            number = bisect_right(lows, low) - 1
            at = 0 if low is lows[number] else bisect_left(self._blocks[number], low)
            if number + 1 < len(lows):
                low = lows[number + 1]
            else:
                end = low
            yield number, at

    def starting(self, prefix: bytes = b"") -> Iterator[list[bytes]]:
        """The terms with a prefix."""
        stem = prefix.rstrip(b"\xff")
        end = stem[:-1] + bytes([stem[-1] + 1]) if stem else None
        for number, at in self._places(prefix, end):
            block = self._blocks[number]
            if batch := block[at : None if end is None else bisect_left(block, end, at)]:
                yield batch

    def _similar(self, word: str, distance: int) -> Iterator[list[bytes]]:
        if len(word) <= MAX_WORD_BYTES + distance:
            for number, at in self._places(b""):
                yield loops.similar_words(self._blocks[number], self._signatures[number], at, word, distance)

    def matching(self, kind: str, text: bytes, distance: int = 0) -> Iterator[list[bytes]]:
        """The terms that a PREFIX, SUFFIX, INFIX, FUZZY or WILDCARD pattern selects."""
        match kind:
            case "PREFIX":
                return self.starting(text)
            case "SUFFIX":
                return ([term for term in batch if term.endswith(text)] for batch in self.starting())
            case "INFIX":
                return ([term for term in batch if term.find(text) >= 0] for batch in self.starting())
            case "FUZZY":
                return self._similar(_text(text), distance)
        fits = _wildcard(text)
        batches = self.starting(_LITERAL_START.findall(text)[0])
        return ([term for term in batch if fits(_text(term))] for batch in batches)
