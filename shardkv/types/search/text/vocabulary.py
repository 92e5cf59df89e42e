"""The sorted terms of a text index or of a TAG field, and the patterns that select among them."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from typing import Final

from sortedcontainers import SortedList

from . import loops
from .words import MAX_WORD_BYTES

_BATCH: Final = 512
_PATTERN_PART: Final = re.compile(r"\\.|.", re.DOTALL)
_LITERAL_START: Final = re.compile(rb"[^*?\\]*")


def _text(term: bytes) -> str:
    return term.decode("utf-8", "surrogateescape")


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
        self._terms = SortedList()

    def add(self, term: bytes) -> None:
        self._terms.add(term)

    def remove(self, term: bytes) -> None:
        self._terms.remove(term)

    def starting(self, prefix: bytes = b"", size: int = _BATCH) -> Iterator[list[bytes]]:
        """The terms with a prefix."""
        stem = prefix.rstrip(b"\xff")
        end = stem[:-1] + bytes([stem[-1] + 1]) if stem else None
        while True:
            start = self._terms.bisect_left(prefix)
            stop = len(self._terms) if end is None else self._terms.bisect_left(end)
            if start >= stop:
                return
            batch = self._terms[start : min(stop, start + size)]
            prefix = batch[-1] + b"\0"
            yield batch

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
                word = _text(text)
                batches = self.starting(size=4 * _BATCH) if len(word) <= MAX_WORD_BYTES + distance else iter(())
                return (loops.similar_words(batch, word, distance) for batch in batches)
        fits = _wildcard(text)
        batches = self.starting(_LITERAL_START.findall(text)[0])
        return ([term for term in batch if fits(_text(term))] for batch in batches)
