"""Estimates for how long a start would replay the AOF, from the time that its commands took when they first ran.

The AOF's size does not show that. A short ZUNIONSTORE can take as long as a hundred thousand SETs.
"""

from collections.abc import Callable
from typing import Final

#: The AOF is rewritten when its commands would take this long, and longer than its base.
LONGEST_SECONDS: Final = 30.0
#: Even a slow machine loads or writes a base this fast, so such rewrites cost less than the commands that cause them.
_BASE_BYTES_A_SECOND: Final = 10e6


class ReplayTime:
    """The seconds of the write commands since the AOF's base. ``total()`` is the time of all write commands in the
    statistics, which CONFIG RESETSTAT can clear."""

    def __init__(self, total: Callable[[], float]) -> None:
        self.seconds = 0.0
        self._total = total
        self._counted = 0.0
        self._size = 0  #: of the AOF, when ``total`` was last counted

    def begin(self, seconds: float) -> None:
        """Count from now on, for an AOF whose commands so far take these seconds."""
        self.seconds, self._counted = seconds, self._total()

    def is_too_long(self, size: int, base_size: int) -> bool:
        """Whether a rewrite is worth its cost."""
        if size != self._size:
            total = self._total()
            self.seconds += total - self._counted if total >= self._counted else total
            self._counted, self._size = total, size
        return self.seconds > max(LONGEST_SECONDS, base_size / _BASE_BYTES_A_SECOND)
