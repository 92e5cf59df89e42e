"""Logs of slow commands, large requests and large replies. Entries are newest first, with truncated arguments."""

from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import islice
from typing import Final

#: Maximum words per entry. The last one reports how many were omitted.
WORDS_MAX: Final = 32
#: Maximum bytes per word. A suffix reports how many were omitted.
WORD_MAX: Final = 128


@dataclass(frozen=True, slots=True)
class Entry:
    """One command. ``at`` is in Unix seconds; ``amount``: microseconds, or bytes; ``address`` and ``name`` are the
    client's."""

    id: int
    at: int
    amount: int
    words: list[bytes]
    address: str
    name: bytes
    word_count: int = 0  #: before the words were cut


class CommandLog:
    """One command log. IDs are never reused; the limit ``most`` may change between calls."""

    __slots__ = ("_entries", "_next")

    def __init__(self) -> None:
        self._entries: deque[Entry] = deque()
        self._next = 0

    def __len__(self) -> int:
        return len(self._entries)

    def note(
        self,
        words: Sequence[bytes],
        amount: int,
        at: int,
        address: str,
        name: bytes,
        most: int,
        limits: tuple[int, int] = (WORDS_MAX, WORD_MAX),
    ) -> int:
        """Add an entry and drop the oldest beyond ``most``. Returns its ID. For ``limits`` see ``shortened``."""
        self._entries.appendleft(Entry(self._next, at, amount, shortened(words, *limits), address, name, len(words)))
        self._next += 1
        while len(self._entries) > most:
            self._entries.pop()
        return self._next - 1

    def name_sender(self, entry_id: int, address: str, name: bytes) -> None:
        """Replace the client of an entry, if the entry is still there."""
        place = self._next - 1 - entry_id
        if 0 <= place < len(self._entries):
            self._entries[place] = replace(self._entries[place], address=address, name=name)

    def newest(self, count: int) -> list[Entry]:
        """Up to ``count`` entries, the newest first; -1: all."""
        return list(islice(self._entries, len(self._entries) if count == -1 else count))

    def reset(self) -> None:
        """Remove all entries."""
        self._entries.clear()


def shortened(words: Sequence[bytes], most: int = WORDS_MAX, longest: int = WORD_MAX) -> list[bytes]:
    """At most ``most`` words, each cut to ``longest`` bytes."""
    kept = list(words)
    if len(kept) > most:
        kept[most - 1 :] = []
    more = [b"... (%d more arguments)" % (len(words) - len(kept))] if len(kept) < len(words) else []
    cut = [
        word if len(word) <= longest else b"%b... (%d more bytes)" % (word[:longest], len(word) - longest)
        for word in kept
    ]
    return cut + more
