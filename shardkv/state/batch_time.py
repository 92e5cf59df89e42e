"""The engine's time. It reads no clock: the node sets the time once for each batch of requests."""

from __future__ import annotations

from collections.abc import Callable

from ..keyspace.database import Database
from .call import Call
from .readiness import Readiness
from .world import World


class BatchTime:
    """Times are Unix milliseconds. ``stopwatch`` returns monotonic seconds, for durations."""

    def __init__(self, world: World, call: Call, readiness: Readiness, stopwatch: Callable[[], float]) -> None:
        self._world = world
        self._call = call
        self._readiness = readiness
        self.stopwatch = stopwatch
        self.now = 0
        self.horizon = 0  #: keys with an earlier expiry count as expired
        self.databases: list[Database] = []  #: the open databases, which each cache the time
        self.lease = 1 << 62  #: until when this node may serve without checking with the cluster
        self.on_lease_over: Callable[[], None] = lambda: None

    def begin(self, now: int, *, obeying: bool = False) -> None:
        """A new batch: every request until the next call sees this time (Unix milliseconds). ``obeying``: what comes is
        a log, or a primary's stream, and a key's time is over when that says so, and not before."""
        self.now = now
        self.horizon = horizon = 0 if obeying else now
        if self._readiness.lane is not None:
            self._readiness.lane.begun = horizon
        self._call.now = now
        self._call.client = None
        for database in self.databases:
            database.now = horizon
            database.clock = now // 1000
        if now >= self.lease:
            self.on_lease_over()  # a process that was stopped for a while must not serve before it knows more

    def catch_up(self) -> None:
        """A command took its time: what follows in the same batch, and whoever it woke, finds that time passed."""
        running = self._call.client
        self.begin(max(self.now, self._world.microseconds() // 1000), obeying=not self.horizon)
        self._call.client = running

    def set_horizon(self, horizon: int) -> None:
        """Only what should have ended before this has expired."""
        self.horizon = horizon
        for database in self.databases:
            database.now = horizon
