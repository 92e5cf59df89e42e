"""Limits for how long a request that keeps failing is repeated."""

from math import inf

import trio


class Patience:
    """Lasts for so many seconds from the first failure since the last success."""

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        self._ends_at = inf

    def bears_failure(self) -> bool:
        """Note a failure, and return whether to try again."""
        now = trio.current_time()
        self._ends_at = min(self._ends_at, now + self._seconds)
        return now <= self._ends_at

    def renew(self) -> None:
        """Note a success."""
        self._ends_at = inf
