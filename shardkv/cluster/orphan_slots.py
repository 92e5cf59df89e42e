"""Handles keys loaded from disk for slots that this node does not own. As in Redis, unassigned slots are claimed and
other nodes' slots are set to importing. Stray slots are skipped."""

from __future__ import annotations

from collections.abc import Iterable

from .orders import AddSlots, AdminCommand, SetSlotImporting
from .view import ClusterView


def claims_of(view: ClusterView, filled: Iterable[int]) -> tuple[list[AdminCommand], list[str]]:
    """The orders and log lines for the slots that hold keys."""
    if not view.me.is_primary:
        return [], []  # the keys are its primary's
    filled = [slot for slot in filled if not view.strays >> slot & 1]
    free: list[int] = []
    orders: list[AdminCommand] = []
    log_lines: list[str] = []
    for slot in sorted(filled):
        owner = view.owners[slot]
        if owner is None:
            free.append(slot)
            log_lines.append(f"I have keys for unassigned slot {slot}. Taking responsibility for it.")
        elif owner != view.myself and slot not in view.importing:
            orders.append(SetSlotImporting(slot, owner))
            log_lines.append(
                f"I have keys for slot {slot}, but the slot is assigned to another node. Setting it to importing state."
            )
    if free:
        orders.insert(0, AddSlots(tuple((slot, slot) for slot in free)))
    return orders, log_lines
