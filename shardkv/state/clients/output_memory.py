"""The memory of the output that waits for slow readers.

Output consists of pieces, and many clients may wait for the same piece: a large string is sent from where it is stored,
and a published message is encoded once. The limits of a client count all that it waits for (``limits.py``), but
``used_memory`` counts each piece once. All sizes are bytes.
"""

from collections.abc import Callable, Iterable
from sys import getrefcount
from typing import Final

from ...resp.encoder import LARGE

#: A shorter piece counts for each of its clients, because keeping track of it would take more memory than it has.
_TRACKED_LEAST: Final = 64
#: What a piece takes in the queue of each client.
_REFERENCE: Final = 8


class OutputMemory:
    """The pieces in the queues of all clients. A queue must refer to a piece once for each time that it adds it."""

    __slots__ = ("_large", "_small_bytes", "_uses", "held")

    def __init__(self) -> None:
        self._uses: dict[int, int] = {}  #: how often each piece is queued, by its ``id``
        self._large: dict[int, bytes] = {}  #: the pieces that may be the values of keys
        self._small_bytes = 0
        #: Returns the pieces that wait for a quorum. They come and go too often to be added one by one.
        self.held: Callable[[], Iterable[bytes]] = tuple

    def add(self, pieces: Iterable[bytes]) -> None:
        """Count pieces that have entered a queue."""
        uses = self._uses
        for piece in pieces:
            size, name = len(piece), id(piece)
            if size < _TRACKED_LEAST:
                self._small_bytes += size
            elif name in uses:
                uses[name] += 1
                self._small_bytes += _REFERENCE
            elif size > LARGE:
                uses[name], self._large[name] = 1, piece
            else:
                uses[name] = 1
                self._small_bytes += size

    def remove(self, pieces: Iterable[bytes]) -> None:
        """Undo ``add``."""
        uses = self._uses
        for piece in pieces:
            size, name = len(piece), id(piece)
            if size < _TRACKED_LEAST:
                self._small_bytes -= size
            elif uses[name] > 1:
                uses[name] -= 1
                self._small_bytes -= _REFERENCE
            elif size > LARGE:
                del uses[name], self._large[name]
            else:
                del uses[name]
                self._small_bytes -= size
        if not uses:
            uses.clear()  # A dict does not shrink otherwise.

    def measure(self) -> int:
        """Return the memory that only output takes. A piece that has further references is still the value of a key,
        and is counted there."""
        self.add(self.held())
        large, uses = self._large, self._uses
        # Beside the queues, ``large`` and the argument of ``getrefcount`` refer to each piece.
        size = self._small_bytes + sum(len(large[name]) for name in large if getrefcount(large[name]) <= uses[name] + 2)
        self.remove(self.held())
        return size
