"""What a cluster node does about a request that holds up its main thread.

During the request, a second thread sends busy hints (``shardkv/cluster/busy.py``). Afterwards the node logs the
command, and sends its reply even if the lease has ended meanwhile. Without the compiled build there are no hints.
"""

import secrets
from collections.abc import Callable
from typing import TYPE_CHECKING, Final

from shardkv.cluster.busy import MAGIC, VALUE_SIZE, make_chain
from shardkv.cluster.timing import HINT_INTERVAL
from shardkv.extensions import is_compiled

from ..process.clock import stopwatch
from ..process.resolver import resolver

if TYPE_CHECKING:
    from shardkv.cluster.machine import ClusterMachine
    from shardkv.cluster.topology.nodes import NodeId
    from shardkv.declaration.spec import Command
    from shardkv.engine.engine import Engine
    from shardkv.state.session import Session

    from ..clients.hint_thread import HintThread
    from ..clients.reactor import Reactor
    from ..process.logs import Log

#: A main thread that is serving checks in at least ten times a second, so hints cannot be more frequent than this.
_SHORTEST_INTERVAL: Final = 0.125
#: The most hints that are prepared for one request. They last for over an hour with a node timeout of 2 s.
_MOST_HINTS: Final = 16384
#: Seconds between two updates of the options and of the peers' addresses.
_UPDATE_SECONDS: Final = 0.5


class SlowRequests:
    """``announce`` passes a changed ``last_hint`` on to the cluster machine."""

    def __init__(
        self, engine: Engine, reactor: Reactor, machine: ClusterMachine, log: Log, announce: Callable[[], None]
    ) -> None:
        self._config = engine.config
        self._pausing = engine.readiness.pausing
        self._reactor = reactor
        self._machine = machine
        self._log = log
        self._announce = announce
        self._thread: HintThread | None = None
        self._may_start = is_compiled("..clients.hint_thread", __package__)
        self._hints = [b""]  #: The last hint that was announced, and then those that are prepared.
        self._configured: object = None
        self._addresses: list[tuple[str, int]] = []
        self._addresses_valid_for: object = None  #: The view and the state of the resolver, or None if they may change.
        self._receivers: set[NodeId] = set()  #: The peers that have those addresses.
        self._update_at = 0.0
        self.last_hint = b""
        self.chains = 0  #: how many chains of hints have been made
        engine.statistics.instruments.on_long_command = self._finish_command

    def _finish_command(self, session: Session, command: Command, seconds: float) -> None:
        self._pausing.last_slow = session.id
        self._reactor.record_slow_command(session, stopwatch() - seconds)
        self._reactor.request_end_of_round()
        if seconds >= self._machine.settings.node_timeout / 2:
            name = command.name.upper().replace("|", " ")
            client = f"id={session.id} addr={session.address}"
            self._log("warning", f"{name} of client {client} has kept this node busy for {seconds:.1f} seconds.")

    def check_in(self) -> None:
        """Tell the thread that the event loop is running, and keep it supplied. Call this at least once a second."""
        if self._may_start and len(self._machine.view.nodes) > 1:
            self._start_thread()
        if (thread := self._thread) is None:
            return
        hints_sent = thread.check_in()
        if self._hints[hints_sent] != self.last_hint or stopwatch() >= self._update_at:
            self._update_at = stopwatch() + _UPDATE_SECONDS
            self._update(thread, hints_sent)

    def note_sender(self, node: NodeId) -> None:
        """Include a new peer at once, since the next request may be slow. Call this after each message of the bus."""
        if node not in self._receivers and (self._may_start or self._machine.takes_hints(node)):
            self._update_at = 0.0
            self.check_in()

    def _start_thread(self) -> None:
        from ..clients.hint_thread import HintThread

        self._may_start = False
        try:
            self._thread = HintThread()
            self._reactor.on_turn = self._thread.check_in  # A quiet node calls ``check_in`` only once a second.
        except OSError as error:
            self._log("warning", f"cluster-busy-timeout has no effect, because no thread can start: {error.strerror}")

    def _update(self, thread: HintThread, hints_sent: int) -> None:
        """Give the thread the current peers and options, and enough hints for the longest request."""
        settings, view = self._machine.settings, self._machine.view
        interval = max(settings.node_timeout * HINT_INTERVAL, _SHORTEST_INTERVAL)
        most = min(int(settings.busy_timeout / interval), _MOST_HINTS)
        if len(self._hints) - hints_sent <= most:
            self._hints, hints_sent = make_chain(secrets.token_bytes(VALUE_SIZE), 2 * most), 0
            self.chains += 1
            thread.set_values(b"".join(self._hints[1:]))
        addresses = self._addresses_of_peers()
        wanted = (
            MAGIC + view.myself.encode(),
            addresses,
            resolver.reached(self._config.bind_source_addr),
            interval,
            most,
        )
        if wanted != self._configured:
            self._configured = wanted
            thread.configure(*wanted)
        if self._hints[hints_sent] != self.last_hint:
            self.last_hint = self._hints[hints_sent]
            self._announce()

    def _addresses_of_peers(self) -> list[tuple[str, int]]:
        """Return where the hints go, the most important nodes first."""
        view = self._machine.view
        if self._addresses_valid_for != (state := (view.identity, resolver.changes)):
            peers = [node for node in view.nodes.values() if self._machine.takes_hints(node.id)]
            peers.sort(key=lambda node: (node.shard_id != view.me.shard_id, not view.votes(node)))
            self._receivers = {node.id for node in peers if resolver.reached(node.ip)}
            is_final = len(peers) + 1 == len(view.nodes)
            self._addresses = [(resolver.reached(node.ip), node.bus_port) for node in peers]
            self._addresses_valid_for = state if is_final else None
        return self._addresses
