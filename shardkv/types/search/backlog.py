"""The keys that an index has yet to look at: recent writes, and the scan of the keys that were there before it."""

from collections import deque
from collections.abc import Callable, Generator, Iterable, Iterator
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from shardkv.module import Keyspace

    from .scans import ScanReader

#: Indexes a key. It returns the rest of that work if it takes long.
type Update = Callable[[bytes], Iterator[None] | None]

#: In a database with at most this many keys, a scan does not pause at ``maxmemory``, and FT.INFO waits for it.
SMALL_DATABASE: Final = 1000
_SLICE: Final = 0.0005
#: A request can wait for two of these: the one that is running, and one that is already scheduled.
_LONG_SLICE: Final = 0.004
_FAR_BEHIND: Final = 256  #: waiting keys


def slice_seconds(behind: bool) -> float:
    """How long a job works at a time. One that has fallen behind takes more, which slows the writers down."""
    return _LONG_SLICE if behind else _SLICE


class Backlog:
    """Works through keys in the background. A query first finishes the scan, and the writes that came before it."""

    def __init__(
        self, keyspace: Keyspace, new_scan: Callable[[], ScanReader], update: Update, worked: Callable[[], None]
    ) -> None:
        """``worked`` is called after the index or the progress may have changed."""
        self._keyspace = keyspace
        self._worked = worked
        self._new_scan: Callable[[], ScanReader] | None = new_scan
        self._update: Update | None = update
        self._written: dict[bytes, None] = {}  #: in the order of their last write; they follow the queue
        self._queue: deque[bytes] = deque()
        self._done = 0  #: keys taken from the queue so far
        self._rest: Iterator[None] | None = None  #: of the work on the last of them
        self._running = False
        self._reported = 0  #: its part of ``Keyspace.deferred``
        self._scan: ScanReader | None = None
        self._scan_may_pause = False
        self.seconds = 0.0  #: spent on indexing

    @property
    def scanning(self) -> bool:
        return self._scan is not None

    @property
    def paused(self) -> bool:
        """Whether the scan is waiting for free memory."""
        return self.scanning and self._scan_may_pause and self._keyspace.memory_is_short

    @property
    def progress(self) -> float:
        """The share of the keys that the scan has seen."""
        return 1.0 if self._scan is None else min(0.99, self._scan.seen / max(1, self._keyspace.size(0)))

    def is_empty(self) -> bool:
        """Whether all keys are indexed."""
        return not (self._written or self._queue or self._rest or self._scan)

    def note(self, keys: Iterable[bytes]) -> None:
        """These keys, which have one of the prefixes, may have changed."""
        written = self._written
        for key in keys:
            written.pop(key, None)
            written[key] = None
        self._report()
        self.resume()

    def start_scan(self, *, rebuild: bool = False) -> None:
        """Index all keys (again). A ``rebuild`` goes on above ``maxmemory``, since the index had its room before."""
        goes_on = rebuild or (self.scanning and not self._scan_may_pause)
        self._scan_may_pause = not goes_on and self._keyspace.size(0) > SMALL_DATABASE
        self._end_scan()
        if self._new_scan is not None and self._keyspace.size(0):
            self._scan = self._new_scan()
        self._worked()
        self.resume()

    def resume(self) -> None:
        """Start the background job if there is work for it."""
        if not self._running and self._has_work():
            self._running = True
            self._keyspace.run_in_background(self._work())

    def close(self) -> None:
        """Forget all work."""
        self._end_scan()
        self._new_scan = self._update = self._rest = None
        self._worked = lambda: None
        self._written.clear()
        self._queue.clear()
        self._report()

    def catch_up(self, *, scan: bool = True, above_maxmemory: bool = False) -> Generator[None, None, bool]:
        """Index all earlier writes, and with ``scan`` the existing keys. Returns False if a scan is left unfinished."""
        while scan and self.scanning and (above_maxmemory or not self.paused):
            self._scan_more()
            yield from self._drain()
            yield
        finished = not self.scanning
        yield from self._drain()
        return finished

    def _report(self) -> None:
        waiting = len(self._written) + len(self._queue)
        self._keyspace.deferred += waiting - self._reported
        self._reported = waiting

    def _has_work(self) -> bool:
        pending = bool(self._written or self._queue or self._rest) and self._update is not None
        return pending or (self.scanning and not self.paused)

    def _work(self) -> Iterator[None]:
        try:
            while self._has_work():
                if not self.paused:
                    self._scan_more()
                yield from self._drain(background=True)
                yield
        finally:
            self._running = False

    def _scan_more(self) -> None:
        keys = None if self._scan is None else self._scan.more()
        if keys is None:
            self._end_scan()
        else:
            self._queue.extend(keys)

    def _end_scan(self) -> None:
        if self._scan is not None:
            self._scan.close()
            self._scan = None
            self._worked()

    def _drain(self, *, background: bool = False) -> Iterator[None]:
        """Work until the keys that are waiting now are done. Several callers may share that work."""
        self._queue.extend(self._written)
        self._written.clear()
        goal = self._done + len(self._queue)
        stopwatch = self._keyspace.stopwatch
        while self._done - bool(self._rest) < goal and self._update is not None:
            now = started = stopwatch()
            behind = background and len(self._queue) + len(self._written) >= _FAR_BEHIND
            while self._done - bool(self._rest) < goal and now < started + slice_seconds(behind):
                if self._rest is None:
                    self._done += 1
                    self._rest = self._update(self._queue.popleft())
                elif next(self._rest, True):
                    self._rest = None
                now = stopwatch()
            self.seconds += now - started
            self._report()
            self._worked()
            yield
