"""Parses a node's line, which CLUSTER NODES and nodes.conf have in common. Its readers check what the fields mean."""

from dataclasses import dataclass, field
from typing import Self

from .nodes import SLOTS


@dataclass(frozen=True, slots=True)
class NodeFields:
    """``<id> <host>:<port>[@<bus>][,<extra>...] <flags> <primary> <ping> <pong> <epoch> <link> <slots>...``

    ``bus_port`` is 0 if the line has none. ``primary`` is the ID that a replica follows. ``slots`` are inclusive
    ranges. ``migrating`` and ``importing`` pair a slot with the other node's ID, and only a node's own line has them.
    """

    id: str
    host: str
    port: int
    bus_port: int
    flags: tuple[str, ...]
    primary: str | None
    epoch: int
    connected: bool
    slots: tuple[tuple[int, int], ...]
    migrating: tuple[tuple[int, str], ...] = ()
    importing: tuple[tuple[int, str], ...] = ()
    extras: tuple[str, ...] = field(default=(), compare=False)  #: a host name, and pairs such as ``shard-id=...``

    @classmethod
    def parse(cls, line: str) -> Self:
        """Raises ValueError with the reason for an invalid line."""
        words = line.split()
        if len(words) < 8:
            raise ValueError(f"expected at least 8 fields for a node, found {len(words)}")
        identity, address, flags, primary, _ping, _pong, epoch, link, *slots = words
        endpoint, *extras = address.split(",")
        place, at, bus = endpoint.partition("@")
        host, colon, port = place.rpartition(":")
        if not colon:
            raise ValueError(f"not an address: {address}")
        moves = [_open_slot(word) for word in slots if word.startswith("[")]
        return cls(
            id=identity,
            host=host.strip("[]"),
            port=parse_number(port),
            bus_port=parse_number(bus) if at else 0,
            flags=tuple(flags.split(",")),
            primary=None if primary == "-" else primary,
            epoch=parse_number(epoch),
            connected=link == "connected",
            slots=tuple(_slot_range(word) for word in slots if not word.startswith("[")),
            migrating=tuple((slot, node) for slot, arrow, node in moves if arrow == "->-"),
            importing=tuple((slot, node) for slot, arrow, node in moves if arrow == "-<-"),
            extras=tuple(extras),
        )

    @property
    def is_primary(self) -> bool:
        """Whether the node has (or may have) slots of its own."""
        return "master" in self.flags

    def has(self, slot: int) -> bool:
        """Whether it owns a slot."""
        return any(first <= slot <= last for first, last in self.slots)


def _slot_range(word: str) -> tuple[int, int]:
    first, _, last = word.partition("-")
    return parse_slot(first), parse_slot(last or first)


def _open_slot(word: str) -> tuple[int, str, str]:
    """``[5061->-<id>]`` (migrating to) or ``[5061-<-<id>]`` (importing from) as slot, arrow and ID."""
    for arrow in ("->-", "-<-"):
        slot, found, node = word[1:-1].partition(arrow)
        if found and word.endswith("]"):
            return parse_slot(slot), arrow, node
    raise ValueError(f"invalid migrating or importing slot: {word}")


def parse_number(word: str) -> int:
    """A number of plain digits. Raises ValueError."""
    if not (word.isascii() and word.isdigit()) or len(word) > 19:
        raise ValueError(f"not a number: {word}")
    return int(word)


def parse_slot(word: str) -> int:
    """The number of a slot. Raises ValueError."""
    slot = parse_number(word)
    if slot >= SLOTS:
        raise ValueError(f"not a slot: {word}")
    return slot
