"""What one node knows of a shard's in-sync set, which lists the copies that have every acknowledged write."""

from dataclasses import dataclass, field, replace
from typing import NamedTuple

from ...extensions import SharedField
from ..topology.nodes import NodeId


class Copy(NamedTuple):
    """The data of one node. When the node restarts or replaces its data, it has a new copy with a new ``copy_id``."""

    node: NodeId
    copy_id: str


@dataclass(frozen=True, slots=True)
class InSync:
    """What a node has recorded about a shard.

    ``leader`` may lead the shard, because it was accepted in the epoch ``term``. ``copies`` is the newest set.
    ``since`` is the version of that set, and consists of a term, a leader and the number of the change. If there are no
    copies, the shard guarantees no durability, and any node may lead it.
    """

    term: int
    leader: NodeId
    copies: tuple[Copy, ...] = ()
    since: tuple[int, str, int] = (0, "", 0)

    @property
    def ballot(self) -> tuple[int, NodeId]:
        """The term together with its leader. The greater ballot wins, and no two leaders have the same one."""
        return self.term, self.leader

    @property
    def number(self) -> int:
        """How often the present leader has changed the set."""
        return self.since[2] if self.since[:2] == self.ballot else 0

    @property
    def as_noted(self) -> InSync | None:
        """This record as it was when the set last changed, without later requests to lead. None if there is no set."""
        return self.led_by(self.since[0], self.since[1]) if self.since[0] else None

    def led_by(self, term: int, leader: NodeId) -> InSync:
        """Return a record with another leader and the same set."""
        return replace(self, term=term, leader=leader)

    def joined(self, other: InSync) -> InSync:
        """Merge two records. The result has the greater ballot and the newer set."""
        newer = other if other.since > self.since else self
        term, leader = max(self.ballot, other.ballot)
        return self if newer is self and self.ballot == (term, leader) else newer.led_by(term, leader)

    def names(self, node: NodeId) -> bool:
        """Whether a copy of this node is in the set."""
        return any(copy.node == node for copy in self.copies)


@dataclass(frozen=True, slots=True)
class AwaitCopies:
    """Tells the engine when it may send a reply.

    A reply may be sent once all ``copies`` have the writes that it could reveal, and only if it was produced before
    ``until``. If ``copies`` is None, no reply may be sent for now. ``serial`` counts the changes of ``copies``.

    - If ``refusal`` is set, the engine refuses commands with keys, and gives this reason.
    - If ``abandon`` is set, the replies that wait can never be sent, because another node may lead the shard or too few
      copies are left.
    - If ``gathering`` is set, the primary is waiting for its replicas or its lease, and the engine postpones writes.
    - If ``renewing`` is set too, it is waiting for its lease, and the engine also postpones reads.
    - If ``lacks_lease`` is set, a primary without quorum durability may have been replaced. The engine refuses all
      writes, including those without keys.
    - ``missing`` is the number of ``copies`` that do not answer. They do not count for ``min-replicas-to-write``.
    - If ``allows_reads`` is set, the refusal spares the reads whose replies would not have to wait.
    - If ``allows_stale_reads`` is set, the primary lacks only a majority. The refusal spares those of the same reads
      that need no lease, although another node may have later writes.
    """

    copies: SharedField[tuple[Copy, ...] | None]
    serial: int
    until: SharedField[float]
    refusal: SharedField[str] = ""
    abandon: bool = False
    gathering: bool = False
    missing: int = 0
    allows_reads: bool = False
    allows_stale_reads: bool = False
    renewing: bool = False
    lacks_lease: bool = False
    rests_on_disk: bool = field(default=True, compare=False)
    """The order waits for nodes.conf like other effects. Without quorum durability it concerns only the lease."""

    @property
    def refuses_all(self) -> bool:
        """Whether the engine refuses every command with keys, except for the reads that may be stale."""
        return bool(self.refusal) and not self.allows_reads


@dataclass(frozen=True, slots=True)
class CopyState:
    """The progress of a connected replica that has identified its copy.

    - ``caught_up`` is set if the replica lacks only the latest writes.
    - ``whole`` is set if the replica has every write that may have been acknowledged, and the last ``AwaitCopies``
      lets no further write be acknowledged without it.
    - ``late`` is the number of seconds for which the primary has been waiting for its acknowledgement.
    - ``behind`` is set while it is slower than another replica, and ``steady`` is the number of seconds since that was
      last the case.
    """

    copy: Copy
    caught_up: bool
    whole: bool
    late: float
    behind: bool = False
    steady: float = float("inf")
