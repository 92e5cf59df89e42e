"""Decides when the cluster machine and the engine learn of each other. A node and the simulators both use it.

The machine learns of the engine's data by ``Progress``. That is reported regularly, and before each event or order that
would do harm with an older report. The engine learns of the machine's lease, of its slot state and of a failover's
pause. There is no I/O here, and the clocks are arguments.

A request can outlast the lease, and its reply must then wait for a renewal, or never leave. ``before_replies`` alone
decides that, when no request is running and all replies are in their sessions. So it does not matter which way a
request has taken. If the engine notices the end of the lease sooner, it only postpones further requests until then.
"""

from collections.abc import Callable, Iterable
from dataclasses import replace
from math import inf
from typing import TYPE_CHECKING, Final, NamedTuple, Protocol

from ...cluster.bus.messages import needs_current_offset
from ...cluster.events import Event, Progress, Received, Tick
from ...state.client_pause import FOREVER, Reason
from ..unanswered import unanswered
from .failover_pause import FailoverPause

if TYPE_CHECKING:
    from ...cluster.effects import AwaitCopies
    from ...cluster.machine import ClusterMachine
    from ...cluster.orders import AdminCommand
    from ...resp.replies import Reply
    from ...state.session import Session
    from ..engine import Engine

#: The seconds that stand for a lease without an end.
_FOREVER_SECONDS: Final = 1e9


class Data(Protocol):
    """A node's data and their replication. ``progress.py`` has the real ones."""

    @property
    def offset(self) -> int:
        """The replication offset."""

    def progress(self, *, is_pausing: bool) -> Progress:
        """``is_pausing``: the pause of a manual failover still waits for running transactions."""

    def write_slot_state(self) -> None:
        """Add the machine's slot state to the data's history, if it is new."""


class Driver(Protocol):
    """Runs the machine, and performs its effects."""

    on_handled: Callable[[], object]  #: The driver calls this whenever it has handled all events.

    def submit(self, event: Event) -> object:
        """Handle an event."""

    def order(self, order: AdminCommand) -> Reply:
        """Handle an order, and return its reply."""


class Replies(Protocol):
    """Sends the replies at the end of each round, and calls ``Bridge.before_replies`` first."""

    def await_copies(self, order: AwaitCopies, unanswered: Callable[[], Iterable[Session]]) -> None:
        """Change what replies wait for. If some will never be safe, disconnect their clients and the unanswered."""

    def request_end_of_round(self) -> None:
        """End a round soon, even if it has no replies."""


class Clocks(NamedTuple):
    """The machine's time in seconds, the engine's in Unix milliseconds, and a conversion of the first to the engine's
    stopwatch."""

    machine: Callable[[], float]
    engine: Callable[[], int]
    to_stopwatch: Callable[[float], float]


