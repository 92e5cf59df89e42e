"""The messages of the cluster bus.

Every message is a frozen value of plain fields (int, str, bytes, float, bool, None, tuples, nested values). ``wire.py``
serializes it, using the type codes in ``MESSAGES``. The fields mean the same as in Redis Cluster's header.

Each message carries its sender's full ``Header``: epochs, role, slots and address. The same ``Header`` object is reused
until something in it changes.
"""

from dataclasses import dataclass
from typing import Final

from ..failover.position import Position
from ..quorum.in_sync import Copy, InSync
from ..quorum.wishes import Wish
from ..topology.nodes import Leader
from ..voters.records import NO_LIST, VoterList

VERSION: Final = 13
"""The version of the bus. When the messages change, it becomes the minor number of the release that changes them.
``handshake`` has the oldest supported one."""

PAUSED: Final = 1
"""Header.mflags: the sender is a primary that has paused its writes for a manual failover."""
FORCEACK: Final = 2
"""Header.mflags: vote for the sender even though its primary is not failing (a manual failover)."""
UNSETTLED: Final = 4
"""A bit of ``Header.mflags``: a replica that could replace the sender might claim other slots than the sender does,
because it lacks the sender's latest migration state (``succession.py``)."""
RESIGNING: Final = 16
"""Header.mflags: the sender stops or cannot write, and asks the receiver to take over. From a replica: it
stops, and asks its primary to admit a standby in its place (``resignation.py``)."""
DISCOVERED: Final = 32
"""Header.mflags: a Sentinel client has asked the sender for an address since it started."""
UNCONFIRMED: Final = 64
"""Header.mflags: the sender is a primary that another node may have replaced (``confirmation.py``)."""
STOPPING: Final = 128
"""Header.mflags: the sender is about to stop, so clients should take it off their slot maps (``describe.py``), and its
primary should ask another replica to take over."""


@dataclass(frozen=True, slots=True)
class Header:
    """The sender's identity and state.

    ``slots`` has one bit per slot (slot ``n`` is bit ``n & 7`` of byte ``n >> 3``, 2048 bytes). A replica sends its
    primary's slots and ``config_epoch``. ``ip`` is empty unless announced by configuration: the receiver then takes the
    address the connection comes from. ``flags`` are those of ``nodes.py``; ``ok``: the sender serves clients.
    """

    sender: str
    current_epoch: int
    config_epoch: int
    slots: bytes
    primary: str | None
    offset: int
    ip: str
    port: int
    tls_port: int
    bus_port: int
    flags: int
    mflags: int
    ok: bool
    shard_id: str
    hostname: str
    human_nodename: str
    keys: int = 0
    """The number of keys that the sender holds."""
    migrating: tuple[tuple[int, str], ...] = ()
    """A primary's open slots, each with its source or target. Replicas keep them for a failover."""
    importing: tuple[tuple[int, str], ...] = ()
    zone: str = ""
    """The sender's ``availability-zone``."""
    strays: bytes = b""
    """The slots of which a primary holds keys without owning them, and those that it has offered to another node. The
    format is that of ``slots``, and the field is empty if there are none (``strays.py``)."""
    voters: VoterList = NO_LIST
    """The voter list that the sender uses."""
    endpoint_port: int = 0
    relay_key: bytes = b""
    """The key with which other nodes sign the connections that they relay to the sender. It is empty if the sender has
    no endpoint port (``front.py``)."""
    position: Position = Position()  # noqa: RUF009  # it is immutable
    """How many of its shard's writes the sender has."""
    shared: bytes = b""
    """The digest of the cluster-wide options and users that the sender has stored."""
    takes_secret: bool = False
    """Whether other nodes can log in to the sender with the cluster's secret."""
    replica_port: int = 0
    process: int = 0
    """A random number that the sender has drawn at its start (``clones.py``)."""
    hint: bytes = b""
    """The value against which the sender's next busy hint is checked (``busy.py``)."""
    version: int = VERSION
    """The sender's version of the bus. Only ``releases.OLDEST_PEER`` reads it."""
    summary: bytes = b""
    """The summary of the sender's view, if it has a voter list (``summary.py``)."""
    leader: Leader | None = None
    """Who leads the sender's shard, if the sender knows (``leaders.py``)."""
    fence: int = 0
    """The least offset with which a replica may replace the sender (``migration/fencing.py``)."""
    metrics_port: int = 0
    given_up: int = 0
    """A checksum of the IDs that the sender has given up (``given_up.py``)."""
    requested_until: float | None = None
    """``MfStart.until`` of the failover for which the sender pauses its writes. It is None without a pause."""
    wish: Wish = Wish.UNSPOKEN
    """Which durability the sender's options ask for (``quorum/agreement.py``)."""
    has_quorum: bool = False
    """Whether ``durability quorum`` is in force on the sender."""


