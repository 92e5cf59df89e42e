"""Keeps track of which keys still have to be compared. No I/O.

Keys are compared in rounds. A round covers the keys that changed before it began, so it ends although clients go on
writing. The first round also covers all keys of both sides (``key_scan``).
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Container, Iterable
from itertools import islice
from math import inf
from typing import Final

from .changes import Name

#: Unless somebody waits for it, a round begins this long after the last, or later if that one was slow.
REST_SECONDS: Final = 2.0
REST_FACTOR: Final = 10
#: How many deleted keys are remembered.
DELETED_MAX: Final = 100_000


class Rounds:
    """The rounds of one shard. Times are those of trio's clock."""

    def __init__(self) -> None:
        self.began: float | None = None  #: when the running round began
        self.covered = -inf  #: all writes before this time have been compared
        self.wanted = -inf  #: somebody waits until ``covered`` has reached this time
        self.changed: set[Name] = set()  #: the keys of the next round
        #: The keys that the running round has left, each with whether it was only found by a scan of the target.
        self.left: OrderedDict[Name, bool] = OrderedDict()
        self._deleted: OrderedDict[Name, None] = OrderedDict()
        self._rest_until = -inf

    def is_due(self, now: float) -> bool:
        return self.began is not None or self.wanted > self.covered or now >= self._rest_until

    def begin(self, now: float) -> None:
        """Begin a round. ``changed`` must have all writes before ``now``."""
        self.began = now
        self.left.update(dict.fromkeys(self.changed, False))
        self.changed.clear()

    def add(self, names: Iterable[Name], *, only_on_target: bool) -> None:
        """Add scanned keys to the running round."""
        for name in names:
            self.left.setdefault(name, only_on_target)

    def first(self, count: int, skipped: Container[Name]) -> list[Name]:
        return list(islice((name for name in self.left if name not in skipped), count))

    def settle(self, name: Name, *, exists: bool) -> None:
        """A key is equal on both sides."""
        self.left.pop(name, None)
        self.changed.discard(name)
        if not exists:
            self._deleted[name] = None
            self._deleted.move_to_end(name)
            if len(self._deleted) > DELETED_MAX:
                self._deleted.popitem(last=False)

    def is_unexplained(self, name: Name) -> bool:
        """Whether only the target has a key, and the source was not seen to delete it."""
        return self.left.get(name, False) and name not in self.changed and name not in self._deleted

    def finish(self, now: float) -> None:
        """End the running round, which has no keys left."""
        assert self.began is not None
        took = now - self.began if self.covered > -inf else 0  # the first round says nothing about the next
        self._rest_until = now + max(REST_SECONDS, REST_FACTOR * took)
        self.covered, self.began = self.began, None

    def reset(self) -> None:
        """The earlier comparisons no longer count."""
        self.began, self.covered, self._rest_until = None, -inf, -inf
