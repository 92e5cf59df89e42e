"""The idle time or the access frequency that a snapshot has before each key under an LRU, LRM or LFU policy."""

from typing import NamedTuple

from ...keyspace.key_usage import LFU_MOST, SHIFT
from . import opcodes
from .primitives import length_bytes


class UsageMarks(NamedTuple):
    """How the marks of one slot's keys follow from their stamps (``keyspace/key_usage.py``)."""

    opcode: int  #: IDLE or FREQ
    unstamped: int  #: the idle seconds or the counter of a key that has no stamp
    fresh: int  #: the stamp of a key that is created now, or 0 if the slot's stamps are not valid
    decay: int  #: ``lfu-decay-time``

    def encode(self, stamp: int) -> bytes:
        """The mark of a key with this stamp."""
        if not (stamp and self.fresh):
            number = self.unstamped
        elif self.opcode == opcodes.IDLE:
            number = max(0, self.fresh - stamp << SHIFT) // 1000
        else:
            minutes = max(0, (self.fresh >> 8) - (stamp >> 8))
            number = max(0, (stamp & LFU_MOST) - (minutes // self.decay if self.decay else 0))
        return bytes((self.opcode,)) + (length_bytes(number) if self.opcode == opcodes.IDLE else bytes((number,)))