@dataclass(slots=True)
class GossipEntry:
    """The sender's view of a third node. ``pong_received`` is on the sender's clock; 0: never.

    Treat as immutable. It is not frozen because that triples the cost, and a busy node creates thousands a second.
    """

    id: str
    ip: str
    port: int
    tls_port: int
    bus_port: int
    flags: int
    pong_received: float


@dataclass(frozen=True, slots=True)
class Ping:
    """A heartbeat, answered with ``Pong``. ``forgotten`` holds pairs (node id, seconds for which it stays banned)."""

    header: Header
    gossip: tuple[GossipEntry, ...] = ()
    forgotten: tuple[tuple[str, float], ...] = ()
    briefly: bool = False
    """Requests a pong without gossip. Empty gossip cannot signal that: a node without peers sends none but needs
    some."""


@dataclass(frozen=True, slots=True)
class Pong:
    """The reply to ``Ping`` or ``Meet``, or a broadcast of changes.

    ``recognised`` says that the receiver is in the sender's node table. In a reply, ``clock`` is the sender's time,
    which the receiver needs to interpret the times in the gossip.
    """

    header: Header
    gossip: tuple[GossipEntry, ...] = ()
    forgotten: tuple[tuple[str, float], ...] = ()
    recognised: bool = True
    clock: float = 0.0
    distrusts: bool = False
    """The reply must not extend the receiver's lease (``voters/unlisted.py``)."""
    later_leader: tuple[str, Leader] | None = None
    """The receiver's shard and its leader, if the ping has named an earlier one."""
    open_vote: int = 0
    """The epoch of a vote because of which the receiver must be elected again (``voters/ballots.py``)."""


@dataclass(frozen=True, slots=True)
class Meet:
    """A ``Ping`` that asks the receiver to add the sender to its node table."""

    header: Header
    gossip: tuple[GossipEntry, ...] = ()
    forgotten: tuple[tuple[str, float], ...] = ()


@dataclass(frozen=True, slots=True)
class Fail:
    """A majority cannot reach ``node``: mark it FAIL at once."""

    header: Header
    node: str


@dataclass(frozen=True, slots=True)
class Publish:
    """PUBLISH, for the subscribers of every node."""

    header: Header
    channel: bytes
    payload: bytes


@dataclass(frozen=True, slots=True)
class PublishBatch:
    """The channels and payloads of several PUBLISH or SPUBLISH commands."""

    header: Header
    messages: tuple[tuple[bytes, bytes], ...]
    sharded: bool = False


@dataclass(frozen=True, slots=True)
class PublishShard:
    """SPUBLISH, for the subscribers of the sender's shard."""

    header: Header
    channel: bytes
    payload: bytes


@dataclass(frozen=True, slots=True)
class PublishPart:
    """A fragment of a PUBLISH or SPUBLISH that exceeds one frame. Channel and payload are concatenated: ``size`` is the
    total length, ``channel`` the channel's length, and ``at`` this fragment's offset."""

    header: Header
    piece: bytes
    at: int
    size: int
    channel: int
    sharded: bool


@dataclass(frozen=True, slots=True)
class Update:
    """Corrects a stale claim: ``node`` owns ``slots`` (a bitmap as in ``Header``) since ``config_epoch``."""

    header: Header
    node: str
    config_epoch: int
    slots: bytes
    shard: str = ""
    """The shard of that node."""
    uncertain: bytes = b""
    """Those of the slots that no other shard should give up for this claim (``slot_claims.py``)."""
    leader: Leader | None = None
    released: bytes = b""
    """The slots that the receiver claims, but has given away since (``rollbacks.py``)."""


@dataclass(frozen=True, slots=True)
class AuthRequest:
    """A replica's request for a failover vote in ``epoch``, which is to count for ``seconds``. ``sent`` is its time."""

    header: Header
    sent: float
    epoch: int
    seconds: float


