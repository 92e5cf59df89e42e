"""Blocked clients, by key and by deadline.

A blocked client is a record with keys, a deadline and an ``attempt`` that runs when one of the keys was touched. Keys
are served in the order in which they became ready, and their clients in the order in which they blocked. That happens
after the command, transaction or script that touched them.
"""

from collections.abc import Callable, Iterator
from itertools import islice
from typing import TYPE_CHECKING, Any, Final, Protocol

from ...cluster.proxy.waiting import Timeout
from ...declaration.flags import Flags
from ...errors import ReplyError
from ...extensions import SharedField
from ...resp.encoder import respond
from ...resp.replies import NO_REPLY
from ...values.streams import StreamValue
from ..batch_time import BatchTime
from ..call import Call, switch_call
from ..clients.access_control import Access
from ..faults import FAULTS, log_fault
from ..readiness import Readiness
from ..replication.propagation import Propagation
from ..replication.redirection import belongs_to_primary
from ..session import Blocked, Need, Place, Session, Waiters
from ..sharding.sharding import Sharding
from ..statistics.statistics import Statistics
from ..world import World
from .deadlines import Deadlines
from .observed_keys import ObservedKeys
from .push_messages import Messages

if TYPE_CHECKING:
    from ...keyspace.database import Database


#: The polling interval of a client that could be served, but has to wait for a pause or a migration.
_RETRY_MS: Final = 10
#: About what a wait takes, and each key that is waited for, in bytes. The length of requests is sampled from so many.
_WAIT_BYTES: Final = 500
_KEY_BYTES: Final = 700
_SAMPLES: Final = 16


class FastWaits(Protocol):
    """The compiled versions of what ends a wait. False means that Python has to do it."""

    def serve_key(self, place: Place, waiters: Waiters) -> bool:
        """``BlockedClients._serve_key``. It may have served the first clients even if it returns False."""

    def serve(self, session: Session, blocked: Blocked, waiters: Waiters) -> bool:
        """End the wait of one of these clients as ``BlockedClients._try`` would."""

    def time_out(self, due: list[tuple[Session, Blocked]], now: int) -> bool:
        """End those of these waits whose timeouts have come, up to the first one that it leaves to Python."""


