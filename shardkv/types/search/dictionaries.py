"""The word lists of FT.DICTADD, which FT.SPELLCHECK can include or exclude."""

from collections.abc import Iterable, Iterator
from typing import Final

from shardkv.module import Keyspace, Malformed, Reader, Service, Writer

_BYTES_PER_WORD: Final = 90
_WORDS_PER_REQUEST: Final = 512


def _size(words: set[bytes]) -> int:
    return sum(map(len, words)) + len(words) * _BYTES_PER_WORD


class Dictionaries(Service, name="scdtype00", version=1):
    """Sets of words by name. A dictionary exists while it has words."""

    after_keys = True

    def __init__(self, keyspace: Keyspace) -> None:
        super().__init__(keyspace)
        self.words: dict[bytes, set[bytes]] = {}
        self._bytes = 0

    def add(self, name: bytes, words: Iterable[bytes]) -> int:
        """Add words. Returns how many are new."""
        new = set(filter(None, words)) - self.words.get(name, set())
        if new:
            self.words.setdefault(name, set()).update(new)
            self._bytes += _size(new)
        return len(new)

    def remove(self, name: bytes, words: Iterable[bytes]) -> int:
        """Remove words. Returns how many were there."""
        held = self.words.get(name, set())
        removed = held.intersection(words)
        held -= removed
        self._bytes -= _size(removed)
        if not held:
            self.words.pop(name, None)
        return len(removed)

    def emptied(self, db: int) -> None:
        """See Service."""
        if db == 0:
            self.words, self._bytes = {}, 0

    def is_empty(self) -> bool:
        """See Service."""
        return not self.words

    def memory(self) -> int:
        """See Service."""
        return self._bytes

    def save(self, out: Writer) -> None:
        """See Service."""
        out.number(len(self.words))
        for name, words in self.words.items():
            out.text(name + b"\0")
            out.number(len(words))
            for word in sorted(words):
                out.text(word + b"\0")
                out.real(1.0)

    def load(self, source: Reader, version: int) -> None:
        """See Service."""
        if version > 1:
            raise Malformed(f"dictionaries of the unknown version {version}")
        for _ in range(source.number()):
            name = source.text()[:-1]
            scored = [(source.text()[:-1], source.real()) for _ in range(source.number())]
            self.add(name, (word for word, _ in scored))

    def rewrite(self) -> Iterator[list[bytes]]:
        """See Service."""
        for name, words in self.words.items():
            ordered = sorted(words)
            for at in range(0, len(ordered), _WORDS_PER_REQUEST):
                yield [b"FT.DICTADD", name, *ordered[at : at + _WORDS_PER_REQUEST]]
