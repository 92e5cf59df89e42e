"""The parts of the cluster machine's state that end with a role, with a copy of the data, or with the node's ID.

``Core`` replaces each group as a whole, so a new field needs no code that clears it. A record that must outlive these
events is a field of ``Core`` itself.
"""

from dataclasses import dataclass, field

from .bus.messages import VotersRequest
from .clients.replica_lag import ReplicaLag
from .failover.replica_staleness import ReplicaStaleness
from .failover.state import Tail, Votes, Watch
from .quorum.state import Backing, Leadership, Selection, Standbys
from .state import Partners
from .topology.nodes import NodeId
from .voters.state import Change, Following, Leases


@dataclass(slots=True)
class AsReplica:
    """What ends when this node gets another primary, or is promoted."""

    watch: Watch
    staleness: ReplicaStaleness = field(default_factory=ReplicaStaleness)
    lag: ReplicaLag = field(default_factory=ReplicaLag)
    tail: Tail = field(default_factory=Tail)
    standbys: Standbys = field(default_factory=Standbys)
    primarys_strays: int = 0
    """The slots that the primary currently lists in ``Header.strays``."""


@dataclass(slots=True)
class AsPrimary:
    """What ends when this node steps down."""

    leases: Leases = field(default_factory=Leases)
    partners: Partners = field(default_factory=Partners)
    leadership: Leadership = field(default_factory=Leadership)
    backing: Backing = field(default_factory=Backing)
    selection: Selection = field(default_factory=Selection)


@dataclass(slots=True)
class AsCopy:
    """What ends when this node's data get a new copy ID."""

    won: tuple[int, str, int] | None = None
    """The version of the in-sync set among whose members this node has turned out to have the most data."""
    followed_term: int = 0
    """The term of the last leader whose writes this node got as a replica. It is 0 once this node has recorded a
    set."""


@dataclass(slots=True)
class AsId:
    """What ends when this node takes a new ID."""

    votes: Votes = field(default_factory=Votes)
    change: Change | None = None
    proposer: NodeId | None = None
    """The node that has asked this one to confirm the present voter list."""
    unconfirmed: tuple[int, VotersRequest] | None = None
    """The link and the request of that node, until it has its answer."""
    following: Following = field(default_factory=Following)
    may_lack_records: bool = False
    """A stranger has named this node as a voter, and only its handshakes can still explain that (``identity.py``)."""
