"""The records in which the cluster machine keeps its state about the nodes of a cluster."""

from dataclasses import dataclass, field

from .bus.messages import COUNTER_NAMES
from .topology.nodes import NodeId
from .topology.summary import Summary
from .topology.view import ClusterView


@dataclass(slots=True)
class Search:
    """The state of the search for nodes whose addresses have changed. Its rules are in ``discovery.py``."""

    due: float
    missing: int = 0
    """How many nodes were missing at the last check."""
    ask_at: float = 0.0
    pause: float = 0.0
    """When the next attempt is due, and the current interval."""
    links: dict[int, tuple[str, int]] = field(default_factory=dict)
    """Links to addresses of no known node, with the address of each."""
    dialled: dict[int, float] = field(default_factory=dict)
    """When those links were opened."""
    places: dict[tuple[str, int], NodeId] = field(default_factory=dict)
    """The node that answered at each address in this search."""

    def check_at(self, time: float) -> None:
        """Look for missing nodes again at that time."""
        self.due = time


@dataclass(slots=True)
class Health:
    """What this node remembers between two decisions on whether it may serve.

    Its rules are in ``failure_detection.py``.
    """

    due: float
    newborn: bool = False
    """The cluster has never served a client, so this node cannot have missed any change."""
    backed: bool = False
    """Most voters are reachable, and no other node can have replaced this one."""
    minority_until: float = -1e18
    silent_until: float = 0.0
    """Until this time this node keeps its suspicions to itself, because it has been cut off from most voters."""
    assessed: ClusterView | None = None
    scan_paused_until: float = 0.0

    def assess_at(self, time: float) -> None:
        """Decide again at that time whether this node may serve."""
        self.due = time


@dataclass(slots=True)
class GossipRate:
    """How many pings with gossip were asked for since a time. Its rules are in ``gossip.py``."""

    since: float
    pings: int = 0
    needed_until: float = 0.0
    """Until this time regular pings carry gossip, because this node has suspected another."""


@dataclass(slots=True)
class Watching:
    """The peers that this node pings regularly. Its rules are in ``watching.py``."""

    needed: set[NodeId] = field(default_factory=set)
    """The nodes that this one always watches."""
    watches_all: bool = True
    chosen_in: object = None
    """The token of the view from which they were chosen."""
    disagreements: dict[NodeId, tuple[float, set[int]]] = field(default_factory=dict)
    """For each voter, when its summary was last found to differ, and in which groups."""


@dataclass(slots=True)
class Pacing:
    """The dials that wait for their turn. Its rules are in ``pacing.py``."""

    waiting: dict[NodeId, float] = field(default_factory=dict)
    """Since when each peer has waited, plus a random time, so that the nodes do not all dial the same one first."""
    dialling: list[NodeId] = field(default_factory=list)
    """The peers whose turn it is."""
    next_turn: float = float("inf")


@dataclass(slots=True)
class Partners:
    """The nodes whose answers renew this primary's lease, and the view from which they were chosen.

    Its rules are in ``voters/unlisted.py``.
    """

    ids: dict[NodeId, None] = field(default_factory=dict)
    chosen_from: ClusterView | None = None


@dataclass(slots=True)
class BusState:
    """This node's links, its schedule for them, and its counters. None of it depends on the node's role."""

    summary: Summary
    gossip_rate: GossipRate
    search: Search
    next_random_ping: float
    ids: list[NodeId] = field(default_factory=list)
    """The IDs of the peers, from which random ones are drawn."""
    deck: list[NodeId] = field(default_factory=list)
    """Those of them that gossip has yet to mention in this round."""
    suspects: dict[NodeId, None] = field(default_factory=dict)
    forgotten: dict[NodeId, float] = field(default_factory=dict)
    """Until when each forgotten node is banned."""
    links: dict[int, NodeId] = field(default_factory=dict)
    """The peer of each outbound link."""
    inbound: dict[int, NodeId] = field(default_factory=dict)
    links_made: int = 0
    agenda: list[tuple[float, int, NodeId]] = field(default_factory=list)
    """A heap of the times at which peers are checked."""
    entries_made: int = 0
    watching: Watching = field(default_factory=Watching)
    pacing: Pacing = field(default_factory=Pacing)
    address_confirmed: bool = False
    refused_at: float = float("-inf")
    """When this node last logged that another node cannot join."""
    clone_logged_at: float = float("-inf")
    """When this node last logged that two processes have one node ID."""
    sent: dict[type, int] = field(default_factory=lambda: dict.fromkeys(COUNTER_NAMES, 0))
    received: dict[type, int] = field(default_factory=lambda: dict.fromkeys(COUNTER_NAMES, 0))
    dropped_messages: int = 0
    """How many published messages were not sent to a peer (``publishing.py``)."""
