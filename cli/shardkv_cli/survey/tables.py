"""The nodes of a survey as a table, and as JSON documents."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from ..fitting import Column, FittingTable
from ..render import show_bytes
from ..slots import SLOTS, count_slots, show_ranges
from .reports import NodeReport

BAR_CELLS = 24


def slot_bar(ranges: Sequence[tuple[int, int]], cells: int = BAR_CELLS) -> str:
    """The slots as ``cells`` characters: full where all slots of a cell are in ``ranges``, half where some are."""
    bar = []
    for cell in range(cells):
        low, high = cell * SLOTS // cells, (cell + 1) * SLOTS // cells - 1
        inside = count_slots((max(low, a), min(high, b)) for a, b in ranges if a <= high and b >= low)
        bar.append("█" if inside == high - low + 1 else "▌" if inside else "·")
    return "".join(bar)


RANGES_SHOWN = 4


def nodes_table(nodes: Sequence[NodeReport], title: str | None = None) -> FittingTable:
    """One row per node, replicas below their primary."""
    offsets = {node.line.id: node.offset for node in nodes}
    heads = {node.line.id: node for node in nodes if node.line.is_primary}
    durability = [durability_of(node, heads.get(node.line.primary or "")) for node in nodes]
    lines = [node.line for node in nodes]
    has_endpoints = any(node.endpoint_port for node in nodes)
    versions = [node.version or "" for node in nodes]
    return FittingTable(
        [
            Column("node", [f"{'' if node.line.is_primary else '  '}{node.address}" for node in nodes]),
            Column("id", [line.id[:8] for line in lines], rank=6),
            Column("role", list(map(role_of, nodes)), rank=1),
            *([Column("endpoint", [str(node.endpoint_port or "") for node in nodes], rank=1)] if has_endpoints else []),
            Column("slots", [shown_slots(line.slots) if line.is_primary else "" for line in lines], breaks=True),
            Column("", [slot_bar(line.slots) if line.is_primary else "" for line in lines], rank=7),
            Column("keys", ["" if node.keys is None else str(node.keys) for node in nodes], right=True),
            Column(
                "memory",
                ["" if node.memory is None else show_bytes(node.memory) for node in nodes],
                rank=4,
                right=True,
            ),
            Column(
                "ops/s",
                ["" if node.operations is None else str(node.operations) for node in nodes],
                rank=5,
                right=True,
            ),
            Column("lag", [lag_of(node, offsets.get(node.line.primary or "")) for node in nodes], rank=2, right=True),
            *([Column("durability", durability)] if any(durability) else []),
            # During an upgrade the versions are the last to be dropped from a narrow table.
            Column("version", versions, rank=1 if len(set(versions) - {""}) > 1 else 2),
            Column("flags", list(map(flags_of, nodes)), rank=3),
            Column("state", [node.state for node in nodes]),
        ],
        title,
    )


def role_of(node: NodeReport) -> str:
    """primary, replica or witness."""
    return "witness" if node.is_witness else "primary" if node.line.is_primary else "replica"


def flags_of(node: NodeReport) -> str:
    """The flags that other columns do not already show."""
    flags = [flag for flag in node.line.flags if flag not in ("master", "slave", "myself")]
    return ",".join([*flags, "voter"] if node.votes else flags)


def shown_slots(ranges: Sequence[tuple[int, int]]) -> str:
    """The first few ranges, and how many slots there are when these are not all."""
    shown = show_ranges(ranges[:RANGES_SHOWN])
    return shown if len(ranges) <= RANGES_SHOWN else f"{shown} ... ({count_slots(ranges)})"


def lag_of(node: NodeReport, offset: int | None) -> str:
    """How far a replica is behind its primary; both were asked at about the same moment."""
    if node.line.is_primary or node.offset is None:
        return ""
    if not node.linked:
        return "copying" if node.copying else "link down"
    return "" if offset is None else show_bytes(max(0, offset - node.offset))


def durability_of(node: NodeReport, primary: NodeReport | None) -> str:
    """With quorum durability: whether a primary has a majority, or a replica is in sync."""
    if primary is None:
        return node.durability or ""
    if primary.durability is None:
        return ""
    if node.standby:
        return "standby (slower)"
    return "in sync" if node.is_in_sync_with(primary) else "not in sync"


def node_document(node: NodeReport) -> dict[str, Any]:
    """One node as a JSON document."""
    line = node.line
    return {
        "address": str(node.address),
        "id": line.id,
        "role": "primary" if line.is_primary else "replica",
        "primary": line.primary,
        "slots": [list(pair) for pair in line.slots],
        "slot_count": line.slot_count,
        "epoch": line.epoch,
        "flags": list(line.flags),
        "keys": node.keys,
        "memory": node.memory,
        "ops_per_second": node.operations,
        "offset": node.offset,
        "link_up": node.linked,
        "version": node.version,
        "data_plane": node.data_plane,
        "durability": node.durability,
        "in_sync": list(node.in_sync),
        "standby": node.standby,
        "voter": node.votes,
        "zone": node.zone,
        "certificates_expire_in_seconds": dict(node.certificates),
        "endpoint_port": node.endpoint_port,
        "state": node.state,
        "error": node.failure,
    }
