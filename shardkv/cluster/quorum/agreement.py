"""Decides whether a node that was given no ``durability`` has quorum, from the wishes in the headers (``wishes.py``).

A replica without quorum never joins the in-sync set, and so could never replace a primary that has it. Therefore one
node that cannot take part turns it off for all. A node that has failed keeps its last wish.

A node that has just started knows no wishes. It must not give up quorum for that reason alone, because it would then
serve without comparing its data with those of the in-sync set. So it begins with the durability that its nodes.conf
shows, and until it has heard every member, it has quorum if it or any member that it has heard has quorum.
"""

from enum import StrEnum
from typing import TYPE_CHECKING, Final, NamedTuple

from ..topology.nodes import HANDSHAKE
from .wishes import Wish

if TYPE_CHECKING:
    from ..core import Core
    from ..topology.view import ClusterView


class Cause(StrEnum):
    """Why a node derives ``durability local``. The values are those of ``shardkv_no_quorum_code`` in INFO."""

    NO_VOTERS = "no-voters"
    REFUSED = "refused"
    CACHES = "caches"
    WAITING = "waiting"


class NoQuorum(NamedTuple):
    """A cause, and the same in words."""

    cause: Cause
    text: str


ABOUT_TO_BEGIN: Final = NoQuorum(Cause.WAITING, "the node has yet to turn quorum on")
_REFUSALS: Final = {
    Wish.UNSPOKEN: "runs an earlier release",
    Wish.LOCAL: "has durability local or cluster-replica-validity-factor 0",
}


def had_quorum(view: ClusterView) -> bool:
    """Whether a node that starts with this view has stopped with quorum durability."""
    noted = view.in_sync.get(view.me.shard_id)
    return bool(view.voter_list.ids and noted is not None and noted.copies)


def why_no_quorum(core: Core) -> NoQuorum | None:
    """None if the node should have quorum durability."""
    view = core.view
    members = (peer for peer in core.peers.values() if not view.nodes[peer.id].flags & HANDSHAKE)
    announced = {peer.id: peer.announced for peer in members}
    wishes = {view.myself: core.settings.wish} | {node: each.wish for node, each in announced.items()}
    for node, wish in wishes.items():
        if wish in _REFUSALS:
            return NoQuorum(Cause.REFUSED, f"{view.nodes[node].address} {_REFUSALS[wish]}")
    has_quorum = core.settings.quorum or any(each.has_quorum for each in announced.values())
    if not (core.relies_on_voters or (has_quorum and view.voter_list.ids)):  # It would need most of all nodes.
        return NoQuorum(Cause.NO_VOTERS, "the cluster has no list of voters yet")
    if unheard := next((node for node, wish in wishes.items() if wish is None), None):
        return None if has_quorum else NoQuorum(Cause.WAITING, f"{view.nodes[unheard].address} has not answered yet")
    return None if Wish.QUORUM in wishes.values() else NoQuorum(Cause.CACHES, "all nodes are caches")
