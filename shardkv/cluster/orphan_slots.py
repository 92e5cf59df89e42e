"""Handles keys loaded from disk for slots that this node does not own. As in Redis, unassigned slots are claimed and
other shards' slots are set to importing. Stray slots are skipped, and so are those of a node that has taken over this
shard: this one will become its replica."""

from __future__ import annotations

from collections.abc import Iterable

from .nodes import bitmap_of
from .orders import AddSlots, AdminCommand, KeepKeys
from .view import ClusterView


def claims_of(view: ClusterView, filled: Iterable[int]) -> tuple[list[AdminCommand], list[str]]:
    """The orders and log lines for the slots that hold keys."""
    if not view.me.is_primary:
        return [], []  # the keys are its primary's
    owners = {slot: view.owners[slot] for slot in sorted(filled) if not view.strays >> slot & 1}
    free = [slot for slot, owner in owners.items() if owner is None]
    foreign = bitmap_of(
        slot
        for slot, owner in owners.items()
        if owner is not None and view.nodes[owner].shard_id != view.me.shard_id and slot not in view.importing
    )
    orders: list[AdminCommand] = [AddSlots(tuple((slot, slot) for slot in free))] if free else []
    if foreign:
        orders.append(KeepKeys(foreign))
    return orders, [f"I have keys for unassigned slot {slot}. Taking responsibility for it." for slot in free]
