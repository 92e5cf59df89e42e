"""The record of one atomic slot migration, on its source or on its target."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

import trio

from shardkv.cluster.topology.nodes import ranges_of

from ...process import clock

if TYPE_CHECKING:
    from shardkv.config import Config
    from shardkv.engine.cluster.migration.outgoing_slots import OutgoingSlots
    from shardkv.state.session import Session

#: The other side may be silent for a node timeout, but at least for so many seconds: a failure loses all work so far.
_SILENCE_LEAST: Final = 5.0
#: A longer time between two checks is a stall of this node, which does not count against the other side.
_CHECK_SECONDS_MAX: Final = 0.5


def ranges_word(slots: int) -> bytes:
    """Slots as SYNCSLOTS takes them: ``0-5,9-9``."""
    return b",".join(b"%d-%d" % ends for ends in ranges_of(slots))


def silence_limit(config: Config) -> float:
    """The seconds without a sign of life after which a migration's connection counts as dead."""
    return max(_SILENCE_LEAST, config.cluster_node_timeout / 1000)


class JobFault(Exception):
    """A migration has failed; ``str()`` gives the reason."""


@dataclass(slots=True, eq=False)
class SlotJob:
    """One migration, seen from here. Times are Unix seconds."""

    name: str
    operation: str
    slots: int
    source: str
    target: str
    created: int
    state: str
    log: Callable[[str, str], None]
    updated: int = 0
    acknowledged: int = 0
    message: str = ""
    session: Session | None = None  #: on the target, the source's connection
    outgoing: OutgoingSlots | None = None  #: on the source, while it sends
    scope: trio.CancelScope = field(default_factory=trio.CancelScope)
    created_ms: int = field(default_factory=clock.unix_ms)
    ended_ms: int = -1
    paused_ms: int = 0
    sent_bytes: int = 0  #: on the source: those of the unanswered requests
    largest_request: int = 0  #: on the target, in bytes
    is_watched: bool = False  #: it fails if the other side stays silent
    _progress: object = None
    _checked: float = 0.0
    _silence: float = 0.0

    @property
    def over(self) -> bool:
        """Whether it has ended, one way or another."""
        return self.state in ("success", "failed", "cancelled")

    @property
    def remaining(self) -> int:
        """About the bytes of the changes that are still to be sent."""
        return 0 if self.outgoing is None else self.outgoing.memory

    @property
    def unanswered_bytes(self) -> int:
        """The bytes that are queued or on their way."""
        return self.remaining + self.sent_bytes

    @property
    def is_granted(self) -> bool:
        """Whether the target has been told to take the slots. Only the owner of the slots decides the outcome then."""
        return self.state == "failover-granted"

    def enter(self, state: str, message: str = "") -> None:
        """Change the state."""
        self.state, self.message, self.updated = state, message, clock.unix_ms() // 1000
        self.ended_ms = clock.unix_ms() if self.over else -1

    def advance(self, state: str) -> None:
        """Enter an export's next state. Raises JobFault if it has ended: cancelling its task does not interrupt a wait
        that was already over."""
        if self.over:
            raise JobFault(self.message)
        self.enter(state)

    def fail(self, message: str) -> None:
        """End it for this reason, unless it has ended or the target is taking the slots."""
        if not self.is_granted:
            self.end_in_failure(message)

    def end_in_failure(self, message: str) -> None:
        """End it for this reason, unless it has ended."""
        if not self.over:
            self.enter("failed", message)
            self.log("warning", f"Slot migration {self.name} failed: {message}")
            self.scope.cancel()

    def check_silence(self, progress: object, seconds: float) -> None:
        """Fail if ``progress`` has stayed the same for so long. Call it periodically."""
        now = clock.stopwatch()
        is_silent = self.is_watched and progress == self._progress
        self._silence = self._silence + min(now - self._checked, _CHECK_SECONDS_MAX) if is_silent else 0.0
        self._progress, self._checked = progress, now
        if self._silence > seconds:
            other = "target" if self.operation == "EXPORT" else "source"
            self.fail(f"The {other} has been silent for {seconds:.0f} seconds")
