"""A node's in-memory state for leases and for a change of voters. Times are on the machine's clock."""

from __future__ import annotations

from dataclasses import dataclass, field

from ..nodes import NodeId
from ..view import ClusterView
from .records import NO_LIST, VoterList


@dataclass(slots=True)
class Leases:
    """The write lease that this node holds as a primary (``leases.py``, ``write_lease.py``)."""

    owned_slots: bool = False
    granted_until: float = float("-inf")
    """The end of a lease that needs no answers: after a promotion, or under an earlier voter list."""
    partners: dict[NodeId, None] = field(default_factory=dict)
    partners_of: ClusterView | None = None
    held: dict[NodeId, float] = field(default_factory=dict)
    """By voter: until when it backs this primary."""
    since: float = float("inf")
    """When this node began to ask. Grants for earlier requests belong to an earlier term of office."""
    asked_at: float = float("-inf")
    due: float = float("inf")


@dataclass(slots=True)
class Change:
    """A change of voters that this node leads (``changes.py``)."""

    goal: tuple[NodeId, ...]
    gives_up_at: float
    known: VoterList = NO_LIST
    """The list that this node last saw or made. Any other is another node's change."""
    epoch: int = 0
    """The epoch of the present step; 0: it has not begun."""
    acks: dict[NodeId, None] = field(default_factory=dict)
    """Who has voted, or after the election, who has recorded the list."""
    election_ends_at: float = 0.0
    recorded_at: float = float("inf")
    """When a majority had recorded the list."""
    due: float = 0.0

    @property
    def elected(self) -> bool:
        """Whether the step's election is won."""
        return 0 < self.epoch == self.known.epoch
