"""Counts the changes of each definition on a node of a cluster; see ``shardkv.cluster.shared.definitions``.

Replicas and the AOF count for themselves as they apply the commands. Revisions that are set rather than counted reach
them by ``replicated``.
"""

from collections.abc import Iterable, Mapping
from typing import Final

from ...cluster.shared.definitions import UNKNOWN, Definitions, Entries, Entry, Kind, Name
from ...config import Config

#: How many dropped names are remembered.
DROPPED_MAX: Final = 10_000
#: The AUX field of a snapshot, and the option of REPLCONF.
FIELD: Final = b"shardkv-revisions"
#: Stands for the requests of a definition that exists.
_EXISTS: Final = ((b"", b""),)


def replicated(packed: bytes) -> list[bytes]:
    """The request that sets revisions. Redis silently ignores an ACK from its primary."""
    return [b"REPLCONF", b"ACK", b"0", FIELD, packed]


class Revisions:
    """The revision of each name. A standalone node keeps none."""

    def __init__(self, config: Config) -> None:
        self._config = config
        self._existing: Entries = {}
        self.dropped: Entries = {}  #: or flushed; the oldest first
        self.saved_at: int | None = None  #: see ``Definitions``

    def __len__(self) -> int:
        return len(self._existing) + len(self.dropped)

    def of(self, name: Name) -> Entry:
        """The entry of a name, without its real requests."""
        return self._existing.get(name) or self.dropped.get(name, UNKNOWN)

    def count(self, kind: Kind, name: bytes, *, exists: bool = True) -> None:
        """A definition was created, changed or dropped."""
        last = self.of((kind, name))
        if last.flushed_at and not last.requests:  # a shard that was not flushed refuses this creation
            self.update({(kind, name): last._replace(requests=_EXISTS)})
        else:
            self.update({(kind, name): Entry(last.revision + 1, _EXISTS if exists else ())})

    def flushed(self, names: Iterable[Name], now: int) -> None:
        """FLUSHALL removes these definitions."""
        self.update({name: Entry(self.of(name).revision, (), now) for name in names})

    def update(self, entries: Mapping[Name, Entry]) -> None:
        """Take over the revisions of these entries."""
        for name, entry in entries.items() if self._config.cluster_enabled else ():
            self._existing.pop(name, None)
            self.dropped.pop(name, None)
            if entry.requests:
                self._existing[name] = entry._replace(requests=_EXISTS)
            elif entry != UNKNOWN:
                self.dropped[name] = entry
        while len(self.dropped) > DROPPED_MAX:
            del self.dropped[next(iter(self.dropped))]

    def packed(self, now: int, names: Iterable[Name] | None = None) -> bytes:
        """All revisions, or those of some names, as ``Definitions`` for ``update``."""
        entries = self._existing | self.dropped if names is None else {name: self.of(name) for name in names}
        return Definitions(entries, now).packed()

    def clear(self) -> None:
        """Forget everything, because other data replace the node's."""
        self._existing, self.dropped, self.saved_at = {}, {}, None
