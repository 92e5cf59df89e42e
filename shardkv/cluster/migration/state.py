"""A node's in-memory state for slots that move."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from ..nodes import NodeId
from ..slot_state import SlotState
from ..view import ClusterView


@dataclass(slots=True)
class Succession:
    """What a primary tells the copies that could replace it (``succession.py``)."""

    state: SlotState | None = None
    """On a primary its own, on a replica the one in its data."""
    stated_view: ClusterView | None = None
    unsettled: bool = False
    left: Mapping[NodeId, int] = field(default_factory=dict)
    taking: Mapping[NodeId, int] = field(default_factory=dict)


@dataclass(slots=True)
class Doubts:
    """The offered slots that their targets may have taken (``handover.py``)."""

    since: dict[NodeId, float]
    """By target: since when its answer counts."""
    due: float


@dataclass(slots=True)
class Strays:
    """Bitmaps of the stray slots whose keys this node may not delete yet (``strays.py``)."""

    inherited: int
    """Those that it has from its primary, or from before its restart."""
    named: int = 0
    """Those that this replica's primary has in ``Header.strays``."""
    owners_asked: bool = False
    """This primary has asked the owners of these slots since it began to serve."""


@dataclass(slots=True)
class Losses:
    """The slots that other nodes have taken from this node's shard (``losses.py``)."""

    unclaimed: dict[NodeId, int] = field(default_factory=dict)
    """By new owner, until it has claimed them directly."""
    successor: NodeId | None = None
    """The node that took the last slot. This node replicates it once it has no keys left."""
    split: bool = False
    """Another node of this shard has also become a primary."""
