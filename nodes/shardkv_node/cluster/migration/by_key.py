"""Sends MIGRATE's pipelined requests to the target, over cached connections.

On an idle connection the command sends its requests directly, so the target works while this node continues
(``by_key_connections.py``). Connecting, authenticating and switching databases run in a task.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from socket import gaierror
from typing import TYPE_CHECKING, Any

import trio
from hiredis import ReplyError

from shardkv.commands.keys.migrate import MigrateBatch, Outcome
from shardkv.utf8 import to_text

from ...process.tasks import start_task, vital_section
from ..dialling import dial
from .by_key_connections import ConnectionCache, Done, Route, outcome_of

if TYPE_CHECKING:
    from ...clients.reactor import Reactor
    from ...clients.tls import Tls


def needed_before(batch: MigrateBatch, database: int) -> list[tuple[bytes, ...]]:
    """The requests that must precede a batch on a connection with ``database`` selected. They are not pipelined with
    it: after a failed SELECT, keys would land in the wrong database."""
    before: list[tuple[bytes, ...]] = [batch.login] if batch.login else []
    if batch.database != database:
        before.append((b"SELECT", b"%d" % batch.database))
    return before


def refusal_of(answers: Sequence[Any]) -> Outcome | None:
    """The first error among the replies to those requests, if any."""
    return next((Outcome(refused=str(reply)) for reply in answers if isinstance(reply, ReplyError)), None)


@dataclass(slots=True)
class _Transfer:
    """A batch that a task sends, and the connection that the task holds."""

    batch: MigrateBatch
    done: Done
    route: Route | None
    outcome: Outcome | None = None


class MigrateSender:
    """Sends batches (the requests of one MIGRATE), sequentially per target."""

    def __init__(self, reactor: Reactor, tls: Callable[[], Tls | None]) -> None:
        """``tls``: the TLS setup for connecting to targets, if the cluster uses TLS."""
        self._reactor = reactor
        self._tls = tls
        self._kept = ConnectionCache(reactor, self._begin)
        self._nursery: trio.Nursery
        self._under_way = 0

    def migrate(self, batch: MigrateBatch, done: Done) -> None:
        """Send a batch. ``done`` is called once with the outcome."""
        route = self._kept.take((batch.host, batch.port))
        if route is not None:
            if not needed_before(batch, route.database):
                route.send_at_once(batch.requests)
                if route.fd >= 0 and not route.unsent:
                    self._kept.wait(route, batch, done)
                    return
            self._kept.unwatch(route)
        self._begin(batch, done, route)

    @property
    def kept(self) -> int:
        """The number of cached connections."""
        return len(self._kept)

    def start(self, nursery: trio.Nursery) -> None:
        """Begin to serve."""
        self._nursery = nursery
        self._kept.start(nursery)

    def _begin(self, batch: MigrateBatch, done: Done, kept: Route | None = None) -> None:
        """Start a task for a batch, on a new connection or a cached one that the reactor is not watching."""
        transfer = _Transfer(batch, done, kept)
        start_task(self._nursery, "MIGRATE", self._carry, transfer, afterwards=partial(self._finish, transfer))
        self._under_way += 1
        self._reactor.keep_yielding("batches", True)

    async def _carry(self, transfer: _Transfer) -> None:
        transfer.outcome = await self._try(transfer)
        if transfer.outcome is None:
            # A cached connection turned out to be dead: the target may have closed it for being idle.
            transfer.outcome = await self._try(transfer)

    def _finish(self, transfer: _Transfer) -> None:
        self._under_way -= 1
        self._reactor.keep_yielding("batches", bool(self._under_way))
        if transfer.route is not None:
            transfer.route.close()
        with vital_section():  # This deletes the keys that have moved.
            transfer.done(transfer.outcome or Outcome(fault="writing to target instance"))
        self._reactor.flush_woken()

    async def _try(self, transfer: _Transfer) -> Outcome | None:
        """The outcome, or None if a cached connection turned out to be dead."""
        batch = transfer.batch
        route = transfer.route or await self._dial(batch)
        if isinstance(route, Outcome):
            return route
        transfer.route = route
        try:
            with trio.fail_after(batch.timeout):
                outcome = await self._send(route, batch)
        except Exception as error:  # the client must get a reply, whatever the target does
            if route.fresh or isinstance(error, trio.TooSlowError):
                return Outcome(fault="reading from target instance")
            route.close()
            transfer.route = None
            return None
        route.used, route.fresh = trio.current_time(), False
        if self._kept.keep((batch.host, batch.port), route):
            transfer.route = None
        return outcome

    @staticmethod
    async def _send(route: Route, batch: MigrateBatch) -> Outcome:
        before = needed_before(batch, route.database)
        if before:
            refused = refusal_of(await route.ask(before))
            route.database = batch.database if refused is None else -1
            if refused is not None:
                return refused
        return outcome_of(await route.ask(batch.requests, begun=not before and not route.fresh))

    async def _dial(self, batch: MigrateBatch) -> Route | Outcome:
        try:
            with trio.fail_after(batch.timeout):
                stream = await dial(None, to_text(batch.host), batch.port)
        except gaierror, trio.TooSlowError:
            return Outcome(fault="connecting to the client")
        except OSError:
            return Outcome(fault="writing to target instance")
        tls = self._tls()
        return Route(stream if tls is None else tls.dialled(stream), trio.current_time())
