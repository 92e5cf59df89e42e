"""The records in which the cluster machine keeps its state about slots that move."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from ..topology.nodes import NodeId
from ..topology.view import ClusterView
from .offers import Offer
from .slot_state import SlotState


@dataclass(slots=True)
class Succession:
    """What a primary tells the replicas that could replace it. Its rules are in ``succession.py``."""

    state: SlotState | None = None
    """On a primary this is its own slot state. On a replica it is the last one that came with its data."""
    stated_view: ClusterView | None = None
    unsettled: bool = False
    left: Mapping[NodeId, int] = field(default_factory=dict)
    taking: Mapping[NodeId, int] = field(default_factory=dict)

    def begin_taking(self, slots: int, previous: Iterable[NodeId]) -> None:
        """This primary is about to take slots from their previous owners."""
        self.taking = {**self.taking, **{node: self.taking.get(node, 0) | slots for node in previous}}

    def end_taking(self) -> Mapping[NodeId, int]:
        """Return the slots that it was about to take, by previous owner, and forget them."""
        taking, self.taking = self.taking, {}
        return taking


@dataclass(slots=True)
class Fence:
    """The least offset that this primary demands of a successor. Its rules are in ``fencing.py``."""

    offset: int = 0
    state: SlotState | None = None
    """The slot state that a replica with this offset has."""
    raised_at: float = 0.0
    secured: SlotState | None = None
    """The last such state of whose offset most voters know."""
    offered: int = 0
    """The slots that a successor might still find offered in its slot state."""

    @property
    def is_secured(self) -> bool:
        """Whether enough nodes know the offset that was raised last."""
        return self.secured is self.state


@dataclass(slots=True)
class Doubt:
    """An offer of which the source does not know whether the target has taken it."""

    overdue_at: float
    """When requests for the slots begin to get an error."""
    withdraw_at: float
    """When the source begins to ask for the outcome."""
    asked: NodeId = ""
    """The node whose answer counts."""
    ask_again_at: float = 0.0


@dataclass(slots=True)
class Doubts:
    """The offers of this node that are in doubt. Its rules are in ``handover.py``."""

    by_offer: dict[Offer, Doubt] = field(default_factory=dict)
    due: float = float("inf")


@dataclass(slots=True)
class Losses:
    """The slots that other nodes have taken from this node's shard. Its rules are in ``losses.py``."""

    successor: NodeId | None = None
    """The node that took the last slot. This node replicates it once it has no keys left."""

    def forget(self) -> None:
        """This node has left the cluster."""
        self.successor = None


@dataclass(slots=True)
class Strays:
    """Bitmaps of the stray slots whose keys this node may not delete yet. Its rules are in ``strays.py``."""

    inherited: int
    """The slots that this node has marked because of its primary, or before its restart."""
    owners_asked: bool = False
    """This primary has asked the owners of these slots since it began to serve."""

    def inherit(self, slots: int) -> None:
        """Keep the keys of these slots until this node serves, and their owner claims them."""
        self.inherited |= slots

    def emptied(self, slots: int) -> None:
        """These slots hold no keys any more."""
        self.inherited &= ~slots
