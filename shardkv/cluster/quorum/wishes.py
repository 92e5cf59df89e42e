"""What a node's options say about the durability of its cluster. ``agreement.py`` weighs these wishes."""

from enum import Enum


class Wish(Enum):
    """The values are sent on the bus."""

    UNSPOKEN = 0  #: its header has no such field, so it cannot derive quorum
    LOCAL = 1
    EITHER = 2  #: it is a cache
    QUORUM = 3
