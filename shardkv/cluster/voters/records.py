"""What a node persists about voters."""

from typing import Final, NamedTuple

from ..topology.nodes import NodeId

VOTERS_MAX: Final = 99
"""The most voters that a cluster can have. The limit is low because every bus message carries the list."""

ALL_NODES: Final = 0
SWITCHING: Final = 1
VOTERS: Final = 2


class VoterList(NamedTuple):
    """One version of the voter list. Of two versions, the greater one wins.

    ``epoch`` is the epoch of the election that allowed this version. ``step`` is 0 for the unchanged list, and 1 after
    the change. ``ids`` are sorted. If there are none, the primaries with slots vote. ``acceptors`` says who
    records the in-sync sets (``acceptors.py``). A list that ``follows`` the primaries changes with them
    (``following.py``).
    """

    epoch: int = 0
    step: int = 0
    ids: tuple[NodeId, ...] = ()
    acceptors: int = ALL_NODES
    follows: bool = False

    @property
    def is_chosen(self) -> bool:
        """Whether an operator has chosen these voters."""
        return bool(self.chosen_ids)

    @property
    def chosen_ids(self) -> tuple[NodeId, ...]:
        """The voters that an operator has chosen. There are none if the list follows the primaries."""
        return () if self.follows else self.ids

    @property
    def version(self) -> tuple[int, int, tuple[NodeId, ...], int]:
        """All that decides which majority counts."""
        return self.epoch, self.step, self.ids, self.acceptors


NO_LIST: Final = VoterList()


class Holder(NamedTuple):
    """The last primary of a shard to which this node has granted a lease, and the epoch of its election."""

    node: NodeId
    epoch: int
