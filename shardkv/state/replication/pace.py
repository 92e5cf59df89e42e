"""How far a replica has come, and whether it keeps pace with the fastest one.

When one replica acknowledges an offset, it *passes* the replicas that have not, and a clock starts for each of them. A
replica that needs more than ``PACE`` to reach that offset is behind. The primary then prefers an in-sync set without it
(``cluster/quorum/selection.py``). No guarantee depends on these times, which are monotonic seconds.

``engine/fast_path/quorum.pyx`` has ``compare``, compiled.
"""

from collections.abc import Collection
from dataclasses import dataclass
from math import inf
from typing import Final

from ...extensions import SharedField

PACE: Final = 0.02
#: A verdict takes two looks this far apart. The primary reads its sockets in between, so it does not blame a replica
#: for a stall of its own.
SECOND_LOOK: Final = 0.002


@dataclass(slots=True)
class Acked:
    """The progress of one copy."""

    offset: SharedField[int] = -1
    moved: SharedField[float] = 0.0
    """When it last made progress or was fully caught up."""
    target: SharedField[int] = -1
    passed: SharedField[float] = inf
    """When another copy reached ``target``; infinite if this one has reached it too."""
    look_at: SharedField[float] = inf
    looks: SharedField[int] = 0
    """When ``look`` is due, and how often it has found the copy short of this target."""
    slow_at: SharedField[float] = -inf
    """When it was last found to be behind."""
    close_since: float = inf
    """Since when it has been close to the primary's offset (``QuorumAcks.states``)."""

    def pass_by(self, offset: int, now: float) -> None:
        """Another copy has reached an offset. Start the clock, unless it is running."""
        if self.passed == inf and self.offset < offset:
            self.target, self.passed, self.look_at = offset, now, now + PACE - SECOND_LOOK

    def look(self, now: float) -> bool:
        """Take a look if one is due. Returns whether it was the second, which finds the copy behind."""
        if now < self.look_at:
            return False
        self.looks += 1
        self.look_at = inf if self.is_behind else now + SECOND_LOOK
        return self.is_behind

    @property
    def is_behind(self) -> bool:
        """Whether two looks have found it short of its target."""
        return self.looks > 1


def compare(known: Acked, copies: Collection[Acked], written: int) -> None:
    """Stop and start the clocks after ``known`` has made progress. Offsets beyond ``written`` hold no writes."""
    if known.passed != inf and known.offset >= known.target:
        if known.moved - known.passed > PACE:
            known.slow_at = known.moved
        known.passed, known.look_at, known.looks = inf, inf, 0
    for other in copies:
        other.pass_by(min(known.offset, written), known.moved)
        known.pass_by(min(other.offset, written), other.moved)
