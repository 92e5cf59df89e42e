"""The records in which the cluster machine keeps its state about quorum durability."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from ..bus.messages import SyncRequest
from ..effects import AwaitCopies
from ..topology.nodes import NodeId
from .in_sync import Copy, InSync


@dataclass(slots=True)
class Leadership:
    """What a primary knows of its own leadership. Times are on the machine's clock.

    Its rules are in ``leading.py``.
    """

    since: float = 0.0
    """When this node became a primary with slots, or lost the right to lead. It is 0 on any other node."""
    term: int = 0
    """The epoch in which this node became the leader, or 0 if it does not lead."""
    waiting_since: float = 0.0
    """When this node became the leader, or proposed the first of the sets that no majority has recorded yet."""
    claim: int = 0
    """The epoch in which this node is asking to become the leader."""
    forced: bool = False
    """Whether the operator has promoted this node regardless of its data."""
    recorded: tuple[Copy, ...] | None = None
    """The last set of this term that a majority has recorded."""
    asked: dict[Copy, None] = field(default_factory=dict)
    """The copies of all sets proposed since then."""
    joining: tuple[Copy, ...] = ()
    """The replicas that are about to join the set. Replies already wait for them."""
    ask_at: float = 0.0
    due: float = float("inf")


@dataclass(slots=True)
class Backing:
    """The answers to a leader's requests in one ballot. Its rules are in ``lease.py``."""

    since: float = float("-inf")
    """When the voter list or the node timeout last changed. The answers to requests up to then do not count."""
    numbers: dict[NodeId, int] = field(default_factory=dict)
    """For each node, the last change of the set that it has acknowledged."""
    ends: dict[NodeId, float] = field(default_factory=dict)
    """For each node, when the lease that it has granted ends."""
    until: float = 0.0
    """When the leader's lease ends."""
    is_granted: bool = False
    """Whether the answers that count have given it that lease."""
    counted_among: object = None
    """The nodes among which that was worked out."""


@dataclass(slots=True)
class Replies:
    """For how long a primary lets its clients wait before it refuses them. Times are on the machine's clock.

    Its rules are in ``replies.py``.
    """

    order: AwaitCopies = field(default_factory=lambda: AwaitCopies((), 0, float("inf")))
    """The last ``AwaitCopies`` sent to the engine."""
    term: int | None = None
    """The term in which it was sent. It is 0 before this node leads, and None if it owns no slots."""
    refuse_at: float = 0.0
    """When this node starts to refuse clients, unless a majority has agreed by then."""
    patient_until: float = 0.0
    """Until when held replies may wait for the first agreement of a majority. It is 0 after that agreement."""
    lacking_since: float = float("inf")
    """Since when this leader has been waiting for the replicas that ``min-replicas-to-write`` needs."""
    delayed_at: float = 0.0
    """When this node last found that it had stood still, or that a peer is busy."""
    asking_until: float = 0.0
    """Until when this primary keeps its clients without a lease, because it has not had time to renew it."""
    handed_over_at: float = float("-inf")
    """When this node last won a planned failover."""
    due: float = float("inf")

    def record_handover(self, now: float) -> None:
        """This node has won an election for which its primary has paused."""
        self.handed_over_at = now

    def record_delay(self, now: float) -> None:
        """A renewal of the lease may be late, although no node has failed."""
        self.delayed_at = now


@dataclass(slots=True)
class Recording:
    """Which in-sync sets this node has on its disk. Its rules are in ``durability.py``."""

    stored: Mapping[str, InSync]
    """The record of each shard in nodes.conf."""
    owed: dict[str, tuple[int, SyncRequest]] = field(default_factory=dict)
    """For each shard, the link and the request that are answered once its set is in nodes.conf."""


@dataclass(slots=True)
class Selection:
    """What a leader remembers of its replicas' speed. Times are on the machine's clock.

    Its rules are in ``selection.py``.
    """

    outside: dict[Copy, float] = field(default_factory=dict)
    """The replicas that have caught up but are not in the set, and since when."""
    standby: tuple[Copy, ...] = ()
    """Those of them that are left out only because of their speed."""
    departures: dict[NodeId, tuple[int, float]] = field(default_factory=dict)
    """How often each node was dropped because of its speed, and when that last happened."""
    leaving: dict[NodeId, float] = field(default_factory=dict)
    """The replicas that have announced that they stop, and until when each announcement counts."""

    def note_leaving(self, node: NodeId, until: float) -> None:
        """Prefer a set without this replica until the given time."""
        self.leaving[node] = until

    def forget_standbys(self) -> None:
        """Call this when the node stops leading."""
        self.outside, self.standby = {}, ()


@dataclass(slots=True)
class Standbys:
    """The standbys that a replica's leader has last named, and until when that counts.

    Its rules are in ``durability.py``.
    """

    copies: tuple[Copy, ...] = ()
    until: float = 0.0