@dataclass(frozen=True, slots=True)
class AuthAck:
    """Grants the ``AuthRequest`` with the same fields."""

    header: Header
    sent: float
    epoch: int
    seconds: float


@dataclass(frozen=True, slots=True)
class MfStart:
    """A replica's request that its primary pause writes for a manual failover, which times out at ``until``. That and
    ``sent`` are times on the replica's clock."""

    header: Header
    sent: float
    until: float


@dataclass(frozen=True, slots=True)
class Alert:
    """The sender's primary is not answering. The receiver pings it at once, to detect a failure at the same time."""

    header: Header


@dataclass(frozen=True, slots=True)
class StepAside:
    """A primary's request that a replica take over. Either the replica has more data, or ``unfollowed`` is set: no
    replica can follow the primary."""

    header: Header
    unfollowed: bool = False
    between: tuple[str, str] | None = None
    """The primary and the replica, if they may be other nodes than the sender and the receiver."""


@dataclass(frozen=True, slots=True)
class SyncRequest:
    """A request from the shard's leader in epoch ``term``: record ``copies`` as in sync, and accept no other leader for
    ``lease`` seconds.

    ``number`` counts the leader's changes of the set. Number 0 requests leadership; ``copies`` is then the sender's
    copy, or a whole set in which no surviving copy has more data, and ``known`` is the newest set that the sender
    knows. ``term`` 0 only queries the receiver's copy id. ``sent`` is the sender's time, echoed in the reply.
    ``forced``: the operator promoted the sender regardless of its data. ``standby``: the replicas that are outside the
    set only for their speed."""

    header: Header
    term: int
    number: int
    copies: tuple[Copy, ...]
    sent: float
    lease: float
    forced: bool = False
    known: InSync | None = None
    standby: tuple[Copy, ...] = ()


@dataclass(frozen=True, slots=True)
class SyncAck:
    """The reply to the ``SyncRequest`` with the same three numbers. ``copy_id``: the sender's copy id. ``known``: its
    record for the shard, if it refuses. ``knows_standby`` is always True, and ``releases.OLDEST_PEER`` needs it.

    While the sender is still writing a later change of the set to its disk, it answers with the number 1. That renews
    the lease, and a second reply follows."""

    header: Header
    term: int
    number: int
    sent: float
    agreed: bool
    copy_id: str
    known: InSync | None = None
    knows_standby: bool = True


@dataclass(frozen=True, slots=True)
class OffsetRequest:
    """Asks a primary for its replication offset. ``sent`` is the sender's time, echoed in the reply."""

    header: Header
    sent: float


@dataclass(frozen=True, slots=True)
class OffsetReply:
    """Confirms that the sender was serving its slots, at ``header.offset``, when the ``OffsetRequest`` arrived."""

    header: Header
    sent: float


@dataclass(frozen=True, slots=True)
class LeaseRequest:
    """A primary's request that a voter back it for ``seconds``. ``sent`` is the sender's time, echoed in the reply."""

    header: Header
    sent: float
    seconds: float


@dataclass(frozen=True, slots=True)
class LeaseGrant:
    """Grants the ``LeaseRequest`` with the same fields. A refusal has no reply."""

    header: Header
    sent: float
    seconds: float


@dataclass(frozen=True, slots=True)
class VotersRequest:
    """One step of a change of the voters. It asks for a vote in ``epoch``. If ``header.voters`` is already of that
    epoch, it asks the receiver to confirm that it has stored this list."""

    header: Header
    epoch: int
    records: tuple[tuple[str, InSync], ...] | None = None
    """The record of each shard, once the sender has gathered those of a majority. The receiver must store them."""


@dataclass(frozen=True, slots=True)
class VotersAck:
    """A positive reply to a ``VotersRequest``. It is a vote, or with ``recorded`` the confirmation that the list is
    stored."""

    header: Header
    epoch: int
    recorded: bool
    records: tuple[tuple[str, InSync], ...] | None = None
    """In a confirmation, the sender's record of each shard."""
    has_stored: bool = False
    """The records of the request are on the sender's disk."""
    backed: tuple[str, ...] | None = None
    """In a confirmation, the nodes to which the sender has granted a lease that still runs."""


@dataclass(frozen=True, slots=True)
class Receipt:
    """Published messages are arriving on this link. So the link works, although a ping may wait behind them."""

    header: Header


