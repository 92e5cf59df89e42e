"""Reports a changed key to everything that depends on it."""

from collections.abc import Callable, Sequence

from ...keyspace.database import Database
from .blocking import BlockedClients
from .interests import Interest, Interests
from .monitors import Monitors
from .observed_keys import ObservedKeys
from .push_messages import Messages
from .watch import Watches


class Observers:
    """Callers check ``interests.observed`` first."""

    def __init__(
        self,
        interests: Interests,
        observed: ObservedKeys,
        messages: Messages,
        monitors: Monitors,
        watches: Watches,
        waiting: BlockedClients,
    ) -> None:
        self.interests = interests
        self.observed = observed
        self.messages = messages
        self.monitors = monitors
        self.watches = watches
        self.waiting = waiting
        self.migration: Callable[[Database, bytes], None] | None = None  #: see ``report_to_migration``

    def report_to_migration(self, record: Callable[[Database, bytes], None] | None) -> None:
        """Pass ``record`` the keys that commands change or edit, named in the request or not. None ends that."""
        self.migration = record
        self.interests.declare(Interest.MIGRATION, record is not None)

    def signal_modified(self, database: Database, key: bytes, event: str | None, *, wakes: bool = True) -> None:
        """Report a changed key. Blocked clients are retried only if ``wakes``."""
        if database.feed.prefixes:
            database.feed.changed(database.index, key)
        if database.usage is not None:
            database.stamp_write(key)
        if self.migration is not None:
            self.migration(database, key)
        if key in self.observed.counts:
            self.watches.touched(database, key)
            if wakes:
                self.waiting.touched(database, key)
        if self.messages.tracking:
            self.messages.changed(key)
        if event is not None:
            self.notice(database, key, event)

    def notice(self, database: Database, key: bytes, event: str) -> None:
        """Publish a keyspace event, unless the key belongs to another shard."""
        if self.messages.wanted is not None and not database.hides(key):
            self.messages.notice(database.index, key, event)

    def notice_fields(self, database: Database, key: bytes, event: str, fields: Sequence[bytes]) -> None:
        """Publish the hash fields that an event concerns, under the same condition."""
        if self.messages.wanted is not None and not database.hides(key):
            self.messages.notice_fields(database.index, key, event, fields)

    def awaken(self, database: Database, key: bytes) -> None:
        """Retry the clients blocked on a key, without invalidating watches or caches."""
        if self.waiting:
            self.waiting.touched(database, key)

    def removed(
        self, database: Database, keys: Sequence[bytes], event: str, *, watched: Callable[[Database, bytes], None]
    ) -> None:
        """Report expired or evicted keys. ``watched`` invalidates the watches of one key."""
        database.dirty += len(keys)
        if database.observed:
            for key in keys:
                database.feed.changed(database.index, key)
                watched(database, key)
                self.awaken(database, key)
                if self.messages.tracking:
                    self.messages.changed(key, written=False, evicted=event == "evicted")
                self.notice(database, key, event)
