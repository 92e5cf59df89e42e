"""Scans all keys of one shard of the source, and then the target's keys in the same slots.

The second part looks for keys that only the target has. Asking the source for each would be slow, so the hashes of the
names are summed up in groups on both sides. If sums differ, the target is scanned again, and the source is asked for
the keys of those groups.
"""

from collections import defaultdict, deque
from collections.abc import Awaitable, Callable
from typing import Final

from ..address import Address
from .changes import Name
from .imported_keys import State
from .primary import Primary
from .rounds import Rounds
from .target import Target

#: Compares the first keys of a database. Returns their number, and those that are not equal.
Sift = Callable[[int, list[bytes]], Awaitable[tuple[int, list[Name]]]]

_GROUPS: Final = 1 << 14


class KeyScan:
    """One scan. ``history`` is the source's replication id, because a cursor is only valid on the node that gave it."""

    def __init__(self, primary: Primary, target: Target, history: str) -> None:
        self.history = history
        self.kept = 0  #: the keys that only the target has, and that stay there
        self._primary = primary
        self._target = target
        self._imported = target.permit.imported
        self._places: deque[Address | None] = deque([None, *target.places_of(primary.scope)])  #: None is the source
        self._sums: dict[int, list[int]] = defaultdict(lambda: [0] * _GROUPS)  #: by database; source minus target
        self._is_asking = False  #: this is the second scan of the target
        self._databases: list[int] | None = None  #: those that are left at the first place
        self._cursor = b"0"
        self._page: tuple[int, list[bytes]] = 0, []  #: a database, and keys of the source that are not yet sifted

    @property
    def is_done(self) -> bool:
        return not (self._places or self._page[1])

    def skip(self) -> None:
        """Scan no more keys."""
        self._places.clear()

    async def step(self, rounds: Rounds, sift: Sift) -> None:
        """Scan the next few keys, or sift a few, and add those that may differ to the running round. After
        SourceChanged it can be called again. Raises Failure."""
        database, keys = self._page
        if keys:
            count, unequal = await sift(database, keys)
            rounds.add(unequal)
            del keys[:count]
            return
        place = self._places[0]
        if self._databases is None:
            self._databases = await (self._target.databases(place) if place else self._primary.databases())
        if not self._databases:
            self._places.popleft()
            self._databases = None
            if not (self._places or self._is_asking) and any(map(any, self._sums.values())):
                self._places += self._target.places_of(self._primary.scope)
                self._is_asking = True
            return
        at = _, database = self._cursor, self._databases[0]
        cursor, keys = await (self._target.scan(place, *at) if place else self._primary.scan(*at))
        keys = self._primary.owned(keys)
        sums = self._sums[database]
        if self._is_asking:
            keys = [key for key in keys if sums[hash(key) % _GROUPS]]
            rounds.add(self._imported_among(database, await self._primary.lacking(database, keys)))
        elif place:
            for number in map(hash, keys):
                sums[number % _GROUPS] -= number | 1
        else:
            for number in map(hash, keys):
                sums[number % _GROUPS] += number | 1  # The hash of the empty name is 0.
            self._page = database, keys
        self._cursor = cursor
        if cursor == b"0":
            del self._databases[0]

    def _imported_among(self, database: int, keys: list[bytes]) -> list[Name]:
        """Those of the keys that only the target has which the import may have to delete. The others are kept."""
        imported: list[Name] = []
        kept: list[Name] = []
        for key, state in zip(keys, self._imported.states(database, keys), strict=True):
            (kept if state in (State.UNKNOWN, State.RELEASED) else imported).append((database, key))
        self._imported.note_seen(kept)
        self.kept += len(kept)
        return imported
