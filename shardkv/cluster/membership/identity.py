"""Keeps a node's ID together with the records that the ID stands for.

Other nodes count on a voter to remember its votes, its leases, the in-sync sets and its voter list. One that has
forgotten them could elect a stale copy (``tests/model/quorum.pml``). So the ID and the records end together:

- CLUSTER RESET SOFT keeps both. The node answers no pings, so that its cluster goes on as if it had failed. It votes
  again as soon as CLUSTER MEET has brought it back.
- After CLUSTER RESET HARD, or with a disk from before it joined, the node has neither. Under its new ID it has no vote,
  until a change of voters gives it one together with the records.
"""

from dataclasses import replace
from typing import TYPE_CHECKING

from ..bus.messages import Header
from ..topology.nodes import ALL_SLOTS, HANDSHAKE
from ..topology.view import ClusterView
from ..voters.changes import adopt_list
from ..voters.records import NO_LIST
from .given_up import record_given_up

if TYPE_CHECKING:
    from ..core import Core


def has_records(view: ClusterView) -> bool:
    """Whether other nodes may rely on this one's records. During a change of voters, any node may be the next one."""
    may_accept = view.is_acceptor or not view.voter_list.step
    has_sets = any(noted.copies for noted in view.in_sync.values())
    return view.myself in (*view.voter_list.ids, *view.voters_before_reset.ids) or (may_accept and has_sets)


def is_away(view: ClusterView) -> bool:
    """Whether this node has kept records through a reset, and has neither met a node nor been given slots since."""
    return not knows_a_member(view) and not view.me.slots and has_records(view)


def keep_records(core: Core, before: ClusterView) -> None:
    """Give a node that was reset the records that it had before. The voter list is put aside, because with it the node
    could not be part of another cluster."""
    if before.assigned == ALL_SLOTS:  # The node knew all shards, so any other records are left from an earlier reset.
        before = before.without_unknown_shards()
    view = core.view.but(
        in_sync=before.in_sync,
        holders=before.holders,
        open_votes=before.open_votes,
        leaders={**before.leaders, **core.view.leaders},
        voters_before_reset=max(before.voter_list, before.voters_before_reset),
    )
    core.set_view(view)


def resume_voting(core: Core, header: Header) -> None:
    """Take the voter list from before a reset back, once another node counts on this one's vote. That node's own list
    may be older."""
    view, earlier = core.view, core.view.voters_before_reset
    if view.myself not in header.voters.ids:
        return
    core.set_view(view.but(voters_before_reset=NO_LIST))
    is_same_cluster = header.shard_id in view.leaders
    if is_same_cluster and earlier > max(header.voters, view.voter_list):
        adopt_list(core, earlier)


def take_new_id(core: Core) -> None:
    """Give a node without peers or slots a new ID and a new shard."""
    fresh = replace(core.view.me, id=core.new_id(), shard_id=core.new_id())
    alone = core.view.but(myself=fresh.id, nodes={fresh.id: fresh}, leaders={}, voters_before_reset=NO_LIST)
    core.set_view(alone.without_unknown_shards().with_first_leaders(), is_reset=True)


def check_own_records(core: Core, header: Header) -> None:
    """Handle a ping that names this node as a voter, or shows a later election in the shard of its slots, although it
    knows no other node. Its disk is then from before it joined, unless it is joining just now."""
    view, me, voters = core.view, core.view.me, header.voters
    if voters.epoch <= view.current_epoch or knows_a_member(view):
        return
    is_later = header.shard_id == me.shard_id and header.config_epoch > me.config_epoch
    if is_later and me.slots and not view.voter_list.ids:  # A node with voters was split off on purpose.
        _give_up_id(core)
    elif me.id in voters.ids and me.id not in view.voters_before_reset.ids and not core.as_id.may_lack_records:
        core.as_id.may_lack_records = True
        core.health.assess_at(core.now)
        settle_own_records(core)


def settle_own_records(core: Core) -> None:
    """Decide whether a node that was named as a voter has joined just now, as soon as its handshakes have ended."""
    if knows_a_member(core.view):
        core.as_id.may_lack_records = False
        core.health.assess_at(core.now)
    elif not core.peers:
        _give_up_id(core)


def knows_a_member(view: ClusterView) -> bool:
    """Whether this node has finished a handshake with any of the nodes in its table."""
    return any(not node.flags & HANDSHAKE for node in view.nodes.values() if node.id != view.myself)


def _give_up_id(core: Core) -> None:
    """A node with slots must not go on serving their old keys."""
    core.as_id.may_lack_records = False
    core.log("warning", "This node belongs to a cluster that it does not remember. Is its disk an older one?")
    if core.view.me.slots:
        record_given_up(core, [core.view.myself])
    else:
        take_new_id(core)
        core.log("notice", f"It continues as a new node, now I'm {core.view.myself}")
