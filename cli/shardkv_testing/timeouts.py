"""Timeouts that keep running while a library such as freezegun holds the time of day still."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from .platforms import monotonic

if TYPE_CHECKING:
    from shardkv.engine.engine import Engine
    from shardkv.state.session import Blocked, Session

#: Seconds between two checks, and by how much they trail the engine's own deadlines.
SLACK: Final = 0.01


class RealTimeouts:
    """Gives each blocked command and CLIENT PAUSE a second deadline, in real time."""

    def __init__(self, engine: Engine) -> None:
        self._engine = engine
        self._blocked: dict[Session, tuple[Blocked, float]] = {}
        self._pause: tuple[int, float] | None = None  #: its end in the engine's time and in real time
        self._next_check = 0.0

    def track(self, session: Session) -> None:
        """Start timing what a session's last commands began."""
        blocked, known = session.blocked, self._blocked.get(session)
        if blocked is not None and blocked.deadline is not None and (known is None or known[0] is not blocked):
            self._blocked[session] = (blocked, self._real(blocked.deadline))
        until = self._engine.readiness.pausing.until
        if until is None:
            self._pause = None
        elif self._pause is None or self._pause[0] != until:
            self._pause = (until, self._real(until))

    def _real(self, deadline: int) -> float:
        return monotonic() + (deadline - self._engine.time.now) / 1000 + SLACK

    def expire(self) -> None:
        """End whatever has waited for its whole timeout."""
        if not (self._blocked or self._pause) or (now := monotonic()) < self._next_check:
            return
        self._next_check = now + SLACK
        for session, (blocked, deadline) in list(self._blocked.items()):
            if session.blocked is not blocked:
                del self._blocked[session]
            elif now >= deadline:
                self._engine.observers.waiting.cancel(session, error=False)
        if self._pause is not None and now >= self._pause[1]:
            self._pause = None
            self._engine.readiness.unpause()
