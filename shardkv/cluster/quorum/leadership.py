"""A node's in-memory state for quorum durability, as an acceptor and as its shard's leader (``leading.py``)."""

from __future__ import annotations

from dataclasses import dataclass, field

from ..effects import AwaitCopies
from ..events import CopyState
from ..nodes import NodeId
from .in_sync import Copy


@dataclass(slots=True)
class Leadership:
    """Times are on the machine's clock."""

    copy_id: str = ""
    """The id of this node's copy; empty until the engine reports it."""
    copy_ids: dict[NodeId, str] = field(default_factory=dict)
    """The ids of other nodes' copies, as reported since the start."""
    promises: dict[str, tuple[NodeId, float]] = field(default_factory=dict)
    """The leases granted, by shard: the leader, and until when no other node gets a vote."""
    last_order: AwaitCopies = field(default_factory=lambda: AwaitCopies((), 0, float("inf")))
    """The last ``AwaitCopies`` sent to the engine."""
    replicas: tuple[CopyState, ...] = ()
    awaited: int = 0
    """The serial of the last ``AwaitCopies`` that was performed."""
    since: float = 0.0
    """When it became a primary with slots, or lost the right to lead; 0: not such a primary."""
    trouble_at: float = 0.0
    """When to start refusing clients if no majority has agreed."""
    term: int = 0
    """The epoch since which it leads; 0: it does not."""
    claim: int = 0
    """The epoch in which it is requesting leadership."""
    claim_until: float = 0.0
    forced: bool = False
    """The operator has promoted it regardless of its data."""
    called_until: float = 0.0
    """Until when it may replace its primary despite having restarted: no copy of the in-sync set survives, and the
    primary has less data."""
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
        self.claim_until = self.ask_at = 0.0
        self.forced = False
        self.settled, self.asked, self.acks = None, {}, {}
