"""What a node persists about voters."""

from __future__ import annotations

from typing import Final, NamedTuple

from ..nodes import NodeId

VOTERS_MAX: Final = 99
"""Every bus message carries the list."""


class VoterList(NamedTuple):
    """A version of the list. The greater one wins. ``epoch`` is that of the election which allowed it; ``step`` is 0
    for the unchanged list and 1 after the change. ``ids`` are sorted; none: the primaries with slots vote."""

    epoch: int = 0
    step: int = 0
    ids: tuple[NodeId, ...] = ()


NO_LIST: Final = VoterList()


class Holder(NamedTuple):
    """The last primary of a shard to which this node has granted a lease, and its config epoch then."""

    node: NodeId
    epoch: int
