"""Parses the replies of CLUSTER NODES, CLUSTER INFO and INFO. No I/O."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from shardkv.cluster.topology.node_lines import NodeFields

from ..address import Address
from ..slots import count_slots

BUS_OFFSET = 10000


@dataclass(frozen=True, slots=True)
class NodeLine(NodeFields):
    """One line of CLUSTER NODES, with what the tool reads from it."""

    @property
    def address(self) -> Address:
        """Where clients reach it; the host is empty as long as the node does not know its own."""
        return Address(self.host, self.port)

    @property
    def myself(self) -> bool:
        """Whether this is the line of the node that was asked."""
        return "myself" in self.flags

    @property
    def joined(self) -> bool:
        """Whether the node is a full member with a known address: no handshake under way, not ``noaddr``."""
        return "handshake" not in self.flags and "noaddr" not in self.flags

    @property
    def is_failing(self) -> bool:
        """Whether the node is flagged FAIL or PFAIL."""
        return "fail" in self.flags or "fail?" in self.flags

    @property
    def is_missed(self) -> bool:
        """Whether the node has not been heard for a node timeout, or a different one has answered in its place."""
        return self.is_failing or "noaddr" in self.flags

    @property
    def slot_count(self) -> int:
        """How many slots it serves."""
        return count_slots(self.slots)


def parse_nodes(text: str) -> tuple[NodeLine, ...]:
    """The lines of CLUSTER NODES in their order. Raises ValueError for an invalid line."""
    return tuple(parse_node(line) for line in text.splitlines() if line.strip())


def parse_node(line: str) -> NodeLine:
    """One line of CLUSTER NODES. Raises ValueError."""
    try:
        return NodeLine.parse(line)
    except ValueError as fault:
        raise ValueError(f"not a line of CLUSTER NODES ({fault}): {line!r}") from None


def parse_info(text: str) -> dict[str, str]:
    """The ``name:value`` lines of INFO or CLUSTER INFO."""
    fields = {}
    for line in text.splitlines():
        name, colon, value = line.partition(":")
        if colon and not name.startswith("#"):
            fields[name] = value.strip()
    return fields


def key_counts(info: Mapping[str, str]) -> dict[int, int]:
    """The number of keys of each database in INFO's keyspace section."""
    return {
        int(name[2:]): int(dict(pair.split("=", 1) for pair in value.split(",")).get("keys", "0"))
        for name, value in info.items()
        if name.startswith("db") and name[2:].isdigit()
    }


def keys_in(info: Mapping[str, str]) -> int:
    """The total number of keys in INFO's keyspace section."""
    return sum(key_counts(info).values())


Signature = tuple[tuple[str, str, tuple[tuple[int, int], ...]], ...]


def signature(lines: Iterable[NodeLine]) -> Signature:
    """What nodes must share to agree: every full member, its primary, its slots; neither order nor epochs."""
    return tuple(sorted((line.id, line.primary or "", tuple(sorted(line.slots))) for line in lines if line.joined))
