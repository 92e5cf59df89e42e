"""Decides when the cluster machine and the engine learn of each other. A node and the simulators both use it.

The machine learns of the engine's data by ``Progress``. That is reported regularly, and before each event or order that
would do harm with an older report. The engine learns of the machine's lease, of its slot state and of a failover's
pause. There is no I/O here, and the clocks are arguments.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Final, NamedTuple, Protocol

from ...cluster.bus.messages import needs_current_offset
from ...cluster.events import Event, Progress, Received, Tick
from .failover_pause import FailoverPause

if TYPE_CHECKING:
    from ...cluster.machine import ClusterMachine
    from ...cluster.orders import AdminCommand
    from ...resp.replies import Reply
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
    """Runs the machine, performs its effects, and then calls ``Bridge.follow_lease``."""

    def submit(self, event: Event) -> object:
        """Handle an event."""

    def order(self, order: AdminCommand) -> Reply:
        """Handle an order, and return its reply."""


class Clocks(NamedTuple):
    """The machine's time in seconds, and the engine's in Unix milliseconds."""

    machine: Callable[[], float]
    engine: Callable[[], int]


class Bridge:
    """Connects one machine with one engine, which has joined the cluster."""

    def __init__(self, engine: Engine, machine: ClusterMachine, driver: Driver, data: Data, clocks: Clocks) -> None:
        assert engine.proxy is not None
        self._engine = engine
        self._machine = machine
        self._driver = driver
        self._data = data
        self._clocks = clocks
        self._pause = FailoverPause(engine.context, engine.proxy.transactions)
        self._passed_lease: float | None = None  #: The end of the lease that the engine got last.
        self._tended_offset = 0
        self.write_slot_state = data.write_slot_state
        self.rests = False  #: ``tend`` is called seldom, because the node is steady.
        self.is_idle = False  #: The node also has had no write since the call of ``tend`` before the last.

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

    def follow_lease(self) -> None:
        """Pass on a lease that has changed. Call this after the machine's events, because the next request may be
        slow, and the one after it must find the lease over."""
        if self._machine.leased_until != self._passed_lease:
            self._renew_lease()

    def lease_over(self) -> None:
        """Renew a lease that has run out in the engine. If the machine's has too, let the machine stop the node from
        serving: a primary is then in a minority, and a replica's data are too stale."""
        if self._engine.scripts.running is not None:
            return  # A script runs to its end. The lease is checked again before its reply is sent.
        if not self._pass_lease_on():
            self._engine.time.lease = 1 << 62  # the machine now decides when to resume
            self._driver.submit(Tick())

    def _renew_lease(self) -> None:
        """Pass the lease on while the cluster is up. Once it is down, the machine decides when to resume."""
        if self._machine.view.state == "ok":
            self._pass_lease_on()

    def _pass_lease_on(self) -> bool:
        """Give the end of the lease to the engine, and return whether it is still ahead."""
        self._passed_lease = self._machine.leased_until
        left = self._passed_lease - self._clocks.machine()
        self._engine.time.lease = self._clocks.engine() + int(min(left, _FOREVER_SECONDS) * 1000)
        self._engine.sharding.replica_reads.bound(late=left <= 0)
        return left > 0
