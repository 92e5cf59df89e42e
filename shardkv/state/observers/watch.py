"""WATCH: aborts the transactions of clients whose watched keys change."""

from collections.abc import Callable, Iterable

from ...extensions import SharedField
from ...keyspace.database import Database
from ...keyspace.slots import key_slot
from ..session import NAME_BYTES, Session
from .observed_keys import ObservedKeys


class Watches:
    """The watching sessions by database and key. ``Session.watching`` is the reverse index."""

    __slots__ = ("_by_key", "_observed")

    def __init__(self, observed: ObservedKeys) -> None:
        self._observed = observed
        self._by_key: SharedField[dict[tuple[int, bytes], dict[Session, None]]] = {}

    @property
    def clients(self) -> int:
        """How many clients watch a key."""
        return len(set().union(*self._by_key.values()))

    def __len__(self) -> int:
        return len(self._by_key)

    def add(self, session: Session, keys: Iterable[bytes]) -> None:
        """Watch keys of the session's database. An expired key counts as missing."""
        db = session.db
        for key in keys:
            place = (db.index, key)
            if place not in session.watching:
                session.watching[place] = has_expired(db, key)
                session.watched_bytes += NAME_BYTES + len(key)
                self._by_key.setdefault(place, {})[session] = None
                self._observed.add(key)

    def remove(self, session: Session) -> None:
        """Remove all watches of a session."""
        for place in session.watching:
            held = self._by_key[place]
            del held[session]
            self._observed.remove(place[1])
            if not held:
                del self._by_key[place]
        session.watching.clear()
        session.watched_bytes = 0
        session.watch_broken = False

    def touched(self, database: Database, key: bytes) -> None:
        """A key was changed."""
        for session in self._by_key.get((database.index, key), ()):
            session.watch_broken = True

    def expired(self, database: Database, key: bytes) -> None:
        """An expired key is deleted. That is no change for clients that watched it after it had expired."""
        place = (database.index, key)
        for session in self._by_key.get(place, ()):
            if not session.watching.get(place):
                session.watch_broken = True

    def unseen(self, is_unseen: Callable[[int, bytes], bool]) -> None:
        """Changes to some keys, given with their database, may happen on another node from now on."""
        for place, sessions in self._by_key.items():
            if is_unseen(*place):
                for session in sessions:
                    session.watch_broken = True

    def flushed(self, database: Database) -> None:
        """A database is about to be flushed."""
        self._replaced(database.index, database, None)

    def exchanged(self, one: Database, two: Database) -> None:
        """Two databases are about to be swapped."""
        self._replaced(one.index, one, two)
        self._replaced(two.index, two, one)

    def _replaced(self, number: int, before: Database, after: Database | None) -> None:
        """A database's content is replaced: invalidate watches on keys that exist before or after. Expired keys count
        as missing."""
        for (index, key), sessions in self._by_key.items():
            if index != number:
                continue
            was = before.get(key) is not None
            comes = after is not None and after.get(key) is not None
            stale = comes and after is not None and after.expired(key, key_slot(key))
            for session in sessions:
                there = was and not session.watching[index, key]
                if there or (comes and not stale):
                    session.watch_broken = True
                else:
                    session.watching[index, key] = stale


def has_expired(database: Database, key: bytes) -> bool:
    """Whether a key is stored but expired."""
    return database.get(key) is not None and database.expired(key, key_slot(key))
