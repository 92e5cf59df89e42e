"""Pausing all requests, or only writes. Each reason for a pause has its own end time."""

from enum import Enum
from typing import Final

from ..declaration.spec import Command
from ..observation.latency import HANDOVER_WAIT, QUORUM_WAIT
from .scripting.store import ScriptStore
from .session import Session

#: The answer to a request that will be retried later.
POSTPONED: Final = object()
#: The end time of a pause without a timeout, in Unix milliseconds.
FOREVER: Final = 2**62


class Reason(Enum):
    """Why requests wait."""

    CLIENT = 1  #: CLIENT PAUSE
    FAILOVER = 2  #: a replica is about to take over
    SHUTDOWN = 3  #: the node is shutting down
    DEMOTION = 4  #: the node becomes a replica as soon as nodes.conf says so
    REPLICAS = 5  #: a primary waits for the replicas of ``min-replicas-to-write``, or for its lease
    LEASE = 6  #: a primary's lease has run out during this round


class Pause:
    """The active pauses and the postponed clients. ``until`` is the earliest end in Unix milliseconds, or None."""

    __slots__ = ("_ends", "held", "last_slow", "until", "writes_only")

    def __init__(self) -> None:
        self._ends: dict[Reason, tuple[int, bool]] = {}  #: until when, writes only
        self.until: int | None = None
        self.writes_only = False
        self.held: list[Session] = []
        self.last_slow = 0  #: the ID of the client of the last slow command, which continues after all others

    def begin(self, until: int, writes_only: bool, reason: Reason) -> None:
        """Pause until then; a longer or stricter pause for the same reason stays."""
        if reason in self._ends:
            before, mild = self._ends[reason]
            until, writes_only = max(until, before), writes_only and mild
        self._ends[reason] = (until, writes_only)
        self._sum_up()

    def end(self, reason: Reason) -> list[Session]:
        """End the pause for a reason. Returns the sessions to retry."""
        self._ends.pop(reason, None)
        return self._release()

    def time_out(self, now: int) -> list[Session]:
        """End the expired pauses. Returns the sessions to retry."""
        self._ends = {reason: end for reason, end in self._ends.items() if end[0] > now}
        return self._release()

    def _sum_up(self) -> None:
        self.until = min((until for until, _ in self._ends.values()), default=None)
        self.writes_only = all(mild for _, mild in self._ends.values())

    def _release(self) -> list[Session]:
        self._sum_up()
        released, self.held = sorted(self.held, key=lambda session: session.id == self.last_slow), []
        for session in released:
            session.postponed = False
            session.refresh()
        return released

    def covers(self, scripts: ScriptStore, session: Session, command: Command, words: list[bytes]) -> bool:
        """Whether a request has to wait."""
        if self.until is None or session.is_primary or session.is_replica:
            return False
        return not self.writes_only or scripts.may_write(session, command, words)

    @property
    def is_for_failover(self) -> bool:
        """Whether writes wait because another node takes over."""
        return Reason.FAILOVER in self._ends or Reason.DEMOTION in self._ends

    @property
    def event(self) -> str:
        """The latency event of a request that is postponed now. CLIENT PAUSE and a shutdown have none, as in Redis."""
        if self.is_for_failover:
            return HANDOVER_WAIT
        return QUORUM_WAIT if Reason.REPLICAS in self._ends else ""

    def hold(self, session: Session, words: list[bytes], event: str = "") -> None:
        """Postpone a request. It is the client's first to run after the pause."""
        session.postpone(words, event or self.event)
        self.held.append(session)

    def forget(self, session: Session) -> None:
        """Drop a disconnected client."""
        if session.postponed and session in self.held:
            self.held.remove(session)
