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
#: So many keys that the stream has changed are remembered. A failover of the target can lose the latest changes.
RECENT_MAX: Final = 100_000
DELETED_MAX: Final = RECENT_MAX  #: its name before 0.10.0


class Rounds:
    """The rounds of one shard. Times are those of trio's clock."""

    def __init__(self) -> None:
        self.began: float | None = None  #: when the running round began
        self.covered = -inf  #: all writes before this time have been compared
        self.wanted = -inf  #: somebody waits until ``covered`` has reached this time
        self.changed: set[Name] = set()  #: the keys of the next round
        #: The keys that the running round has left, each with whether it was only found by a scan of the target.
        self.left: OrderedDict[Name, bool] = OrderedDict()
        self._recent: OrderedDict[Name, None] = OrderedDict()
        self._streamed: set[Name] = set()  #: the keys of the running round that the stream has changed
        self._rest_until = -inf

    def is_due(self, now: float) -> bool:
        return self.began is not None or self.wanted > self.covered or now >= self._rest_until

    def begin(self, now: float) -> None:
        """Begin a round. ``changed`` must have all writes before ``now``."""
        self.began = now
        self.left.update(dict.fromkeys(self.changed, False))
        self._streamed |= self.changed
        self.changed.clear()

    def add(self, names: Iterable[Name], *, only_on_target: bool) -> None:
        """Add scanned keys to the running round."""
        for name in names:
            self.left.setdefault(name, only_on_target)

    def first(self, count: int, skipped: Container[Name]) -> list[Name]:
        return list(islice((name for name in self.left if name not in skipped), count))

    def settle(self, name: Name, *, exists: bool = True) -> None:
        """A key is equal on both sides, whether or not it ``exists``."""
        if self.is_streamed(name):
            self._recent[name] = None
            self._recent.move_to_end(name)
            if len(self._recent) > RECENT_MAX:
                self._recent.popitem(last=False)
        self.left.pop(name, None)
        self.changed.discard(name)
        self._streamed.discard(name)

    @property
    def uncompared(self) -> set[Name]:
        """The keys that the source's stream has changed since they were last compared."""
        return self.changed | self._streamed

    def is_streamed(self, name: Name) -> bool:
        """Whether a key is among the ``uncompared``."""
        return name in self.changed or name in self._streamed

    def is_unexplained(self, name: Name) -> bool:
        """Whether the source's stream has not changed a key lately, so that it cannot be why the two sides differ."""
        return not self.is_streamed(name) and name not in self._recent

    def finish(self, now: float) -> None:
        """End the running round, which has no keys left."""
        assert self.began is not None
        took = now - self.began if self.covered > -inf else 0  # the first round says nothing about the next
        self._rest_until = now + max(REST_SECONDS, REST_FACTOR * took)
        self.covered, self.began = self.began, None

    def reset(self) -> None:
        """The earlier comparisons no longer count."""
        self.began, self.covered, self._rest_until = None, -inf, -inf
