"""The count of the memory that keys take. The tables keep it, so it does not matter which way data arrive.

Blocks are counted as they are allocated and freed. A value that is an object has a *weight*, which its table records
and takes back with the key. Whenever the table hands out an object that can change, the key is noted as *unweighed*,
and ``Database.settle`` weighs it after the command.
"""

from collections import deque
from math import inf
from sys import getsizeof
from typing import Any, Final

from ...errors import FAULTS

#: A ``bytes`` object without its text, with the allocator's rounding.
TEXT: Final = 48
#: A ``bytearray`` that grows leaves holes in the C library's heap, about an eighth of its size. Larger ones than this
#: go back to the system.
HOLE_MAX: Final = 8192
#: Without a limit, so many keys may wait to be weighed. A key that is used again meanwhile is weighed only once.
MAY_WAIT: Final = 1024
#: A module's value with more elements may estimate its size from so many.
_SAMPLES: Final = 256


class Accounting:
    """The memory of all keys of an engine, in bytes. Tables refer to it, so it must not refer to the engine."""

    __slots__ = ("_peak", "early_limit", "limit", "used", "waiting")

    def __init__(self) -> None:
        self.used = 0  #: keys and values
        self.waiting = 0  #: the number of unweighed keys
        self.limit = self.early_limit = inf
        self._peak = 0

    def set_limits(self, limit: float, early_limit: float) -> None:
        """Set the most ``size``, and a slightly lower one for evicting ahead of a batch of writes."""
        self.limit, self.early_limit = limit, early_limit

    @property
    def size(self) -> int:
        """``used`` with the tables. Plain ones count their share with each key."""
        return self.used

    @property
    def complete(self) -> bool:
        """Whether all keys are weighed."""
        return not self.waiting

    @property
    def due(self) -> bool:
        """Whether keys have to be weighed now, or the limit is exceeded."""
        return self.waiting > (MAY_WAIT if self.limit == inf else 0) or self.used > self.limit

    def note_peak(self, unfreed: int = 0) -> None:
        """Call this after each command. ``unfreed``: the bytes of values that have just been deleted."""
        self._peak = max(self._peak, self.used + unfreed)

    def take_peak(self) -> int:
        """The largest ``size`` that was noted since the last call, or the present one."""
        peak, self._peak = max(self._peak, self.used), 0
        return peak


class Tally:
    """What the tables of one database share. Its bytes are part of ``accounting``."""

    __slots__ = ("accounting", "checked_out", "unweighed", "used")

    table_bytes = 0

    def __init__(self) -> None:
        self.accounting = Accounting()
        self.used = 0
        #: Keys whose small collections are objects for now, because Python has used them. See ``Database.check_in``.
        self.checked_out: deque[bytes] = deque()
        self.unweighed: set[bytes] = set()

    def join(self, accounting: Accounting) -> None:
        """Count in this accounting instead of the present one."""
        for total, sign in ((self.accounting, -1), (accounting, 1)):
            total.used += sign * self.used
            total.waiting += sign * len(self.unweighed)
        self.accounting = accounting

    def reset(self) -> None:
        """All tables that hold keys were disowned."""
        add_bytes(self, -self.used)
        self.take_unweighed()

    def take_unweighed(self) -> set[bytes]:
        """The unweighed keys, which the caller weighs."""
        keys, self.unweighed = self.unweighed, set()
        self.accounting.waiting -= len(keys)
        return keys


def add_bytes(tally: Tally, more: int) -> None:
    """Count more bytes, or fewer."""
    tally.used += more
    tally.accounting.used += more


def object_weight(value: Any, samples: int | None) -> int:
    """The bytes of a value that is an object. Only that of a module may look at ``samples`` elements (None: all)."""
    kind = type(value)
    if kind is bytes:
        return len(value) + TEXT
    if kind is int:
        return getsizeof(value)
    if kind is bytearray:
        return getsizeof(value) + TEXT + min(len(value) // 8, HOLE_MAX)
    return int(value.memory(samples))


def weigh(value: Any) -> int:
    """The weight to record. A module's fault must not end the count; MEMORY USAGE reports it."""
    try:
        weight = object_weight(value, None if type(value) is int or len(value) <= _SAMPLES else _SAMPLES)
    except FAULTS:
        return getsizeof(value)
    return min(max(weight, 0), 1 << 48)
