"""How far a copy of a shard's data has come, in a form that survives a restart (``comparison.py``)."""

from __future__ import annotations

from typing import NamedTuple


class Position(NamedTuple):
    """``offset``: the replication offset of the copy's last write; 0: unknown. ``epoch``: the config epoch of the
    primary that made it. ``loading``: the copy is not in memory yet. ``live``: it is a replica's, and has followed its
    primary since the node's start. ``term``: that primary's as the shard's leader, with quorum durability."""

    epoch: int = 0
    offset: int = 0
    loading: bool = False
    live: bool = False
    term: int = 0

    def is_ahead_of(self, other: Position) -> bool:
        """Whether this copy has more of the shard's history. What a deposed primary went on to write counts less than
        the writes of its successor, and what a leader lost in a restart less than what it wrote afterwards."""
        if self.term and other.term and self.term != other.term:
            return self.term > other.term
        return (self.epoch, self.offset) > (other.epoch, other.offset)
