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
    ask_at: float = 0.0
    due: float = float("inf")

    def resign(self, now: float) -> None:
        """Stop leading."""
        self.since = now
        self.term = self.claim = 0
        self.ask_at = 0.0
        self.forced = False
        self.settled, self.asked, self.acks = None, {}, {}
