"""What the caller of ``ClusterMachine.handle`` must do, in the order given.

How the bus performs each
-------------------------
A *link* is one TCP connection. Positive numbers are links that the machine asked for with ``Connect``; negative numbers
are connections that others opened to this node, and the bus numbers them itself (-1, -2, ...). No number is used twice,
so a late event for a closed link is harmless. Both kinds carry messages both ways: only the node that opened a link
sends requests on it, and replies return on the same link.

``Connect``
    Start connecting and return at once. Report ``LinkUp(link)`` when messages can be sent, and ``LinkLost(link)``,
    once, if the connect fails or the link breaks later. Never reconnect: the machine schedules that. Keep an idle
    link alive, and let it break if the other host stops answering.
``Disconnect``
    Close the link, or cancel its connect. Queued messages are still sent if possible. ``LinkLost`` is optional.
``Send``
    Queue the message without blocking. A closed link drops it; a link whose queue is full is closed and reported by
    ``LinkLost``. A broadcast sends the same object to many links in a row: encode it once. All other messages
    overtake the ``Published`` ones that are queued.
``Persist``
    Write nodes.conf (``nodesconf.dump(view)``) atomically, with fsync. If ``awaited``, it must be on disk before this
    node sends anything else, even for a later event; only logs, pauses, deletions and routes that add no slots may come
    first. Otherwise the change is safe to lose in a crash and may be written shortly after. ``opens``: it marks a slot
    as migrating, and must be on disk before MIGRATE deletes a key of that slot. If ``reported``, report ``Stored``
    when it is on disk. If it is also ``urgent``, write it without delay.
``Route``
    Route client requests by this view from now on.
``Follow``
    Become a replica of this node (its address: ``machine.view.nodes[primary]``); None: become a primary. Repeated when
    the primary's address changes (reconnect then), and when it has answered there on a new link. While
    ``machine.may_ask_for_sync`` is false, the address may belong to another node.
``Fetch``
    Replicate from this node until the next ``Follow``, but accept no full sync from it.
``PauseWrites``
    Pause client writes (reads continue) for at most ``seconds``, and report the final offset with ``Progress``.
    Another one prolongs the pause, and 0 ends it.
``DropSlots``
    Delete any local keys of these slots. Their new owners have received them.
``CountKeys``
    Other nodes have taken these slots and may lack the local keys. Report the non-empty slots with ``KeysLeft``, and
    the total number of keys with ``Progress``.
``Resolve``
    Resolve these hosts in the background and report each with ``Resolved``. Skip hosts that are unknown or already
    being resolved: the machine retries.
``AwaitCopies``
    From now on, hold replies until these copies have acknowledged the writes (``state/replication/quorum_acks.py``).
``Answer``
    The reply to an ``Ordered``.
``Deliver``, ``DeliverBatch``
    Deliver another node's PUBLISH or SPUBLISH to local subscribers.
``Log``
    Log one line at this level.
"""

from dataclasses import dataclass
from typing import TYPE_CHECKING, Literal

from shardkv.resp.replies import Reply

from .events import LinkId
from .quorum.in_sync import AwaitCopies as AwaitCopies
from .topology.nodes import NodeId
from .topology.view import ClusterView

if TYPE_CHECKING:
    from .bus.messages import Message

type Level = Literal["debug", "verbose", "notice", "warning"]


@dataclass(frozen=True, slots=True)
class Persist:
    """Write the view to disk; if ``awaited``, before any later effect."""

    view: ClusterView
    awaited: bool = True
    opens: bool = False
    reported: bool = False
    urgent: bool = True


@dataclass(frozen=True, slots=True)
class Connect:
    """Dial this address as link number ``link``. ``port`` is the bus port."""

    link: LinkId
    node: NodeId
    ip: str
    port: int


@dataclass(frozen=True, slots=True)
class Disconnect:
    """Close this link, outbound or inbound."""

    link: LinkId


@dataclass(frozen=True, slots=True)
class Send:
    """Send a message. The machine tolerates its loss."""

    link: LinkId
    message: Message


@dataclass(frozen=True, slots=True)
class Route:
    """Route client requests by this view from now on."""

    view: ClusterView


@dataclass(frozen=True, slots=True)
class Follow:
    """Become a replica of this node; None: become a primary."""

    primary: NodeId | None


@dataclass(frozen=True, slots=True)
class Fetch:
    """Get the last writes of the primary from another of its replicas."""

    sibling: NodeId


@dataclass(frozen=True, slots=True)
class PauseWrites:
    """Pause writes for at most ``seconds`` while a replica takes over; 0: resume."""

    seconds: float


@dataclass(frozen=True, slots=True)
class DropSlots:
    """Delete the keys of these slots (ascending)."""

    slots: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class CountKeys:
    """Report which of these slots (a bitmap) hold keys."""

    slots: int


@dataclass(frozen=True, slots=True)
class Resolve:
    """Resolve these hosts, each given with its bus port."""

    hosts: tuple[tuple[str, int], ...]


@dataclass(frozen=True, slots=True)
class Answer:
    """The reply to an ``Ordered``: ``OK``, another plain reply, or a ``ReplyError`` instance."""

    ticket: int
    reply: Reply


@dataclass(frozen=True, slots=True)
class Deliver:
    """Another node's message for local subscribers. ``sharded``: sent with SPUBLISH."""

    channel: bytes
    payload: bytes
    sharded: bool


@dataclass(frozen=True, slots=True)
class DeliverBatch:
    """Several messages of another node's PUBLISH or SPUBLISH, each with its channel and payload."""

    messages: tuple[tuple[bytes, bytes], ...]
    sharded: bool = False


@dataclass(frozen=True, slots=True)
class Log:
    """One line for the node's log."""

    level: Level
    text: str


type Effect = (
    Persist
    | Connect
    | Disconnect
    | Send
    | Route
    | Follow
    | Fetch
    | PauseWrites
    | DropSlots
    | CountKeys
    | Resolve
    | AwaitCopies
    | Answer
    | Deliver
    | DeliverBatch
    | Log
)
