"""The largest value of the last few seconds."""

from typing import Final

#: A value counts for this many seconds, as in Redis's ``client_recent_max_input_buffer``.
SECONDS: Final = 8


class RecentMaximum:
    """Times are whole seconds."""

    __slots__ = ("_by_second",)

    def __init__(self) -> None:
        self._by_second: dict[int, int] = {}

    def note(self, value: int, now: int) -> None:
        """Count a value."""
        if now not in self._by_second:
            self._by_second = {**self._recent(now), now: value}
        elif value > self._by_second[now]:
            self._by_second[now] = value

    def at(self, now: int) -> int:
        """The largest recent value, or 0."""
        return max(self._recent(now).values(), default=0)

    def _recent(self, now: int) -> dict[int, int]:
        return {second: value for second, value in self._by_second.items() if abs(now - second) < SECONDS}
