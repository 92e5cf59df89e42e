"""Passes the machine's lease to the engine, so that a request checks it by comparing two numbers."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final

from shardkv.cluster.events import Event, Tick
from shardkv.cluster.machine import ClusterMachine
from shardkv.engine.engine import Engine

from ..process import clock

#: The seconds that stand for a lease without an end.
_FOREVER_SECONDS: Final = 1e9


@dataclass(slots=True)
class EngineLease:
    """``now`` is the machine's clock, and ``submit`` gives the machine an event."""

    engine: Engine
    machine: ClusterMachine
    now: Callable[[], float]
    submit: Callable[[Event], object]
    _passed: float | None = field(default=None, init=False)  #: The end of the lease that the engine got last.

    def follow(self) -> None:
        """Pass on a lease that has changed. Call this after the machine's events, because the next request may be
        slow, and the one after it must find the lease over."""
        if self.machine.leased_until != self._passed:
            self.renew()

    def renew(self) -> None:
        """Pass the lease on while the cluster is up. Once it is down, the machine decides when to resume. Call this
        regularly too, because the engine's clock can be set."""
        if self.machine.view.state == "ok":
            self._pass_on()

    def handle_expiry(self) -> None:
        """Renew a lease that has run out in the engine. If the machine's has too, let the machine stop the node from
        serving: a primary is then in a minority, and a replica's data are too stale."""
        if self.engine.scripts.running is not None:
            return  # A script runs to its end. The lease is checked again before its reply is sent.
        if not self._pass_on():
            self.engine.time.lease = 1 << 62  # the machine now decides when to resume
            self.submit(Tick())

    def _pass_on(self) -> bool:
        """Give the end of the lease to the engine, and return whether it is still ahead."""
        self._passed = self.machine.leased_until
        left = self._passed - self.now()
        self.engine.time.lease = clock.unix_ms() + int(min(left, _FOREVER_SECONDS) * 1000)
        self.engine.sharding.replica_reads.bound(late=left <= 0)
        return left > 0
