"""The records in which the cluster machine keeps its state about voters."""

from dataclasses import dataclass, field

from ..quorum.in_sync import InSync
from ..topology.nodes import NodeId
from .records import NO_LIST, VoterList


@dataclass(slots=True)
class Leases:
    """The write lease that this node holds as a primary. Its rules are in ``leases.py``."""

    was_needed: bool = False
    granted_until: float = float("-inf")
    """The end of a lease that does not rest on answers from the present voters. A node has such a lease after its
    promotion, or from an earlier voter list."""
    held: dict[NodeId, float] = field(default_factory=dict)
    """For each voter, the time until which it backs this primary."""
    since: float = float("inf")
    """When this node began to ask for leases. A grant for an earlier request is from an earlier time as primary, and
    does not count."""
    asked_at: float = float("-inf")
    due: float = float("inf")

    def note_role(self, needs_lease: bool, until: float) -> None:
        """A node that has just begun to need a lease has one until that time, without any answer."""
        if needs_lease and not self.was_needed:
            self.granted_until = until
        self.was_needed = needs_lease

    def grant(self, until: float) -> None:
        """This primary has a lease until that time, without any answer."""
        self.was_needed, self.granted_until = True, until

    def limit(self, until: float) -> None:
        """Let the lease that needs no answers end at that time."""
        self.granted_until = until

    def renew_at(self, time: float) -> None:
        """Ask the voters for a lease at that time."""
        self.due = time


@dataclass(slots=True)
class Change:
    """A change of voters that this node leads. Its rules are in ``changes.py``."""

    goal: tuple[NodeId, ...]
    gives_up_at: float
    known: VoterList = NO_LIST
    """The list that this node last saw or made. If it finds another one, another node is changing the voters."""
    follows: bool = False
    """Whether the new list follows the primaries."""
    epoch: int = 0
    """The epoch of the present step, or 0 if the step has not begun."""
    acks: dict[NodeId, None] = field(default_factory=dict)
    """The nodes that have voted in that epoch. After the election, it has those that have stored the list instead."""
    rounds: dict[int, dict[NodeId, None]] = field(default_factory=dict)
    """The votes in each epoch that the present step has tried. A majority in any of them wins the election."""
    asked_since: float = 0.0
    """When the present step began."""
    election_ends_at: float = 0.0
    recorded_at: float = float("inf")
    """When a majority had recorded the list."""
    due: float = 0.0
    planned: VoterList = NO_LIST
    """The list with which the present step ends."""
    records: tuple[tuple[str, InSync], ...] | None = None
    """The sum of the records that a majority has told in the present step."""
    has_stored: dict[NodeId, bool] = field(default_factory=dict)
    """The nodes that have told their records, and whether each has stored that sum."""
    backed: dict[NodeId, tuple[NodeId, ...]] = field(default_factory=dict)
    """For each node that has stored the list, the nodes to which it has granted a lease that still runs."""

    @property
    def elected(self) -> bool:
        """Whether the step's election is won."""
        return 0 < self.epoch == self.known.epoch


@dataclass(slots=True)
class Following:
    """When this node compares the voter list with the primaries. Its rules are in ``following.py``."""

    due: float = float("inf")
    seen: object = None
    """The token of the last view that this node has looked at."""
    differs_since: float = float("inf")
