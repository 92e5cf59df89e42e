"""The replication backlog: the most recent bytes of the stream, for partial resynchronization.

Offsets count from 1. The backlog holds bytes ``first`` to ``end``, so it can serve a replica that has at least
``first - 1``. The bytes lie in blocks of one size, so the backlog takes the same memory however small the writes are.
A full block never changes, and a replica that resumes is sent the blocks themselves.
"""

from collections import deque
from itertools import islice
from typing import Final

from ..extensions import SharedField

#: The bytes of a block.
BLOCK: Final = 32 * 1024


class Backlog:
    """Bytes ``first .. end`` of a stream, at most ``size`` of them."""

    __slots__ = ("_blocks", "_held", "_tail", "end", "size")

    def __init__(self, size: int, end: int) -> None:
        """``end``: the offset just before the first appended byte."""
        self.size = size
        self.end: SharedField[int] = end
        self._blocks: deque[bytes] = deque()
        self._tail: SharedField[bytearray] = bytearray()  #: what follows the blocks; it is shorter than a block
        self._held: SharedField[int] = 0  #: the bytes of both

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
        self.end += len(data)
        rest = memoryview(data)
        if len(data) > self.size + BLOCK:  # only its end will stay
            self._blocks.clear()
            self._tail.clear()
            self._held, rest = 0, rest[len(data) - self.size :]
        while len(rest) >= (room := BLOCK - len(self._tail)):
            self._blocks.append(b"".join((self._tail, rest[:room])))
            self._tail.clear()
            self._held, rest = self._held + room, rest[room:]
            self._trim()
        self._tail += rest
        self._held += len(rest)

    def resize(self, size: int) -> None:
        """Change the size, keeping as much data as fits."""
        self.size = size
        self._trim()

    def blocks_since(self, offset: int) -> list[bytes] | None:
        """The bytes from ``offset`` on, in pieces that are not empty. None if they are not all there, or lie in the
        future. Only the first and the last piece are copies."""
        if not self.first <= offset <= self.end + 1:
            return None
        skipped, start = divmod(self._held - (self.end + 1 - offset), BLOCK)
        pieces = [*islice(self._blocks, skipped, None), bytes(self._tail)]
        pieces[0] = pieces[0][start:]
        return pieces if pieces[-1] else pieces[:-1]

    def since(self, offset: int) -> bytes | None:
        """``blocks_since`` as one string."""
        pieces = self.blocks_since(offset)
        return None if pieces is None else b"".join(pieces)

    def check(self) -> None:
        """Assert the invariants."""
        assert all(len(block) == BLOCK for block in self._blocks)
        assert len(self._tail) < BLOCK
        assert self._held == BLOCK * len(self._blocks) + len(self._tail)
        assert self._held < self.size + 2 * BLOCK

    def _trim(self) -> None:
        while self._blocks and self._held - BLOCK >= self.size:
            self._blocks.popleft()
            self._held -= BLOCK
