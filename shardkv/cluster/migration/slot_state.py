"""What a primary writes into its replication stream about its slots (``succession.py``)."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final

import msgpack

from ...values.corruption import Malformed
from ..topology.nodes import SLOTS, NodeId, bitmap_of_range, ranges_of
from .offers import Offer

#: The AUX field of a snapshot, and the option of REPLCONF.
FIELD: Final = b"shardkv-slots"
#: The files of releases before 0.8.0 have the offers in this field, as slots by target.
_OFFERED: Final = "offered"
_BY_SLOT: Final = ("migrating", "importing")
_BY_NODE: Final = ("left", "taking", "taken")


@dataclass(frozen=True, slots=True)
class SlotState:
    """A primary's config epoch, slots and migrations. The fields mean the same as in its view.

    ``left`` has the slots that the primary has lost, by new owner. ``taking`` has the slots that it is about to take,
    by previous owner. ``term`` is the epoch since which it leads its shard.
    """

    primary: NodeId
    shard: str
    epoch: int
    slots: int
    migrating: Mapping[int, NodeId] = field(default_factory=dict)
    importing: Mapping[int, NodeId] = field(default_factory=dict)
    left: Mapping[NodeId, int] = field(default_factory=dict)
    offers: tuple[Offer, ...] = ()
    taking: Mapping[NodeId, int] = field(default_factory=dict)
    taken: Mapping[NodeId, int] = field(default_factory=dict)
    term: int = 0
    strays: int = 0

    def is_of(self, shard: str) -> bool:
        """Whether the data that end with this state belong to a shard. Every rule about copies asks here."""
        return self.shard == shard

    def has_term_of(self, other: SlotState) -> bool:
        """Whether one primary has written both states, with no failover between them."""
        return (self.primary, self.term) == (other.primary, other.term)

    def last_epoch(self, current: int) -> int:
        """Return the greatest epoch that the primary may have, given the current one. Taking slots raises it."""
        return max(current, self.epoch) + bool(self.taking)

    def packed(self) -> bytes:
        """A map of the fields that are not empty. Readers skip those that they do not know."""
        fields: dict[str, Any] = {"primary": self.primary, "shard": self.shard, "epoch": self.epoch}
        fields["slots"] = list(ranges_of(self.slots))
        fields |= {name: moves for name in (*_BY_SLOT, "term") if (moves := getattr(self, name))}
        for name in _BY_NODE:
            if by_node := getattr(self, name):
                fields[name] = {node: list(ranges_of(slots)) for node, slots in by_node.items()}
        if self.strays:
            fields["strays"] = list(ranges_of(self.strays))
        for number, slots, target, shard in self.offers:
            fields.setdefault("offers", []).append((number, list(ranges_of(slots)), target, shard))
        packed: bytes = msgpack.packb(fields)
        return packed

    def replicated(self) -> list[bytes]:
        """The request that sets it. Redis silently ignores an ACK from its primary."""
        return [b"REPLCONF", b"ACK", b"0", FIELD, self.packed()]

    @classmethod
    def unpack(cls, packed: bytes) -> SlotState:
        """The reverse of ``packed``. Raises Malformed."""
        try:
            fields = msgpack.unpackb(packed, strict_map_key=False)
            moves: dict[str, Any] = {}
            for name in _BY_SLOT:
                moves[name] = {_below(SLOTS, slot): str(node) for slot, node in fields.get(name, {}).items()}
            for name in _BY_NODE:
                moves[name] = {str(node): _bitmap(ranges) for node, ranges in fields.get(name, {}).items()}
            moves["offers"], moves["strays"] = _offers(fields), _bitmap(fields.get("strays", []))
            epoch, moves["term"] = _below(1 << 62, fields["epoch"]), _below(1 << 62, fields.get("term", 0))
            return cls(str(fields["primary"]), str(fields["shard"]), epoch, _bitmap(fields["slots"]), **moves)
        except (ValueError, TypeError, KeyError, AttributeError) as error:
            raise Malformed(f"invalid slot state: {error}") from None


def _offers(fields: dict[str, Any]) -> tuple[Offer, ...]:
    rows = fields.get("offers") or [(0, ranges, target, "") for target, ranges in fields.get(_OFFERED, {}).items()]
    return tuple(
        Offer(_below(1 << 63, number), _bitmap(ranges), str(target), str(shard))
        for number, ranges, target, shard, *_ in rows
    )


def _below(limit: int, number: object) -> int:
    if type(number) is not int or not 0 <= number < limit:
        raise ValueError(f"{number!r:.40} is out of range")
    return number


def _bitmap(ranges: list[list[int]]) -> int:
    slots = 0
    for first, last in ranges:
        slots |= bitmap_of_range(_below(_below(SLOTS, last) + 1, first), last)
    return slots
