"""What a node knows of each other node besides the view: its links, its answers and its last header.

This state changes with every packet and is not persisted. A ``Peer`` consists of parts, and each part names the one
module that assigns its fields. Other modules read a part, and call its methods to ask for a change. Times are seconds
since the epoch, and 0 means never.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from .topology.nodes import Node, NodeId

if TYPE_CHECKING:
    from .bus.messages import GossipEntry, Header, Pong
    from .failover.position import Position
    from .orders import SendPublishBatch
    from .quorum.wishes import Wish


@dataclass(slots=True)
class Hints:
    """What this node knows of a peer's busy hints. Its rules are in ``busy.py``."""

    announced: bytes | None = None
    """``Header.hint`` of the peer's last message."""
    predecessors: tuple[bytes, ...] = (b"",)
    """The values that the next hint may follow: the last valid hint, and a value that has been announced since."""
    received: float = 0.0
    """When the last valid hint arrived."""


@dataclass(slots=True)
class Links:
    """The two bus links between this node and a peer. ``core.py`` opens and closes them."""

    outbound: int | None = None
    """The link that this node has dialled, whether it is connected yet or not."""
    is_up: bool = False
    """Whether the outbound link is connected."""
    dialled_at: float = 0.0
    inbound: int | None = None
    """The latest link that the peer has dialled."""
    redial_at: float = 0.0
    redials: int = 0
    """The number of failed connects since the peer last answered, for the backoff."""
    watched_until: float = 0.0
    """Until this time the peer is watched for a passing reason (``watching.py``)."""
    is_accepted: bool = False
    """The peer's host has accepted the outbound link, whose handshake may still be running."""
    silent_links: int = 0
    """How many accepted links were closed since the peer last answered, for the backoff."""
    check_at: float = 0.0
    """When ``links.tend`` next checks the peer."""

    def mark_up(self) -> None:
        """Record that the outbound link has connected."""
        self.is_up = True

    def mark_accepted(self) -> None:
        """Record that the TCP connection of the outbound link exists."""
        self.is_accepted = True

    def allow_redial(self, now: float) -> None:
        """Let the next check dial without waiting for the backoff."""
        self.redial_at = now

    def reset_backoff(self) -> None:
        """Forget the failed connects, because the peer has answered."""
        self.redials = self.silent_links = 0


@dataclass(slots=True)
class Pings:
    """This node's pings to a peer, and the peer's answers. ``gossip.py`` sends the pings."""

    is_meeting: bool = False
    """Whether this node has sent MEET, and has yet to hear that the peer knows it (``meetings.py``)."""
    met_in_shard: str | None = None
    """The peer's shard when it answered the last MEET. It is None until then, and while this node is banned."""
    banned_until: float = 0.0
    """Until this time the peer bans this node."""
    put_off_at: float = 0.0
    """When a node that this one bans has last answered this handshake."""
    unanswered_since: float = 0.0
    """When the oldest unanswered ping was sent, or 0 if all are answered."""
    last_sent: float = 0.0
    last_gossip: float = 0.0
    """When the last ping with gossip was sent."""
    pong_received: float = 0.0
    """When the peer last answered this node, or a node whose gossip is trusted."""
    acked: float = 0.0
    """When the last answered ping was sent. This node could reach the peer at that time."""
    backed: float = 0.0
    """The same for the answers in which the peer counted this node as a working primary."""
    is_recognised: bool = False
    """Whether the peer knew this node when it last answered."""
    seen_alive: float = 0.0
    """When the peer last answered a node that watches it, according to gossip. It may have failed since."""
    clock_offset: float | None = None
    """Adding this to a time on the peer's clock gives a time on this node's clock that is not later than the true one.
    It is None until the peer has reported its time."""
    entry: GossipEntry | None = None
    """The cached gossip entry about the peer."""
    entry_node: Node | None = None
    """The node record from which ``entry`` was built."""

    def start_meeting(self) -> None:
        """Send MEET instead of PING until it is answered."""
        self.is_meeting, self.met_in_shard, self.banned_until = True, None, 0.0

    def record_meet_answer(self, shard: str) -> None:
        """Record that the peer has answered a MEET, as a node of this shard."""
        self.met_in_shard = shard

    def shows_reset(self, pong: Pong) -> bool:
        """Whether the peer was reset after it had answered the MEET. It is then in another shard, and knows no node."""
        return not pong.recognised and self.met_in_shard not in (None, pong.header.shard_id)

    def end_meeting(self) -> None:
        """Send no further MEET."""
        self.is_meeting = False

    def record_ban(self, until: float) -> None:
        """Record until when the peer bans this node."""
        self.banned_until = until

    def put_off(self, now: float) -> None:
        """Record that this handshake was answered, but cannot end yet."""
        self.put_off_at = now

    def record_ping(self, now: float) -> None:
        """Record that a ping was sent."""
        self.last_sent = now
        self.expect_answer(now)

    def expect_answer(self, now: float) -> None:
        """Count the peer's silence from now, unless an older ping is still unanswered."""
        self.unanswered_since = self.unanswered_since or now

    def record_pong(self, pong: Pong, now: float) -> None:
        """Record the answer to the oldest unanswered ping."""
        self.pong_received, self.is_recognised = now, pong.recognised
        if self.unanswered_since and pong.clock:
            self.clock_offset = self.unanswered_since - pong.clock
        self.acked = self.unanswered_since or self.acked
        if not pong.distrusts:
            self.backed = self.unanswered_since or self.backed
        self.unanswered_since = 0.0

    def postpone(self, now: float) -> None:
        """The peer has answered another kind of request, which makes the next ping needless."""
        if not self.unanswered_since:
            self.pong_received = now

    def record_answer(self, sent: float) -> None:
        """Record that the peer has answered another kind of request, which was sent at this time."""
        self.acked, self.backed = max(self.acked, sent), max(self.backed, sent)


