"""Clients that block through another node, or on keys of several slots, as the owner of a key sees them.

Such a client waits in the same queue as the node's own blocked clients. When its turn comes it gets a notice and runs
its command again as a transaction. Meanwhile the key is reserved for it, so clients are served in order of arrival.
"""

from __future__ import annotations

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

#: A client that does not take its turn within this many milliseconds loses its place.
_TURN_MS: Final = 1000
#: The type of value that the blocking commands of a group take elements from.
_TAKEN: Final = {"list": ListValue, "sorted-set": ZSetValue}


@dataclass(slots=True, eq=False)
class _Waiter:
    token: bytes
    channel: Session | None  #: to the node that coordinates it
    session: Session  #: stands for the client: it is blocked on the keys, and watches them to tell whether they changed
    db: int
    command: Command
    turns: list[bytes] = field(default_factory=list)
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
        """See the message."""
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
        self._end_turns(waiter)
        waiter.channel, waiter.woken_at, waiter.session.watch_broken = channel, None, missed
        if missed:
            for key in keys:
                self._mark_ready(waiter, key)
        return DONE

    def _offer(self, waiter: _Waiter, ctx: Context) -> None:
        """A key is ready, and the clients before this one have been served."""
        blocked = waiter.session.blocked
        assert blocked is not None
        key, command = blocked.woken_by, waiter.command
        if (kind := _TAKEN.get(command.group)) is not None:
            # Without a change it would fail again, and two such clients would pass the turn back and forth.
            if not waiter.session.watch_broken or not isinstance(ctx.peek(key), kind):
                return
            waiter.turns.append(key)
            self._host.locks.reserve(key, waiter.token)
        elif command.name == "xread" and not isinstance(ctx.peek(key), StreamValue):
            return
        if waiter.woken_at is None:
            waiter.woken_at = ctx.time.now
            self._host.notify(waiter.channel, Woken(waiter.token))
            self._host.peers.end_round_soon()

    def _end_turns(self, waiter: _Waiter) -> None:
        while waiter.turns:
            key = waiter.turns.pop()
            self._host.locks.end_turn(key)
            self._mark_ready(waiter, key)

    def _mark_ready(self, waiter: _Waiter, key: bytes) -> None:
        self._ctx.observers.waiting.touched(self._ctx.keys.databases.open(waiter.db), key)

    def unwait(self, channel: Session | None, message: Unwait) -> Answer:
        """Stop waiting."""
        waiter = self._waiters.pop(message.token, None)
        if waiter is not None:
            self._ctx.observers.waiting.remove(waiter.session)
            self._ctx.observers.watches.remove(waiter.session)
            self._end_turns(waiter)
        return DONE

    def sweep(self, now: int) -> None:
        """Drop the waiters whose node has gone or does not come back, and return those that were unblocked here."""
        for waiter in list(self._waiters.values()):
            late = waiter.woken_at is not None and now - waiter.woken_at > _TURN_MS
            if late or waiter.session.blocked is None or (waiter.channel is not None and waiter.channel.closed):
                self._dismiss(waiter)

    def dismiss(self, channel: Session | None = None) -> None:
        """Send the waiters of one connection back to their coordinators; None: all of them."""
        for waiter in list(self._waiters.values()):
            if channel is None or waiter.channel is channel:
                self._dismiss(waiter)

    def _dismiss(self, waiter: _Waiter) -> None:
        self.unwait(None, Unwait(waiter.token))
        self._host.notify(waiter.channel, Woken(waiter.token))
