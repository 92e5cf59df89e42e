"""The records in which the cluster machine keeps its state about failovers."""

from dataclasses import dataclass, field
from math import inf

from ..bus.messages import FORCEACK, PAUSED
from ..phases import NO_REASON, Reason
from ..timing import VOTE_LIFE
from ..topology.nodes import NodeId


@dataclass(slots=True)
class Watch:
    """A replica's check of its primary. Its rules are in ``primary_watch.py``."""

    due: float
    alerted: bool = False


@dataclass(slots=True)
class Candidacy:
    """A replica's attempt to replace its primary, or a primary's attempt to be elected again."""

    primary: NodeId
    election_at: float
    rank: int
    epoch: int = 0
    """The epoch in which this replica has requested votes, or 0 if it has not yet."""
    asked_at: float = 0.0
    ask_again_at: float = 0.0
    votes: dict[NodeId, float] = field(default_factory=dict)
    """For each voter, the time until which its vote counts."""
    vote_seconds: float = field(default_factory=lambda: VOTE_LIFE)
    """For how long this replica asks votes to count."""


@dataclass(slots=True)
class Election:
    """This node as a candidate. Its rules are in ``election.py``."""

    candidacy: Candidacy | None = None
    due: float = inf
    complained_at: float = -inf
    called_until: float = 0.0
    """Until this time the replica may stand for election although it has restarted. That is allowed when all members of
    the in-sync set have restarted, and this one has the most data, or when it is forced and its AOF is whole."""

    def withdraw(self) -> None:
        """Give up the candidacy, if there is one. A vote that arrives later does not count."""
        self.candidacy = None

    def start_over(self) -> None:
        """Give up the candidacy and the permission to stand, which were meant for another primary or other data."""
        self.candidacy = None
        self.called_until = 0.0

    def call(self, until: float) -> None:
        """Let this replica stand until that time, although its copy is not in the in-sync set."""
        self.called_until = until


@dataclass(slots=True)
class Votes:
    """The votes that this node has cast, and heard of. Its rules are in ``election.py`` and ``voters/ballots.py``."""

    closed_epoch: int = 0
    """This node gives no further vote in this epoch or an earlier one. It has voted in it for a change of voters, or
    before its restart."""
    last_votes: dict[str, tuple[int, NodeId]] = field(default_factory=dict)
    """The epoch and the candidate of this node's last vote, by shard. A change of voters has the empty name."""
    running_until: dict[str, float] = field(default_factory=dict)
    """Until when this node's last vote in a manual failover counts, by shard."""
    voted_offsets: dict[str, int] = field(default_factory=dict)
    """The offset of the candidate that got this node's last vote, by shard."""
    challenged_in: int = 0
    """The greatest epoch in which another node has an open vote in this primary's shard."""

    def record_vote(self, shard: str, epoch: int, candidate: NodeId, running_until: float, offset: int = 0) -> None:
        """This node has voted."""
        self.running_until[shard], self.voted_offsets[shard] = running_until, offset
        self.last_votes[shard] = (epoch, candidate)
        if not shard:
            self.closed_epoch = epoch


@dataclass(slots=True)
class Tail:
    """A candidate's attempt to fetch the last writes of ``primary`` from ``sibling``. Its rules are in ``tail.py``."""

    sibling: NodeId = ""
    primary: NodeId = ""
    until: float = inf
    """When the candidate stands without those writes."""
    retry_at: float = 0.0
    """The earliest time for another attempt."""


@dataclass(slots=True)
class ManualFailover:
    """Either side of a failover that does not wait for a failure. Its rules are in ``manual_failover.py``."""

    until: float | None = None
    """When the failover times out, or None if there is no manual failover."""
    # ---- the replica
    insist_at: float = 0.0
    target: int | None = None
    """On the replica, the final offset that its paused primary has reported."""
    target_at: float = 0.0
    """When that offset arrived."""
    paused_until: float = -inf
    """On the replica, the time until which that primary is sure to accept no writes."""
    ordered: bool = False
    """The replica stands for election although its primary has not failed."""
    step_aside_at: float = -inf
    """When the primary last began to ask this replica to take over (``StepAside``)."""
    # ---- the primary
    pausing_for: NodeId | None = None
    pausing_since: float = 0.0
    requested_until: float | None = None
    """When that replica's failover times out, on its own clock. By this it recognizes the answer to its request."""
    successor_process: int = 0
    """The process of that replica, which forgets the failover if it restarts."""
    paused: bool = False
    """The primary has paused its writes, and its offset is final."""

    @property
    def flags(self) -> int:
        """The bits that this state sets in ``Header.mflags``."""
        return FORCEACK * self.ordered | PAUSED * self.paused

    def is_final(self, offset: int) -> bool:
        """Whether a replica with this offset has all that its paused primary has written."""
        return self.target is not None and offset >= self.target

    def forget(self, election: Election) -> None:
        """End the manual failover, on either side. Its election ends too, because the primary may be writing again."""
        if self.ordered:
            election.withdraw()
        self.until = self.target = self.pausing_for = self.requested_until = None
        self.insist_at, self.paused_until = 0.0, -inf
        self.ordered = self.paused = False


@dataclass(slots=True)
class Resignation:
    """A primary's search for a successor. Its rules are in ``resignation.py``."""

    asked_at: float = -inf
    turns: int = 0
    """How often it has asked a replica because it cannot write."""
    replaced_at: float | None = None
    unfollowed_terms: set[int] = field(default_factory=set)
    """The terms in which this node has stepped down for lack of replicas, since replication last worked."""
    withholds_until: float = -inf
    """Until this time no replica may connect. It would get writes that the successor lacks, and need a full sync."""


@dataclass(slots=True)
class Comparison:
    """The state of a node that may lack writes, and looks for the node of its shard that has the most.

    Its rules are in ``comparison.py``.
    """

    asked_since: float
    pending: bool = False
    """This node is a primary, and may not serve until the comparison has ended."""
    reason: Reason = NO_REASON
    """What this node waits for."""
    best: NodeId | None = None
    """The node that should take over, once that is known."""
    logged_best: NodeId | None = None
    """The last such node that the log has named."""
    complained_at: float = -inf
    """When the log last said that the wait goes on."""
    version: tuple[int, str, int] | None = None
    """The version of the in-sync set whose members this node asks."""
    copy_ids: dict[NodeId, str] = field(default_factory=dict)
    """The copy ID that each other node has reported in answer to a question sent since ``asked_since``."""
    ask_at: float = 0.0
    insist_at: float = 0.0
    due: float = inf
    is_alone: bool = False
    """This node has known no other node of its shard since its start."""

    def record_copy(self, node: NodeId, copy_id: str, asked_at: float) -> None:
        """A node has told the ID of its copy, in answer to a question that was sent at that time."""
        if asked_at >= self.asked_since:
            self.copy_ids[node] = copy_id