@dataclass(slots=True)
class Arrivals:
    """When and where a peer's messages have arrived. ``message_handling.py`` records that."""

    last: float = 0.0
    """When the last message arrived, on either link."""
    last_on_outbound: float = 0.0
    answered_on: int | None = None
    """The last outbound link on which the peer answered a ping."""
    known_header: Header | None = None
    """A header of the peer that changed nothing in the view. It is skipped until it or the view changes."""
    known_in: object = None
    """The token of the view in which ``known_header`` changed nothing."""
    applied_header: Header | None = None
    """The last header from which the peer's role and slots were taken."""


@dataclass(slots=True)
class Announced:
    """What a peer's last messages said. ``message_handling.py`` records that."""

    offset: int = 0
    keys: int = 0
    position: Position | None = None
    """It is None until the peer's first header arrives."""
    is_in_shard: bool = True
    """Whether that position was one in this node's shard."""
    my_config_epoch: int = 0
    """The config epoch under which the peer follows this node, or 0 if it is no replica of this node."""
    takes_secret: bool = True
    """Whether the peer accepts logins with the cluster's secret. That is assumed until its first header arrives."""
    relay_key: bytes | None = None
    summary: bytes = b""
    fence: int = 0
    """The last ``Header.fence``. A primary that has forgotten it in a restart clears it only once it is confirmed."""
    discovered: bool = False
    """Whether a Sentinel client has asked the peer for an address."""
    is_stopping: bool = False
    wish: Wish | None = None
    """It is None until the peer's first header arrives."""
    has_quorum: bool = False


@dataclass(slots=True)
class Failure:
    """The evidence that a peer has failed. Its rules are in ``failure_detection.py``."""

    suspected_at: float = 0.0
    """When the peer was last marked PFAIL."""
    failed_at: float = 0.0
    """When the peer was last marked FAIL."""
    reports: dict[NodeId, float] = field(default_factory=dict)
    """The nodes that report the peer as failing, with the time of each one's last report, the oldest first."""

    def drop_reports_of(self, reporters: Iterable[NodeId]) -> None:
        """Forget the reports of nodes that have left the cluster."""
        for reporter in reporters:
            self.reports.pop(reporter, None)


@dataclass(slots=True)
class Vote:
    """This node's last vote for replacing a peer that is a primary. Its rules are in ``failover/election.py``."""

    candidate: NodeId = ""
    counts_until: float = 0.0
    opposed_until: float = 0.0
    """Until this time the candidate may win with that vote, against the primary's will."""


@dataclass(slots=True)
class Processes:
    """The processes that use a peer's ID, each named by its ``Header.process``. The rules are in ``clones.py``."""

    original: int = 0
    """The process that answers on the outbound link."""
    clones: dict[int, float] = field(default_factory=dict)
    """The latest other processes, each with the time at which its first message arrived."""

    def accept(self, process: int) -> None:
        """Record the process that has answered on the outbound link."""
        self.original = process


@dataclass(slots=True)
class Published:
    """The state of the pub/sub messages to and from a peer. Its rules are in ``publishing.py``."""

    waiting: list[SendPublishBatch] = field(default_factory=list)
    """The messages that wait for a link to the peer."""
    waiting_bytes: int = 0
    parts: list[bytes] = field(default_factory=list)
    """The fragments of a large message that have arrived."""
    gathered: int = 0
    """The number of bytes in ``parts``."""
    receipt_sent: float = 0.0
    """When this node last sent the peer a ``Receipt``."""


@dataclass(slots=True)
class Peer:
    """One other node, as this node sees it."""

    id: NodeId
    born: float
    """When the peer was added to the table, for the handshake timeout."""
    pings: Pings
    failure: Failure
    links: Links = field(default_factory=Links)
    arrivals: Arrivals = field(default_factory=Arrivals)
    announced: Announced = field(default_factory=Announced)
    hints: Hints = field(default_factory=Hints)
    vote: Vote = field(default_factory=Vote)
    processes: Processes = field(default_factory=Processes)
    published: Published = field(default_factory=Published)
    excused_until: float = 0.0
    """The peer's silence counts from this time at the earliest, because this node has stood still (``stalls.py``)."""
    proven_until: float = 0.0
    """Until this time, a link that uses the peer's ID must have proven the password (``admission.py``)."""
    is_rolled_back: bool = False
    """The peer is ignored, because it has forgotten that it leads its shard (``rollbacks.py``)."""
    released: tuple[int, int] = (-1, 0)
    """A config epoch, and the slots that the peer claims under it but has given away since (``rollbacks.py``)."""
    orphaned_at: float = 0.0
    """Since when the peer has been a primary without a working replica (``replica_migration.py``)."""
    copy_id: str = ""
    """The ID of the peer's copy, according to its last ``SyncAck`` (``quorum/leading.py``)."""


@dataclass(frozen=True, slots=True)
class Liveness:
    """A peer's liveness for CLUSTER NODES, SLOTS and the like."""

    ping_sent: float = 0.0
    pong_received: float = 0.0
    offset: int = 0
    connected: bool = True
    keys: int = 0
    loading: bool = False
    stopping: bool = False
