"""The first argument of every command: access to keys, and to the parts of the engine.

One ``Context`` serves all requests of an engine in turn. ``now`` does not change during a command. A write calls
``touch`` for each changed key. The request is then propagated as it is, unless the command calls ``replicate``.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Generator, Sequence
from typing import TYPE_CHECKING, Any, Final, cast, overload

from ..acl.selector import READ, WRITE, Selector
from ..config import Config
from ..declaration.flags import Flags
from ..errors import OutOfMemory, ReplyError, WrongType
from ..extensions import SharedField
from ..keyspace.database import CHECKED_OUT_MAX
from ..keyspace.extended_values import EXTENDED_TYPES
from ..keyspace.lazy_free import LONG
from ..keyspace.slots import key_slot
from ..resp.encoder import LARGE
from ..resp.numbers import INT64_MAX, INT64_MIN
from ..resp.replies import NO_REPLY
from ..values.stored import type_name
from ..values.timed import TimedCollection
from .batch_time import BatchTime
from .call import Call
from .clients.clients import Clients
from .dispatch import Commands
from .keys.keys import Keys
from .modules.stepped_command import SteppedCommand
from .modules.steps import Steps
from .observers.observers import Observers
from .ports import ModulesPort
from .readiness import Readiness
from .replication.replication import Replication
from .scripting.scripts import Scripts
from .session import Blocked
from .sharding.sharding import Sharding
from .statistics.statistics import Statistics
from .world import World

if TYPE_CHECKING:
    from random import Random

    from ..keyspace.database import Database, Value

#: Bytes of the shortest element that a reply can have: an empty string.
LEAST_ELEMENT: Final = 6
STRING_TYPES = (bytes, int, bytearray)


class Context(Call):
    """The running command's view of the node. ``engine/assembly.py`` sets the parts."""

    __slots__ = (
        "clients",
        "commands",
        "config",
        "keys",
        "modules",
        "observers",
        "readiness",
        "replication",
        "rng",
        "scripts",
        "sharding",
        "statistics",
        "stepped",
        "time",
        "world",
    )

    config: Config
    world: World
    rng: Random
    modules: ModulesPort
    readiness: Readiness
    time: SharedField[BatchTime]
    sharding: Sharding
    statistics: Statistics
    observers: Observers
    commands: Commands
    clients: Clients
    keys: Keys
    replication: Replication
    scripts: Scripts
    stepped: Callable[[Steps], SteppedCommand]

    # ---- reading

    def peek(self, key: bytes) -> Value | None:
        """The live value of any type, or None; counts nothing. An expired key is deleted on the way."""
        db = self.db
        slot = key_slot(key)
        value: Value | None = db.values[slot].get(key)
        if len(db.checked_out) > CHECKED_OUT_MAX:
            db.check_in(2)
        if value is None:
            return None
        if db.expiring and db.expired(key, slot):
            self.keys.expiring.expire(db, key)
            return None
        return value

    def glance(self, key: bytes) -> Value | None:
        """``peek`` for a question about a key: the result may be a stand-in of the same type and encoding."""
        db = self.db
        slot = key_slot(key)
        value: Value | None = db.values[slot].outline(key)
        if value is not None and db.expiring and db.expired(key, slot):
            self.keys.expiring.expire(db, key)
            return None
        return value

    def lookup_read(self, key: bytes) -> Value | None:
        """The live value of any type for a reading command: hits and misses are counted and the access time is kept."""
        db = self.db
        slot = key_slot(key)
        value: Value | None = db.values[slot].get(key)
        if len(db.checked_out) > CHECKED_OUT_MAX:
            db.check_in(2)
        if value is not None and db.expiring and db.expired(key, slot):
            self.keys.expiring.expire(db, key)
            value = None
        stats = self.statistics.stats
        if value is None:
            stats.misses += 1
            if self.observers.interests.observed:
                self.observers.notice(db, key, "keymiss")
            return None
        stats.hits += 1
        if not self.session.no_touch:
            db.access[slot] = db.clock
            if db.usage is not None and db.usage.counts_reads:
                db.usage.used(slot, key)
        return value

    def read[V](self, key: bytes, kind: type[V]) -> V | None:
        """The value of a type, or None if there is no key. Raises WrongType."""
        value = self.lookup_read(key)
        if value is None or isinstance(value, kind):
            return value
        raise WrongType

    def read_string(self, key: bytes) -> bytes | None:
        """The string at ``key``, or None. Raises WrongType."""
        value = self.lookup_read(key)
        if value is None or type(value) is bytes:
            return value
        if type(value) is int:
            return b"%d" % value
        if type(value) is bytearray:
            return self.share_string(key, value)
        raise WrongType

    def share_string(self, key: bytes, value: bytearray) -> bytes:
        """A copy of the string at a key, for a reply. A large copy replaces the stored value, so that all readers up to
        the next write share it."""
        text = bytes(value)
        if len(text) > LARGE:
            self.db.values[key_slot(key)].put(key, text)
        return text

    def admits(self, elements: int) -> bool:
        """Whether a reply with this many elements can fit the output buffer limit. If not, the client is closed before
        the reply is built. Always true inside a transaction or script."""
        return self.inside > 0 or self.clients.limits.admits(self.session, elements * LEAST_ELEMENT)

    # ---- writing

    def lookup_any(self, key: bytes) -> Value | None:
        """``glance`` for a writing command that does not read the value. It counts as a use of the key."""
        value = self.glance(key)
        if value is not None:
            db = self.db
            slot = key_slot(key)
            db.access[slot] = db.clock
            if db.usage is not None and db.usage.counts_reads:
                db.usage.used(slot, key)
        return value

    def lookup_write[V](self, key: bytes, kind: type[V]) -> V | None:
        """The value of a type for a writing command that makes no key, or None. Raises WrongType."""
        value = self.peek(key)
        if value is None:
            return None
        db = self.db
        slot = key_slot(key)
        db.access[slot] = db.clock
        if db.usage is not None and db.usage.counts_reads:
            db.usage.used(slot, key)
        if isinstance(value, kind):
            return value
        raise WrongType

    def find_string(self, key: bytes) -> bytes | int | bytearray | None:
        """The string for a writing command, in whichever form it is held. Raises WrongType."""
        value = self.peek(key)
        if value is None:
            return None
        db = self.db
        slot = key_slot(key)
        db.access[slot] = db.clock
        if db.usage is not None and db.usage.counts_reads:
            db.usage.used(slot, key)
        if type(value) in STRING_TYPES:
            return value  # type: ignore[no-any-return]  # a Value is Any
        raise WrongType

    def write[V](self, key: bytes, make: Callable[[], V], kind: type[V]) -> V:
        """The value of a type, made by ``make()`` if there is no key. Raises WrongType."""
        value = self.lookup_write(key, kind)
        if value is None:
            value = make()
            self.create(key, value)
        return value

    @overload
    def edit[V](self, key: bytes, kind: type[V]) -> V | None: ...
    @overload
    def edit[V](self, key: bytes, kind: type[V], make: Callable[[], V]) -> V: ...
    def edit[V](self, key: bytes, kind: type[V], make: Callable[[], V] | None = None) -> V | None:
        """The value to be changed in place. Without a key it is ``make()``, or None. Raises WrongType."""
        value = self.lookup_write(key, kind)
        if value is not None:
            if self.opened is not None:
                self._open(self.opened, key, changed=False)
            if self.observers.migration is not None:
                self.observers.migration(self.db, key)
        elif make is not None:
            self.store(key, value := make())
        return value

    def _open(self, opened: dict[bytes, bool], key: bytes, *, changed: bool = True) -> None:
        """A third-party command is about to write a key."""
        if not self.command.is_write:
            raise TypeError("a command that writes needs a parameter of type Changes")
        if type(key) is not bytes:
            raise TypeError(f"a key must be bytes, not {type(key).__name__}")
        opened[key] = changed or opened.get(key, False)

    def _check_storable(self, value: Value) -> None:
        kind = type(value)
        if kind is int and not INT64_MIN <= value <= INT64_MAX:
            raise ReplyError("ERR increment or decrement would overflow")
        if kind not in STRING_TYPES and kind not in self.config.module_types.values():
            raise TypeError(f"a value must be bytes, an int or of a type of a loaded module, not {kind.__name__}")

    def create(self, key: bytes, value: Value) -> None:
        """Store a value under a key that does not exist."""
        self._put(key_slot(key), key, value)

    def store(self, key: bytes, value: Value, *, keep_ttl: bool = False) -> None:
        """Store a value, replacing any other. The expiry is removed unless ``keep_ttl``."""
        if self.opened is not None:
            self._check_storable(value)
            self._open(self.opened, key)
        db = self.db
        slot = key_slot(key)
        if db.expiring and db.values[slot].expiry(key) is not None:
            if db.expired(key, slot):
                self.keys.expiring.expire(db, key)  # reported as expired, not as overwritten
            if not keep_ttl:
                db.expire_at(key, None)
        if self.observers.interests.observed:
            self.overwritten(key, db.values[slot].outline(key), value)
        self._put(slot, key, value)

    def overwritten(self, key: bytes, old: Value | None, new: Value) -> None:
        """Publish the events ``overwritten`` and ``type_changed``, if there was an old value."""
        letters = self.config.notify_keyspace_events
        if old is not None and ("o" in letters or "c" in letters):
            self.observers.notice(self.db, key, "overwritten")
            if type(old) is not type(new) and type_name(old) != type_name(new):
                self.observers.notice(self.db, key, "type_changed")

    def supersede(self, key: bytes, value: Value, event: str, changes: int = 1) -> None:
        """Store a value, replacing any other, and touch the key. As in Redis, blocked clients are woken only if the key
        is new."""
        is_new = self.glance(key) is None
        self.store(key, value)
        self.dirty += changes
        if self.observers.interests.observed:
            self.observers.signal_modified(self.db, key, event, wakes=is_new)

    def _put(self, slot: int, key: bytes, value: Value) -> None:
        db = self.db
        held = db.values[slot]
        if key in db.tally.unweighed:
            db.note_peak(held, key)
        old = held.put(key, value)
        if old is None:
            db.grown(slot, len(held))
            if self.observers.interests.observed:
                self.observers.notice(db, key, "new")
        elif (type(old) not in STRING_TYPES or (type(old) is bytes and len(old) > LONG)) and old is not value:
            db.unschedule(key, old)
            db.freeing.give(old, db.weigh_now)
        if type(value) in db.feed.types:
            db.feed.add(db.index, key)
        if isinstance(value, TimedCollection) and (first := value.next_expiry) is not None:
            db.note_fields(key, first)
        elif type(value) in EXTENDED_TYPES:
            db.note_extended(key)
        db.access[slot] = db.clock
        if db.usage is not None:
            (db.usage.new if old is None else db.usage.used)(slot, key)
        if len(db.checked_out) > CHECKED_OUT_MAX:
            db.check_in(2)

    def delete(self, key: bytes, event: str | None = "del") -> bool:
        """Delete a live key and, unless ``event`` is None, touch it. False if there was none."""
        if self.opened is not None:
            self._open(self.opened, key, changed=self.glance(key) is not None)
        db = self.db
        if (db.expiring and self.glance(key) is None) or not db.discard(key):
            return False
        if event is not None:
            self.touch(key, event)
        return True

    def drop(self, key: bytes) -> None:
        """Delete the destination of an empty result. As in Redis, an expired key is reported as deleted."""
        if self.db.discard(key):
            self.touch(key, "del")

    def expire_at(self, key: bytes, at: int | None) -> None:
        """Set (Unix milliseconds) or clear the expiry of a key that exists."""
        if self.opened is not None:
            if at is not None and (type(at) is not int or not 0 < at <= INT64_MAX):
                raise ValueError(f"an expiry must be an int of Unix milliseconds, not {at!r}")
            if self.glance(key) is None:
                return
            self._open(self.opened, key, changed=key not in self.opened)
        self.db.expire_at(key, at)
        if self.readiness.is_replica and at is not None and not self.session.is_primary:
            self.keys.expiring.remember(self.db, key)

    def touch(self, key: bytes, event: str | None, changes: int = 1) -> None:
        """Report a changed key: updates the dirty count, watches, blocked clients and client-side caches, and publishes
        ``event`` unless it is None."""
        if self.opened is not None:
            self._open(self.opened, key)
            self.opened[key] = False
        self.dirty += changes
        if self.observers.interests.observed:
            self.observers.signal_modified(self.db, key, event)

    def notify(self, key: bytes, event: str) -> None:
        """Publish a keyspace event without marking the key as changed."""
        self.observers.notice(self.db, key, event)

    def propagate(self) -> None:
        """Send the request to the AOF and the replicas although no key was touched."""
        self.dirty += 1

    def replicate(self, *words: bytes, db: Database | None = None) -> None:
        """Propagate these words instead of the request. It may be called several times, and has no effect unless the
        command changes something."""
        if self.opened is not None and {type(word) for word in words} != {bytes}:
            raise TypeError("replicate takes the words of a request as bytes")
        self.propagate_only_effects().append(((db or self.db).index, list(words)))

    # ---- databases, nested calls and blocking

    def database(self, index: int) -> Database:
        """Another database. Raises ReplyError if the index is out of range."""
        return self.keys.databases.open(index)

    def passed(self, at: int) -> bool:
        """Whether a new expiry is already in the past. Always False during replay, on a replica and in import mode."""
        return at <= self.db.now and not self.keys.expiring.elsewhere

    def call(self, words: Sequence[bytes]) -> Any:
        """Run another request inside this one, with the client's permissions. Returns its reply, or its error."""
        request, opened = list(words), self.opened
        if {type(word) for word in request} != {bytes}:
            raise TypeError("call takes the words of a request as a list of bytes")
        if (command := self.commands.look_up(request)) is not None:
            if not command.fewest <= len(request) <= command.most:
                return command.arity_error()
            if command.flags & Flags.NOSCRIPT or (command.is_write and not self.command.is_write):
                return ReplyError(f"ERR '{command.name}' cannot be called from '{self.command.name}'")
            if (refusal := self.clients.access.refuse(self.session, command, request)) is not None:
                return refusal
        self.opened = None  # it propagates its own changes
        try:
            return self.commands.run_inside(request)
        finally:
            self.opened = opened

    def block(
        self,
        keys: Sequence[bytes],
        deadline: int | None,
        attempt: Callable[[Context], Any],
        on_timeout: Any,
        **more: Any,
    ) -> Any:
        """Block on ``keys`` until ``deadline`` (None: forever). In a transaction or script, return ``on_timeout``.

        ``attempt(ctx)`` runs when a key was touched and returns the reply, or None to keep waiting.
        """
        if self.opened is not None:
            _check_wait(keys, deadline, attempt)
        if self.inside:
            return on_timeout
        blocked = Blocked(
            keys=tuple(dict.fromkeys(keys)),
            deadline=deadline,
            attempt=attempt,
            on_timeout=on_timeout,
            db=self.db,
            command=self.command,
            words=self.words,
            since=self.now,
            **more,
        )
        self.observers.waiting.add(self.session, blocked)
        return NO_REPLY

    # ---- for modules

    @property
    def sharded(self) -> bool:
        """Whether other shards of a cluster hold keys, too."""
        return self.sharding.sharded

    def log(self, level: str, text: str) -> None:
        """Write a line to the log; ``level`` is debug, verbose, notice or warning."""
        self.world.log(level, text)

    def options[V](self, table: type[V]) -> V:
        """The current values of a module's options."""
        return cast("V", self.config)

    def service[V](self, kind: type[V]) -> V:
        """This engine's instance of a module's service. It has seen all changes so far."""
        return cast("V", self.keys.services.get(kind, self.command.module))

    def run_steps(self, steps: Generator[Any, Any, Any]) -> Any:
        """Run a generator as the rest of this command, which has to return the result. Other clients may be served at
        each ``yield``, so keys may change there: write after the last one."""
        return self.stepped(steps).advance(self)

    def check_slot(self) -> None:
        """In ``run_steps``, before keys are read again: raise MOVED or ASK if their slot has moved during a pause."""
        if self.session.blocked is not None and self.sharding.routing:
            refusal = self.commands.routes.refusal(self.session, self.command, self.words)
            if refusal is not None:
                raise ReplyError(refusal.text)

    def reserve(self, size: int) -> None:
        """Raise the OOM error if ``size`` more bytes cannot be held under ``maxmemory``."""
        if not self.applying_stream and not self.keys.memory.has_room(size):
            raise OutOfMemory

    @property
    def may_read_all(self) -> bool:
        """Whether ``may_read`` holds for every key."""
        return self._permits(lambda selector: selector.reads_every_key)

    def may_read(self, key: bytes) -> bool:
        """Whether the client's user may read a key that the request does not name."""
        return self._permits(lambda selector: selector.allows_key(key, READ))

    def may_write(self, key: bytes) -> bool:
        """Whether the client's user may write it."""
        return self._permits(lambda selector: selector.allows_key(key, WRITE))

    def _permits(self, allows: Callable[[Selector], bool]) -> bool:
        user, scope = self.session.user, self.session.key_scope
        if scope is not None and not allows(scope):
            return False
        return user is None or user.unrestricted or any(map(allows, user.selectors))


def _check_wait(keys: object, deadline: object, attempt: object) -> None:
    """The arguments that a third-party command gives to ``block``."""
    if isinstance(keys, bytes) or not isinstance(keys, Collection) or any(type(key) is not bytes for key in keys):
        raise TypeError("block takes a list of keys as bytes")
    if deadline is not None and not (isinstance(deadline, int | float) and INT64_MIN <= deadline <= INT64_MAX):
        raise ValueError(f"a deadline must be None or Unix milliseconds, not {deadline!r}")
    if not callable(attempt):
        raise TypeError("attempt must be a function of the context")
