"""The record of one atomic slot migration, on its source or on its target."""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final, Protocol

from ....cluster.topology.nodes import ranges_of

if TYPE_CHECKING:
    from ....config import Config
    from ....state.session import Session
    from .outgoing_slots import OutgoingSlots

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


class JobClock(Protocol):
    """The node's module ``clock``, or a simulator's time."""

    @property
    def stopwatch(self) -> Callable[[], float]: ...
    def unix_ms(self) -> int: ...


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
    state: str
    log: Callable[[str, str], None]
    clock: JobClock
    created_ms: int = field(init=False)
    created: int = field(init=False)
    updated: int = field(init=False)
    acknowledged: int = field(init=False)
    message: str = ""
    session: Session | None = None  #: on the target, the source's connection
    outgoing: OutgoingSlots | None = None  #: on the source, while it sends
    interrupt: Callable[[], None] = lambda: None  #: on the source: stops the export, because the job has ended
    ended_ms: int = -1
    paused_ms: int = 0
    sent_bytes: int = 0  #: on the source: those of the unanswered requests
    largest_request: int = 0  #: on the target, in bytes
    is_watched: bool = False  #: it fails if the other side stays silent
    _progress: object = None
    _checked: float = 0.0
    _silence: float = 0.0

    def __post_init__(self) -> None:
        self.created_ms = self.clock.unix_ms()
        self.created = self.updated = self.acknowledged = self.created_ms // 1000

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
        self.state, self.message, self.updated = state, message, self.clock.unix_ms() // 1000
        self.ended_ms = self.clock.unix_ms() if self.over else -1

    def require_running(self) -> None:
        """Raise JobFault if it has ended. ``interrupt`` does not stop an export whose wait was already over."""
        if self.over:
            raise JobFault(self.message)

    def advance(self, state: str) -> None:
        """Enter an export's next state. Raises JobFault if it has ended."""
        self.require_running()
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
            self.interrupt()

    def check_silence(self, progress: object, seconds: float) -> None:
        """Fail if ``progress`` has stayed the same for so long. Call it periodically."""
        now = self.clock.stopwatch()
        is_silent = self.is_watched and progress == self._progress
        self._silence = self._silence + min(now - self._checked, _CHECK_SECONDS_MAX) if is_silent else 0.0
        self._progress, self._checked = progress, now
        if self._silence > seconds:
            other = "target" if self.operation == "EXPORT" else "source"
            self.fail(f"The {other} has been silent for {seconds:.0f} seconds")