class Bridge:
    """Connects one machine with one engine, which has joined the cluster."""

    def __init__(
        self, engine: Engine, machine: ClusterMachine, driver: Driver, data: Data, replies: Replies, clocks: Clocks
    ) -> None:
        assert engine.proxy is not None
        self._engine = engine
        self._machine = machine
        self._driver = driver
        self._data = data
        self._replies = replies
        self._clocks = clocks
        self._time = engine.time
        self._late_orders: list[AwaitCopies] = []  #: They have come during a request, and wait for its reply.
        self._postpones = False  #: Requests wait for ``before_replies``.
        self._pause = FailoverPause(engine.context, engine.proxy.transactions)
        self._passed_lease: float | None = None  #: The end of the lease that the engine got last.
        self._tended_offset = 0
        self.write_slot_state = data.write_slot_state
        self.rests = False  #: ``tend`` is called seldom, because the node is steady.
        self.is_idle = False  #: The node also has had no write since the call of ``tend`` before the last.
        driver.on_handled = self._follow_lease

    # ---- for the machine

    def submit(self, event: Event) -> None:
        """Give the machine an event."""
        if type(event) is Received and (
            needs_current_offset(event.message) or (self.rests and self._machine.is_behind(event.message.header))
        ):
            self.report()
        self._driver.submit(event)

    def order(self, order: AdminCommand) -> Reply:
        """Give the machine a CLUSTER command, and return its reply."""
        if self.rests and self._data.offset != self._tended_offset:
            self.report()
        reply = self._driver.order(order)
        self.write_slot_state()
        return reply

    def report(self) -> None:
        """Tell the machine of the data as they are now."""
        self._driver.submit(self._data.progress(is_pausing=self._pause.pending))

    def tend(self) -> None:
        """Call this regularly, and never inside a request."""
        offset = self._data.offset
        self.is_idle, self._tended_offset = self.rests and offset == self._tended_offset, offset
        self._pause.advance(self._clocks.engine())
        self.report()
        self.write_slot_state()
        self._renew_lease()  # The engine's clock can be set.

    # ---- a manual failover

    @property
    def is_pausing(self) -> bool:
        """Whether the pause of a manual failover still waits for transactions or replicas."""
        return self._pause.pending

    def pause_writes(self, seconds: float) -> None:
        """Perform ``PauseWrites``."""
        if seconds:
            self._pause.begin(self._clocks.engine(), int(seconds * 1000))
            self.report()
        else:
            self._pause.end()

    # ---- the lease

    def _follow_lease(self) -> None:
        """Pass on a lease that has changed. That cannot wait for ``tend``, because the next request may be slow."""
        if self._machine.serves_until != self._passed_lease:
            self._renew_lease()

    def lease_over(self) -> None:
        """The engine's time has passed the lease that it knows."""
        if not self._pass_lease_on():
            self._postpone_requests()

    def await_copies(self, order: AwaitCopies) -> None:
        """Perform ``AwaitCopies``, but not before a running transaction or script has its reply."""
        self.write_slot_state()
        is_in_request = self._engine.context.inside or self._engine.scripts.running is not None
        if self._late_orders or (is_in_request and (order.abandon or order.refusal or order.renewing)):
            self._late_orders.append(order)
            self._postpone_requests()
        else:
            self._apply(order)

    def before_replies(self) -> None:
        """Check the lease. If it is over, the machine makes a primary's replies wait, or has their clients
        disconnected. A replica stops serving reads."""
        if self._clocks.engine() < self._time.lease and not (self._postpones or self._late_orders):
            return
        if self._engine.scripts.running is not None:
            self._resume_requests()  # A busy script runs to its end. Other clients get BUSY, or may kill it.
            return
        while self._late_orders:
            self._apply(self._late_orders.pop(0))
            self._replies.request_end_of_round()  # for the clients that the order has woken
        if self._clocks.engine() >= self._time.lease and not self._pass_lease_on():
            self._time.lease = FOREVER  # The machine now decides when to resume.
            self._driver.submit(Tick())
            self._replies.request_end_of_round()  # for the clients that the machine has woken
        self._resume_requests()

    def _resume_requests(self) -> None:
        if self._postpones:
            self._postpones = False
            self._engine.readiness.unpause(Reason.LEASE)
            self._replies.request_end_of_round()

    def _postpone_requests(self) -> None:
        self._replies.request_end_of_round()
        if self._engine.scripts.running is None and not (self._postpones or self._engine.readiness.is_replica):
            self._postpones = True
            self._engine.readiness.pause(FOREVER, False, Reason.LEASE)

    def _apply(self, order: AwaitCopies) -> None:
        ctx, until = self._engine.context, self._clocks.to_stopwatch(order.until)
        if order.renewing and not self._engine.replication.quorum_acks.waits and not any(unanswered(ctx)):
            until = inf  # No reply depends on the lease, and none will until it is renewed.
        self._replies.await_copies(replace(order, until=until), lambda: unanswered(ctx))

    def _renew_lease(self) -> None:
        """Pass the lease on while the cluster is up. Once it is down, the machine decides when to resume."""
        if self._machine.view.state == "ok":
            self._pass_lease_on()

    def _pass_lease_on(self) -> bool:
        """Give the end of the lease to the engine, and return whether it is still ahead."""
        self._passed_lease = self._machine.serves_until
        left = self._passed_lease - self._clocks.machine()
        self._time.lease = self._clocks.engine() + int(min(left, _FOREVER_SECONDS) * 1000)
        self._engine.sharding.replica_reads.bound(late=left <= 0)
        return left > 0
