"""The candidate's state during a failover election."""

from __future__ import annotations

from dataclasses import dataclass, field

from ..nodes import NodeId


@dataclass(slots=True)
class Candidacy:
    """A replica's attempt to replace its primary. Times are on the machine's clock."""

    primary: NodeId
    election_at: float
    rank: int
    epoch: int = 0
    """The epoch in which votes were requested; 0: not yet."""
    asked_at: float = 0.0
    gives_up_at: float = 0.0
    ask_again_at: float = 0.0
    votes: dict[NodeId, None] = field(default_factory=dict)
