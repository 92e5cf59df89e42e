"""Clients that block through another node, or on keys of several slots, as the owner of a key sees them.

Such a client waits in the same queue as the node's own blocked clients. When its turn comes it gets a notice and runs
its command again as a transaction. Meanwhile the key is reserved for it, so clients are served in order of arrival.
"""

from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Final

from ....keyspace.slots import key_slot
from ....state.session import Blocked, Session
from ....values.lists import ListValue
from ....values.streams import StreamValue
from ....values.zsets import ZSetValue
from .host import Host
from .messages import DONE, LATER, Answer, Unwait, Wait, Woken

if TYPE_CHECKING:
    from ....declaration.spec import Command
    from ....state.context import Context

#: A woken client that does not run its command within this many milliseconds loses its place.
_RESERVATION_MS: Final = 1000
#: The type of value that a blocking command pops from, by its group in the command table.
_TYPE_BY_GROUP: Final = {"list": ListValue, "sorted-set": ZSetValue}


@dataclass(slots=True, eq=False)
class _Waiter:
    token: bytes
    channel: Session | None  #: the connection of the coordinator, or None if that is this node
    #: A stand-in for the client. It is blocked on the keys, and watches them to tell whether they have changed.
    session: Session
    db: int
    command: Command
    reserved_keys: list[bytes] = field(default_factory=list)
    woken_at: int | None = None


class Waiters:
    """The waiters on this node's keys, by token."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._ctx = host.ctx
        self._waiters: dict[bytes, _Waiter] = {}

    def __len__(self) -> int:
        return len(self._waiters)

    def wait(self, channel: Session | None, message: Wait) -> Answer:
        """Queue a blocking command for its keys. A command that already waits keeps its place."""
        ctx, view, table = self._ctx, self._host.view, self._ctx.commands.names.table
        token, index, keys, name, missed = message.token, message.db, message.keys, message.command, message.missed
        if (
            not self._host.leading
            or name not in table
            or any(view.owners[key_slot(key)] != view.myself for key in keys)
        ):
            return LATER
        waiter = self._waiters.get(token)
        if waiter is None or waiter.session.blocked is None or waiter.session.blocked.keys != tuple(keys):
            self.unwait(channel, Unwait(token))
            session = Session(id=0, db=ctx.keys.databases.open(index), created=ctx.time.now, knows_cluster=True)
            waiter = self._waiters[token] = _Waiter(token, channel, session, index, table[name])
            attempt, ping = partial(self._offer, waiter), table["ping"]
            ctx.observers.watches.add(session, keys)
            ctx.observers.waiting.add(
                session, Blocked(tuple(keys), None, attempt, None, session.db, ping, [b"PING"], ctx.now, elsewhere=True)
            )
        self._release_reserved_keys(waiter)
        waiter.channel, waiter.woken_at, waiter.session.watch_broken = channel, None, missed
        if missed:
            for key in keys:
                self._mark_ready(waiter, key)
        return DONE

    def _offer(self, waiter: _Waiter, ctx: Context) -> None:
        """Wake a waiter for a key that is ready. The clients ahead of it have been served."""
        blocked = waiter.session.blocked
        assert blocked is not None
        key, command = blocked.woken_by, waiter.command
        if (kind := _TYPE_BY_GROUP.get(command.group)) is not None:
            # On an unchanged key the command would fail again, and two such clients would wake each other for ever.
            if not waiter.session.watch_broken or not isinstance(ctx.peek(key), kind):
                return
            waiter.reserved_keys.append(key)
            self._host.locks.reserve(key, waiter.token)
        elif command.name == "xread" and not isinstance(ctx.peek(key), StreamValue):
            return
        if waiter.woken_at is None:
            waiter.woken_at = ctx.time.now
            self._host.notify(waiter.channel, Woken(waiter.token))
            self._host.peers.end_round_soon()

    def _release_reserved_keys(self, waiter: _Waiter) -> None:
        while waiter.reserved_keys:
            key = waiter.reserved_keys.pop()
            self._host.locks.end_turn(key)
            self._mark_ready(waiter, key)

    def _mark_ready(self, waiter: _Waiter, key: bytes) -> None:
        self._ctx.observers.waiting.touched(self._ctx.keys.databases.open(waiter.db), key)

    def unwait(self, channel: Session | None, message: Unwait) -> Answer:
        """Remove a waiter, and offer its reserved keys to the next clients."""
        waiter = self._waiters.pop(message.token, None)
        if waiter is not None:
            self._ctx.observers.waiting.remove(waiter.session)
            self._ctx.observers.watches.remove(waiter.session)
            self._release_reserved_keys(waiter)
        return DONE

    def sweep(self, now: int) -> None:
        """Dismiss the waiters that were unblocked here, have lost their connection, or have not reacted to being
        woken."""
        for waiter in list(self._waiters.values()):
            late = waiter.woken_at is not None and now - waiter.woken_at > _RESERVATION_MS
            if late or waiter.session.blocked is None or (waiter.channel is not None and waiter.channel.closed):
                self._dismiss(waiter)

    def dismiss(self, channel: Session | None = None) -> None:
        """Drop the waiters of one connection, or all if ``channel`` is None, and tell their coordinators to try
        again."""
        for waiter in list(self._waiters.values()):
            if channel is None or waiter.channel is channel:
                self._dismiss(waiter)

    def _dismiss(self, waiter: _Waiter) -> None:
        self.unwait(None, Unwait(waiter.token))
        self._host.notify(waiter.channel, Woken(waiter.token))
