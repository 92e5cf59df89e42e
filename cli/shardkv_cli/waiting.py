"""Waits for a condition that can only be polled, such as the state of a node."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Final

import trio

from .exits import Failure

#: The seconds that a wait may take, unless its caller knows better.
PATIENCE: Final = 60.0
#: The pause between two polls. The first pauses are shorter, because most waits end at once.
POLL_SECONDS: Final = 0.1
_FIRST_POLL_SECONDS: Final = 0.02
#: After a slow poll, busy nodes are left alone for as long as it took, up to this.
_LONGEST_REST_SECONDS: Final = 1.0


class TimedOut(Failure):
    """A condition has not come true in time."""


async def until(what: str, condition: Callable[[], Awaitable[bool]], seconds: float = PATIENCE) -> None:
    """Waits until ``condition`` holds, which ``what`` puts into words. Raises TimedOut after ``seconds``."""
    began = polled = trio.current_time()
    while not await condition():
        waited = trio.current_time() - began
        if waited > seconds:
            raise TimedOut(f"timed out after {seconds:g} s waiting until {what}")
        rest = min(trio.current_time() - polled, _LONGEST_REST_SECONDS)
        await trio.sleep(max(_FIRST_POLL_SECONDS, min(waited / 4, POLL_SECONDS), rest))
        polled = trio.current_time()
