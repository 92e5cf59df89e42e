"""Keeps track of which keys still have to be compared. No I/O.

Keys are compared in rounds. A round covers the keys that changed before it began, so it ends although clients go on
writing. The first round also covers all keys of both sides (``key_scan``).
"""

from collections import OrderedDict
from collections.abc import Container, Iterable
from itertools import islice
from math import inf
from typing import Final

from .changes import Name

#: Unless somebody waits for it, a round begins this long after the last, or later if that one was slow.
REST_SECONDS: Final = 2.0
REST_FACTOR: Final = 10


class Rounds:
    """The rounds of one shard. Times are those of trio's clock."""

    def __init__(self) -> None:
        self.began: float | None = None  #: when the running round began
        self.covered = -inf  #: all writes before this time have been compared
        self.wanted = -inf  #: somebody waits until ``covered`` has reached this time
        self.changed: set[Name] = set()  #: the keys of the next round
        self.left: OrderedDict[Name, None] = OrderedDict()  #: the keys that the running round has left
        self._rest_until = -inf

    def is_due(self, now: float) -> bool:
        return self.began is not None or self.wanted > self.covered or now >= self._rest_until

    def begin(self, now: float) -> None:
        """Begin a round. ``changed`` must have all writes before ``now``."""
        self.began = now
        self.add(self.changed)
        self.changed.clear()

    def add(self, names: Iterable[Name]) -> None:
        """Add keys to the running round."""
        self.left.update(dict.fromkeys(names))

    def first(self, count: int, skipped: Container[Name]) -> list[Name]:
        return list(islice((name for name in self.left if name not in skipped), count))

    def settle(self, name: Name) -> None:
        """A key is as it should be on the target."""
        self.left.pop(name, None)
        self.changed.discard(name)

    def finish(self, now: float) -> None:
        """End the running round, which has no keys left."""
        assert self.began is not None
        took = now - self.began if self.covered > -inf else 0  # the first round says nothing about the next
        self._rest_until = now + max(REST_SECONDS, REST_FACTOR * took)
        self.covered, self.began = self.began, None

    def reset(self) -> None:
        """The earlier comparisons no longer count."""
        self.began, self.covered, self._rest_until = None, -inf, -inf
