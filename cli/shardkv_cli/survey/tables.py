"""The nodes of a survey as a table, and as JSON documents."""

from collections.abc import Callable, Sequence
from datetime import datetime
from typing import Any

from ..fitting import Column, FittingTable
from ..render import show_bytes
from ..slots import SLOTS, count_slots, show_ranges
from .reports import AnsweringNode, NodeReport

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
    answering = {node.line.id: node for node in nodes if node.failure is None}
    offsets = {name: node.offset for name, node in answering.items()}
    heads = {node.line.id: node for node in nodes if node.line.is_primary}
    durability = [durability_of(node, heads.get(node.line.primary or "")) for node in nodes]
    histories = [history_of(node, nodes) for node in nodes]
    lines = [node.line for node in nodes]

    def told(value_of: Callable[[AnsweringNode], Any], shown: Callable[[Any], str] = str) -> list[str]:
        values = [value_of(node) if node.failure is None else None for node in nodes]
        return ["" if value is None else shown(value) for value in values]

    endpoints, versions = told(lambda node: node.endpoint_port or None), told(lambda node: node.version)
    return FittingTable(
        [
            Column("node", [f"{'' if node.line.is_primary else '  '}{node.address}" for node in nodes]),
            Column("id", [line.id[:8] for line in lines], rank=6),
            Column("role", list(map(role_of, nodes)), rank=1),
            *([Column("endpoint", endpoints, rank=1)] if any(endpoints) else []),
            Column("slots", [shown_slots(line.slots) if line.is_primary else "" for line in lines], breaks=True),
            Column("", [slot_bar(line.slots) if line.is_primary else "" for line in lines], rank=7),
            Column("keys", told(lambda node: node.keys), right=True),
            Column("memory", told(lambda node: node.memory, show_bytes), rank=4, right=True),
            Column("ops/s", told(lambda node: node.operations), rank=5, right=True),
            Column("lag", [lag_of(node, offsets.get(node.line.primary or "")) for node in nodes], rank=2, right=True),
            *([Column("durability", durability)] if any(durability) else []),
            *([Column("history since", histories, rank=3)] if any(histories) else []),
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
    if node.line.is_primary or node.failure is not None or node.offset is None:
        return ""
    if not node.linked:
        return "copying" if node.copying else "link down"
    return "" if offset is None else show_bytes(max(0, offset - node.offset))


def durability_of(node: NodeReport, primary: NodeReport | None) -> str:
    """With quorum durability: whether a primary has a majority, or a replica is in sync."""
    if primary is None:
        return (node.failure is None and node.durability) or ""
    if primary.failure is not None or primary.durability is None:
        return ""
    if node.failure is not None:
        return "in sync" if node.line.id in primary.in_sync else "not in sync"
    if node.standby:
        return "standby (slower)"
    return "in sync" if node.is_in_sync_with(primary) else "not in sync"


def history_of(primary: NodeReport, nodes: Sequence[NodeReport]) -> str:
    """How far back any node of a primary's shard reaches, in local time."""
    shard = (node for node in nodes if primary.line.slots and primary.line.id in (node.line.id, node.line.primary))
    since = min((node.history_since for node in shard if node.failure is None and node.history_since), default=None)
    return "" if since is None else str(datetime.fromtimestamp(since))


def node_document(node: NodeReport) -> dict[str, Any]:
    """One node as a JSON document."""
    line = node.line
    told = node if node.failure is None else AnsweringNode(line, node.address)  # The fields are always present.
    return {
        "address": str(node.address),
        "id": line.id,
        "role": "primary" if line.is_primary else "replica",
        "primary": line.primary,
        "slots": [list(pair) for pair in line.slots],
        "slot_count": line.slot_count,
        "epoch": line.epoch,
        "flags": list(line.flags),
        "keys": told.keys,
        "memory": told.memory,
        "ops_per_second": told.operations,
        "offset": told.offset,
        "link_up": told.linked,
        "version": told.version,
        "data_plane": told.data_plane,
        "durability": told.durability,
        "in_sync": list(told.in_sync),
        "standby": told.standby,
        "history_since": told.history_since,
        "voter": node.votes,
        "zone": node.zone,
        "certificates_expire_in_seconds": dict(told.certificates),
        "endpoint_port": told.endpoint_port,
        "state": node.state,
        "error": node.failure,
    }
