"""The HTTP endpoint on ``metrics-port``: /metrics for Prometheus, the dashboard, and /health and /ready for probes.

Access follows the rules for INFO: protected mode rejects remote peers, and if the default user has a password, HTTP
basic authentication is required. The endpoint is read-only, and a scrape runs in small steps so that it does not stall
clients.
"""

from __future__ import annotations

import socket
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from importlib import import_module
from typing import TYPE_CHECKING, Any, Final

import h11
import trio

from shardkv.commands import TABLE
from shardkv.engine.engine import Engine
from shardkv.state.standing import standing

from ..process import clock
from ..process.faults import Faults
from ..process.tasks import start_task
from .http import UNAUTHORIZED, Answer, credentials, refusal, serve
from .targets import targets

if TYPE_CHECKING:
    from .dashboard import Dashboard

#: The limit of concurrent connections.
CONNECTIONS_MAX: Final = 32
#: The pause after the system has refused a connection, for example for lack of descriptors.
_ACCEPT_PAUSE_SECONDS: Final = 0.1


class MetricsServer:
    """The endpoint. ``denies``: whether protected mode keeps a peer out."""

    def __init__(self, engine: Engine, denies: Callable[[object], bool]) -> None:
        self._faults = Faults(engine.world.log)
        self._engine = engine
        self._denies = denies
        self._listeners: dict[socket.socket, trio.SocketListener] = {}
        self._nursery: trio.Nursery | None = None
        self._connections = 0
        self._dashboard: Dashboard | None = None
        self._wanted = trio.Event()

    # ---- listening

    def listen(self, socks: Sequence[socket.socket]) -> None:
        """Accept connections on these sockets."""
        if socks:
            self._wanted.set()
        for sock in socks:
            self._listeners[sock] = trio.SocketListener(trio.socket.from_stdlib_socket(sock))
            self._start_accepting(sock)

    def stop_listening(self, socks: Sequence[socket.socket]) -> None:
        """Stop accepting on these sockets and close them."""
        for sock in socks:
            self._listeners.pop(sock).socket.close()

    def start(self, nursery: trio.Nursery) -> None:
        """Begin to answer."""
        self._nursery = nursery
        for sock in self._listeners:
            self._start_accepting(sock)
        start_task(nursery, "Recording the dashboard's history", self._record)

    def close(self) -> None:
        """Close all listening sockets."""
        self.stop_listening(list(self._listeners))

    async def _record(self) -> None:
        await self._wanted.wait()
        await (await self._shown()).record(lambda: bool(self._listeners))

    def _start_accepting(self, sock: socket.socket) -> None:
        if self._nursery is not None:
            start_task(self._nursery, "Accepting HTTP connections", self._accept, sock)

    async def _accept(self, sock: socket.socket) -> None:
        while (listener := self._listeners.get(sock)) is not None:
            try:
                stream = await listener.accept()
            except (OSError, trio.ClosedResourceError):
                await trio.sleep(_ACCEPT_PAUSE_SECONDS)
            else:
                start_task(self._nursery, "An HTTP connection", self._serve, stream, afterwards=stream.socket.close)

    # ---- answering

    async def _serve(self, stream: trio.SocketStream) -> None:
        self._connections += 1
        try:
            with suppress(trio.BrokenResourceError, OSError):
                async with stream:
                    peer, own_ip = stream.socket.getpeername(), stream.socket.getsockname()[0]
                    await serve(stream, partial(self._answer, peer, own_ip))
        finally:
            self._connections -= 1

    async def _answer(self, peer: object, own_ip: str, request: h11.Request) -> Answer:
        with self._faults.contained("An HTTP request"):
            return await self._route(peer, own_ip, request)
        return refusal(500, "Internal error: see the server log.")

    async def _route(self, peer: object, own_ip: str, request: h11.Request) -> Answer:
        path = request.target.split(b"?", 1)[0]
        if self._connections > CONNECTIONS_MAX and path not in (b"/health", b"/ready", b"/front"):
            return refusal(503, "Too many connections.", last=True)
        if self._denies(peer):
            return refusal(403, "Protected mode is on, and no password is set: only local connections are allowed.")
        if request.method not in (b"GET", b"HEAD"):
            return refusal(405, "Only GET and HEAD are supported.", ("Allow", "GET, HEAD"))
        match path:
            case b"/metrics":
                return await self._metrics(request)
            case b"/targets":
                return self._targets(request, own_ip)
            case b"/health":
                return Answer(b"ok\n")
            case b"/ready":
                return self._readiness()
            case b"/front":
                cluster = self._engine.sharding.cluster
                is_front = cluster is not None and dict(cluster.endpoint_statistics())["endpoint_front"]
                return self._readiness() if is_front else refusal(503, "This node is not the front.")
        shown = await (await self._shown()).answer(request)
        return (
            refusal(404, "Not found. The paths are /, /metrics, /targets, /health, /ready and /front.")
            if shown is None
            else shown
        )

    def _readiness(self) -> Answer:
        """Whether clients should be sent to this node, and a rolling restart may go on."""
        phase, reason = standing(self._engine.context)
        return refusal(503, f"This node is not ready ({phase.value}): {reason}.") if reason else Answer(b"ok\n")

    async def _shown(self) -> Dashboard:
        """The dashboard. Many nodes never need it, so it is imported when it is first wanted."""
        if self._dashboard is None:
            module = await _imported("shardkv_node.metrics.dashboard")
            # Another request may have created it meanwhile.
            self._dashboard = self._dashboard or module.Dashboard(self._engine)
        return self._dashboard

    def _targets(self, request: h11.Request, own_ip: str) -> Answer:
        access, login = self._engine.clients.access, credentials(request)
        if not access.admits(login, TABLE["info"], [b"INFO"]):
            return UNAUTHORIZED
        if not access.admits(login, TABLE["cluster|nodes"], [b"CLUSTER", b"NODES"]):
            return refusal(403, "This user may not run CLUSTER NODES.")
        return Answer(targets(self._engine, own_ip), "application/json")

    async def _metrics(self, request: h11.Request) -> Answer:
        if not self._engine.clients.access.admits(credentials(request), TABLE["info"], [b"INFO"]):
            return UNAUTHORIZED
        metrics = await _imported("shardkv_node.metrics.metrics")
        self._engine.time.begin(clock.unix_ms())
        pieces = []
        for piece in metrics.steps(self._engine, self._faults):
            pieces.append(piece)
            await trio.lowlevel.checkpoint()
        return Answer(b"".join(pieces), metrics.CONTENT_TYPE)


async def _imported(module: str) -> Any:
    """Import a module in a thread, so that clients are served meanwhile."""
    return await trio.to_thread.run_sync(import_module, module)
