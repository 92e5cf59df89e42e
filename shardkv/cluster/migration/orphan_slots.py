"""Handles keys loaded from disk for slots that this node does not own. As in Redis, unassigned slots are claimed and
other shards' slots are set to importing. Stray slots are skipped, and so are those of a node that has taken over this
shard: this one will become its replica."""

from collections.abc import Iterable

from ..orders import AddSlots, AdminCommand
from ..topology.nodes import bitmap_of
from ..topology.view import ClusterView


def claims_of(view: ClusterView, filled: Iterable[int]) -> tuple[list[AdminCommand], list[str]]:
    """The orders and log lines for the unassigned slots that hold keys."""
    free = [slot for slot in _accountable(view, filled) if view.owners[slot] is None]
    orders: list[AdminCommand] = [AddSlots(tuple((slot, slot) for slot in free))] if free else []
    return orders, [f"I have keys for unassigned slot {slot}. Taking responsibility for it." for slot in free]


def foreign_slots(view: ClusterView, filled: Iterable[int]) -> int:
    """The slots of other shards that hold keys, as a bitmap for ``KeysLeft``."""
    return bitmap_of(
        slot
        for slot in _accountable(view, filled)
        if (owner := view.owners[slot]) is not None
        and view.nodes[owner].shard_id != view.me.shard_id
        and slot not in view.importing
    )


def _accountable(view: ClusterView, filled: Iterable[int]) -> list[int]:
    """The slots whose keys this node has to account for. A replica's keys are its primary's."""
    return [slot for slot in sorted(filled) if not view.strays >> slot & 1] if view.me.is_primary else []
