"""The rules about a node's copy of its shard: whether its data are one, and whether it may give or take a full sync.

The node and the simulators ask only the functions here.

The node that would lose data checks the proof. Each snapshot has the slot state of its source, which names a shard and
a term. A replica loads it only if that is its own shard, and if its own data are not from a later term. CLUSTER RESYNC
overrules both.

A copy's ID ends before its data do. The node asks and tells the machine without an ``await`` in between. So either an
election comes first and the node keeps its data, or the new ID comes first and ends the candidacy.
"""

from functools import reduce
from operator import or_
from typing import TYPE_CHECKING

from ..events import Progress
from ..leases.confirmation import why_unconfirmed
from ..migration.slot_state import SlotState
from ..quorum.leading import leads
from ..topology.nodes import ALL_SLOTS, FAILING, Node, bitmap_of

if TYPE_CHECKING:
    from ..core import Core
    from ..topology.view import ClusterView


def are_of_another_shard(core: Core, data: Progress) -> bool:
    """Whether a node has changed its shard, and has not had a full sync since.

    A replica learns of a slot state before its next ``Progress``. On a primary, keys from another cluster do not count,
    because the operator has put them there.
    """
    view = core.view
    if view.me.is_replica:
        states = [data.slot_state, core.succession.state]
    else:
        states = [data.slot_state] if data.slot_state and data.slot_state.primary in view.nodes else []
    return any(state is not None and not state.is_of(view.me.shard_id) for state in states)


def is_surplus(view: ClusterView, state: SlotState | None) -> bool:
    """Whether a replica's data, which end with this slot state, are those of a shard that it has left and that does not
    need them. A healthy primary of that shard has each of their slots, unless the shard has offered it to another."""
    if state is None or state.is_of(view.me.shard_id):
        return False
    kept = (node.slots for node in view.nodes.values() if state.is_of(node.shard_id) and not node.flags & FAILING)
    return not state.slots & ~reduce(or_, (*kept, *(offer.slots for offer in state.offers)), 0)


def why_no_copy(core: Core) -> str:
    """Return why this replica's data are no whole copy of its shard, or an empty string if they are one, however old.
    Without one it serves no reads, and cannot become the primary."""
    if core.data.is_discarded:
        return "a full sync has discarded its data, and has not ended"
    if are_of_another_shard(core, core.data):
        return "its data are those of another shard until a full sync has ended"
    # With a position, it may rightly be empty, and then the comparison decides.
    if (
        _has_nothing_yet(core)
        and not core.position.offset
        and any(_has_keys(core, node) for node in core.view.shard_mates)
    ):
        return "it has not had a sync, and another node of its shard has keys"
    return ""


def _has_nothing_yet(core: Core) -> bool:
    """Without any key, only a link to the primary shows that this replica has not lost them."""
    return not core.data.keys and core.data.silence is None


def _has_keys(core: Core, node: Node) -> bool:
    announced = core.peers[node.id].announced
    return bool(announced.keys) and announced.is_in_shard and not node.flags & FAILING


def tend_readable_slots(core: Core) -> None:
    """Keep a replica from answering that a key is missing, only because its data lack the key's slot."""
    slots = _slots_without_data(core) if core.view.me.is_replica else 0
    if slots != core.view.unreadable:
        core.set_view(core.view.but(unreadable=slots))


def _slots_without_data(core: Core) -> int:
    """The bus can be ahead of the replication stream, so the slot state says which slots the data cover. There is none
    before the first sync. The keys of an offered slot are deleted before the state that gives it up."""
    state = core.succession.state or core.data.slot_state
    if why_no_copy(core) or _has_nothing_yet(core):
        return ALL_SLOTS
    covered = ALL_SLOTS if state is None else reduce(or_, state.taking.values(), state.slots)
    offers, migrating = ((), core.view.migrating) if state is None else (state.offers, state.migrating)
    moving = reduce(or_, (offer.slots for offer in offers), bitmap_of(migrating))
    return core.view.my_shard_primary.slots & (~covered | moving)


def is_shard_empty(core: Core) -> bool:
    """Whether this replica's primary has said that it has no keys."""
    primary = core.peers.get(core.view.me.primary or "")
    if primary is None or not primary.arrivals.last:
        return False
    return not (primary.announced.keys or (primary.announced.position and primary.announced.position.loading))


def why_give_no_sync(core: Core, now: float, *, replaces_data: bool) -> str:
    """Return the error with which this node refuses a replica now, or an empty string. ``replaces_data``: the replica
    is a member of the cluster, and needs a full sync.

    No replica is served while this primary checks whether one has more data, or has just asked one to take over. A
    primary that knows no other node of its shard has compared its data with none.
    """
    is_resigning = core.now < core.resignation.withholds_until and core.view.me.is_primary
    if core.comparison.pending or is_resigning or not leads(core):
        return "LOADING This node is checking whether its replicas have more data"
    if replaces_data and (reason := why_unconfirmed(core, now)):
        return f"NOMASTERLINK This node may not replace a replica's data now: {reason}"
    if replaces_data and (core.comparison.is_alone or not core.view.shard_mates):
        return "NOMASTERLINK This node knows no other node of its shard yet"
    return ""


def may_ask_for_sync(core: Core) -> bool:
    """Whether this replica may connect to its primary's address. If all addresses can change at once, another node may
    have it now, and syncing from that node would overwrite this replica's data. The primary must also have answered
    this process once, which it does not if it takes the process for a clone."""
    if core.view.given_up & {core.view.myself, core.view.me.primary}:
        return False
    peer = core.peers.get(core.view.me.primary or "")
    found = peer is None or (peer.links.outbound is not None and peer.arrivals.answered_on == peer.links.outbound)
    return found or (peer is not None and peer.arrivals.answered_on is not None and not core.settings.seeds)


def why_keep_copy(core: Core, source: SlotState | None) -> str:
    """Return why this node must not load a snapshot with this slot state, or an empty string if it may."""
    view, primary = core.view, core.peers.get(core.view.me.primary or "")
    if primary is None or view.given_up & {view.myself, primary.id}:
        return "this node no longer follows that primary"
    if primary.is_rolled_back:
        return "the primary has started from an older copy of its disk"
    if not core.data.keys or core.data.is_resync_ordered:
        return ""
    if source is not None and not source.is_of(view.me.shard_id):
        return "the primary's data are those of another shard"
    term = 0 if source is None else source.term
    if term < core.data.term_in(view.me.shard_id):
        return f"the primary's data are from term {term}, and this replica has later ones"
    return ""
