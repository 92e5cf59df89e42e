"""Decides whether a replica may discard its copy for a full sync, and ends all that rests on a discarded copy.

The node that would lose data checks the proof. Each snapshot has the slot state of its source, which names a shard and
a term. A replica loads it only if that is its own shard, and if its own data are not from a later term. CLUSTER RESYNC
overrules both.

A copy's ID ends before its data do. The node asks and tells the machine without an ``await`` in between. So either an
election comes first and the node keeps its data, or the new ID comes first and ends the candidacy.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from ..migration.slot_state import SlotState
from ..quorum.leading import stop_leading
from .manual_failover import reset_manual_failover

if TYPE_CHECKING:
    from ..core import Core


def why_keep_copy(core: Core, source: SlotState | None) -> str:
    """Return why this node must not load a snapshot with this slot state, or an empty string if it may."""
    view, primary = core.view, core.peers.get(core.view.me.primary or "")
    if primary is None or view.given_up & {view.myself, primary.id}:
        return "this node no longer follows that primary"
    if primary.is_rolled_back:
        return "the primary has started from an older copy of its disk"
    if not core.data.keys or core.data.is_resync_ordered:
        return ""
    if primary.announced.is_before_0_9:  # Such a version may name no term.
        return ""
    if source is not None and source.shard != view.me.shard_id:
        return "the primary's data are those of another shard"
    term = 0 if source is None else source.term
    if term < core.data.term_in(view.me.shard_id):
        return f"the primary's data are from term {term}, and this replica has later ones"
    return ""


def end_copy(core: Core) -> None:
    """The node's data have a new copy ID. No vote, request to take over or leadership was meant for them."""
    core.election.withdraw()
    core.election.call(0.0)
    reset_manual_failover(core)
    core.comparison.forget_victory()
    stop_leading(core)
