"""Per-peer state outside the view: the link, and when the peer was last heard from.

It is not persisted and changes with every packet, so it is not part of the view.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from .nodes import Node, NodeId

if TYPE_CHECKING:
    from .bus.messages import GossipEntry, Header
    from .failover.position import Position


@dataclass(slots=True)
class Hints:
    """What this node knows of a peer's busy hints. Its rules are in ``busy.py``."""

    announced: bytes | None = None
    """``Header.hint`` of the peer's last message."""
    last: bytes = b""
    """The last valid hint since that value was announced, or else the value itself."""
    received: float = 0.0
    """When the last valid hint arrived."""


@dataclass(slots=True)
class Peer:
    """One other node, seen from here. Times are seconds since the epoch, 0 for never."""

    id: NodeId
    born: float
    """When it was added to the table, for the handshake timeout."""
    link: int | None = None
    """The outbound link, connected or not."""
    link_up: bool = False
    link_since: float = 0.0
    answered_on: int | None = None
    """The last outbound link on which it answered."""
    link_heard: float = 0.0
    """When a message last arrived on an outbound link to the peer."""
    process: int = 0
    """``Header.process`` of that message."""
    clone: tuple[int, float] = (0, 0.0)
    """Another process that has used the peer's ID, and when it first did (``clones.py``)."""
    receipt_sent: float = 0.0
    """When this node last sent the peer a ``Receipt``."""
    excused_until: float = 0.0
    """Until this time the peer is not blamed for an unanswered ping, because this node has stood still itself."""
    hints: Hints = field(default_factory=Hints)
    copy_id: str = ""
    """The ID of the peer's copy, according to its last ``SyncAck``."""
    proven_until: float = 0.0
    """Until this time, a link that uses the peer's ID must have proven the password (``admission.py``)."""
    inbound: int | None = None
    """Its latest inbound link."""
    redial_at: float = 0.0
    redials: int = 0
    """Failed connects since it was last heard from, for the backoff."""
    meet: bool = False
    """Send MEET instead of PING until it confirms that it knows this node."""
    ping_sent: float = 0.0
    """When the oldest unanswered ping was sent; 0: none is unanswered."""
    last_ping: float = 0.0
    last_gossip: float = 0.0
    """When it was last pinged with gossip."""
    pong_received: float = 0.0
    """When it last answered this node, or a node whose gossip is trusted."""
    data_received: float = 0.0
    acked: float = 0.0
    """When the last answered ping was sent. This node could reach it at that time."""
    clock_offset: float | None = None
    """Adding this to a time on the peer's clock gives a time on this node's clock that is not later than the true one.
    It is None until the peer has reported its time."""
    seen_alive: float = 0.0
    """When it last answered any node according to gossip, including nodes that now consider it failed."""
    offset: int = 0
    keys: int = 0
    position: Position | None = None
    shares_config: bool = True
    takes_secret: bool = True
    """Whether the peer accepts logins with the cluster's secret. That is assumed until its first header arrives."""
    orphaned_at: float = 0.0
    """Since when this primary has had no working replica; 0: it has one."""
    voted_at: float = 0.0
    """When we last voted for a replica of this primary, and for which."""
    voted_for: NodeId = ""
    opposed_until: float = 0.0
    """Until when a replica may win the election in which we voted against this primary."""
    relay_key: bytes | None = None
    """The relay key in the peer's last header, or None if none has arrived."""
    knows_voters: bool = False
    """The peer's release supports voter lists."""
    knows_standby: bool = False
    """Its release counts itself as healthy when it is outside the in-sync set only for its speed."""
    discovered: bool = False
    """A Sentinel client has asked it for an address."""
    suspected_at: float = 0.0
    """When it was last marked PFAIL."""
    fail_time: float = 0.0
    reports: dict[NodeId, float] = field(default_factory=dict)
    """Failure reports: each reporter and the time of its last report, oldest first."""
    unclaimed: int = 0
    """The slots that the view assigns to the peer although its own last header does not claim them. Any node that
    claims them may have them."""
    due: float = 0.0
    """When its next check is due (``links.py``)."""
    entry: GossipEntry | None = None
    entry_node: Node | None = None
    """Its cached gossip entry, and the node record that it was built from."""
    parts: list[bytes] = field(default_factory=list)
    gathered: int = 0
    """The fragments received of a large published message, and their total size."""
    heard: Header | None = None
    heard_in: object = None
    """The token of a view in which the header ``heard`` changed nothing. That header is skipped until it or the view
    changes."""


@dataclass(frozen=True, slots=True)
class Liveness:
    """A peer's liveness for CLUSTER NODES, SLOTS and the like. Times as in ``Peer``."""

    ping_sent: float = 0.0
    pong_received: float = 0.0
    offset: int = 0
    connected: bool = True
    keys: int = 0
    loading: bool = False
