"""Runs the steps of transactions on this node's keys.

A command whose keys lie on several shards runs on one of them, with *copies* of the others' keys. The copies exist
only during the command, so its effects are propagated as the values that it leaves.
"""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, Final

import msgpack

from ....commands.hashes.expired_fields import without_expired
from ....commands.keys.links import linked_keys
from ....errors import FAULTS, ReplyError
from ....keyspace.blessings import bless_request
from ....persist.rdb.faults import RdbFault, SaveError
from ....persist.rdb.payload import dump, load, split_blessing, unsealed, with_blessing
from ....resp.encoder import OK_BYTES, encode, encode_error
from ....resp.replies import NO_REPLY
from ....state.faults import log_fault
from ....state.keys.expiration import note_expiry
from ....state.session import STEPS, Session
from ....state.sharding.sharding import Gathering
from ....utf8 import to_text
from ....values.timed import TimedCollection
from ....values.timed_sets import TimedSet
from .messages import BYTES_MAX, EXPORT, GATHER, INPUT, INSTALL, MERGE, Step, Words

if TYPE_CHECKING:
    from ....acl.user import User
    from ....keyspace.database import Database
    from ....state.context import Context

#: A key's database, its name, its DUMP with its blessing (None if it does not exist) and its expiry.
type Copy = tuple[int, bytes, bytes | None, int | None]

TOO_LARGE: Final = (
    f"ERR a command cannot copy more than {BYTES_MAX >> 20} MB between shards; give its keys one hash tag"
)
#: How many restricted users are kept parsed.
_USERS_MAX: Final = 256


