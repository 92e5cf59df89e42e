"""Idempotent producers of a stream (XADD IDMP): the idempotent IDs that each used lately, and their entries."""

from collections import OrderedDict
from collections.abc import Sequence
from typing import Final

from xxhash import xxh3_128_intdigest

from .ids import SEQ_BITS

#: Seconds for which an idempotent ID is kept, and how many are kept for each producer.
DEFAULT_LIMITS: Final = (100, 100)
MAX_DURATION: Final = 86_400
MAX_SIZE: Final = 10_000

_SWEEP_MS: Final = 1000
#: Estimated bytes, without the names.
_PRODUCER_OVERHEAD: Final = 450
_ID_OVERHEAD: Final = 180


def content_id(words: Sequence[bytes]) -> bytes:
    """The idempotent ID that IDMPAUTO derives from fields and values. The order of the pairs does not matter."""
    total = 0
    for at in range(0, len(words), 2):
        total += xxh3_128_intdigest(b"%d:%b%b" % (len(words[at]), words[at], words[at + 1]))
    return (total % 2**128).to_bytes(16)


class Producers:
    """The limits, counters and tracked IDs of one stream."""

    __slots__ = ("_bytes", "_next_sweep", "added", "by_name", "duplicates", "duration", "maxsize", "tracked")

    def __init__(self, duration: int, maxsize: int) -> None:
        self.duration = duration  #: seconds, counted from the time in the entry's ID
        self.maxsize = maxsize
        self.by_name: dict[bytes, OrderedDict[bytes, int]] = {}  #: producer -> idempotent ID -> entry ID, oldest first
        self.tracked = self.added = self.duplicates = 0
        self._bytes = self._next_sweep = 0

    def find(self, producer: bytes, iid: bytes) -> int | None:
        """The ID of the entry that was added with this idempotent ID, if it is still tracked."""
        ids = self.by_name.get(producer)
        return None if ids is None else ids.get(iid)

    def record(self, producer: bytes, iid: bytes, id: int) -> None:
        """Track an idempotent ID as the producer's newest, and drop its oldest if it has too many."""
        ids = self.by_name.get(producer)
        if ids is None:
            ids = self.by_name[producer] = OrderedDict()
            self._bytes += len(producer)
        if ids.pop(iid, None) is None:
            self.tracked += 1
            self._bytes += len(iid)
        ids[iid] = id
        self.added += 1
        if len(ids) > self.maxsize:
            self._drop_oldest(ids)

    def _drop_oldest(self, ids: OrderedDict[bytes, int]) -> None:
        self._bytes -= len(ids.popitem(last=False)[0])
        self.tracked -= 1

    def expire(self, now: int) -> None:
        """Drop the IDs that are older than ``duration``. As in Redis, this runs at most once a second."""
        if now < self._next_sweep:
            return
        self._next_sweep = now + _SWEEP_MS
        cutoff = now - self.duration * 1000
        for producer, ids in list(self.by_name.items()):
            while ids and next(iter(ids.values())) >> SEQ_BITS <= cutoff:
                self._drop_oldest(ids)
            if not ids:
                del self.by_name[producer]
                self._bytes -= len(producer)

    def configure(self, duration: int, maxsize: int) -> None:
        """Set the limits and drop all tracked IDs. The counters stay."""
        self.duration, self.maxsize = duration, maxsize
        self.by_name = {}
        self.tracked = self._bytes = 0

    def copy(self) -> Producers:
        """An independent copy."""
        made = Producers(self.duration, self.maxsize)
        made.by_name = {producer: ids.copy() for producer, ids in self.by_name.items()}
        made.tracked, made.added, made.duplicates = self.tracked, self.added, self.duplicates
        made._bytes, made._next_sweep = self._bytes, self._next_sweep
        return made

    def memory(self) -> int:
        """An estimate of the bytes held."""
        return _PRODUCER_OVERHEAD * len(self.by_name) + _ID_OVERHEAD * self.tracked + self._bytes
