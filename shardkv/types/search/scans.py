"""Scans of the existing keys. Indexes that start together, as after a restart, share one pass over them."""

from collections import deque
from collections.abc import Hashable
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from shardkv.module import Keyspace

_BATCH: Final = 32


class Scan:
    """One pass over database 0. It keeps for each reader the keys that are followed for it."""

    def __init__(self, keyspace: Keyspace) -> None:
        self._keyspace = keyspace
        self._batches = keyspace.scan(0)
        self.unread: dict[Hashable, deque[bytes]] = {}
        self.started = False
        self.seen = 0

    def advance(self) -> bool:
        """Look at a few more keys. False if there are none."""
        self.started = True
        keys = next(self._batches, None)
        for key in keys or ():
            self.seen += 1
            for owner in self._keyspace.followed.owners_of(key):
                if owner in self.unread:
                    self.unread[owner].append(key)
        return keys is not None


class ScanReader:
    """One index's part in a scan that has not started yet."""

    def __init__(self, scan: Scan, owner: Hashable) -> None:
        self._scan, self._owner = scan, owner
        self._unread = scan.unread[owner] = deque()
        self._read = 0

    @property
    def seen(self) -> float:
        """About how many keys of the database it has got past."""
        return self._scan.seen * (self._read + 1) / (self._read + 1 + len(self._unread))

    def more(self) -> list[bytes] | None:
        """The next keys, possibly none; None at the end."""
        if not self._unread and not self._scan.advance():
            return None
        keys = [self._unread.popleft() for _ in range(min(_BATCH, len(self._unread)))]
        self._read += len(keys)
        return keys

    def close(self) -> None:
        """Leave the scan."""
        del self._scan.unread[self._owner]


class Scans:
    """Hands out the readers."""

    def __init__(self, keyspace: Keyspace) -> None:
        self._keyspace = keyspace
        self._next: Scan | None = None

    def reader(self, owner: Hashable) -> ScanReader:
        """A reader of all keys that are followed for an owner, which has no other reader."""
        if self._next is None or self._next.started:
            self._next = Scan(self._keyspace)
        return ScanReader(self._next, owner)