class Steps:
    """Runs steps. Between ``begin`` and ``end``, the engine uses the time and the user of their transaction."""

    def __init__(self, ctx: Context) -> None:
        self._ctx = ctx
        self._session = Session(id=0, db=ctx.keys.databases.open(0), created=0, address=STEPS)
        self._users: dict[tuple[bytes, object], User] = {}

    def user_of(self, text: bytes | None) -> User | None:
        """The user with a name and rules from ``Request.user``."""
        if text is None:
            return None
        users = self._ctx.clients.access.users
        user = self._users.get((text, users.catalog))
        if user is None:
            if len(self._users) >= _USERS_MAX:
                self._users.clear()
            name, *rules = text.split(b"\0")
            user = self._users[text, users.catalog] = users.changed(users.new(name), (b"resetchannels", *rules))
        return user

    def begin(self, now: int, user: bytes | None) -> None:
        """Prepare for the steps of one transaction."""
        ctx = self._ctx
        self._session.user = self.user_of(user)
        ctx.session, ctx.client, ctx.inside = self._session, None, 0
        ctx.sharding.locks.stepping = True
        if now != ctx.now:
            ctx.now = now
            ctx.time.set_horizon(now)

    def select(self, index: int) -> None:
        """Prepare for the fast path, which takes the database and the permissions from the session."""
        self._ctx.db = self._session.db = self._ctx.keys.databases.open(index)
        self._session.refresh()

    def end(self) -> None:
        """Give the engine its own time back after a transaction's steps."""
        ctx = self._ctx
        ctx.sharding.locks.stepping = False
        if ctx.now != ctx.time.now:
            ctx.now = ctx.time.now
            ctx.time.set_horizon(ctx.now)

    def run(self, step: Step) -> bytes:
        """Run a step, and leave its effects pending. Returns its reply; that of EXPORT, MERGE or GATHER is msgpack."""
        name, index, resp3, words, data = step
        ctx, session = self._ctx, self._session
        try:
            ctx.db = session.db = ctx.keys.databases.open(index)
            session.resp3 = resp3
            ctx.begin_nested()
            if name == INPUT:
                return bytes(data)
            if name == EXPORT:
                return self._export(words)
            if name == MERGE:
                return self._merge(*data)
            if name == INSTALL:
                return self._install(data)
            if name == GATHER:
                return self._gather(words, *data)
            return self._call(name, words)
        except ReplyError as error:
            return encode_error(error.text)
        except (SaveError, RdbFault) as error:
            return encode_error(f"ERR a value cannot be copied between shards: {error}")
        except FAULTS as error:  # An internal error must not keep the transaction from ending.
            log_fault(ctx.world.log, f"The step '{name.strip()}' of a transaction", error)
            ctx.statistics.stats.unexpected_errors += 1
            return encode_error("ERR internal error")
        finally:
            ctx.db.dirty += ctx.dirty

    def _call(self, name: str, words: Words) -> bytes:
        commands = self._ctx.commands
        command = commands.names.table.get(name)
        if command is None:
            raise ReplyError(f"ERR a shard of this transaction has no command '{name}'")
        reply = commands.call_inside(command, words)
        return b"" if reply is NO_REPLY else encode(reply, self._session.resp3)

    def _gather(self, words: Words, name: str, answers: Sequence[bytes]) -> bytes:
        """Run a command that asks all shards. Returns its reply, or the name and the words of its next request to
        them."""
        sharding = self._ctx.sharding
        gathering = sharding.gathering = Gathering(iter(answers))
        try:
            reply = self._call(name, words)
        finally:
            sharding.gathering = None
        asked = gathering.unanswered
        packed: bytes = msgpack.packb((reply, to_text(asked[0]).lower() if asked else "", asked))
        return packed

    # ---- copies

    def _copy(self, database: Database, key: bytes) -> Copy:
        value = database.get(key)
        if value is None:
            return database.index, key, None, None
        payload = dump(value, self._ctx.config, key, whole=True)
        return database.index, key, with_blessing(payload) if key in database.blessed else payload, database.expiry(key)

    def _export(self, keys: Words) -> bytes:
        ctx = self._ctx
        ctx.command = ctx.commands.names.table["dump"]
        for key in keys:
            if linked_keys(value := ctx.lookup_read(key)):  # the lookup deletes an expired key
                raise ReplyError("CROSSSLOT A key that refers to other keys cannot be used with keys of another shard")
            if type(value) is TimedSet:  # Otherwise reading the copy would change it.
                without_expired(ctx, key, value, None)
        copies = [self._copy(ctx.db, key) for key in keys]
        if sum(len(copy[2] or b"") for copy in copies) > BYTES_MAX:
            raise ReplyError(TOO_LARGE)
        packed: bytes = msgpack.packb(copies)
        return packed

    def _load_value(self, payload: bytes | None) -> tuple[Any, bool]:
        """The value of a copy, and whether its key is blessed."""
        if payload is None:
            return None, False
        payload, is_blessed = split_blessing(payload)
        opened = unsealed(payload)
        if opened is None:
            raise ReplyError("ERR DUMP payload version or checksum are wrong")
        return load(*opened, self._ctx.config), is_blessed

    def _merge(self, calls: Sequence[tuple[str, Words]], copies: Sequence[Copy]) -> bytes:
        """Run commands with copies of foreign keys. Returns the replies, and the copies that the commands have
        changed."""
        ctx, database = self._ctx, self._ctx.db
        observers, propagation = ctx.observers, ctx.replication.propagation
        copied = {key: (*self._load_value(payload), at) for _, key, payload, at in copies}
        had_blessings = any(each.blessed for each in ctx.keys.databases.opened)
        # This node may have hidden keys of the same names, in a slot that is arriving or has left.
        hidden = {key: (database.get(key), key in database.blessed, database.expiry(key)) for key in copied}
        changed: dict[tuple[Database, bytes], None] = {}
        migration, pending = observers.migration, len(propagation.pending)

        def record_change(where: Database, key: bytes) -> None:
            changed[where, key] = None
            if migration is not None:
                migration(where, key)

        _put_all(database, copied)
        observers.report_to_migration(record_change)
        try:
            replies = [self._call(name, list(words)) for name, words in calls]
            results = [self._copy(*place) for place in changed]
        finally:
            observers.report_to_migration(migration)
            _put_all(database, hidden)
        if results:
            expired = [each for each in propagation.pending[pending:] if each[1][0] in (b"DEL", b"UNLINK")]
            propagation.pending[pending:] = [each for each in expired if copied.keys().isdisjoint(each[1][1:])]
        foreign = []
        for copy in results:
            if copy[0] == database.index and copy[1] in copied:
                foreign.append(copy)
            else:
                self._propagate(copy, may_be_blessed=had_blessings)
        packed: bytes = msgpack.packb((replies, foreign))
        return packed

    def _install(self, copies: Sequence[Copy]) -> bytes:
        """Store changed copies in their keys. The shard that ran the command has already published the keyspace
        events."""
        ctx = self._ctx
        ctx.command = ctx.commands.names.table["restore"]
        for copy in copies:
            _, key, payload, at = copy
            (value, is_blessed), was_blessed = self._load_value(payload), key in ctx.db.blessed
            ctx.delete(key, None)
            if value is not None:
                ctx.create(key, value)
                ctx.expire_at(key, at)
            if is_blessed:
                ctx.db.blessed.add(key)
            ctx.touch(key, None)
            self._propagate(copy, may_be_blessed=was_blessed)
        return OK_BYTES

    def _propagate(self, copy: Copy, *, may_be_blessed: bool) -> None:
        """``may_be_blessed``: a replica may have a blessing for the key, which RESTORE alone would keep."""
        index, key, payload, at = copy
        propagation, database = self._ctx.replication.propagation, self._ctx.keys.databases.open(index)
        if payload is None or may_be_blessed:
            propagation.add(database, [b"DEL", key])
        if payload is not None:
            payload, is_blessed = split_blessing(payload)
            propagation.add(database, [b"RESTORE", key, b"%d" % (at or 0), payload, b"REPLACE", b"ABSTTL"])
            if is_blessed:
                propagation.add(database, bless_request(key))


def _put_all(database: Database, values: dict[bytes, tuple[Any, bool, int | None]]) -> None:
    """Set or remove keys without notifying any observer."""
    for key, (value, is_blessed, at) in values.items():
        database.remove(key)
        if value is not None:
            database.put(key, value)
            database.expire_at(key, at)
            database.note_extended(key)
        if isinstance(value, TimedCollection):
            note_expiry(database, key, value)
        if is_blessed:
            database.blessed.add(key)
