"""The clock of an engine under test: the machine's, until a test advances or freezes it."""

import time
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from typing import Any


def _system_time() -> float:
    return time.time()  # looked up at each call, so that the engine follows a test that patches it


class Clock:
    """It follows its source, and can be advanced or stopped but not turned back."""

    def __init__(self, source: Callable[[], float] = _system_time) -> None:
        """``source`` gives Unix seconds."""
        self._source = source
        self._ahead = 0.0  #: seconds ahead of ``source``
        self._frozen: float | None = None
        self.changed: Callable[[], None] = lambda: None  #: called when a test has moved, stopped or started it
        #: In a forked process this calls a member of the parent's clock, which is the one that the engine reads.
        self.original: Callable[..., Any] | None = None

    @property
    def seconds(self) -> float:
        """Unix time."""
        if self.original is not None:
            return float(self.original("seconds"))
        return self._source() + self._ahead if self._frozen is None else self._frozen

    @property
    def milliseconds(self) -> int:
        """Unix time in milliseconds, as the engine counts."""
        return int(self.seconds * 1000)

    @property
    def now(self) -> datetime:
        """The same as a date, in UTC."""
        return datetime.fromtimestamp(self.seconds, UTC)

    @property
    def frozen(self) -> bool:
        """Whether it is stopped."""
        return self._frozen is not None if self.original is None else bool(self.original("frozen"))

    @property
    def manual(self) -> bool:
        """Whether timeouts follow this clock alone and ignore real time: it is frozen, or has a source of its own."""
        return self.frozen or self._source is not _system_time

    def advance(self, span: timedelta | float = 0, /, **units: float) -> None:
        """Advance by a span, in seconds or in units that ``timedelta`` knows: ``advance(minutes=2)``. Raises ValueError
        for a negative span."""
        step = (span if isinstance(span, timedelta) else timedelta(seconds=span)) + timedelta(**units)
        if step < timedelta():
            raise ValueError(f"the clock of an engine cannot go back (by {-step})")
        if self.original is not None:
            self.original("advance", step.total_seconds())
        elif self._frozen is None:
            self._ahead += step.total_seconds()
        else:
            self._frozen += step.total_seconds()
        self.changed()

    def freeze(self) -> None:
        """Stop until ``resume``; only ``advance`` moves it. A blocking command (BLPOP) then waits for a push or for the
        clock to be advanced."""
        if self.original is not None:
            self.original("freeze")
        else:
            self._frozen = self.seconds
        self.changed()

    def resume(self) -> None:
        """Continue from the current time."""
        if self.original is not None:
            self.original("resume")
            self.changed()
        elif self._frozen is not None:
            self._ahead = self._frozen - self._source()
            self._frozen = None
            self.changed()

    def reset(self) -> None:
        """Return to the source's time. That may go backwards, so use it only before emptying the engine."""
        if self.original is not None:
            self.original("reset")
        self._ahead, self._frozen = 0.0, None
