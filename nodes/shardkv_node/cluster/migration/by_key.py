"""Sends MIGRATE's pipelined requests to the target, over cached connections.

On an idle connection the command sends its requests directly, so the target works while this node continues
(``by_key_connections.py``). Connecting, authenticating and switching databases run in a task.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from socket import gaierror
from typing import TYPE_CHECKING, Any

import trio
from hiredis import ReplyError

from shardkv.commands.keys.migrate import MigrateBatch, Outcome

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


class MigrateSender:
    """Sends batches (the requests of one MIGRATE), sequentially per target."""

    def __init__(self, reactor: Reactor, tls: Callable[[], Tls | None]) -> None:
        """``tls``: the TLS setup for connecting to targets, if the cluster uses TLS."""
        self._reactor = reactor
        self._tls = tls
        self._kept = ConnectionCache(reactor, self._begin)
        self._nursery: trio.Nursery | None = None
        self._under_way = 0

    def migrate(self, batch: MigrateBatch, done: Done) -> None:
        """Send a batch. ``done`` is called once with the outcome."""
        if self._nursery is None:
            done(Outcome(fault="connecting to the client"))  # this node is shutting down
            return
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

    async def run(self) -> None:
        """Serve until cancelled."""
        async with trio.open_nursery() as nursery:
            self._nursery = nursery
            try:
                await self._kept.run()
            finally:
                self._nursery = None

    def _begin(self, batch: MigrateBatch, done: Done, kept: Route | None = None) -> None:
        """Start a task for a batch, on a new connection or a cached one that the reactor is not watching."""
        assert self._nursery is not None
        self._nursery.start_soon(self._carry, batch, done, kept)
        self._under_way += 1
        self._reactor.keep_yielding("batches", True)

    async def _carry(self, batch: MigrateBatch, done: Done, kept: Route | None) -> None:
        outcome = await self._try(batch, kept)
        if outcome is None:
            # A cached connection turned out to be dead: the target may have closed it for being idle.
            outcome = await self._try(batch, None)
        self._under_way -= 1
        self._reactor.keep_yielding("batches", bool(self._under_way))
        done(outcome if outcome is not None else Outcome(fault="writing to target instance"))
        self._reactor.flush_woken()

    async def _try(self, batch: MigrateBatch, kept: Route | None) -> Outcome | None:
        """The outcome, or None if a cached connection turned out to be dead."""
        route = kept or await self._dial(batch)
        if isinstance(route, Outcome):
            return route
        try:
            with trio.fail_after(batch.timeout):
                outcome = await self._send(route, batch)
        except trio.TooSlowError:
            await trio.aclose_forcefully(route.stream)
            return Outcome(fault="reading from target instance")
        except Exception:  # the client must get a reply, whatever the target does
            await trio.aclose_forcefully(route.stream)
            if not route.fresh:
                return None
            return Outcome(fault="reading from target instance")
        route.used, route.fresh = trio.current_time(), False
        if not self._kept.keep((batch.host, batch.port), route):
            await trio.aclose_forcefully(route.stream)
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
                stream = await trio.open_tcp_stream(batch.host.decode("utf-8", "surrogateescape"), batch.port)
        except (gaierror, ValueError, trio.TooSlowError):
            return Outcome(fault="connecting to the client")
        except OSError:
            return Outcome(fault="writing to target instance")
        tls = self._tls()
        return Route(stream if tls is None else tls.dialled(stream), trio.current_time())
