"""Ends a node's ID when the node has lost the records that the ID stands for.

Other nodes count on a voter to remember its votes, its leases and the in-sync sets. One that has forgotten them could
elect a stale copy. Under a new ID it has no vote, until a change of voters gives it one together with the records.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from ..bus.messages import Header
from ..topology.nodes import HANDSHAKE
from ..topology.view import ClusterView
from .given_up import record_given_up

if TYPE_CHECKING:
    from ..core import Core


def keeps_records(view: ClusterView) -> bool:
    """Whether other nodes may rely on this one's records. During a change of voters, any node may be the next one."""
    may_accept = view.is_acceptor or not view.voter_list.step
    has_sets = len(view.nodes) > 1 and any(noted.copies for noted in view.in_sync.values())
    return view.myself in view.voter_list.ids or (may_accept and has_sets)


def take_new_id(core: Core) -> None:
    """Give a node without peers or slots a new ID and a new shard."""
    fresh = replace(core.view.me, id=core.new_id(), shard_id=core.new_id())
    alone = core.view.but(myself=fresh.id, nodes={fresh.id: fresh}, leaders={})
    core.set_view(alone.with_first_leaders(), is_reset=True)


def check_own_records(core: Core, header: Header) -> None:
    """Handle a ping that names this node as a voter, or shows a later election in the shard of its slots, although it
    knows no other node. Its disk is then from before it joined. If it has slots, it must not go on serving their old
    keys."""
    view, me, voters = core.view, core.view.me, header.voters
    if voters is None or voters.epoch <= view.current_epoch:
        return
    is_named = me.id in voters.ids and not core.peers
    is_later = header.shard_id == me.shard_id and header.config_epoch > me.config_epoch
    is_outdated = is_later and me.slots and not view.voter_list.ids  # A node with voters was split off on purpose.
    # An unfinished handshake may mean that a node is joining just now, but that explains no later election.
    if not (is_named or (is_outdated and all(view.nodes[peer].flags & HANDSHAKE for peer in core.peers))):
        return
    core.log("warning", "This node belongs to a cluster that it does not remember. Is its disk an older one?")
    if me.slots:
        record_given_up(core, [view.myself])
    else:
        take_new_id(core)
        core.log("notice", f"It continues as a new node, now I'm {core.view.myself}")