class BlockedClients:
    """The blocked clients of one engine."""

    __slots__ = (
        "_access",
        "_blocked",
        "_by_key",
        "_call",
        "_deadlines",
        "_has_stand_ins",
        "_messages",
        "_observed",
        "_propagation",
        "_readiness",
        "_sharding",
        "_statistics",
        "_time",
        "_world",
        "after_fault",
        "deferred",
        "group_readers",
        "on_fast_path",
        "ready",
        "timed",
    )

    def __init__(
        self,
        world: World,
        call: Call,
        readiness: Readiness,
        time: BatchTime,
        sharding: Sharding,
        propagation: Propagation,
        observed: ObservedKeys,
        messages: Messages,
        statistics: Statistics,
        access: Access,
    ) -> None:
        self._world = world
        self._call = call
        self._readiness = readiness
        self._time = time
        self._sharding = sharding
        self._propagation = propagation
        self._observed = observed
        self._messages = messages
        self._statistics = statistics
        self._access = access
        self._blocked: dict[Session, Blocked] = {}
        self._by_key: SharedField[dict[Place, Waiters]] = {}
        self._has_stand_ins = False  #: a session with the ID 0 may be waiting for a client of another node
        self.timed: SharedField[int] = 0  #: clients that have a timeout
        self.group_readers: dict[Place, int] = {}  #: clients in XREADGROUP, which the deletion of their key unblocks
        self._deadlines = Deadlines()
        self.ready: SharedField[dict[Place, None]] = {}
        self.deferred: dict[Place, None] = {}  #: ready, but their next client waits for a locked key
        self.on_fast_path: FastWaits | None = None
        self.after_fault: Callable[[], None] = lambda: None  #: propagates what an attempt that raised has changed

    def __len__(self) -> int:
        return len(self._blocked)

    def count_clients(self) -> int:
        """The number of blocked clients, without the sessions that wait for clients of other nodes."""
        stand_ins = sum(not session.id for session in self._blocked) if self._has_stand_ins else 0
        self._has_stand_ins = bool(stand_ins)
        return len(self._blocked) - stand_ins

    @property
    def keys(self) -> int:
        """The number of keys with blocked clients."""
        return len(self._by_key)

    def memory(self) -> int:
        """An estimate of the bytes of all waits with their requests."""
        sampled = [sum(map(len, blocked.words)) for blocked in islice(self._blocked.values(), _SAMPLES)]
        return len(self) * (_WAIT_BYTES + sum(sampled) // max(1, len(sampled))) + _KEY_BYTES * self.keys

    @property
    def deadline(self) -> int | None:
        """The earliest time at which a wait ends, in Unix milliseconds."""
        return self._deadlines.first

    def add(self, session: Session, blocked: Blocked) -> None:
        """Block a client."""
        session.blocked = blocked
        session.refresh()
        self._blocked[session] = blocked
        self._has_stand_ins |= not session.id
        self._plan(session, blocked, blocked.again)
        self.timed += blocked.deadline is not None
        need = blocked.needs_key or blocked.group
        blocked.among = tuple([self._waiters_at((blocked.db.index, key)) for key in blocked.keys])
        for waiters in blocked.among:
            waiters[session] = need
            _count(waiters.needs, need, 1)
            if blocked.command.name == "xreadgroup":
                _count(self.group_readers, waiters.place, 1)

    def _waiters_at(self, place: Place) -> Waiters:
        """The clients of a key count as one observer of it."""
        waiters = self._by_key.get(place)
        if waiters is None:
            waiters = self._by_key[place] = Waiters()
            waiters.place, waiters.needs = place, {}
            self._observed.add(place[1])
        return waiters

    def _plan(self, session: Session, blocked: Blocked, retry_at: int | None) -> None:
        """Schedule the timeout or the next retry, whichever comes first."""
        for due in (blocked.deadline, retry_at):
            if due is not None:
                self._deadlines.add(session, blocked, due)
                self._readiness.wake_up.no_later_than(due)

    def remove(self, session: Session) -> None:
        """Unblock a client without a reply."""
        blocked = self._blocked.pop(session, None)
        if blocked is None:
            return
        self.timed -= blocked.deadline is not None
        self._deadlines.remove(session, blocked)
        for waiters in blocked.among:
            _count(waiters.needs, waiters.pop(session), -1)
            if blocked.command.name == "xreadgroup":
                _count(self.group_readers, waiters.place, -1)
            if not waiters:
                del self._by_key[waiters.place]
                self._observed.remove(waiters.place[1])
        session.blocked = None
        session.refresh()

    def end(self, session: Session, reply: Any, *, rejected: bool = False) -> None:
        """Unblock a client with a reply, and resume its waiting requests. ``rejected``: it counts as not called."""
        blocked = session.blocked
        self.remove(session)
        if blocked is not None and rejected:
            self._statistics.stats.by_command[blocked.command.name].rejected += 1
            self._statistics.stats.count_error(reply.code)
        elif blocked is not None:
            if isinstance(reply, ReplyError):
                self._statistics.stats.by_command[blocked.command.name].failed += 1
                self._statistics.stats.count_error(reply.code)
            self._statistics.instruments.record_blocked_command(session, blocked)
        if reply is not NO_REPLY and not session.reply_off:
            before = len(session.out)
            respond(session.out, reply, session.resp3)
            if blocked is not None:
                size = sum(map(len, session.out[before:]))
                self._statistics.instruments.log_large_reply(session, blocked.words, reply, size)
                if self._statistics.slot_counts is not None:
                    self._statistics.slot_counts.count_blocked_reply(blocked, size)
        if blocked is not None and blocked.invalidations is not None:
            self._messages.replied_in_slices(session, blocked.invalidations)
        self._world.wake(session)

    def end_all(self, reply: ReplyError, elsewhere: ReplyError | None = None) -> None:
        """Unblock all clients with an error and close them, after a role change. Clients that follow redirections get
        ``elsewhere`` instead, or stay blocked if they may read from a replica."""
        for session, blocked in list(self._blocked.items()):
            if blocked.done or blocked.elsewhere or self.requeue_for_proxy(session, blocked):
                continue
            if elsewhere is not None and session.redirects and blocked.keys:
                if belongs_to_primary(session, blocked.command):
                    self.end(session, elsewhere)
                continue
            self.end(session, reply)
            session.close_after_reply = True
            session.refresh()

    def touched(self, database: Database, key: bytes) -> None:
        """Mark a changed key as ready. Its clients are served after the running command."""
        place = (database.index, key)
        if place in self._by_key:
            self.ready[place] = None

    def exchanged(self, one: Database, two: Database) -> None:
        """After SWAPDB, clients stay blocked on their database number and are retried, those of ``one`` first."""
        for blocked in sorted(self._blocked.values(), key=lambda blocked: blocked.db is not one):
            if blocked.db is one or blocked.db is two:
                blocked.db = two if blocked.db is one else one
                for key in blocked.keys:
                    self.ready[(blocked.db.index, key)] = None

    def flushed(self, database: Database) -> None:
        """Mark the existing keys as ready before a flush, which unblocks XREADGROUP."""
        for index, key in self._by_key:
            if index == database.index and database.get(key) is not None:
                self.ready[(index, key)] = None

    def serve(self) -> None:
        """Try the clients of every ready key. What they take may make other keys ready in turn."""
        while self.ready:
            place = next(iter(self.ready))
            del self.ready[place]
            waiters = self._by_key.get(place)
            if waiters and not (self.on_fast_path is not None and self.on_fast_path.serve_key(place, waiters)):
                self._serve_key(place, waiters)

    def _serve_key(self, place: Place, waiters: Waiters) -> None:
        """The walk ends as soon as every need of the remaining clients is known to be unmet."""
        unmet: set[Need] = set()
        for session in _in_turn(waiters):
            blocked, need = self._blocked.get(session), waiters.get(session)
            if blocked is None or need in unmet:
                continue
            if need is not None and not _is_met(need, blocked.db.get(place[1])):
                unmet.add(need)
                if unmet.issuperset(waiters.needs):
                    return
                continue
            blocked.woken_by = place[1]
            unmet.discard(True)  # this client may create the key
            if self._is_locked(blocked):
                self.deferred[place] = None
                return
            if self.on_fast_path is not None and self.on_fast_path.serve(session, blocked, waiters):
                continue
            if self._must_wait(session, blocked):
                self._plan(session, blocked, self._time.now + _RETRY_MS)
            else:
                self._try(session, blocked)

    def serve_deferred(self) -> None:
        """Locks were released: try the keys that have waited for them."""
        self.ready |= self.deferred
        self.deferred.clear()
        self.serve()

    def _is_locked(self, blocked: Blocked) -> bool:
        """Whether a transaction across shards has locked a key that serving a client would use."""
        locks, words = self._sharding.locks, blocked.words
        if not (locks.holds or locks.keys):
            return False
        named = (words[at] for at in blocked.command.key_positions(words))
        return locks.covers(blocked.woken_by) or any(map(locks.covers, named))

    def _must_wait(self, session: Session, blocked: Blocked) -> bool:
        """Whether serving a client would write during a pause, or to a migrating key."""
        migrating, paused = self._sharding.migrating_keys, self._readiness.pausing.until is not None
        if not (paused or migrating) or not blocked.keys or not blocked.command.is_write:
            return False
        words = blocked.words
        return paused or migrating.touched_by(session, [words[at] for at in blocked.command.key_positions(words)])

    def _try(self, session: Session, blocked: Blocked) -> None:
        ctx = self._call
        saved = switch_call(ctx, session, blocked.db, blocked.command, blocked.words)
        self._messages.begin_serving(session)
        started = self._time.stopwatch()
        reply: Any
        refusal = None
        try:
            # Permissions may have changed while the client was blocked.
            refusal = self._access.refuse(session, blocked.command, blocked.words)
            reply = refusal or blocked.attempt(ctx)
        except ReplyError as error:
            reply = error.as_reply()
        except FAULTS as error:  # it concerns this client, not the one whose write is being served
            log_fault(self._world.log, f"The blocked command '{blocked.command.name}'", error)
            self._statistics.stats.unexpected_errors += 1
            self.after_fault()
            reply = ReplyError("ERR internal error")
        seconds = self._time.stopwatch() - started
        blocked.spent += seconds
        if reply is not None:
            self._statistics.instruments.record_latency("command-unblocking", seconds)
            self.end(session, reply, rejected=refusal is not None)
            self._messages.remember_read(session, blocked.command, blocked.words)
        else:
            ctx.dirty = 0
        self._messages.end_serving()
        self._propagation.send_effects(ctx, blocked.words)
        ctx.restore(saved)

    def time_out(self, now: int) -> None:
        """Handle the timeouts and retries that are due."""
        while due := self._deadlines.earliest(now):
            if self.on_fast_path is None or not self.on_fast_path.time_out(due, now):
                for session, blocked in due:
                    if blocked.due is not None and blocked.due <= now:  # an earlier one may have ended this wait
                        self._handle_due(session, blocked, now)

    def _handle_due(self, session: Session, blocked: Blocked, now: int) -> None:
        self._deadlines.remove(session, blocked)
        if blocked.deadline is not None and blocked.deadline <= now:
            self.end(session, blocked.on_timeout)
        elif self._must_wait(session, blocked) or (blocked.keys and self._is_locked(blocked)):
            self._plan(session, blocked, now + _RETRY_MS)
        else:
            self.retry(session, blocked)

    def retry(self, session: Session, blocked: Blocked) -> None:
        """Try a blocked client although none of its keys was touched."""
        self._try(session, blocked)
        if session.blocked is blocked:
            self._plan(session, blocked, blocked.again)
        self.serve()

    def refuse(self, why: Callable[[Session, Blocked], ReplyError | None]) -> None:
        """Unblock the clients for which ``why`` returns an error."""
        for session, blocked in list(self._blocked.items()):
            refusal = why(session, blocked) if blocked.keys else None
            if refusal is not None and not self.requeue_for_proxy(session, blocked):
                self.end(session, refusal)

    def check_permissions(self) -> None:
        """Users have changed: unblock the clients that may no longer wait at other nodes, which would not check.
        The clients of consumer groups are checked at the next change of their key, even if that brings them nothing."""
        for waiters in self._by_key.values():
            for session in [session for session, need in waiters.items() if type(need) is bytes]:
                _count(waiters.needs, waiters[session], -1)
                _count(waiters.needs, None, 1)
                waiters[session] = None
        for session, blocked in list(self._blocked.items()):
            command = blocked.command
            waits = blocked.elsewhere and Flags.BLOCKING in command.flags
            if waits and self._access.refuse(session, command, blocked.words) is not None:
                self.cancel(session, error=True)

    def requeue_for_proxy(self, session: Session, blocked: Blocked) -> bool:
        """With ``cluster-proxy``, requeue the request with its remaining timeout, so that it is forwarded."""
        movable = blocked.keys or blocked.restartable
        if not self._sharding.proxying or not movable or not self._sharding.may_forward(session, blocked.command):
            return False
        timeout = Timeout(blocked.command.name, blocked.words, self._time.stopwatch)
        if blocked.deadline is not None:
            timeout.until = self._time.stopwatch() + (blocked.deadline - self._time.now) / 1000
        self.requeue(session, list(timeout.left()))
        return True

    def requeue(self, session: Session, words: list[bytes]) -> None:
        """End a wait without a reply, and make these words the client's next request."""
        self.remove(session)
        session.waiting.appendleft(words)
        self._world.wake(session)

    def cancel(self, session: Session, *, error: bool) -> bool:
        """CLIENT UNBLOCK: end a wait as by its timeout, or with an error. False if the session does not wait."""
        blocked = self._blocked.get(session)
        if blocked is None or blocked.done:
            return False
        if blocked.elsewhere:
            if self._sharding.transactions is not None and self._sharding.transactions.cancel(session, error=error):
                return True
            return self._sharding.forwarder is not None and self._sharding.forwarder.unblock(session, error=error)
        reply = ReplyError("UNBLOCKED client unblocked via CLIENT UNBLOCK") if error else blocked.on_timeout
        self.end(session, reply)
        return True

    def withdraw(self, session: Session) -> None:
        """End a wait for others without a reply, because the connection is about to close. The requests behind it never
        run. A forwarded request stays blocked until its node has confirmed that, or has answered it after all."""
        blocked = session.blocked
        if blocked is None or blocked.done or not blocked.waits_for_others:
            return
        session.waiting.clear()
        if blocked.elsewhere:
            blocked.on_timeout = NO_REPLY
            self.cancel(session, error=True)
        else:
            self.remove(session)


def _count(counts: dict[Any, int], what: object, change: int) -> None:
    """Change a count, and keep none that is zero."""
    if count := counts.pop(what, 0) + change:
        counts[what] = count


def _in_turn(waiters: Waiters) -> Iterator[Session]:
    """Each client once. They are not copied as long as each one that is tried leaves."""
    while waiters:
        first = next(iter(waiters))
        yield first
        if first in waiters:
            yield from [session for session in waiters if session is not first]
            return


def _is_met(need: Need, value: object) -> bool:
    """Whether a client with this need is worth an attempt. A group that is gone unblocks it with an error."""
    if type(need) is not bytes:
        return value is not None
    if not isinstance(value, StreamValue) or (group := value.groups.get(need)) is None:
        return True
    return value.last_id > group.last_id
