"""One node's record of a shard's in-sync set: the copies that have every acknowledged write (``durability.py``)."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import NamedTuple

from ..nodes import NodeId


class Copy(NamedTuple):
    """A node's dataset, from when it is complete until the node restarts or the data is replaced. After that it is a
    new copy with a new ``copy_id``."""

    node: NodeId
    copy_id: str


@dataclass(frozen=True, slots=True)
class InSync:
    """A node's record for a shard. ``leader`` may lead it by the votes of epoch ``term``. ``copies`` is the newest set,
    and ``since`` its version: (term, leader, change number). Without copies the shard guarantees no durability and any
    node may lead it."""

    term: int
    leader: NodeId
    copies: tuple[Copy, ...] = ()
    since: tuple[int, str, int] = (0, "", 0)

    @property
    def ballot(self) -> tuple[int, NodeId]:
        """The term and its leader. The greater ballot wins; no two leaders share one."""
        return self.term, self.leader

    @property
    def number(self) -> int:
        """How often the present leader has changed the set."""
        return self.since[2] if self.since[:2] == self.ballot else 0

    @property
    def as_noted(self) -> InSync | None:
        """The record as of the set's last change, without later requests to lead. None without a set."""
        return self.led_by(self.since[0], self.since[1]) if self.since[0] else None

    def led_by(self, term: int, leader: NodeId) -> InSync:
        """With another leader, and the same set."""
        return replace(self, term=term, leader=leader)

    def joined(self, other: InSync) -> InSync:
        """Merge two records: the greater ballot and the newer set."""
        newer = other if other.since > self.since else self
        term, leader = max(self.ballot, other.ballot)
        return self if newer is self and self.ballot == (term, leader) else newer.led_by(term, leader)

    def names(self, node: NodeId) -> bool:
        """Whether a copy of this node is in the set."""
        return any(copy.node == node for copy in self.copies)


@dataclass(frozen=True, slots=True)
class AwaitCopies:
    """Release a reply once these copies have the writes that it could reveal, provided it was produced before
    ``until``. ``copies`` None: release nothing for now. ``refusal``: if set, the reason to refuse key commands until
    further notice. ``serial`` counts the changes of ``copies``. ``abandon``: the replies so far will never be safe,
    because another node may lead the shard now or too few copies are left. ``gathering``: postpone writes that lack
    ``min-replicas-to-write``, because the replicas of a new primary are still connecting."""

    copies: tuple[Copy, ...] | None
    serial: int
    until: float
    refusal: str = ""
    abandon: bool = False
    gathering: bool = False


@dataclass(frozen=True, slots=True)
class CopyState:
    """The progress of a connected replica that has identified its copy. ``caught_up``: it lacks only the latest writes.
    ``whole``: the last ``AwaitCopies`` includes it, and it has every write that may have been acknowledged. ``late``:
    seconds for which its acknowledgement has been outstanding. ``behind``: it does not keep pace with another replica
    at this moment. ``steady``: seconds since that was last so."""

    copy: Copy
    caught_up: bool
    whole: bool
    late: float
    behind: bool = False
    steady: float = float("inf")
