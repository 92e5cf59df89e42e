"""A node's in-memory state for quorum durability, as its shard's leader (``leading.py``)."""

from __future__ import annotations

from dataclasses import dataclass, field

from ..effects import AwaitCopies
from ..nodes import NodeId
from .in_sync import Copy


@dataclass(slots=True)
class Leadership:
    """Times are on the machine's clock."""

    last_order: AwaitCopies = field(default_factory=lambda: AwaitCopies((), 0, float("inf")))
    """The last ``AwaitCopies`` sent to the engine."""
    since: float = 0.0
    """When it became a primary with slots, or lost the right to lead; 0: not such a primary."""
    trouble_at: float = 0.0
    """When to start refusing clients if no majority has agreed."""
    patient_until: float = 0.0
    """Until when the replies that it holds may wait for its first agreement; 0 once it has had one."""
    gathering_until: float = 0.0
    """Until when writes wait for the replicas of ``min-replicas-to-write``; 0 once those have come."""
    term: int = 0
    """The epoch since which it leads; 0: it does not."""
    claim: int = 0
    """The epoch in which it is requesting leadership."""
    forced: bool = False
    """The operator has promoted it regardless of its data."""
    settled: tuple[Copy, ...] | None = None
    """The last set of this term that a majority has recorded."""
    asked: dict[Copy, None] = field(default_factory=dict)
    """The copies of all sets proposed since then."""
    acks: dict[NodeId, tuple[int, float]] = field(default_factory=dict)
    """By node: the last change number it acknowledged in this term, and when that request was sent."""
    joining: tuple[Copy, ...] = ()
    """The replicas that it waits for in order to admit them (``selection.py``, as for the next four)."""
    outside: dict[Copy, float] = field(default_factory=dict)
    """The replicas that have caught up and are not in the set, each with since when."""
    standby: tuple[Copy, ...] = ()
    """Those of them that are left out only for their speed."""
    departures: dict[NodeId, tuple[int, float]] = field(default_factory=dict)
    """By node: how often it was dropped for its speed, and when last."""
    leaving: dict[NodeId, float] = field(default_factory=dict)
    """The replicas that are about to stop, each with until when that counts."""
    ask_at: float = 0.0
    due: float = float("inf")

    def resign(self, now: float) -> None:
        """Stop leading."""
        self.since = now
        self.term = self.claim = 0
        self.ask_at = 0.0
        self.forced = False
        self.settled, self.asked, self.acks = None, {}, {}
        self.joining, self.outside, self.standby = (), {}, ()


@dataclass(frozen=True, slots=True)
class Standbys:
    """On a replica: the standbys that its leader has last named, and until when that counts."""

    copies: tuple[Copy, ...] = ()
    until: float = 0.0
