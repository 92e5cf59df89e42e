"""The value of FT.SUGADD: strings with scores, found by prefix."""

import math
from array import array
from collections.abc import Iterable, Iterator
from heapq import nsmallest
from itertools import islice
from typing import Final, Self

from sortedcontainers import SortedList

from shardkv.module import Malformed, Reader, Value, Writer
from shardkv.utf8 import to_bytes, to_text

from .arguments import Steps

#: As in Redis, longer strings are not stored.
MAX_LENGTH: Final = 255
_EXACT_SCORE: Final = float(1 << 31)
_FUZZY_PENALTY: Final = math.exp(-2)
_AFTER_ALL: Final = "\U0010ffff"
_PAGE: Final = 256
_BYTES_PER_ENTRY: Final = 270


def folded(text: bytes) -> str:
    """A string as it is compared."""
    return to_text(text).lower()


def _single(number: float) -> float:
    return array("f", (number,))[0]


class Suggestions(Value, name="trietype0", version=1):
    """``entries`` holds the score and payload of each string."""

    __slots__ = ("_bytes", "_ordered", "entries")

    def __init__(self) -> None:
        self.entries: dict[bytes, tuple[float, bytes]] = {}
        self._ordered = SortedList()
        self._bytes = 0

    def __len__(self) -> int:
        return len(self.entries)

    def put(self, text: bytes, score: float, payload: bytes) -> None:
        """Add or replace a string."""
        self.remove(text)
        self.entries[text] = (_single(score), payload)
        self._ordered.add((folded(text), text))
        self._bytes += 2 * len(text) + len(payload)

    def remove(self, text: bytes) -> bool:
        """Remove a string. Returns whether it was there."""
        entry = self.entries.pop(text, None)
        if entry is not None:
            self._ordered.remove((folded(text), text))
            self._bytes -= 2 * len(text) + len(entry[1])
        return entry is not None

    def complete(self, prefix: bytes, most: int, fuzzy: bool) -> Steps[list[tuple[bytes, float, bytes]]]:
        """The best completions with their scores and payloads. ``fuzzy`` allows one edit in the prefix."""
        wanted = folded(prefix)
        exact = to_bytes(wanted)
        best: list[tuple[float, bytes, bytes]] = []
        for page in self._pages(self._variants(wanted) if fuzzy else [wanted]):
            for key, text in page:
                score, payload = self.entries[text]
                if text == exact:
                    score = _EXACT_SCORE
                elif not key.startswith(wanted):
                    score = _single(score * _FUZZY_PENALTY)
                best.append((-score / math.sqrt(1 + abs(len(key) - len(prefix))), text, payload))
            if len(best) > 2 * most:
                best = nsmallest(most, best)
            yield
        return [(text, _single(-score), payload) for score, text, payload in nsmallest(most, best)]

    def _pages(self, prefixes: Iterable[str]) -> Iterator[list[tuple[str, bytes]]]:
        """The strings with any of these prefixes, each once. They may change between pages."""
        after: tuple[str | bytes, ...] = ()
        for prefix in sorted(prefixes):
            after, end = max(after, (prefix,)), (prefix + _AFTER_ALL * 2,)
            while page := list(islice(self._ordered.irange(after, end, (False, False)), _PAGE)):
                yield page
                after = page[-1]

    def _variants(self, word: str) -> set[str]:
        """The prefixes within one edit of a word that stored strings may have."""
        variants = {word}
        for at in range(len(word)):
            variants.add(word[:at] + word[at + 1 :])
            for start in self._extensions(word[:at]):
                variants |= {start + word[at:], start + word[at + 1 :]}
        return variants

    def _extensions(self, prefix: str) -> Iterator[str]:
        """The stored prefixes that are one character longer."""
        after = prefix + "\0"
        while (entry := next(self._ordered.irange((after,)), None)) and entry[0].startswith(prefix):
            yield (longer := entry[0][: len(prefix) + 1])
            after = max(longer + _AFTER_ALL, entry[0] + "\0")

    def memory(self, samples: int | None = None) -> int:
        """See Value."""
        return (len(self) + 3) * _BYTES_PER_ENTRY + self._bytes

    def save(self, out: Writer) -> None:
        """See Value."""
        out.number(len(self))
        for _, text in self._ordered:
            score, payload = self.entries[text]
            out.text(text + b"\0")
            out.real(score)
            out.text(payload + b"\0")

    @classmethod
    def load(cls, source: Reader, version: int) -> Self:
        """See Value. Version 0 has no payloads."""
        if version > 1:
            raise Malformed(f"suggestions of the unknown version {version}")
        loaded = cls()
        for _ in range(source.number()):
            text, score = source.text()[:-1], source.real()
            if math.isnan(score):
                raise Malformed("a suggestion whose score is not a number")
            loaded.put(text, score, source.text()[:-1] if version else b"")
        return loaded
