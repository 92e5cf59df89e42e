"""The stamps of keys: when each key was used or, under the LFU policies, how often.

A stamp is a positive number that the key's table stores. Eviction ranks keys by the *worth* that follows from it.
A stamp means the same in every database, because eviction ranks the keys of all databases together.
"""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Final, Protocol

if TYPE_CHECKING:
    from random import Random

    from ..config import Config
    from .table import KeyTable

#: LRU stamps count in units of 2**4 = 16 milliseconds.
SHIFT: Final = 4
#: The LRU stamp at Unix time 0: the middle of the range, 139 years from either end.
ORIGIN: Final = 1 << 38

#: The LFU counter of a new key, and the highest.
LFU_START: Final = 5
LFU_MOST: Final = 255
_MINUTE: Final = 60_000

#: Its byte is 1 while ``pause_read_stamps`` is in force. The fast path reads it.
READ_STAMPS_PAUSED: Final = bytearray(1)


def pause_read_stamps(paused: bool) -> None:
    """While this process has a forked child, reads leave the stamps alone, as in Redis, so that they copy no page."""
    Usage.counts_reads = not paused
    READ_STAMPS_PAUSED[0] = paused


class Clock(Protocol):
    """The source of the time."""

    now: int  #: Unix milliseconds


class Usage:
    """The stamps of one database (``Database.track_usage``). A subclass defines their meaning."""

    __slots__ = ("clock", "stale", "tables", "unstamped")

    counts_reads = True  #: if not, callers report only writes to ``used``

    def __init__(self, clock: Clock) -> None:
        self.clock = clock
        self.tables: Sequence[KeyTable] = ()
        self.stale: set[int] = set()  #: slots that may have stamps of an earlier policy; each is cleared at first use
        self.unstamped: list[int] = []  #: slots that may have keys without a stamp; eviction waits for them

    def fresh(self) -> int:
        """The stamp of a new key."""
        return self.stamp_at(self.clock.now)

    def stamp_at(self, time: int) -> int:
        """The stamp of a key that was created at this time (Unix milliseconds)."""
        raise NotImplementedError

    def used(self, slot: int, key: bytes) -> None:
        """Record a use of a key."""
        raise NotImplementedError  # Each subclass defines it.

    def worths(self, stamps: Sequence[int]) -> Sequence[int]:
        """The worth for each stamp. The lowest is evicted first."""
        return stamps

    def new(self, slot: int, key: bytes) -> None:
        """Stamp a new key."""
        self._table(slot).set_stamp(key, self.fresh())

    def fill(self, slot: int, at: int) -> None:
        """Stamp the unstamped keys of a slot as created at this time (Unix seconds)."""
        self._table(slot).fill_stamps(self.stamp_at(at * 1000))

    def kept(self, slot: int, key: bytes) -> int | None:
        """The stamp of a key, or None."""
        return self._table(slot).stamp(key) or None

    def keep(self, slot: int, key: bytes, stamp: int | None) -> None:
        """Set or clear the stamp of a key."""
        self._table(slot).set_stamp(key, stamp or 0)

    def _table(self, slot: int) -> KeyTable:
        if slot in self.stale:
            self.stale.remove(slot)
            self.tables[slot].clear_stamps()
        return self.tables[slot]


class Recency(Usage):
    """A stamp is the time of the last use."""

    __slots__ = ()

    def stamp_at(self, time: int) -> int:
        """See ``Usage``."""
        return ORIGIN + (time >> SHIFT)

    def used(self, slot: int, key: bytes) -> None:
        """See ``Usage``. Nearly every command calls it, so it does without ``fresh``."""
        table = self._table(slot) if self.stale else self.tables[slot]
        table.set_stamp(key, ORIGIN + (self.clock.now >> SHIFT))

    new = used

    def idle_seconds(self, slot: int, key: bytes) -> int | None:
        """The idle time of a key, or None if it has no stamp."""
        at = self.kept(slot, key)
        return None if at is None else (self.clock.now - (at - ORIGIN << SHIFT)) // 1000

    def set_idle(self, slot: int, key: bytes, seconds: int) -> None:
        """Set the idle time of a key."""
        self.keep(slot, key, self.fresh() + (-seconds * 1000 >> SHIFT))


class Modification(Recency):
    """LRM: a stamp is the time of the last write."""

    __slots__ = ()

    counts_reads = False


class Frequency(Usage):
    """LFU: a logarithmic counter that loses one every ``lfu-decay-time`` minutes.

    A stamp has the counter in its low 8 bits, and above them the minute of the last update.
    """

    __slots__ = ("_config", "_random")

    def __init__(self, clock: Clock, config: Config, rng: Random) -> None:
        super().__init__(clock)
        self._config = config
        self._random = rng.random

    def stamp_at(self, time: int) -> int:
        """A new key starts above zero, or it would be evicted before it can be used."""
        return time // _MINUTE << 8 | LFU_START

    def _counter(self, stamp: int) -> int:
        """The counter of a stamp, after decay."""
        counter = stamp & LFU_MOST
        age = self.clock.now // _MINUTE - (stamp >> 8)
        if age > 0 and self._config.lfu_decay_time:
            return max(0, counter - age // self._config.lfu_decay_time)
        return counter

    def used(self, slot: int, key: bytes) -> None:
        """Increment the counter with a probability that falls as it grows."""
        table = self._table(slot)
        stamp = table.stamp(key)
        counter = self._counter(stamp) if stamp else LFU_START
        above = counter - LFU_START
        if counter < LFU_MOST and (above <= 0 or self._random() * (above * self._config.lfu_log_factor + 1) < 1):
            counter += 1
        table.set_stamp(key, self.clock.now // _MINUTE << 8 | counter)

    def worths(self, stamps: Sequence[int]) -> Sequence[int]:
        """The counters, after decay."""
        minute = self.clock.now // _MINUTE << 8
        counter = self._counter
        return [stamp & LFU_MOST if stamp >= minute else counter(stamp) for stamp in stamps]

    def count(self, slot: int, key: bytes) -> int:
        """The counter of a key."""
        return self._counter(self.kept(slot, key) or self.fresh())

    def set_count(self, slot: int, key: bytes, counter: int) -> None:
        """Set the counter of a key."""
        self.keep(slot, key, self.clock.now // _MINUTE << 8 | counter)
