"""The replication backlog: the most recent bytes of the stream, for partial resynchronization.

Offsets count from 1. The backlog holds bytes ``first`` to ``end``, so it can serve a replica that has at least
``first - 1``. Data is appended in chunks of whole commands and is copied only when requested.
"""

from __future__ import annotations

from collections import deque


class Backlog:
    """Bytes ``first .. end`` of a stream, at most ``size`` of them."""

    __slots__ = ("_chunks", "_held", "end", "size")

    def __init__(self, size: int, end: int) -> None:
        """``end``: the offset just before the first appended byte."""
        self.size = size
        self.end = end
        self._chunks: deque[bytes] = deque()
        self._held = 0

    @property
    def length(self) -> int:
        """The number of bytes available."""
        return min(self._held, self.size)

    @property
    def first(self) -> int:
        """The offset of the oldest available byte; ``end + 1`` if empty."""
        return self.end - self.length + 1

    def append(self, data: bytes) -> None:
        """Append ``data`` to the stream."""
        self._chunks.append(data)
        self._held += len(data)
        self.end += len(data)
        self._trim()

    def resize(self, size: int) -> None:
        """Change the size, keeping as much data as fits."""
        self.size = size
        self._trim()

    def since(self, offset: int) -> bytes | None:
        """The bytes from ``offset`` on, perhaps none; None when they are not all there, or lie in the future."""
        if not self.first <= offset <= self.end + 1:
            return None
        wanted = self.end + 1 - offset
        parts: list[bytes] = []
        found = 0
        for chunk in reversed(self._chunks):
            if found >= wanted:
                break
            parts.append(chunk)
            found += len(chunk)
        parts.reverse()
        return b"".join(parts)[found - wanted :]

    def check(self) -> None:
        """Assert the invariants."""
        assert self._held == sum(map(len, self._chunks))
        # Every chunk still contains available bytes.
        assert not self._chunks or self._held - len(self._chunks[0]) < self.size
        assert 0 <= self.length <= self.size

    def _trim(self) -> None:
        chunks = self._chunks
        while chunks and self._held - len(chunks[0]) >= self.size:
            self._held -= len(chunks.popleft())
