"""Describes how many of a shard's writes a node has, in a form that survives a restart (``comparison.py``)."""

from typing import NamedTuple


class Position(NamedTuple):
    """The last write in a node's data.

    ``offset`` is the replication offset of that write, or 0 if it is unknown. ``epoch`` is the config epoch of the
    primary that made it, and ``term`` is the epoch since which that primary led the shard.
    The files of some releases have no term, which is then 0.

    ``loading`` says that the node has not finished loading its data. ``live`` says that the node is a replica, and has
    been connected to its primary since it started.
    """

    epoch: int = 0
    offset: int = 0
    loading: bool = False
    live: bool = False
    term: int = 0

    def is_ahead_of(self, other: Position) -> bool:
        """Whether this node has more of the shard's history than the other.

        Offsets alone cannot decide that. A replaced primary may have gone on writing, and those writes count less than
        its successor's. Likewise, writes that a leader lost in a restart count less than those that it made afterwards.
        """
        if self.term and other.term and self.term != other.term:
            return self.term > other.term
        return (self.epoch, self.offset) > (other.epoch, other.offset)
