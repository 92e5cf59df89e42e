"""Serves the HTTP connections in a thread with an event loop of its own, so that they outlast a busy script.

That thread never touches the engine. It hands each request to the node's thread as an ``Errand``.
"""

import socket
import ssl
import threading
from collections.abc import Callable, Generator
from contextlib import suppress
from functools import partial
from typing import Final, NamedTuple

import h11
import trio

from ..process.faults import Faults
from ..process.tasks import Inbox, report_to, start_task
from .http import Answer, path_of, refusal, secured, serve

#: The limit of concurrent connections. Probes are answered beyond it.
CONNECTIONS_MAX: Final = 32
_PROBES: Final = (b"/health", b"/ready", b"/front")

#: Builds an answer in small steps, between which the node serves its clients.
type Steps = Generator[None, None, Answer]
#: Returns the node's current TLS context for incoming connections, if it has one.
type ServerContext = Callable[[], ssl.SSLContext | None]


class Link(NamedTuple):
    """The connection on which a request has arrived."""

    peer: object
    own_ip: str
    has_tls: bool


class Errand(NamedTuple):
    """The steps that the node's thread has to take, and where their answer goes."""

    steps: Steps
    answers: Inbox[Answer]


class HttpConnections:
    """``steps_for`` is called in this thread, and its steps are taken in the node's."""

    def __init__(self, steps_for: Callable[[Link, h11.Request], Steps], faults: Faults, tls: ServerContext) -> None:
        self._tls = tls
        self._accepted = Inbox[socket.socket | None]()  #: None ends the thread
        self.errands = Inbox[Errand]()
        self._steps_for = steps_for
        self._faults = faults
        self._count = 0
        self._thread: threading.Thread | None = None

    def add(self, sock: socket.socket) -> None:
        """Serve a connection. The first one starts the thread, and is closed if the system refuses that."""
        if self._thread is None or not self._thread.is_alive():
            self._thread = threading.Thread(target=self._run, name="HTTP", daemon=True)
            try:
                self._thread.start()
            except RuntimeError:
                sock.close()
                return
        self._accepted.put(sock)

    def close(self) -> None:
        """Close all connections, and end the thread."""
        self._accepted.put(None)

    def _run(self) -> None:
        with self._faults.contained("Serving HTTP connections"):
            trio.run(self._serve_all)

    async def _serve_all(self) -> None:
        report_to(self._faults)
        async with trio.open_nursery() as nursery:
            while (sock := await self._accepted.get()) is not None:
                start_task(nursery, "An HTTP connection", self._serve, sock, afterwards=sock.close)
            nursery.cancel_scope.cancel()

    async def _serve(self, sock: socket.socket) -> None:
        self._count += 1
        try:
            with suppress(trio.BrokenResourceError, OSError):
                async with trio.SocketStream(trio.socket.from_stdlib_socket(sock)) as stream:
                    used = await secured(stream, self._tls())
                    link = Link(stream.socket.getpeername(), stream.socket.getsockname()[0], used is not stream)
                    await serve(used, partial(self._answer, link))
        finally:
            self._count -= 1

    async def _answer(self, link: Link, request: h11.Request) -> Answer:
        if self._count > CONNECTIONS_MAX and path_of(request) not in _PROBES:
            return refusal(503, "Too many connections.", last=True)
        errand = Errand(self._steps_for(link, request), Inbox[Answer]())
        self.errands.put(errand)
        return await errand.answers.get()
