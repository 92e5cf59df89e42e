"""The events that ``ClusterMachine.handle`` accepts."""

from dataclasses import KW_ONLY, dataclass
from enum import Enum, auto
from typing import TYPE_CHECKING

from .failover.position import Position
from .migration.slot_state import SlotState
from .orders import AdminCommand
from .quorum.in_sync import CopyState as CopyState
from .settings import Settings

if TYPE_CHECKING:
    from .bus.messages import Message
    from .topology.view import ClusterView

type LinkId = int
"""A bus connection. Positive: outbound, numbered by the machine (``Connect``). Negative: inbound, numbered by the bus
with -1, -2, ... Numbers are never reused."""


def is_outbound(link: LinkId) -> bool:
    """Whether this node has opened the link. Otherwise a peer has."""
    return link > 0


class Credential(Enum):
    """Whether the other end of a link has proven a password in the handshake."""

    NOT_NEEDED = auto()  #: this node has no password, or a secret without which there is no link
    PROVEN = auto()
    MISSING = auto()  #: it has no password, or another one


@dataclass(frozen=True, slots=True)
class Tick:
    """The machine's deadline has passed. Early or extra ticks are harmless."""


@dataclass(frozen=True, slots=True)
class Received:
    """A message arrived on a link. ``peer_ip`` and ``local_ip`` are the connection's two addresses, without ports."""

    link: LinkId
    message: Message
    peer_ip: str
    local_ip: str
    credential: Credential = Credential.NOT_NEEDED


@dataclass(frozen=True, slots=True)
class LinkAccepted:
    """The TCP connection of an outbound link exists. The bus limits how long its handshake may take."""

    link: LinkId


@dataclass(frozen=True, slots=True)
class LinkUp:
    """An outbound link is connected and, if required, authenticated."""

    link: LinkId
    credential: Credential = Credential.NOT_NEEDED


@dataclass(frozen=True, slots=True)
class LinkLost:
    """A link broke or a connect failed, other than by ``Disconnect``."""

    link: LinkId


@dataclass(frozen=True, slots=True)
class Dropped:
    """This many published messages were queued on a link that has closed."""

    count: int


@dataclass(frozen=True, slots=True)
class Ordered:
    """A parsed CLUSTER command that changes state. It gets exactly one ``Answer`` with this ticket."""

    order: AdminCommand
    ticket: int


