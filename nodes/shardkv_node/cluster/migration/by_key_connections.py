"""Cached connections to the targets of MIGRATE.

The reactor polls them like clients: the command sends directly on an idle connection, and the reactor's rounds read the
replies. A task per batch would cost more than the batch. TLS connections are cached too, but are used by the
tasks of ``migrate``.
"""

import os
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Any, Final

import trio
from hiredis import ProtocolError, Reader, ReplyError, pack_command

from shardkv.commands.keys.migrate import MigrateBatch, Outcome

from ...process.periodic import repeat, while_true
from ...process.tasks import start_task
from ..peer_replies import RECEIVE_SIZE, read_reply

if TYPE_CHECKING:
    from ...clients.reactor import Reactor
    from ...clients.tls import Stream

#: The number of cached connections and their idle timeout in seconds, as in Redis.
KEPT_MAX: Final = 64
KEPT_SECONDS: Final = 10.0

type Done = Callable[[Outcome], None]
type Target = tuple[bytes, int]


@dataclass(slots=True, eq=False)
class Route:
    """A connection to a target. ``database``: the one selected there; -1: unknown. ``fd``: its descriptor if the
    reactor can watch it, else -1."""

    stream: Stream
    used: float
    reader: Reader = field(default_factory=lambda: Reader(replyError=ReplyError))
    database: int = 0
    fresh: bool = True
    unsent: bytes = b""
    fd: int = -1

    def __post_init__(self) -> None:
        if isinstance(self.stream, trio.SocketStream):
            self.fd = self.stream.socket.fileno()

    def close(self) -> None:
        """Close the connection without waiting."""
        stream = self.stream
        (stream if isinstance(stream, trio.SocketStream) else stream.transport_stream).socket.close()

    def send_at_once(self, requests: Sequence[tuple[bytes, ...]]) -> None:
        """Send as much of the requests as the connection takes now; ``ask`` will send the rest."""
        self.unsent = packed(requests)
        if self.fd >= 0:
            with suppress(OSError):  # ``ask`` gets the same error
                sent = os.write(self.fd, self.unsent)
                self.unsent = self.unsent[sent:]

    async def ask(self, requests: Sequence[tuple[bytes, ...]], *, begun: bool = False) -> list[Any]:
        """Send requests, or the remainder from ``send_at_once``, and return their replies, errors as values. Raises
        OSError, trio errors, and the reader's."""
        unsent = self.unsent if begun else packed(requests)
        if unsent:
            await self.stream.send_all(unsent)
        return [await read_reply(self.stream, self.reader, "target") for _ in requests]


def packed(requests: Sequence[tuple[bytes, ...]]) -> bytes:
    """The encoded requests."""
    return b"".join(map(pack_command, requests))  # type: ignore[arg-type]  # stub: a tuple of one


def outcome_of(answers: Sequence[Any]) -> Outcome:
    """The outcome, from the replies to the batch's own requests."""
    return Outcome(errors=tuple([str(reply) if isinstance(reply, ReplyError) else None for reply in answers]))


@dataclass(slots=True, eq=False)
class _Waiting:
    """A sent batch, its replies so far, and its deadline on trio's clock."""

    batch: MigrateBatch
    done: Done
    until: float
    answers: list[Any] = field(default_factory=list)


class ConnectionCache:
    """The cached connections: idle ones by target, and those awaiting replies."""

    def __init__(self, reactor: Reactor, anew: Callable[[MigrateBatch, Done], None]) -> None:
        """``anew``: resends a batch whose connection turned out to be dead."""
        self._reactor = reactor
        self._anew = anew
        self._free: dict[Target, list[Route]] = {}
        self._waiting: dict[Route, _Waiting] = {}
        self._looks_at = float("inf")
        self._wake = trio.Event()

    def __len__(self) -> int:
        return sum(map(len, self._free.values())) + len(self._waiting)

    def take(self, target: Target) -> Route | None:
        """An idle connection, if there is one. Pass it to ``wait``, or to ``unwatch`` and later ``keep``."""
        routes = self._free.get(target)
        return routes.pop() if routes else None

    def unwatch(self, route: Route) -> None:
        """Remove a connection from the reactor."""
        if route.fd >= 0:
            self._reactor.remove_reader(route.fd)

    def keep(self, target: Target, route: Route) -> bool:
        """Cache an idle connection; False if the cache is full."""
        if len(self) >= KEPT_MAX:
            return False
        self._free.setdefault(target, []).append(route)
        if route.fd >= 0:
            self._reactor.add_reader(route.fd, partial(self._readable, target, route))
        return True

    def wait(self, route: Route, batch: MigrateBatch, done: Done) -> None:
        """Let the reactor read the replies to a batch that was fully sent on a connection from ``take``."""
        until = trio.current_time() + batch.timeout
        self._waiting[route] = _Waiting(batch, done, until)
        if until < self._looks_at:
            self._wake.set()

    def _readable(self, target: Target, route: Route) -> None:
        waiting = self._waiting.get(route)
        try:
            data = os.read(route.fd, RECEIVE_SIZE)
        except BlockingIOError:
            return
        except OSError:
            data = b""
        if waiting is None or not data or not self._answered(route, waiting, data):
            self._lose(target, route)
            if waiting is not None:
                self._anew(waiting.batch, waiting.done)
        elif len(waiting.answers) == len(waiting.batch.requests):
            del self._waiting[route]
            route.used = trio.current_time()
            self._free.setdefault(target, []).append(route)
            waiting.done(outcome_of(waiting.answers))

    @staticmethod
    def _answered(route: Route, waiting: _Waiting, data: bytes) -> bool:
        """Process data from a target; False if it is not a valid reply."""
        reader = route.reader
        try:
            reader.feed(data)
            while (reply := reader.gets()) is not False:
                waiting.answers.append(reply)
        except ProtocolError:
            return False
        return len(waiting.answers) <= len(waiting.batch.requests)

    def _lose(self, target: Target, route: Route) -> None:
        self._waiting.pop(route, None)
        routes = self._free.get(target, [])
        if route in routes:
            routes.remove(route)
        self.unwatch(route)
        route.close()

    def start(self, nursery: trio.Nursery) -> None:
        """Begin to time out batches and to close idle connections."""
        start_task(nursery, "Timing out MIGRATE", self._time_out)
        start_task(
            nursery, "Closing idle MIGRATE connections", repeat, 1.0, self._close_idle, while_true(lambda: self._free)
        )

    async def _time_out(self) -> None:
        while True:
            self._looks_at = min((waiting.until for waiting in self._waiting.values()), default=float("inf"))
            self._wake = trio.Event()
            with trio.move_on_at(self._looks_at):
                await self._wake.wait()
            self._fail(trio.current_time())

    def _fail(self, now: float) -> None:
        late = [(route, waiting) for route, waiting in self._waiting.items() if waiting.until <= now]
        for route, waiting in late:
            self._lose((waiting.batch.host, waiting.batch.port), route)
            waiting.done(Outcome(fault="reading from target instance"))
        if late:
            self._reactor.flush_woken()

    def _close_idle(self) -> None:
        for target, routes in list(self._free.items()):
            horizon = trio.current_time() - KEPT_SECONDS
            for route in [route for route in routes if route.used < horizon]:
                self._lose(target, route)
            if not routes:
                del self._free[target]
