"""The keeper's immutable model of a cluster (``ClusterModel``) and the steps that change it.

Applying a step to the model predicts the cluster's state, so plans can be computed, shown and tested without nodes.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import ClassVar, Final, Protocol

from ..address import Address
from ..shell_commands import admin_command, redis_cli_command
from ..slots import show_ranges, to_ranges

#: A slot's cost: CPU seconds per second, and bytes.
type Cost = tuple[float, float]
NOTHING: Final = (0.0, 0.0)


@dataclass(frozen=True, slots=True)
class Member:
    """A node of the cluster. ``primary`` is the id that it follows; without one and without slots it is a spare.

    ``gone``: it has failed and been silent for longer than the limit. A spare that ``votes`` is a witness, and stays
    one. ``leaving``: its host is being removed. ``electable``: it may be promoted to spread the primaries.
    ``may_run``: it does not answer but is not lost, so it can be replaced, and must not be forgotten.
    ``successor``: a plan has given its last slot to this node, and it has not followed.
    """

    id: str
    address: Address
    primary: str | None = None
    slots: frozenset[int] = frozenset()
    gone: bool = False
    votes: bool = False
    zone: str = ""
    leaving: bool = False
    electable: bool = True
    may_run: bool = False
    successor: str | None = None

    @property
    def host(self) -> str:
        """Its host, which is its failure domain."""
        return self.address.host

    @property
    def is_spare(self) -> bool:
        """Whether it is available for any role."""
        return self.primary is None and not self.slots and not self.gone and not self.votes


@dataclass(frozen=True, slots=True)
class ClusterModel:
    """A whole cluster. ``doubts`` are reasons not to change it now. ``costs`` is None unless requested.

    ``strangers`` are nodes that should belong to it and do not. ``returning`` has the ids of the members that are gone
    because they were reset, and that should be brought back.
    """

    members: tuple[Member, ...]
    doubts: tuple[str, ...] = ()
    strangers: tuple[Address, ...] = ()
    costs: Mapping[int, Cost] | None = field(default=None, hash=False)
    wanted_replicas: int = 0  #: what the cluster has stored, or 0
    returning: frozenset[str] = frozenset()

    @property
    def owners(self) -> list[Member]:
        """The primaries with slots, in an order that does not depend on which node was queried."""
        return sorted((member for member in self.members if member.slots), key=lambda member: member.id)

    @property
    def spares(self) -> list[Member]:
        """The nodes available for any role."""
        taken = {member.id for member in self.empty_primaries}
        return [member for member in self.members if member.is_spare and member.id not in taken]

    @property
    def empty_primaries(self) -> list[Member]:
        """The primaries that have replicas but no slots, as that of a new shard has at first."""
        followed = {member.primary for member in self.members if not member.gone}
        empty = (member for member in self.members if member.primary is None and not member.slots and not member.gone)
        return sorted((member for member in empty if member.id in followed), key=lambda member: member.id)

    @property
    def is_sound(self) -> bool:
        """Whether it is safe to change: all slots are served and all nodes agree."""
        return not self.doubts and not any(member.gone and member.slots for member in self.members)

    def replicas_of(self, primary: Member) -> list[Member]:
        """A primary's replicas that are not gone."""
        return [member for member in self.members if member.primary == primary.id and not member.gone]

    def but(self, *changed: Member) -> ClusterModel:
        """A copy with these members replaced."""
        fresh = {member.id: member for member in changed}
        return replace(self, members=tuple(fresh.get(member.id, member) for member in self.members))


def _with_lone_voters_following(model: ClusterModel) -> ClusterModel:
    """An emptied primary that votes follows its last slot once it has no replica, also during a change of hosts."""
    lone = (node for node in model.members if node.successor and node.votes and not model.replicas_of(node))
    return model.but(*(replace(node, primary=node.successor, successor=None) for node in lone))


# the steps ----------------------------------------------------------------------------------------------------------


class _Change(Protocol):
    """The interface of all steps."""

    __slots__ = ()

    def back(self, friend: Address) -> str:
        """The command that undoes the step. ``friend`` is any node that remains in the cluster."""

    def after(self, model: ClusterModel) -> ClusterModel:
        """The model after this step."""


@dataclass(frozen=True, slots=True)
class Join(_Change):
    """A new node joins as a spare."""

    word: ClassVar = "join"
    node: Address
    why: str

    def __str__(self) -> str:
        return f"{self.node} joins as a spare"

    def back(self, friend: Address) -> str:
        return admin_command("remove-node", friend, self.node)

    def after(self, model: ClusterModel) -> ClusterModel:
        newcomer = Member(f"joined:{self.node}", self.node)
        left = tuple(place for place in model.strangers if place != self.node)
        return replace(model, members=(*model.members, newcomer), strangers=left)


