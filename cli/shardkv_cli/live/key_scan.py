"""Scans all keys of one shard of the source, and then the target's keys in the same slots."""

from __future__ import annotations

from collections import deque

from ..address import Address
from .imported_keys import State
from .primary import Primary
from .rounds import Rounds
from .target import Target


class KeyScan:
    """One scan. ``history`` is the source's replication id, because a cursor is only valid on the node that gave it."""

    def __init__(self, primary: Primary, target: Target, history: str) -> None:
        self.history = history
        self.kept = 0  #: the keys that only the target has, and that stay there
        self._primary = primary
        self._target = target
        self._imported = target.permit.imported
        self._places: deque[Address | None] = deque([None, *target.places_of(primary.scope)])  #: None is the source
        self._databases: list[int] | None = None  #: those that are left at the first place
        self._cursor = b"0"

    @property
    def is_done(self) -> bool:
        return not self._places

    def skip(self) -> None:
        """Scan no more keys."""
        self._places.clear()

    async def step(self, rounds: Rounds) -> None:
        """Add the next few keys to the running round. After SourceChanged it can be called again. Raises Failure."""
        place = self._places[0]
        if self._databases is None:
            self._databases = await (self._target.databases(place) if place else self._primary.databases())
        if not self._databases:
            self._places.popleft()
            self._databases = None
            return
        at = self._cursor, self._databases[0]
        cursor, names = await (self._target.scan(place, *at) if place else self._primary.scan(*at))
        names = list(filter(self._primary.owns, names))
        if place:
            lacking = await self._primary.lacking(names)
            names = [name for name in lacking if self._imported.state(name) not in (State.UNKNOWN, State.RELEASED)]
            self._imported.note_seen(set(lacking).difference(names))
            self.kept += len(lacking) - len(names)
        rounds.add(names)
        self._cursor = cursor
        if cursor == b"0":
            del self._databases[0]
