"""The record of an offer of slots, and its stages on the source. ``handover.py`` has the rules."""

from enum import Enum, auto
from typing import NamedTuple

from ..topology.nodes import NodeId


class Offer(NamedTuple):
    """A source's offer of slots (a bitmap) to ``target``, which belonged to ``shard`` at that time.

    The target has chosen ``number``. An offer from a file that has no numbers (``nodesconf.py``) has the number 0
    and no ``shard``. Nobody can take it any more, and ``WithdrawOffer`` ends it like any other.
    """

    number: int
    slots: int
    target: NodeId
    shard: str = ""


class Stage(Enum):
    """How far an offer has come on its source."""

    RECORDING = auto()  #: The source waits for its replicas to learn of the offer, or for its lease.
    READY = auto()  #: The source may pause the writes, and then ask the target to take the slots.
    IN_DOUBT = auto()  #: The target may have taken the slots.
    OVER = auto()  #: The offer was taken or withdrawn.
