"""Frees large deleted values incrementally.

Freeing millions of elements at once would block clients for a second. So deletes, overwrites and flushes pass the old
value here, which costs only a length check, and a background step frees it in batches. The value must not be used
afterwards.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from io import BytesIO
from sys import getrefcount
from typing import Any, Final

from ..errors import FAULTS
from .table import KeyTable

#: Collections up to this length are freed immediately.
SMALL: Final = 1024
#: So are strings up to this size. Releasing memory takes about 0.1 ms per megabyte.
LONG: Final = 1 << 23
#: Bytes of a longer string released per step.
PIECE: Final = 1 << 22
#: Keys of a flushed database freed between clock checks.
PORTION: Final = 64


class Freeing:
    """Large values and whole databases that wait to be freed. ``pending`` and ``freed`` count keys."""

    __slots__ = ("_jobs", "faults", "freed", "pending")

    def __init__(self) -> None:
        self._jobs: deque[Iterator[int]] = deque()
        self.pending = 0
        self.freed = 0
        #: what the code of modules has raised, for the log; such a value is freed at once
        self.faults: deque[BaseException] = deque(maxlen=1)

    def __bool__(self) -> bool:
        """Whether ``step`` has work."""
        return bool(self._jobs or self.faults)

    def give(self, value: Any) -> None:
        """Queue a value for freeing. A small one is left to reference counting."""
        parts = _parts(value, self.faults)
        if parts is not None:
            self.give_parts(parts)

    def give_parts(self, parts: Iterable[object]) -> None:
        """Queue an iterator that frees one object as it is consumed."""
        self.pending += 1
        self._jobs.append(_whole(parts))

    def give_all(self, tables: list[KeyTable], count: int) -> None:
        """Take over a list of tables that have ``count`` keys. Few keys are freed at once, except for large values."""
        if count > SMALL:
            self.pending += count
            self._jobs.append(_database(tables, self.faults))
            return
        before = self.pending
        for table in tables:
            for _, values in table.take_apart():
                for value in values:
                    self.give(value)
        self.freed += count - (self.pending - before)

    def step(self, spent: Callable[[], bool]) -> bool:
        """Free portions until nothing is left or ``spent()``. True if there is more. Raises an earlier fault of
        a value's own methods, after which it can be called again."""
        if self.faults:
            raise self.faults.pop()
        jobs = self._jobs
        while jobs:
            gone = next(jobs[0], None)
            if gone is None:
                jobs.popleft()
                continue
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
