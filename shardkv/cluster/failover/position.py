"""How far a copy of a shard's data has come, in a form that survives a restart (``stepping_aside.py``)."""

from __future__ import annotations

from typing import NamedTuple


class Position(NamedTuple):
    """``offset``: the replication offset of the copy's last write; 0: unknown. ``epoch``: the config epoch of the
    primary that made it. ``loading``: the copy is not in memory yet. ``live``: it is a replica's, and has followed its
    primary since the node's start."""

    epoch: int = 0
    offset: int = 0
    loading: bool = False
    live: bool = False

    @property
    def rank(self) -> tuple[int, int]:
        """Greater for the copy with more of the shard's history. What a deposed primary went on to write ranks below
        the writes of its successor."""
        return self.epoch, self.offset
