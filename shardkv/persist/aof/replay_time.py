"""Estimates for how long a start would replay the AOF, from the time that its commands took when they first ran.

The AOF's size does not show that. A short ZUNIONSTORE can take as long as a hundred thousand SETs.
"""

from typing import Final

#: The AOF is rewritten when its commands would take this long, and longer than its base.
LONGEST_SECONDS: Final = 30.0
#: Even a slow machine loads or writes a base this fast, so such rewrites cost less than the commands that cause them.
_BASE_BYTES_A_SECOND: Final = 10e6


class ReplayTime:
    """The seconds of the write commands since the last rewrite began."""

    def __init__(self) -> None:
        self.seconds = 0.0
        self._total = 0.0

    def count(self, total: float) -> None:
        """``total`` is the time of all write commands in the statistics, which CONFIG RESETSTAT can have cleared."""
        self.seconds += total - self._total if total >= self._total else total
        self._total = total

    def is_too_long(self, base_size: int) -> bool:
        """Whether a rewrite is worth its cost."""
        return self.seconds > max(LONGEST_SECONDS, base_size / _BASE_BYTES_A_SECOND)
