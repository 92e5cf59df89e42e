"""A node's in-memory state for failovers. Times are on the machine's clock."""

from __future__ import annotations

from dataclasses import dataclass, field
from math import inf

from ..bus.messages import FORCEACK, PAUSED
from ..nodes import NodeId


@dataclass(slots=True)
class Watch:
    """A replica's check of its primary (``primary_watch.py``)."""

    due: float
    alerted: bool = False


@dataclass(slots=True)
class Candidacy:
    """A replica's attempt to replace its primary."""

    primary: NodeId
    election_at: float
    rank: int
    epoch: int = 0
    """The epoch in which votes were requested; 0: not yet."""
    asked_at: float = 0.0
    ask_again_at: float = 0.0
    votes: dict[NodeId, float] = field(default_factory=dict)
    """By voter: when the last request that it has granted was sent."""


@dataclass(slots=True)
class Election:
    """This node as a candidate and as a voter (``election.py``)."""

    candidacy: Candidacy | None = None
    due: float = inf
    last_vote: tuple[int, NodeId] = (0, "")
    complained_at: float = -inf
    called_until: float = 0.0
    """Until when it may stand although it has restarted: no copy of the in-sync set survives, and its disk is best."""


@dataclass(slots=True)
class ManualFailover:
    """Either side of a failover that does not wait for a failure (``manual_failover.py``)."""

    until: float | None = None
    """When it times out; None: there is none."""
    # ---- the replica
    insist_at: float = 0.0
    target: int | None = None
    """The final offset of its paused primary."""
    paused_until: float = -inf
    """Until when that primary is sure to accept no writes."""
    ordered: bool = False
    """It stands for election although its primary has not failed."""
    # ---- the primary
    pausing_for: NodeId | None = None
    paused: bool = False
    """Its offset is final."""

    @property
    def flags(self) -> int:
        """For ``Header.mflags``."""
        return FORCEACK * self.ordered | PAUSED * self.paused


@dataclass(slots=True)
class Resignation:
    """A primary's search for a successor (``resignation.py``)."""

    asked_at: float = -inf
    turns: int = 0
    """How often it has asked a replica because it cannot write."""
    replaced_at: float | None = None


@dataclass(slots=True)
class Comparison:
    """The search for the shard's best copy, by a node whose own may lack writes (``comparison.py``)."""

    asked_since: float
    pending: bool = False
    """This primary may not serve before it has ended."""
    reason: str = ""
    """What it waits for."""
    best: NodeId | None = None
    """The node that should take over, once that is known."""
    electable_since: float = 0.0
    version: tuple[int, str, int] | None = None
    """That of the in-sync set whose members are asked."""
    copy_ids: dict[NodeId, str] = field(default_factory=dict)
    """The ids of other nodes' copies, in answers to questions since ``asked_since``."""
    won: tuple[int, str, int] | None = None
    """The version of the set among whose copies this one has proved the best."""
    ask_at: float = 0.0
    insist_at: float = 0.0
    due: float = inf
