"""A service's access to the node."""

from collections import deque
from collections.abc import Callable, Hashable, Iterable, Iterator
from functools import lru_cache
from typing import TYPE_CHECKING, Any, Final, cast

from ...cluster.topology.nodes import ALL_SLOTS, ranges_of
from ...config import Config
from ...config.schema import Table
from ...errors import ReplyError
from ...extensions import is_compiled
from ...keyspace.prefixes import Prefixes
from ...keyspace.slots import key_slot
from ...resp.encoder import encode
from ..batch_time import BatchTime
from ..dispatch import Commands
from ..faults import contained
from ..keys.databases import Databases
from ..keys.expiration import Expiring
from ..keys.maxmemory import MemoryLimit
from ..session import Session
from ..sharding.sharding import Sharding
from ..world import World
from .shards import replies_of, send_to_shards

#: ``scan`` returns about this many keys at a time.
_SCAN_COUNT: Final = 32


class Keyspace:
    """Lets one service read keys without side effects, follow their changes and work in the background."""

    __slots__ = (
        "_commands",
        "_config",
        "_databases",
        "_expiring",
        "_memory",
        "_on_follow",
        "_on_job",
        "_sharding",
        "_time",
        "_world",
        "deferred",
        "followed",
        "jobs",
        "types",
    )

    def __init__(
        self,
        config: Config,
        world: World,
        time: BatchTime,
        sharding: Sharding,
        databases: Databases,
        commands: Commands,
        expiring: Expiring,
        memory: MemoryLimit,
        on_follow: Callable[[], None],
        on_job: Callable[[], None],
    ) -> None:
        self._config = config
        self._world = world
        self._time = time
        self._sharding = sharding
        self._databases = databases
        self._commands = commands
        self._expiring = expiring
        self._memory = memory
        self._on_follow = on_follow
        self._on_job = on_job
        self.followed = Prefixes()
        self.types: frozenset[type] = frozenset()
        self.jobs: deque[Iterator[object]] = deque()
        self.deferred = 0  #: the changed keys that the service has left to its jobs; the service keeps this current

    # ---- following changes

    def follow(self, prefixes: Iterable[bytes]) -> None:
        """Report every change of keys with one of these prefixes to ``Service.changed``. Replaces earlier prefixes."""
        prefixes = tuple(dict.fromkeys(prefixes))
        if any(type(prefix) is not bytes for prefix in prefixes):
            raise TypeError("follow takes a list of prefixes as bytes")
        self.followed = Prefixes()
        self.follow_for(None, prefixes)

    def follow_for(self, owner: Hashable, prefixes: Iterable[bytes]) -> None:
        """Follow further prefixes. ``followed.owners_of(key)`` tells for whom a key is followed."""
        for prefix in prefixes:
            self.followed.add(prefix, owner)
        self._on_follow()

    def unfollow_for(self, owner: Hashable, prefixes: Iterable[bytes]) -> None:
        """Undo ``follow_for``."""
        for prefix in prefixes:
            self.followed.discard(prefix, owner)
        self._on_follow()

    @property
    def prefixes(self) -> tuple[bytes, ...]:
        """All that are followed."""
        return tuple(self.followed)

    def follow_type(self, kind: type) -> None:
        """Report the keys at which a value of this type is stored. Changes in place and deletions are not reported."""
        self.types |= {kind}
        self._on_follow()

    # ---- reading

    def databases(self) -> list[int]:
        """The numbers of the databases that hold keys."""
        return [database.index for database in self._databases if database is not None and database.size]

    def get(self, db: int, key: bytes) -> Any:
        """The stored value, even if it has expired, or None."""
        database = self._databases[db]
        return None if database is None else database.values[key_slot(key)].view(key)

    def get_many(self, db: int, keys: list[bytes]) -> list[Any]:
        """``get`` for each key."""
        database = self._databases[db]
        return [None] * len(keys) if database is None else view_many(database.values, keys)

    def visible(self, db: int, key: bytes) -> bool:
        """Whether clients can see a stored key: it has not expired, and its slot is not another shard's."""
        database, slot = self._databases[db], key_slot(key)
        if database is None or slot in database.hidden or database.expired(key, slot):
            return False
        cluster = self._sharding.cluster
        if cluster is None:
            return True
        # The keys of a slot that has moved stay until its new owner is known to have them.
        view = cluster.view
        return view.owners[slot] == (view.me.primary or view.myself) or slot in view.importing

    def all_visible(self, db: int) -> bool:
        """Whether ``visible`` is certain to hold for every stored key."""
        database = self._databases[db]
        return database is None or not (database.expiring or self.hides_slots(db))

    def expiry(self, db: int, key: bytes) -> int | None:
        """When a key expires, in Unix milliseconds, or None."""
        database = self._databases[db]
        return database.expiry(key) if database is not None and database.expiring else None

    def hides_slots(self, db: int) -> bool:
        """Whether some stored keys may be in slots of another shard."""
        database, cluster = self._databases[db], self._sharding.cluster
        if database is None or cluster is None:
            return False
        view = cluster.view
        foreign = _foreign_ranges(view.nodes.get(view.me.primary or view.myself, view.me).slots)
        return bool(database.hidden) or any(database.occupied.find(1, *span) >= 0 for span in foreign)

    def size(self, db: int) -> int:
        """The number of stored keys."""
        database = self._databases[db]
        return 0 if database is None else database.size

    def scan(self, db: int) -> Iterator[list[bytes]]:
        """All stored keys in small batches, with the guarantees of SCAN if keys change in between."""
        database, cursor = self._databases[db], 0
        while database is not None:
            cursor, keys = database.scan(cursor, _SCAN_COUNT, with_hidden=True)
            yield keys
            if not cursor:
                return

    # ---- the node

    def run_in_background(self, job: Iterator[object]) -> None:
        """Run a generator between requests. It has to yield about twice a millisecond, and to end."""
        self.jobs.append(job)
        self._on_job()

    def call(self, words: list[bytes], db: int = 0) -> Any:
        """Run a request as the node itself, from ``Service.tick``; writes are propagated. Returns the reply. On a
        replica, or while writes are paused or its keys are migrating, nothing is run and None is returned."""
        if not self.may_write or (self._sharding.migrating_keys and self._would_be_lost(words, db)):
            return None
        return self._commands.apart(self._databases.open(db), words, lambda: self._commands.run_inside(words))

    def _would_be_lost(self, words: list[bytes], db: int) -> bool:
        command, routes = self._commands.look_up(words), self._commands.routes
        if command is None or not command.fewest <= len(words) <= command.most:
            return False
        session = Session(id=0, db=self._databases.open(db), created=self._time.now)
        return routes.writes_migrating(session, command, words) or routes.may_reach_migrating(session, command, words)

    def ask_shards(self, words: list[bytes], then: Callable[[list[Any] | ReplyError], None]) -> None:
        """``call`` on the primary of every shard. ``then`` gets the replies or the first error, at once or later."""
        if self.may_write:
            self._ask_shards(words, then)
        else:
            then(ReplyError("READONLY this node is a replica, or its writes are paused"))

    def _ask_shards(self, words: list[bytes], then: Callable[[list[Any] | ReplyError], None]) -> None:

        def answered(result: bytes | None) -> None:
            with contained(self._world.log, "A service that asked all shards"):
                then(replies_of(result))

        db = self._databases.open(0)
        if self._sharding.sharded:
            send_to_shards(
                self._sharding, self._commands.names, Session(id=0, db=db, created=self._time.now), words, answered
            )
        else:
            answered(encode([self._commands.apart(db, words, lambda: self._commands.run_inside(words))], False))

    @property
    def may_write(self) -> bool:
        """Whether the node is a primary whose writes are not paused."""
        return not self._expiring.suspended

    @property
    def now(self) -> int:
        """The time in Unix milliseconds."""
        return self._time.now

    def stopwatch(self) -> float:
        """Seconds on a monotonic clock."""
        return self._time.stopwatch()

    def work_time(self) -> float:
        """``stopwatch`` for one command: it stands still between the command's slices."""
        return self.stopwatch() - self._time.waited

    @property
    def memory_is_short(self) -> bool:
        """Whether ``maxmemory`` is reached and nothing can be evicted. A job that needs memory should then end, and be
        started again from ``Service.tick``."""
        return not self.has_room(0)

    def has_room(self, size: int) -> bool:
        """Whether ``size`` more bytes fit under ``maxmemory``, after eviction if the policy allows it."""
        return self._memory.has_room(size)

    def options[T: Table](self, table: type[T]) -> T:
        """The current values of a module's options."""
        return cast("T", self._config)

    def log(self, level: str, text: str) -> None:
        """Write a line to the log; ``level`` is debug, verbose, notice or warning."""
        self._world.log(level, text)


@lru_cache(maxsize=4)
def _foreign_ranges(own: int) -> list[tuple[int, int]]:
    """The start and the end of each range of slots that are not in the bitmap."""
    return [(first, last + 1) for first, last in ranges_of(ALL_SLOTS & ~own)]


def view_many(slots: Any, keys: list[bytes]) -> list[Any]:
    """The value of each key in the tables of a database, or None."""
    return [slots[key_slot(key)].view(key) for key in keys]


if not TYPE_CHECKING and is_compiled("...keyspace.table.lookups", __package__):
    from ...keyspace.table.lookups import view_many
