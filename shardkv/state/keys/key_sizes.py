"""The histograms of INFO keysizes. Writes keep no counts: the keys are walked when INFO asks."""

from collections import Counter
from collections.abc import Callable, Iterator
from typing import Any, Final

from ...values.hashes import HashValue
from ...values.lists import ListValue
from ...values.sets import SetValue
from ...values.timed_sets import TimedSet
from ...values.zsets import ZSetValue
from ..batch_time import BatchTime
from .databases import Databases

#: By database and type: how many keys have a size of each bit length.
type Histograms = dict[tuple[int, str], dict[int, int]]

_KINDS: Final[dict[type, str]] = {
    **dict.fromkeys((bytes, bytearray, int), "strings_sizes"),
    ListValue: "lists_items",
    SetValue: "sets_items",
    TimedSet: "sets_items",
    ZSetValue: "zsets_items",
    HashValue: "hashes_items",
}
#: With at most this many keys INFO waits for the count, but no longer than this.
_WAITED_KEYS: Final = 50_000
_WAITED_SECONDS: Final = 0.03
_PORTION: Final = 128


class KeySizes:
    """The last complete count, and the one in progress."""

    def __init__(self, databases: Databases, time: BatchTime) -> None:
        self._databases = databases
        self._time = time
        self._walk: Iterator[None] | None = None
        self._counted_in: object = None  #: the state of the databases when the last complete count began
        self._counted_at: int | None = None
        self._histograms: Histograms = {}
        self.in_background = False  #: a node calls ``step`` while there is a count
        self.is_wanted_soon = False  #: a client has asked for this section by name during the present count

    @property
    def counting(self) -> bool:
        return self._walk is not None

    def _state(self) -> object:
        return self._databases.changes, [(database.index, database.shown) for database in self._databases.opened]

    def latest(self) -> tuple[Histograms, int]:
        """The histograms and their age in seconds: 0 if they are current, -1 before the first count has ended."""
        state = self._state()
        if state != self._counted_in:
            waits = not self.in_background or sum(database.size for database in self._databases.opened) <= _WAITED_KEYS
            if self._walk is None:
                self._walk = self._count(state)
            if waits:
                until = self._time.stopwatch() + _WAITED_SECONDS
                self.step(lambda: self.in_background and self._time.stopwatch() >= until)
        if self._counted_at is None:
            return {}, -1
        return self._histograms, 0 if state == self._counted_in else (self._time.now - self._counted_at) // 1000 + 1

    def hurry(self) -> None:
        """Let the present count take a greater share of the node's time than it does for monitoring."""
        self.is_wanted_soon = self.counting

    def step(self, spent: Callable[[], bool]) -> bool:
        """Continue the count until ``spent()``. Returns whether there is more to do."""
        for _ in self._walk or ():
            if spent():
                return True
        self._walk, self.is_wanted_soon = None, False
        return False

    def _count(self, state: object) -> Iterator[None]:
        begun = self._time.now
        found: Histograms = {}
        for database in sorted(self._databases.opened, key=lambda database: database.index):
            counts: Counter[tuple[str, int] | None] = Counter()
            cursor = 0
            while database.size:
                cursor, keys = database.scan(cursor, _PORTION)
                counts.update(map(_bucket, map(database.view, keys)))
                yield
                if not cursor:
                    break
            for kind in dict.fromkeys(_KINDS.values()):
                if histogram := {bucket[1]: count for bucket, count in counts.items() if bucket and bucket[0] == kind}:
                    found[database.index, kind] = histogram
        self._histograms, self._counted_in, self._counted_at = found, state, begun


def _bucket(value: Any) -> tuple[str, int] | None:
    kind = _KINDS.get(type(value))
    return None if kind is None else (kind, len(str(value) if type(value) is int else value).bit_length())
