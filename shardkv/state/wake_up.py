"""The time at which the event loop wakes up next."""

from collections.abc import Callable
from typing import Final

from ..extensions import SharedField

#: The time of a loop that sleeps until an event comes, in Unix milliseconds.
NEVER: Final = 2**62


class WakeUp:
    """The loop sets ``at`` from ``Engine.deadline`` before it waits. Whatever makes a deadline after that, in Python or
    in compiled code, passes it to ``no_later_than``."""

    __slots__ = ("at", "on_earlier")

    def __init__(self) -> None:
        self.at: SharedField[int] = NEVER  #: in Unix milliseconds
        self.on_earlier: Callable[[], None] = lambda: None  #: tells the loop that its wait has become too long

    def no_later_than(self, deadline: float) -> None:
        """Have the loop wake up by this time, in Unix milliseconds."""
        if deadline < self.at:
            self.at = int(deadline)
            self.on_earlier()
