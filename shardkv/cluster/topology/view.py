"""A node's view of the cluster. It is immutable: each change returns a new view.

The view holds the shared and persisted state: the nodes, slot owners and epochs, and open slots. Liveness changes
constantly and is kept separately (``peers.py``).
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property, reduce
from itertools import compress, islice
from operator import is_not, or_
from typing import Any, Literal

from ..migration.offers import Offer
from ..quorum.in_sync import InSync
from ..voters.records import NO_LIST, VOTERS, Holder, VoterList
from .nodes import (
    ALL_SLOTS,
    FAILING,
    HANDSHAKE,
    MASTER,
    MIGRATE_TO,
    MYSELF,
    PFAIL,
    SLAVE,
    SLOTS,
    Leader,
    Node,
    NodeId,
    ranges_of,
    slots_of,
)

type State = Literal["ok", "fail"]

_FOUND_OUT = ("me", "my_shard_primary", "owners", "assigned", "size", "shard_mates", "_replicas")
"""The cached properties that are computed from the nodes."""

_MANY = 100
"""The cluster size at which searching for one slot's owner costs more than building the owner table."""


@dataclass(frozen=True)
class ClusterView:
    """The cluster as one node sees it.

    - ``nodes`` always includes this node.
    - ``migrating``, ``importing``: the target or source of each open slot.
    - ``strays``: slots with keys that this node does not own, during an atomic import or deletion.
    - ``taken``: slots taken by command, by previous owner, until that node is seen to release them. Its claims to them
      are ignored (``slot_claims.py``).
    - ``disowned``: slots of other shards whose keys this node has deleted. An older snapshot may still have them.
    - ``offers``: the open offers of atomic migrations. If a target claims the slots, it has their keys.
    - ``doubted``: offered slots that the target may have taken. They are not served (``migration/handover.py``).
    - ``overdue``: slots that have been in doubt for so long that requests no longer wait.
    - ``unreadable``: slots whose keys this replica may lack. It sends their readers to its primary (``copies.py``).
    - ``newborn``: the cluster is known never to have served a client.
    - ``in_sync``: the record for each shard with quorum durability.
    - ``unclaimed``: slots that their owner in this view has stopped claiming. Any node that claims them may have them.
    - ``uncertain``: slots that their owner in this view has not claimed with certainty (``slot_claims.py``).
    - ``leaders``: who leads each shard (``leaders.py``).
    - ``open_votes``: the epoch of this node's last vote in each shard, until it knows a leader as late as that.
    - ``given_up``: the nodes that must never join again (``given_up.py``).
    - ``meeting``: the nodes with which a CLUSTER MEET waits for this node's ban (``meetings.py``).
    - ``longest_lease_ms``: the length of the longest lease that this node has promised (``promises.py``).
    - ``voter_list``, ``holders``: who counts for a majority, and whom this node last backed in each shard.
    - ``voters_before_reset``: the voter list that a soft reset has put aside (``identity.py``).
    - ``may_force``: an operator has changed the primaries without an election, and the voter list has not followed yet
      (``following.py``)."""

    myself: NodeId
    nodes: Mapping[NodeId, Node]
    current_epoch: int = 0
    last_vote_epoch: int = 0
    migrating: Mapping[int, NodeId] = field(default_factory=dict)
    importing: Mapping[int, NodeId] = field(default_factory=dict)
    state: State = "fail"
    strays: int = 0
    taken: Mapping[NodeId, int] = field(default_factory=dict)
    offers: tuple[Offer, ...] = ()
    newborn: bool = False
    in_sync: Mapping[str, InSync] = field(default_factory=dict)
    voter_list: VoterList = NO_LIST
    holders: Mapping[str, Holder] = field(default_factory=dict)
    doubted: int = 0
    overdue: int = 0
    disowned: int = 0
    longest_lease_ms: int = 0
    unclaimed: int = 0
    uncertain: int = 0
    leaders: Mapping[str, Leader] = field(default_factory=dict)
    open_votes: Mapping[str, int] = field(default_factory=dict)
    given_up: frozenset[NodeId] = frozenset()
    voters_before_reset: VoterList = NO_LIST
    unreadable: int = 0
    meeting: frozenset[NodeId] = frozenset()
    may_force: bool = False

    @classmethod
    def alone(cls, node: Node) -> ClusterView:
        """The view of a new node, which contains only itself."""
        return cls(node.id, {node.id: replace(node, flags=node.flags | MYSELF)})

    # Queries --------------------------------------------------------------------------------------------------------

    @cached_property
    def me(self) -> Node:
        """This node."""
        return self.nodes[self.myself]

    @cached_property
    def my_shard_primary(self) -> Node:
        """The primary whose slots and epoch this node announces: its primary if it has a known one, else itself."""
        return self.nodes.get(self.me.primary or self.myself, self.me)

    @cached_property
    def owners(self) -> tuple[NodeId | None, ...]:
        """The owner by slot. Built once per view, on first use."""
        owners: list[NodeId | None] = [None] * SLOTS
        for node in self.nodes.values():
            for start, end in ranges_of(node.slots):
                owners[start : end + 1] = [node.id] * (end + 1 - start)
        return tuple(owners)

    @cached_property
    def identity(self) -> object:
        """An object that only this view has. It can be kept without keeping the node table alive."""
        return object()

    @cached_property
    def assigned(self) -> int:
        """The set of slots that have an owner."""
        assigned = 0
        for node in self.nodes.values():
            assigned |= node.slots
        return assigned

    @cached_property
    def size(self) -> int:
        """How many primaries own slots, failed ones included."""
        return sum(1 for node in self.nodes.values() if node.slots)

    @property
    def quorum(self) -> int:
        """The majority of the voters, failed ones included."""
        return (len(self.voter_list.ids) or self.size) // 2 + 1

    @property
    def is_acceptor(self) -> bool:
        """Whether this node's records of in-sync sets count (``voters/acceptors.py``)."""
        return self.voter_list.acceptors != VOTERS or self.myself in self.voter_list.ids

    @property
    def is_given_up(self) -> bool:
        """Whether the cluster has continued without this node."""
        return self.myself in self.given_up

    def votes(self, node: Node) -> bool:
        """Whether a node counts for majorities: it is on the voter list, or without one, a primary with slots."""
        listed = self.voter_list.ids
        return node.id in listed if listed else node.owns_slots

    def reachable_voters(self) -> list[NodeId]:
        """The voters that this node does not suspect of having failed."""
        nodes = map(self.nodes.get, self.voter_list.ids or self.nodes)
        return [node.id for node in nodes if node is not None and not node.flags & FAILING and self.votes(node)]

    @property
    def max_epoch(self) -> int:
        """The greatest epoch that this node has heard of."""
        return max(self.current_epoch, *(node.config_epoch for node in self.nodes.values()))

    @property
    def next_epoch(self) -> int:
        """An epoch above all others in this view, including those of the voter list and of the shards' leaders."""
        return max(self.max_epoch, self.voter_list.epoch, *(record.term for record in self.in_sync.values())) + 1

    def owner_of(self, slot: int) -> Node | None:
        """The node that owns ``slot``, or None."""
        owner = self.owners[slot]
        return None if owner is None else self.nodes[owner]

    def holder(self, slot: int) -> NodeId | None:
        """The id of the slot's owner, for a single lookup. Avoids building ``owners``, except in large clusters."""
        if "owners" in self.__dict__ or len(self.nodes) > _MANY:
            return self.owners[slot]
        return next((node.id for node in self.nodes.values() if node.slots >> slot & 1), None)

    def replicas_of(self, primary: NodeId) -> list[Node]:
        """The replicas of a primary, in the order in which they were met."""
        return list(self._replicas.get(primary, ()))

    @cached_property
    def _replicas(self) -> dict[NodeId | None, list[Node]]:
        by_primary: dict[NodeId | None, list[Node]] = {}
        for node in self.nodes.values():
            by_primary.setdefault(node.primary, []).append(node)
        return by_primary

    @cached_property
    def shard_mates(self) -> list[Node]:
        """The other nodes of this primary's shard. Just after a failover they are not known as its replicas yet."""
        me = self.me
        return [n for n in self.nodes.values() if n is not me and (n.primary == me.id or n.shard_id == me.shard_id)]

    def leader_of(self, shard: str) -> Node | None:
        """The primary that leads a shard. None if it is not known, or is no longer a primary of that shard."""
        node = self.nodes.get(self.leaders[shard].node) if shard in self.leaders else None
        return node if node is not None and node.is_primary and node.shard_id == shard else None

    def elected_in(self, shard: str) -> int:
        """The epoch of a shard's last known election, or 0."""
        return self.leaders[shard].epoch if shard in self.leaders else 0

    def is_replaced(self, node: Node) -> bool:
        """Whether another node has won the last known election in a node's shard."""
        return node.shard_id in self.leaders and self.leaders[node.shard_id].node != node.id

    def successor_of(self, node: Node) -> Node:
        """The primary that has replaced a node in its shard; the node itself if none has."""
        return self.leader_of(node.shard_id) or self.nodes[node.primary or node.id]

    @property
    def offered_slots(self) -> int:
        """The slots of all open offers."""
        return reduce(or_, (offer.slots for offer in self.offers), 0)

    @property
    def offered(self) -> Mapping[NodeId, int]:
        """The slots of the open offers, by target."""
        return {one.target: sum(each.slots for each in self.offers if each.target == one.target) for one in self.offers}

    def taker_of(self, offer: Offer) -> Node | None:
        """The node that knows whether an offer was taken, which is the leader of the target's shard. None if the
        target and its whole shard have been forgotten."""
        members = (node for node in self.nodes.values() if node.shard_id == offer.shard and offer.shard)
        taker = self.leader_of(offer.shard) or max(members, key=lambda node: node.is_primary, default=None)
        return taker or (self.successor_of(self.nodes[offer.target]) if offer.target in self.nodes else None)

    @property
    def migration_partners(self) -> set[NodeId]:
        """The nodes to or from which a slot of this node is moving, and those that have yet to release one."""
        return {*self.taken, *self.migrating.values(), *self.importing.values()}

    @property
    def owners_of_foreign_keys(self) -> list[Node]:
        """The owners of the slots in which this node has keys during an atomic import or deletion."""
        return [node for node in self.nodes.values() if node.slots & self.strays] if self.strays else []

    def taken_from(self, claimant: NodeId) -> int:
        """The slots that were taken from ``claimant`` by command, or from another node of its shard."""
        shard = self.nodes[claimant].shard_id
        taken = 0
        for node, slots in self.taken.items():
            if node == claimant or (shard and self.nodes[node].shard_id == shard):
                taken |= slots
        return taken

    def endpoint_epoch(self, node: Node) -> int:
        """The config epoch that a node announces. A replica announces its primary's."""
        return self.nodes[node.primary].config_epoch if node.primary is not None else node.config_epoch

    # Updates --------------------------------------------------------------------------------------------------------

    def but(self, **changes: Any) -> ClusterView:
        """A copy with these fields changed. Ten times faster than ``dataclasses.replace``, which matters when thousands
        of slots move. Cached properties carry over if the nodes are unchanged."""
        view = object.__new__(ClusterView)
        known = view.__dict__
        known.update(self.__dict__)
        if "nodes" in changes or "myself" in changes:
            for name in _FOUND_OUT:
                known.pop(name, None)
        known.pop("identity", None)
        known.update(changes)
        return view

    def with_nodes(self, nodes: Iterable[Node]) -> ClusterView:
        """With these nodes added or replaced."""
        fresh = {node.id: node for node in nodes}
        view = self.but(nodes={**self.nodes, **fresh})
        if any(node.slots or node.id in self.nodes for node in fresh.values()):
            return view
        return view._with_cached(self.assigned, self.size)

    def in_epoch(self, current: int) -> ClusterView:
        """With this current epoch."""
        return self.but(current_epoch=current)._with_cached(self.assigned, self.size)

    def amend(self, node: NodeId, **changes: Any) -> ClusterView:
        """With fields of one node changed; the same view if they were so already."""
        old = self.nodes[node]
        new = replace(old, **changes)
        if new == old:
            return self
        view = self.but(nodes={**self.nodes, node: new})
        return view._with_cached(self.assigned, self.size) if new.slots == old.slots else view

    def _with_cached(self, assigned: int, size: int) -> ClusterView:
        """With cached properties filled in. In a large cluster, recomputing them costs more than the update."""
        self.__dict__.update(assigned=assigned, size=size)
        return self

    def flag(self, node: NodeId, on: int = 0, off: int = 0) -> ClusterView:
        """With flags of one node set and cleared."""
        return self.amend(node, flags=self.nodes[node].flags & ~off | on)

    def without(self, gone: Iterable[NodeId]) -> ClusterView:
        """Without these nodes. Their slots become unassigned, their replicas lose their primary, and their migrations
        end. If a leader leaves slots behind, the primary that it has replaced may claim them again."""
        leaving = dict.fromkeys(gone)
        nodes = {
            node.id: replace(node, primary=None) if node.primary in leaving else node
            for node in self.nodes.values()
            if node.id not in leaving
        }
        owners = {(node.shard_id, node.id) for node in map(self.nodes.get, leaving) if node is not None and node.slots}
        view = self.but(
            nodes=nodes,
            leaders={shard: leader for shard, leader in self.leaders.items() if (shard, leader.node) not in owners},
            migrating={slot: node for slot, node in self.migrating.items() if node not in leaving},
            importing={slot: node for slot, node in self.importing.items() if node not in leaving},
            taken={node: slots for node, slots in self.taken.items() if node not in leaving},
            holders={shard: holder for shard, holder in self.holders.items() if holder.node not in leaving},
            meeting=self.meeting.difference(leaving),
        )
        # A record can be ahead of the news of its shard, so the end of a handshake must not remove it.
        is_member_leaving = any(not self.nodes[node].flags & HANDSHAKE for node in leaving if node in self.nodes)
        return view.without_unknown_shards() if is_member_leaving else view

    def without_unknown_shards(self) -> ClusterView:
        """Without the records about shards of which no node is known."""
        shards = {node.shard_id for node in self.nodes.values()}
        return self.but(
            leaders=_of_shards(self.leaders, shards),
            open_votes=_of_shards(self.open_votes, shards),
            in_sync=_of_shards(self.in_sync, shards) if self.in_sync else self.in_sync,
            holders={shard: each for shard, each in self.holders.items() if shard in shards or each.node in self.nodes},
        )

    def led_by(self, shard: str, leader: Leader) -> ClusterView:
        """With a shard's new leader. If that is known to be another node of the shard, it has the shard's slots."""
        votes = {each: epoch for each, epoch in self.open_votes.items() if each != shard or epoch > leader.epoch}
        current = max(self.current_epoch, leader.epoch)
        view = self.but(leaders={**self.leaders, shard: leader}, open_votes=votes, current_epoch=current)
        heir = self.nodes.get(leader.node)
        if heir is None or heir.shard_id != shard or heir.id == self.myself:
            return view
        view = view.promote(heir.id)
        for former in self.nodes.values():
            if former.shard_id == shard and former is not heir:
                view = view._passing_marks(former.id, heir.id)
                if former.slots:  # The heir's own claim, in the epoch of its election, may have other slots.
                    epoch = heir.config_epoch or min(former.config_epoch, max(leader.epoch - 1, 0))
                    view = view.assign(heir.id, former.slots).amend(heir.id, config_epoch=epoch)
        return view.but(unclaimed=self.unclaimed, uncertain=self.uncertain)

    def with_first_leaders(self) -> ClusterView:
        """With the leaders that a new node, or the nodes.conf of a version before 0.9.0, does not name."""
        owners = [] if self.leaders else [node for node in self.nodes.values() if node.slots]
        owners.sort(key=lambda node: (node.config_epoch, node.id))
        leaders = {self.me.shard_id or self.myself: Leader(0, self.myself)} if self.me.is_primary else {}
        leaders |= {node.shard_id or node.id: Leader(node.config_epoch, node.id) for node in owners}
        return self.but(leaders={**leaders, **self.leaders})

    def noting(self, shard: str, noted: InSync) -> ClusterView:
        """Return a view with this in-sync set for a shard, or the same view if it has that set already."""
        return self if self.in_sync.get(shard) == noted else self.but(in_sync={**self.in_sync, shard: noted})

    def rename(self, old: NodeId, new: Node) -> ClusterView:
        """With a node's temporary id replaced by its real one, at the same position."""
        view = self.but(nodes={n.id: n for n in (new if i == old else n for i, n in self.nodes.items())})
        return view._with_cached(self.assigned, self.size) if new.slots == self.nodes[old].slots else view

    def assign(self, node: NodeId, slots: int) -> ClusterView:
        """With these slots assigned to ``node``. Slots that leave this node lose their migrating and taken marks."""
        nodes = dict(self.nodes)
        assigned, size = self.assigned, self.size
        for other in self.nodes.values() if assigned & slots else ():
            if other.slots & slots:
                nodes[other.id] = replace(other, slots=other.slots & ~slots)
                size -= not nodes[other.id].slots
        had = nodes[node].slots
        size += bool(slots) and not had
        nodes[node] = replace(nodes[node], slots=had | slots if had else slots)
        uncertain = self.uncertain & ~slots if node == self.myself else self.uncertain | slots & ~self.nodes[node].slots
        view = self.but(nodes=nodes, unclaimed=self.unclaimed & ~slots, uncertain=uncertain)
        return view._with_cached(assigned | slots, size)._without_lost_marks()

    def unassign(self, slots: int) -> ClusterView:
        """With these slots unassigned."""
        nodes = {n.id: replace(n, slots=n.slots & ~slots) if n.slots & slots else n for n in self.nodes.values()}
        return self.but(nodes=nodes)._without_lost_marks()

    def _without_lost_marks(self) -> ClusterView:
        mine = self.my_shard_primary.slots
        migrating = {slot: to for slot, to in self.migrating.items() if mine >> slot & 1}
        view = self
        if len(migrating) != len(self.migrating):
            view = self.but(migrating=migrating)._with_cached(self.assigned, self.size)
        return view.without_taken_mark(~self.me.slots)

    def take(self, slots: int, previous: Iterable[NodeId]) -> ClusterView:
        """With these slots taken by this node by command. The ``previous`` owners may still claim them."""
        taken = {**self.taken, **{node: self.taken.get(node, 0) | slots for node in previous}}
        return self.assign(self.myself, slots).but(taken=taken)

    def without_taken_mark(self, slots: int) -> ClusterView:
        """With the taken mark cleared from these slots, so that only epochs decide their owner."""
        taken = {node: had & ~slots for node, had in self.taken.items() if had & ~slots}
        return self if taken == self.taken else self.but(taken=taken)._with_cached(self.assigned, self.size)

    def without_offer(self, offer: Offer) -> ClusterView:
        """Without an offer that is over."""
        return self.but(offers=tuple(other for other in self.offers if other != offer))

    def promote(self, node: NodeId) -> ClusterView:
        """With a replica turned into a primary without slots. It may have had siblings, so it is eligible for replica
        migration."""
        old = self.nodes[node]
        wants = MIGRATE_TO if old.primary is not None and node != self.myself else 0
        return self.amend(node, flags=old.flags & ~SLAVE | MASTER | wants, primary=None)

    def follow(self, node: NodeId, primary: NodeId | None) -> ClusterView:
        """With a node turned into a replica of ``primary`` (None: one not known yet). Its slots become unassigned."""
        old = self.nodes[node]
        shard = self.nodes[primary].shard_id if primary is not None else old.shard_id
        # A replica has no epoch of its own: it announces its primary's, or wins one in an election.
        view = self.amend(
            node, flags=old.flags & ~MASTER | SLAVE, primary=primary, slots=0, config_epoch=0, shard_id=shard
        )
        if primary is not None:
            view = view.flag(primary, on=MIGRATE_TO)
        if node == self.myself:
            return view.but(migrating={}, importing={}, taken={}, offers=())
        leader = view.leader_of(old.shard_id)
        heir = primary if shard == old.shard_id else None
        return view._passing_marks(node, heir if leader is None else leader.id)

    def _passing_marks(self, node: NodeId, heir: NodeId | None) -> ClusterView:
        """With the slots that were taken from a node counted as taken from the heir of its claims, if there is one."""
        if node not in self.taken:
            return self
        taken = {other: slots for other, slots in self.taken.items() if other != node}
        if heir is not None and heir != self.myself:
            taken[heir] = taken.get(heir, 0) | self.taken[node]
        return self.but(taken=taken)

    def bump(self) -> ClusterView:
        """With this node's config epoch bumped above all others, without consensus."""
        epoch = self.max_epoch + 1
        return self.but(current_epoch=epoch).amend(self.myself, config_epoch=epoch)

    # Comparisons and invariants -------------------------------------------------------------------------------------

    def differs_durably(self, other: ClusterView) -> bool:
        """Whether nodes.conf must be written again. Handshake nodes and PFAIL flags are not stored."""
        if (self.current_epoch, self.last_vote_epoch) != (other.current_epoch, other.last_vote_epoch):
            return True
        if self.migrating != other.migrating or self.importing != other.importing or self.myself != other.myself:
            return True
        if (self.taken, self.offers, self.longest_lease_ms) != (other.taken, other.offers, other.longest_lease_ms):
            return True
        if self.voters_before_reset != other.voters_before_reset or self.meeting != other.meeting:
            return True
        if self.may_force != other.may_force:
            return True
        if self.strays | self.disowned != other.strays | other.disowned or self.given_up != other.given_up:
            return True
        if (self._awaited_sets, self.voter_list, self.holders) != (
            other._awaited_sets,
            other.voter_list,
            other.holders,
        ):
            return True
        if (self.leaders, self.open_votes, self.uncertain) != (other.leaders, other.open_votes, other.uncertain):
            return True
        if self.nodes is other.nodes:
            return False
        for before, node in self.changes_since(other):
            if (before is None or before.flags & HANDSHAKE) and (node is None or node.flags & HANDSHAKE):
                continue
            if before is None or node is None or _durable_part(before) != _durable_part(node):
                return True
        return False

    @property
    def _awaited_sets(self) -> object:
        """The records that are worth a write of their own. During a change of voters, any node may become one."""
        return self.in_sync if self.is_acceptor or not self.voter_list.step else self.in_sync.get(self.me.shard_id)

    def changes_since(self, other: ClusterView) -> list[tuple[Node | None, Node | None]]:
        """The nodes that are not identical in another view, as pairs (there, here), with None for a missing one. Takes
        only a few C calls in the usual case that the nodes are in the same order."""
        if self.nodes is other.nodes:
            return []
        here, there = self.nodes.values(), other.nodes.values()
        pairs = list(compress(zip(there, here, strict=False), map(is_not, there, here, strict=False)))
        if len(self.nodes) >= len(other.nodes) and all(before.id == node.id for before, node in pairs):
            return [*pairs, *((None, node) for node in islice(here, len(other.nodes), None))]
        return [
            *((other.nodes.get(node.id), node) for node in here if other.nodes.get(node.id) is not node),
            *((node, None) for node in there if node.id not in self.nodes),
        ]

    def promises_beyond(self, other: ClusterView) -> bool:
        """Whether this view has a commitment that ``other`` lacks: a vote, an epoch, slots, a role, stray or offered
        slots, a shard's leader, voters, a lease holder or a given-up node. Other changes can be relearned from peers
        after a crash."""
        me, before = self.me, other.me
        arriving = self.strays & ~(other.strays | before.slots)
        return (
            self.last_vote_epoch != other.last_vote_epoch
            or self.open_votes != other.open_votes
            or self.given_up != other.given_up
            or self.leaders.get(me.shard_id) != other.leaders.get(me.shard_id)
            or self.longest_lease_ms > other.longest_lease_ms
            or (self.voter_list, self.holders) != (other.voter_list, other.holders)
            or (self.in_sync is not other.in_sync and self._leaders_beside(other) != other._leaders_beside(self))
            or (me.id, me.primary, me.config_epoch) != (before.id, before.primary, before.config_epoch)
            or bool(me.slots & ~before.slots or arriving)
            or self.offered_slots & me.slots != other.offered_slots & before.slots
            or (me.is_primary and bool(other.disowned & ~self.disowned))
        )

    def _leaders_beside(self, other: ClusterView) -> dict[str, object]:
        """Return what the leases of the shards' leaders rest on, which does not depend on the members of their sets.
        The records that both views share are left out, and so are those on which no other node relies."""
        theirs = other.in_sync.get
        changed = [(shard, noted) for shard, noted in self.in_sync.items() if noted is not theirs(shard)]
        return {
            shard: (noted.ballot, noted.since[:2], bool(noted.copies))
            for shard, noted in changed
            if self.is_acceptor or noted.leader == self.myself
        }

    def opens_beyond(self, other: ClusterView) -> bool:
        """Whether a slot is migrating here but not in ``other``. That becomes a commitment once a key is moved."""
        if self.migrating is other.migrating:
            return False
        return any(other.migrating.get(slot) != node for slot, node in self.migrating.items())

    def check_follows(self, before: ClusterView) -> None:
        """Assert that this view takes back nothing on which other nodes rely. Only CLUSTER RESET may do that."""
        assert self.myself == before.myself, "the node's ID has changed"
        assert self.current_epoch >= before.current_epoch, "the current epoch has fallen"
        assert self.last_vote_epoch >= before.last_vote_epoch, "a vote was forgotten"
        assert self.voter_list >= before.voter_list, "an older voter list has returned"
        if self.in_sync is not before.in_sync:
            for shard, noted in self.in_sync.items():
                last = before.in_sync.get(shard, noted)
                assert noted is last or noted.ballot >= last.ballot, "an older leader has returned"

    def check(self) -> None:
        """Assert the view's invariants. That takes milliseconds, so only the tests do it."""
        seen = 0
        for key, node in self.nodes.items():
            assert key == node.id
            # A slot has one owner.
            assert not seen & node.slots
            assert 0 <= node.slots <= ALL_SLOTS
            seen |= node.slots
            # A node has one role, and only a primary owns slots.
            assert bool(node.flags & MASTER) != bool(node.flags & SLAVE) or node.flags & HANDSHAKE
            assert not (node.flags & SLAVE and node.slots)
            # Only a replica has a primary, which must be a known node.
            assert node.primary is None or (node.flags & SLAVE and node.primary in self.nodes and node.primary != key)
            assert bool(node.flags & MYSELF) == (key == self.myself)
            assert node.config_epoch <= self.current_epoch or node.flags & HANDSHAKE
        # Cached properties that were carried over match a recomputation.
        assert (self.assigned, self.size) == (seen, sum(1 for node in self.nodes.values() if node.slots))
        # A migrating slot belongs to this node or its primary.
        assert all(self.my_shard_primary.slots >> slot & 1 for slot in self.migrating)
        assert all(0 <= slot < SLOTS for slot in self.importing)
        # Taken slots belong to this node, and their previous owner is known.
        assert all(slots and not slots & ~self.me.slots for slots in self.taken.values())
        assert all(node in self.nodes and node != self.myself for node in self.taken)
        assert slots_of(seen) == tuple(slot for slot, owner in enumerate(self.owners) if owner is not None)


def _of_shards[Record](records: Mapping[str, Record], shards: set[str]) -> Mapping[str, Record]:
    return {shard: record for shard, record in records.items() if shard in shards}


def _durable_part(node: Node) -> Node:
    """The node without PFAIL and without the flag derived from its replicas."""
    private = PFAIL | MIGRATE_TO
    return replace(node, flags=node.flags & ~private) if node.flags & private else node
