"""Admin commands: parsed CLUSTER commands that change state, and parsers for their arguments.

The machine has no access to the keyspace, so they carry the key counts it needs.
"""

from dataclasses import dataclass

from shardkv.errors import ReplyError

from ..resp.numbers import integer_of
from .migration.offers import Offer
from .topology.nodes import SLOTS, NodeId


@dataclass(frozen=True, slots=True)
class MeetNode:
    """CLUSTER MEET: start a handshake with the node at this address."""

    ip: str
    port: int
    bus_port: int


@dataclass(frozen=True, slots=True)
class AddSlots:
    """CLUSTER ADDSLOTS and ADDSLOTSRANGE: inclusive ranges, in the order given (a single slot is a range of one)."""

    ranges: tuple[tuple[int, int], ...]


@dataclass(frozen=True, slots=True)
class DelSlots:
    """CLUSTER DELSLOTS and DELSLOTSRANGE."""

    ranges: tuple[tuple[int, int], ...]


@dataclass(frozen=True, slots=True)
class FlushSlots:
    """CLUSTER FLUSHSLOTS. ``empty``: database 0 holds no key."""

    empty: bool


@dataclass(frozen=True, slots=True)
class SetSlotImporting:
    """CLUSTER SETSLOT n IMPORTING source."""

    slot: int
    source: NodeId


@dataclass(frozen=True, slots=True)
class SetSlotMigrating:
    """CLUSTER SETSLOT n MIGRATING target."""

    slot: int
    target: NodeId


@dataclass(frozen=True, slots=True)
class SetSlotStable:
    """CLUSTER SETSLOT n STABLE."""

    slot: int


@dataclass(frozen=True, slots=True)
class SetSlotNode:
    """CLUSTER SETSLOT n NODE owner. ``keys``: how many keys the slot holds here."""

    slot: int
    owner: NodeId
    keys: int


@dataclass(frozen=True, slots=True)
class AcceptSlots:
    """On the target of an atomic migration: answer the number under which ``source`` may offer these slots (a bitmap).
    ``migration/handover.py`` explains this order and the next five."""

    slots: int
    source: NodeId


@dataclass(frozen=True, slots=True)
class OfferSlots:
    """On the source: record an offer."""

    offer: Offer


@dataclass(frozen=True, slots=True)
class DoubtSlots:
    """On the source: stop serving the offered slots, because the target is about to be asked to take them."""

    offer: Offer


@dataclass(frozen=True, slots=True)
class TakeSlots:
    """On the target: take the offer with this number. ``epoch`` is the source's current epoch."""

    slots: int
    source: NodeId
    number: int
    epoch: int


@dataclass(frozen=True, slots=True)
class GiveSlots:
    """On the source: the target has taken the offer."""

    offer: Offer


@dataclass(frozen=True, slots=True)
class WithdrawSlots:
    """On the source: withdraw an offer, unless it turns out to be taken."""

    offer: Offer


@dataclass(frozen=True, slots=True)
class ForgetNode:
    """CLUSTER FORGET."""

    node: NodeId


@dataclass(frozen=True, slots=True)
class GiveUpNode:
    """CLUSTER GIVEUP."""

    node: NodeId


@dataclass(frozen=True, slots=True)
class ResetNode:
    """CLUSTER RESET [HARD|SOFT]. A replica is emptied by the caller on its ``Follow(None)``; ``empty`` matters to a
    primary."""

    hard: bool
    empty: bool


@dataclass(frozen=True, slots=True)
class Replicate:
    """CLUSTER REPLICATE. ``empty``: database 0 holds no key."""

    primary: NodeId
    empty: bool


@dataclass(frozen=True, slots=True)
class Failover:
    """CLUSTER FAILOVER [FORCE|TAKEOVER]. ``force``: without the primary; ``takeover``: without a vote either."""

    force: bool = False
    takeover: bool = False


@dataclass(frozen=True, slots=True)
class SetVoters:
    """CLUSTER SETVOTERS, which begins to make these nodes the voters. With ``force`` it does so at once, without asking
    the present voters."""

    ids: tuple[NodeId, ...]
    force: bool = False


@dataclass(frozen=True, slots=True)
class Resign:
    """SHUTDOWN FAILOVER, which began ``waited`` seconds ago."""

    waited: float = 0.0


@dataclass(frozen=True, slots=True)
class AnnounceStop:
    """Tell all nodes that this one is about to stop, or that it no longer is."""

    is_stopping: bool = True


@dataclass(frozen=True, slots=True)
class NoteDiscovery:
    """A Sentinel client has asked for an address: let all nodes know that the cluster has such clients."""


@dataclass(frozen=True, slots=True)
class SetConfigEpoch:
    """CLUSTER SET-CONFIG-EPOCH."""

    epoch: int


@dataclass(frozen=True, slots=True)
class BumpEpoch:
    """CLUSTER BUMPEPOCH: answers ``BUMPED n`` or ``STILL n``."""


@dataclass(frozen=True, slots=True)
class SaveConfig:
    """CLUSTER SAVECONFIG."""


@dataclass(frozen=True, slots=True)
class SendPublish:
    """PUBLISH (to every node) or SPUBLISH (to the nodes of this shard): carry the message over the bus."""

    channel: bytes
    payload: bytes
    sharded: bool


@dataclass(frozen=True, slots=True)
class SendPublishBatch:
    """Carry the channels and payloads of several PUBLISH or SPUBLISH commands. They must fit into one frame."""

    messages: tuple[tuple[bytes, bytes], ...]
    sharded: bool = False


type AdminCommand = (
    MeetNode
    | AddSlots
    | DelSlots
    | FlushSlots
    | SetSlotImporting
    | SetSlotMigrating
    | SetSlotStable
    | SetSlotNode
    | AcceptSlots
    | TakeSlots
    | WithdrawSlots
    | OfferSlots
    | DoubtSlots
    | GiveSlots
    | ForgetNode
    | GiveUpNode
    | ResetNode
    | Replicate
    | Failover
    | Resign
    | AnnounceStop
    | NoteDiscovery
    | SetVoters
    | SetConfigEpoch
    | BumpEpoch
    | SaveConfig
    | SendPublish
    | SendPublishBatch
)


def slot_number(word: bytes) -> int:
    """Parse a slot argument. Raises ``ReplyError("ERR Invalid or out of range slot")``."""
    slot = integer_of(word)
    if slot is None or not 0 <= slot < SLOTS:
        raise ReplyError("ERR Invalid or out of range slot")
    return slot


def slot_words(words: tuple[bytes, ...]) -> tuple[tuple[int, int], ...]:
    """The arguments of ADDSLOTS or DELSLOTS as single-slot ranges."""
    return tuple((slot, slot) for slot in map(slot_number, words))


def range_words(words: tuple[bytes, ...], command: str) -> tuple[tuple[int, int], ...]:
    """The arguments of ADDSLOTSRANGE or DELSLOTSRANGE as ranges; ``command`` (``addslotsrange``) names it in errors."""
    if len(words) % 2:
        raise ReplyError(f"ERR wrong number of arguments for 'cluster|{command}' command")
    ranges = tuple(zip(map(slot_number, words[::2]), map(slot_number, words[1::2]), strict=True))
    for start, end in ranges:
        if start > end:
            raise ReplyError(f"ERR start slot number {start} is greater than end slot number {end}")
    return ranges
