"""The HTTP endpoint on ``metrics-port``: /metrics for Prometheus, the dashboard, and /health and /ready for probes.

Access follows the rules for INFO: protected mode rejects remote peers, and if the default user has a password, HTTP
basic authentication is required. The endpoint is read-only, and a scrape runs in small steps so that it does not stall
clients. While a script is busy, the node takes these steps from inside that script.
"""

import socket
from collections.abc import Callable, Sequence
from contextlib import suppress
from importlib import import_module
from typing import TYPE_CHECKING, Final

import h11
import trio

from shardkv.engine.engine import Engine
from shardkv.state.standing import standing

from ..process import clock
from ..process.faults import Faults
from ..process.tasks import start_task
from .connections import HttpConnections, Link, ServerContext, Steps
from .http import Answer, path_of, refusal
from .permissions import denial, slow_log_denial
from .targets import targets

if TYPE_CHECKING:
    from .dashboard import Dashboard

#: The pause after the system has refused a connection, for example for lack of descriptors.
_ACCEPT_PAUSE_SECONDS: Final = 0.1
#: Load balancers and orchestrators ask these from other hosts, so protected mode leaves them open.
_PROBES: Final = (b"/health", b"/ready", b"/front")
#: These modules are slow to import, and many nodes never need them.
_METRICS: Final = "shardkv_node.metrics.metrics"
_DASHBOARD: Final = "shardkv_node.metrics.dashboard"


class MetricsServer:
    """The endpoint. ``denies``: whether protected mode keeps a peer out. It speaks HTTP and, with ``tls``, HTTPS."""

    def __init__(self, engine: Engine, denies: Callable[[object], bool], tls: ServerContext = lambda: None) -> None:
        self._faults = Faults(engine.world.log)
        self._engine = engine
        self._denies = denies
        self._listeners: set[socket.socket] = set()
        self._nursery: trio.Nursery | None = None
        self._connections = HttpConnections(self._prepare, self._faults, tls)
        self._dashboard: Dashboard | None = None
        self._wanted = trio.Event()

    # ---- listening

    def listen(self, socks: Sequence[socket.socket]) -> None:
        """Accept connections on these sockets."""
        if socks:
            self._wanted.set()
        for sock in socks:
            sock.setblocking(False)
            self._listeners.add(sock)
            self._start_accepting(sock)

    def stop_listening(self, socks: Sequence[socket.socket]) -> None:
        """Stop accepting on these sockets and close them."""
        for sock in socks:
            self._listeners.remove(sock)
            with suppress(RuntimeError):  # The event loop may have ended.
                trio.lowlevel.notify_closing(sock)
            sock.close()

    def start(self, nursery: trio.Nursery) -> None:
        """Begin to answer."""
        self._nursery = nursery
        for sock in self._listeners:
            self._start_accepting(sock)
        start_task(nursery, "Answering HTTP requests", self._run_errands)
        start_task(nursery, "Recording the dashboard's history", self._record)

    def close(self) -> None:
        """Close all sockets."""
        self.stop_listening(list(self._listeners))
        self._connections.close()

    async def _record(self) -> None:
        await self._wanted.wait()
        await trio.to_thread.run_sync(import_module, _DASHBOARD)
        await self._shown().record(lambda: bool(self._listeners))

    def _start_accepting(self, sock: socket.socket) -> None:
        if self._nursery is not None:
            start_task(self._nursery, "Accepting HTTP connections", self._keep_accepting, sock)

    async def _keep_accepting(self, sock: socket.socket) -> None:
        with suppress(trio.ClosedResourceError):
            while sock in self._listeners:
                await trio.lowlevel.wait_readable(sock)
                if not self._accept(sock):
                    await trio.sleep(_ACCEPT_PAUSE_SECONDS)

    def _accept(self, sock: socket.socket) -> bool:
        """Returns False if the system refuses the connection."""
        try:
            self._connections.add(sock.accept()[0])
        except OSError as error:
            return isinstance(error, BlockingIOError | ConnectionError)
        return True

    # ---- taking the steps

    async def _run_errands(self) -> None:
        while True:
            await self._connections.errands.wait()
            self._take_step()
            await trio.lowlevel.checkpoint()

    def serve_meanwhile(self) -> None:
        """Answer from inside a busy script, while no task runs."""
        for sock in self._listeners:
            self._accept(sock)
        errands = self._connections.errands.items
        for _ in range(len(errands)):  # Those that arrive meanwhile must not keep SCRIPT KILL waiting.
            while not self._take_step():
                pass

    def _take_step(self) -> bool:
        """The errands take turns, so that a probe waits for no whole scrape. Returns whether one has ended."""
        errands = self._connections.errands.items
        errand = errands.popleft()
        try:
            next(errand.steps)
        except StopIteration as end:
            errand.answers.put(end.value)
            return True
        errands.append(errand)
        return False

    # ---- answering

    def _prepare(self, link: Link, request: h11.Request) -> Steps:
        """Read what the answer needs from the disk, so that the node's thread need not. That thread reports a fault."""
        with suppress(Exception):
            if path_of(request) == b"/metrics":
                import_module(_METRICS)
            elif path_of(request) == b"/":
                import_module(_DASHBOARD).page()
        return self._answer(link, request)

    def _answer(self, link: Link, request: h11.Request) -> Steps:
        with self._faults.contained("An HTTP request"):
            return (yield from self._route(link, request))
        return refusal(500, "Internal error: see the server log.")

    def _route(self, link: Link, request: h11.Request) -> Steps:
        if self._denies(link.peer) and path_of(request) not in _PROBES:
            return refusal(403, "Protected mode is on, and no password is set: only local connections are allowed.")
        if request.method not in (b"GET", b"HEAD"):
            return refusal(405, "Only GET and HEAD are supported.", ("Allow", "GET, HEAD"))
        match path_of(request):
            case b"/metrics":
                return denial(self._engine, request, "info") or (yield from self._metrics())
            case b"/targets":
                denied = denial(self._engine, request, "info", "cluster|nodes")
                return denied or Answer(targets(self._engine, link.own_ip), "application/json")
            case b"/health":
                return Answer(b"ok\n") if self._engine.readiness.busy is None else self._readiness()
            case b"/ready":
                return self._readiness()
            case b"/front":
                cluster = self._engine.sharding.cluster
                is_front = cluster is not None and dict(cluster.endpoint_statistics())["endpoint_front"]
                return self._readiness() if is_front else refusal(503, "This node is not the front.")
            case b"/slow.json" if denied := slow_log_denial(self._engine.config, has_tls=link.has_tls):
                return denied
        shown = yield from self._shown().answer(request)
        return shown or refusal(404, "Not found. The paths are /, /metrics, /targets, /health, /ready and /front.")

    def _readiness(self) -> Answer:
        """Whether clients should be sent to this node, and a rolling restart may go on."""
        phase, reason = standing(self._engine.context)
        return refusal(503, f"This node is not ready ({phase.value}): {reason}.") if reason else Answer(b"ok\n")

    def _shown(self) -> Dashboard:
        self._dashboard = self._dashboard or import_module(_DASHBOARD).Dashboard(self._engine)
        return self._dashboard

    def _metrics(self) -> Steps:
        metrics = import_module(_METRICS)
        self._engine.time.begin(clock.unix_ms())
        pieces = []
        for piece in metrics.steps(self._engine, self._faults):
            pieces.append(piece)
            yield
        return Answer(b"".join(pieces), metrics.CONTENT_TYPE)
