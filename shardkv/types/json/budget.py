"""Counts the work of evaluating a path, to pause it and to abort it."""

from math import inf
from typing import Final

from ...errors import ReplyError

#: Units of work (about one for each value visited) between two pauses.
_SLICE: Final = 64
#: Units that any path may take, and that it may take for each byte of the document.
_BASE: Final = 250_000
_PER_BYTE: Final = 32


class Budget:
    """Stops paths such as ``$..*..*..*..*``, whose cost is disproportionate to the document."""

    __slots__ = ("_left", "_unpaused")

    def __init__(self, size: int | None) -> None:
        """``size`` is the document's. None lifts the limit: a replica must do whatever its primary did."""
        self._left = inf if size is None else _BASE + _PER_BYTE * size
        self._unpaused = 0

    def spend(self, units: int = 1) -> bool:
        """Returns whether it is time for a pause."""
        self._unpaused += units
        if self._unpaused < _SLICE:
            return False
        self._left -= self._unpaused
        self._unpaused = 0
        if self._left < 0:
            raise ReplyError("ERR the path takes too many steps for a document of this size")
        return True
