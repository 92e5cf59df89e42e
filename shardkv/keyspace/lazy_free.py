"""Frees large deleted values incrementally.

Freeing millions of elements at once would block clients for a second. So deletes, overwrites and flushes pass the old
value here, which costs only a length check, and a background step frees it in batches. The value must not be used
afterwards.

Deleting alone never makes the process grow, but replacing values faster than they are freed would. So once the live
and the pending memory together have grown by more than ``allowance`` since the queue was last empty, the request that
drops a value frees it itself.
"""

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from io import BytesIO
from sys import getrefcount
from typing import Any, Final

from ..errors import FAULTS
from .table import Accounting, KeyTable
from .table.tally_pure import weigh

#: Collections up to this length are freed immediately.
SMALL: Final = 1024
#: So are strings up to this size. Releasing memory takes about 0.1 ms per megabyte.
LONG: Final = 1 << 23
#: Bytes of a longer string released per step.
PIECE: Final = 1 << 22
#: Keys of a flushed database freed between clock checks.
PORTION: Final = 64
_ALLOWANCE_LEAST: Final = 1 << 24
_ALLOWANCE_SHARE: Final = 8


def allowance(size: int) -> int:
    """The bytes by which values that wait to be freed may let a memory of this size grow."""
    return max(_ALLOWANCE_LEAST, size // _ALLOWANCE_SHARE)


@dataclass(slots=True)
class _Job:
    """``portions`` frees a little with each item, which is the number of keys that are gone by that."""

    portions: Iterator[int]
    keys: int  #: that are left
    bytes: int


class Freeing:
    """Large values and whole databases that wait to be freed. ``pending`` and ``freed`` count keys, and ``bytes`` is
    the memory of the pending ones. ``accounting`` has the memory of the live keys."""

    __slots__ = ("_ceiling", "_jobs", "accounting", "bytes", "faults", "freed", "pending")

    def __init__(self, accounting: Accounting | None = None) -> None:
        self.accounting = Accounting() if accounting is None else accounting
        self._jobs: deque[_Job] = deque()
        self._ceiling = 0  #: the most memory, live and pending, with which another job may wait
        self.pending = self.freed = self.bytes = 0
        #: what the code of modules has raised, for the log; such a value is freed at once
        self.faults: deque[BaseException] = deque(maxlen=1)

    def __bool__(self) -> bool:
        """Whether ``step`` has work."""
        return bool(self._jobs or self.faults)

    def give(self, value: Any, weigh_live: Callable[[], None] = lambda: None) -> None:
        """Queue a value for freeing. A small one is left to reference counting. ``weigh_live`` brings ``accounting`` up
        to date."""
        parts = _parts(value, self.faults)
        if parts is not None:
            if not self._jobs:
                weigh_live()
            self.give_parts(parts, weigh(value))

    def give_parts(self, parts: Iterable[object], size: int = 0) -> None:
        """Queue an iterator that frees one object of ``size`` bytes as it is consumed."""
        self._add(_Job(_whole(parts), 1, size), may_wait=self._has_room(size))

    def give_all(self, tables: list[KeyTable], count: int, size: int = 0) -> None:
        """Take over a list of tables that have ``count`` keys of ``size`` bytes. Few keys are freed at once, except for
        large values."""
        may_wait = self._has_room(size)
        if count > SMALL:
            self._add(_Job(_database(tables, self.faults), count, size), may_wait=may_wait)
            return
        for table in tables:
            for _, values in table.take_apart():
                for value in values:
                    if (parts := _parts(value, self.faults)) is not None:
                        self._add(_Job(_whole(parts), 1, weigh(value)), may_wait=may_wait)
                        count -= 1
        self.freed += count

    def _has_room(self, size: int) -> bool:
        """Whether ``size`` bytes that have just left the live keys may wait."""
        self.accounting.note_peak(self.bytes + size)  # The value may never have been weighed before.
        total = self.accounting.size + self.bytes + size
        if not self._jobs:
            self._ceiling = total + allowance(total)
        return total <= self._ceiling

    def _add(self, job: _Job, *, may_wait: bool) -> None:
        if may_wait:
            self._jobs.append(job)
            self.pending += job.keys
            self.bytes += job.bytes
        else:
            self.freed += sum(job.portions)

    def step(self, spent: Callable[[], bool]) -> bool:
        """Free portions until nothing is left or ``spent()``. True if there is more. Raises an earlier fault of
        a value's own methods, after which it can be called again."""
        if self.faults:
            raise self.faults.pop()
        jobs = self._jobs
        while jobs:
            job = jobs[0]
            gone = next(job.portions, None)
            if gone is None:
                self.bytes -= jobs.popleft().bytes
                continue
            size = job.bytes * gone // max(1, job.keys)
            job.keys, job.bytes, self.bytes = job.keys - gone, job.bytes - size, self.bytes - size
            self.pending -= gone
            self.freed += gone
            if spent():
                break
        return bool(self)


def _parts(value: Any, faults: deque[BaseException]) -> Iterator[object] | None:
    """An iterator that frees a value incrementally; None for a small value."""
    if type(value) is bytes:
        return _pieces([value]) if len(value) > LONG else None
    try:
        take_apart: Callable[[], Iterator[object]] | None = getattr(value, "take_apart", None)
        return None if take_apart is None or len(value) <= SMALL else _until_fault(take_apart(), faults)
    except FAULTS as error:
        faults.append(error)
        return None


def _until_fault(parts: Iterator[object], faults: deque[BaseException]) -> Iterator[object]:
    try:
        yield from parts
    except FAULTS as error:
        faults.append(error)


def _pieces(held: list[bytes]) -> Iterator[None]:
    """Frees the single string in ``held`` by truncating it repeatedly.

    A BytesIO truncates its bytes in place if it has the only reference. A string that is still being sent to a client
    is instead freed whole with its last reference.
    """
    text, unshared = held.pop(), object()
    if getrefcount(text) > getrefcount(unshared):  # what a local variable counts for depends on Python's version
        return
    left = len(text)
    buffer = BytesIO(text)
    del text
    while left > PIECE:
        left -= PIECE
        buffer.truncate(left)
        buffer.getvalue()  # releases the truncated part
        yield


def _whole(parts: Iterable[object]) -> Iterator[int]:
    """Free one value, and count it when its last part is freed."""
    for _ in parts:
        yield 0
    yield 1


def _database(tables: list[KeyTable], faults: deque[BaseException]) -> Iterator[int]:
    """Tables with all their keys; a large value is freed part by part."""
    freed = 0
    while tables:
        table = tables.pop()
        if not table.objects and freed + len(table) < PORTION:
            freed += len(table)
            continue
        for count, values in table.take_apart():
            while values:
                for _ in _parts(values.pop(), faults) or ():
                    yield 0
                if len(values) % PORTION == PORTION - 1:
                    yield 0
            freed += count
            if freed >= PORTION or not count:
                yield freed
                freed = 0
    yield freed
