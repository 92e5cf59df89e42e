"""The timeout of a blocking request that is passed on to another node."""

from __future__ import annotations

from collections.abc import Callable

from ...cluster.proxy.waiting import Timeout


class _BzmoveTimeout(Timeout):
    """Without its COUNT, BZMOVE ends with the timeout as BLMOVE does."""

    __slots__ = ("_options",)

    def __init__(self, words: list[bytes], clock: Callable[[], float]) -> None:
        super().__init__("blmove", words[:5], clock)
        self._options = words[5:]

    def left(self) -> list[bytes]:
        return [*super().left(), *self._options]


def timeout_of(name: str, words: list[bytes], clock: Callable[[], float]) -> Timeout:
    """The timeout in a request for the command of this name."""
    return _BzmoveTimeout(words, clock) if name == "bzmove" else Timeout(name, words, clock)