@dataclass(frozen=True, slots=True)
class Progress:
    """The state of this node's data. It is reported ten times a second unless ``machine.steady``, immediately after
    ``PauseWrites`` and while ``machine.failover_pending``, and just before a message for which ``needs_current_offset``
    is true. A steady node reports once a second, and under requests as often as it renews its lease.

    ``offset``: the replication offset that a primary has written or a replica has applied; after a start, that of the
    loaded snapshot (0: unknown). ``keys``: the number of keys, excluding those being deleted or imported by atomic
    migration. ``silence``: on a replica, seconds since the last byte from its primary; None without a complete copy
    (not synchronized since the start, or during a full sync). ``linked``: the replication link is up and streaming.

    No guarantee rests on the periodic reports:

    - ``copy_id`` and ``is_discarded`` are reported before the data change (``failover/copies.py``), and a new
      ``slot_state`` comes at once as ``Inherited``. The first event of a process says ``loading``.
    - Within one copy, ``offset``, ``position`` and ``replicated`` only advance, so a late report claims too little.
      Where that would do harm, before a full sync and when a primary compares copies, the node reports first
      (``engine/cluster/bridge.py``).
    - ``keys`` and ``transferring`` allow a step only in the event that reports them.
    - ``copies`` admits a replica only if ``awaited`` shows that replies already wait for it.
    - ``is_restored``, ``has_last_write`` and ``is_resync_ordered`` decide whether data are erased. The first is fixed
      once the node has loaded its files, and the node reports the others before it asks about a snapshot.
    - ``earlier_copies`` is fixed once the node has loaded its files, and ends with ``copy_id``.
    - The other fields decide only how soon the machine reacts.
    """

    offset: int
    _: KW_ONLY
    keys: int = 0
    silence: float | None = None
    linked: bool = False
    loading: bool = False
    """The dataset is still being loaded from disk."""
    copy_id: str = ""
    """The id of this node's copy (``in_sync.Copy``)."""
    earlier_copies: tuple[str, ...] = ()
    """The ids of this node's copies before its restart, if its AOF had every write that those have acknowledged."""
    copies: tuple[CopyState, ...] = ()
    awaited: int = 0
    """The serial number of the last ``AwaitCopies`` that the engine has received."""
    transferring: bool = False
    """``offset`` may still grow although writes are paused. Either a MIGRATE or a handover of slots is under way, which
    ends with writes, or some writes have begun and still wait for their replies."""
    position: Position | None = None
    """How many of the shard's writes this node has. If it is None, ``offset`` is used instead."""
    replicated: SlotState | None = None
    """On a primary, the last ``machine.slot_state`` that the in-sync replicas have acknowledged. Without an in-sync
    set, the connected replicas that have not failed count."""
    disk_fault: bool = False
    """Writes are refused, because the AOF or a snapshot cannot be written, or they wait for a sync that hangs."""
    full_syncs: int = 0
    """How many replicas are getting a full sync from this node."""
    replicated_offset: int = 0
    """The offset at which the state ``replicated`` ends."""
    slot_state: SlotState | None = None
    """The last slot state in the data, which says from which shard they are."""
    is_discarded: bool = False
    """A full sync has begun to replace the data, and has not ended."""
    is_restored: bool = False
    """The operator has chosen these data, with ``preload-file``."""
    has_last_write: bool = True
    """The node knows the offset of its last write. Unlike ``position``, this holds while a snapshot arrives."""
    is_resync_ordered: bool = False
    """The operator has given these data up, with CLUSTER RESYNC."""

    def term_in(self, shard: str) -> int:
        """Return the term of the last write, or 0 if it is unknown or the data are those of another shard."""
        state = self.slot_state
        return state.term if self.has_last_write and state is not None and state.is_of(shard) else 0


@dataclass(frozen=True, slots=True)
class Stored:
    """The view of a ``Persist`` with ``reported`` is on disk."""

    view: ClusterView


@dataclass(frozen=True, slots=True)
class Hinted:
    """A busy hint has arrived in the name of this node. The machine checks it (``busy.py``)."""

    node: str
    hint: bytes


@dataclass(frozen=True, slots=True)
class Inherited:
    """The node's data now include this slot state of its primary. It came with the replication stream, a snapshot or
    the AOF."""

    state: SlotState | None


@dataclass(frozen=True, slots=True)
class Reconfigured:
    """CONFIG SET changed an option of the cluster."""

    settings: Settings


@dataclass(frozen=True, slots=True)
class Strayed:
    """These slots (a bitmap) hold keys that this node does not own: they are being imported by atomic migration or
    await deletion. They must not be claimed after a restart."""

    slots: int


@dataclass(frozen=True, slots=True)
class Emptied:
    """This node no longer holds keys of these slots (a bitmap), which were marked as stray."""

    slots: int


@dataclass(frozen=True, slots=True)
class KeysLeft:
    """Slots (a bitmap) of other nodes that hold keys here: the result of ``CountKeys``, or of loading the data."""

    slots: int


@dataclass(frozen=True, slots=True)
class Resolved:
    """A partial result of ``Resolve``: IP addresses, each with its bus port."""

    places: tuple[tuple[str, int], ...]


type Event = (
    Tick
    | Inherited
    | Received
    | LinkAccepted
    | LinkUp
    | LinkLost
    | Dropped
    | Ordered
    | Progress
    | Reconfigured
    | Strayed
    | Emptied
    | KeysLeft
    | Resolved
    | Stored
    | Hinted
)