@dataclass(frozen=True, slots=True)
class Rejoin(_Change):
    """A node that was reset returns under its ID, as a replica of a primary or else without a role."""

    word: ClassVar = "rejoin"
    node: Member
    primary: Member | None
    why: str

    def __str__(self) -> str:
        return f"{self.node.address} returns{f' as a replica of {self.primary.address}' if self.primary else ''}"

    def back(self, friend: Address) -> str:
        return admin_command("remove-node", friend, self.node.address)

    def after(self, model: ClusterModel) -> ClusterModel:
        returned = replace(self.node, primary=self.primary.id if self.primary else None, gone=False)
        return replace(model.but(returned), returning=model.returning - {self.node.id})


@dataclass(frozen=True, slots=True)
class Attach(_Change):
    """A spare, or a replica that its shard can do without, becomes a replica of a primary."""

    word: ClassVar = "attach"
    spare: Member
    primary: Member
    why: str

    def __str__(self) -> str:
        return f"{self.spare.address} becomes a replica of {self.primary.address}"

    def back(self, friend: Address) -> str:
        return admin_command("remove-node", self.primary.address, self.spare.address)

    def after(self, model: ClusterModel) -> ClusterModel:
        moved = (self.spare, *model.replicas_of(self.spare))
        model = model.but(*(replace(node, primary=self.primary.id, successor=None) for node in moved))
        return _with_lone_voters_following(model)


@dataclass(frozen=True, slots=True)
class Release(_Change):
    """A surplus replica becomes a spare."""

    word: ClassVar = "release"
    replica: Member
    primary: Member
    why: str

    def __str__(self) -> str:
        return f"{self.replica.address} leaves {self.primary.address} and becomes a spare"

    def back(self, friend: Address) -> str:
        return admin_command("replicate", self.primary.address, self.replica.address, self.primary.address)

    def after(self, model: ClusterModel) -> ClusterModel:
        return model.but(replace(self.replica, primary=None, votes=False))


@dataclass(frozen=True, slots=True)
class Forget(_Change):
    """All nodes forget one that is gone or leaving."""

    word: ClassVar = "forget"
    node: Member
    why: str

    def __str__(self) -> str:
        name = self.node.address if self.node.host else f"the former node {self.node.id[:8]}"
        return f"{name} is forgotten"

    def back(self, friend: Address) -> str:
        return admin_command("add-node", self.node.address, friend)

    def after(self, model: ClusterModel) -> ClusterModel:
        return replace(model, members=tuple(member for member in model.members if member.id != self.node.id))


@dataclass(frozen=True, slots=True)
class HandOver(_Change):
    """A replica is promoted by a lossless manual failover."""

    word: ClassVar = "hand-over"
    replica: Member
    primary: Member
    why: str

    def __str__(self) -> str:
        return f"{self.replica.address} takes the place of {self.primary.address}"

    def back(self, friend: Address) -> str:
        return admin_command("failover", self.replica.address, self.primary.address)

    def after(self, model: ClusterModel) -> ClusterModel:
        followers = [replace(member, primary=self.replica.id) for member in model.replicas_of(self.primary)]
        head = replace(self.replica, primary=None, slots=self.primary.slots)
        return model.but(*followers, replace(self.primary, primary=self.replica.id, slots=frozenset()), head)


@dataclass(frozen=True, slots=True)
class MoveSlots(_Change):
    """Slots move between primaries. Moving them to a spare creates a shard. A shard that loses its last slot
    replicates the new owner if it ``follows``, which it does not during a change of hosts."""

    word: ClassVar = "move-slots"
    slots: tuple[int, ...]
    source: Member
    target: Member
    why: str
    follows: bool = True

    def __str__(self) -> str:
        ranges = show_ranges(to_ranges(self.slots))
        return f"{len(self.slots)} slot(s) go from {self.source.address} to {self.target.address}: {ranges}"

    def back(self, friend: Address) -> str:
        edges = (edge for pair in to_ranges(self.slots) for edge in pair)
        return redis_cli_command(
            self.target.address, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", *edges, "NODE", self.source.id
        )

    def after(self, model: ClusterModel) -> ClusterModel:
        source = replace(self.source, slots=self.source.slots.difference(self.slots))
        model = model.but(source, replace(self.target, slots=self.target.slots.union(self.slots)))
        if source.slots:
            return model
        if self.follows:
            return Attach(source, self.target, self.why).after(model)
        return _with_lone_voters_following(model.but(replace(source, successor=self.target.id)))


@dataclass(frozen=True, slots=True)
class SetVoters(_Change):
    """The cluster gets a new list of voters."""

    word: ClassVar = "set-voters"
    voters: tuple[Member, ...]
    why: str

    def __str__(self) -> str:
        return f"{', '.join(str(voter.address) for voter in self.voters)} become the voters"

    def back(self, friend: Address) -> str:
        return admin_command("voters", friend, "NODE...")

    def after(self, model: ClusterModel) -> ClusterModel:
        ids = {voter.id for voter in self.voters}
        return model.but(*(replace(member, votes=member.id in ids) for member in model.members))


type Step = Join | Rejoin | Attach | Release | Forget | HandOver | MoveSlots | SetVoters