@dataclass(frozen=True, slots=True)
class Duplicate:
    """The receiver is ignored, because another process with its node ID answers at ``address``."""

    header: Header
    address: str


@dataclass(frozen=True, slots=True)
class GivenUp:
    """The cluster has continued without these nodes. The receiver may be one of them."""

    header: Header
    nodes: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class WithdrawOffer:
    """Asks the primary of a migration's target shard to make an offer void, unless it has taken ``slots`` (a bitmap as
    in ``Header``)."""

    header: Header
    number: int
    slots: bytes
    between: tuple[str, str] | None = None
    """The first sender and the last receiver, if a third node passes the message on."""


@dataclass(frozen=True, slots=True)
class OfferOutcome:
    """The reply to ``WithdrawOffer``. If the offer is not ``taken``, it never will be."""

    header: Header
    number: int
    taken: bool
    between: tuple[str, str] | None = None
    """The first sender and the last receiver, if a third node passes the message on."""


Published = Publish | PublishShard | PublishBatch | PublishPart
"""The messages that carry clients' data."""

type Message = (
    Ping
    | Pong
    | Meet
    | Fail
    | Publish
    | AuthRequest
    | AuthAck
    | Update
    | MfStart
    | PublishShard
    | Alert
    | StepAside
    | PublishPart
    | SyncRequest
    | SyncAck
    | OffsetRequest
    | OffsetReply
    | LeaseRequest
    | LeaseGrant
    | VotersRequest
    | VotersAck
    | Receipt
    | Duplicate
    | WithdrawOffer
    | OfferOutcome
    | PublishBatch
    | GivenUp
)

MESSAGES: Final[dict[int, type[Message]]] = {
    0: Ping,
    1: Pong,
    2: Meet,
    3: Fail,
    4: Publish,
    5: AuthRequest,
    6: AuthAck,
    7: Update,
    8: MfStart,
    10: PublishShard,
    64: Alert,
    65: StepAside,
    66: PublishPart,
    67: SyncRequest,
    68: SyncAck,
    69: OffsetRequest,
    70: OffsetReply,
    80: LeaseRequest,
    81: LeaseGrant,
    82: VotersRequest,
    83: VotersAck,
    84: Receipt,
    85: Duplicate,
    86: WithdrawOffer,
    87: OfferOutcome,
    88: PublishBatch,
    96: GivenUp,
}
"""Types by code. Up to 10 the codes are Redis's (9, MODULE, is not used here); none ever changes its meaning."""

CODES: Final[dict[type, int]] = {kind: code for code, kind in MESSAGES.items()}

COUNTER_NAMES: Final[dict[type, str]] = {
    Ping: "ping",
    Pong: "pong",
    Meet: "meet",
    Fail: "fail",
    Publish: "publish",
    AuthRequest: "auth-req",
    AuthAck: "auth-ack",
    Update: "update",
    MfStart: "mfstart",
    PublishShard: "publishshard",
    Alert: "alert",
    StepAside: "step-aside",
    PublishPart: "publish-part",
    SyncRequest: "sync-req",
    SyncAck: "sync-ack",
    OffsetRequest: "offset-req",
    OffsetReply: "offset-ack",
    LeaseRequest: "lease-req",
    LeaseGrant: "lease-ack",
    VotersRequest: "voters-req",
    VotersAck: "voters-ack",
    Receipt: "receipt",
    Duplicate: "duplicate",
    WithdrawOffer: "withdraw-req",
    OfferOutcome: "withdraw-ack",
    PublishBatch: "publish-batch",
    GivenUp: "given-up",
}
"""The names under which CLUSTER INFO counts messages, in its order."""


def count_published(message: Published) -> int:
    """Return how many PUBLISH or SPUBLISH commands a message completes."""
    if isinstance(message, PublishPart):
        return int(message.at + len(message.piece) == message.size)
    return len(message.messages) if isinstance(message, PublishBatch) else 1


def needs_current_offset(message: Message) -> bool:
    """Whether the receiver must bring its replication offset up to date before it handles a message. A replica whose
    primary has stepped aside pings the other replicas to learn their offsets, and its pings carry FORCEACK. A
    primary that is UNCONFIRMED may be comparing its data with the receiver's."""
    if isinstance(message, Ping):
        return bool(message.header.mflags & (FORCEACK | UNCONFIRMED))
    return isinstance(message, OffsetRequest | OffsetReply)
