"""Waits for a condition that can only be polled, such as the state of a node."""

from collections.abc import Awaitable, Callable
from typing import Final

import trio

from .exits import Failure

#: The seconds that a wait may take, unless its caller knows better.
PATIENCE: Final = 60.0
#: The pause between two polls. The first pauses are shorter, because most waits end at once.
POLL_SECONDS: Final = 0.1
_PAUSES: Final = (0.02, POLL_SECONDS)
#: After a slow poll, busy nodes are left alone for as long as it took, up to this.
_LONGEST_REST_SECONDS: Final = 1.0


class TimedOut(Failure):
    """A condition has not come true in time."""


async def remaining[T](
    obstacle: Callable[[], Awaitable[T]], seconds: float, pauses: tuple[float, float] = _PAUSES
) -> T:
    """Poll until ``obstacle`` finds nothing, or for ``seconds``, and return its last result. ``pauses`` has the
    shortest and the longest time between two polls."""
    began = polled = trio.current_time()
    while (found := await obstacle()) and (waited := trio.current_time() - began) <= seconds:
        rest = min(trio.current_time() - polled, _LONGEST_REST_SECONDS)
        await trio.sleep(max(pauses[0], min(waited / 4, pauses[1]), rest))
        polled = trio.current_time()
    return found


async def within(
    seconds: float, condition: Callable[[], Awaitable[bool]], pauses: tuple[float, float] = _PAUSES
) -> bool:
    """Whether ``condition`` has come true within ``seconds``."""

    async def is_false() -> bool:
        return not await condition()

    return not await remaining(is_false, seconds, pauses)


async def until(what: str, condition: Callable[[], Awaitable[bool]], seconds: float = PATIENCE) -> None:
    """Waits until ``condition`` holds, which ``what`` puts into words. Raises TimedOut after ``seconds``."""
    if not await within(seconds, condition):
        raise TimedOut(f"timed out after {seconds:g} s waiting until {what}")
