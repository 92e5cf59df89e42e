"""The engine's time. It reads no clock: the node sets the time once for each batch of requests."""

from collections.abc import Callable

from ..extensions import SharedField
from ..keyspace.database import Database
from .call import Call
from .readiness import Readiness
from .world import World


class BatchTime:
    """Times are Unix milliseconds. ``stopwatch`` returns monotonic seconds, for durations."""

    __slots__ = (
        "_call",
        "_readiness",
        "_world",
        "databases",
        "horizon",
        "lease",
        "now",
        "on_lease_over",
        "stopwatch",
        "waited",
    )

    def __init__(self, world: World, call: Call, readiness: Readiness, stopwatch: Callable[[], float]) -> None:
        self._world = world
        self._call = call
        self._readiness = readiness
        self.stopwatch = stopwatch
        self.waited = 0.0  #: the seconds that the running command has spent between its slices
        self.now: SharedField[int] = 0
        self.horizon: SharedField[int] = 0  #: keys with an earlier expiry count as expired
        self.databases: SharedField[list[Database]] = []  #: the open databases, which each cache the time
        self.lease: SharedField[int] = 1 << 62  #: until when this node may serve without checking with the cluster
        self.on_lease_over: Callable[[], None] = lambda: None

    def begin(self, now: int, *, applying_stream: bool = False) -> None:
        """Set the time for the next requests. With ``applying_stream`` they come from an AOF or a primary, and no key
        counts as expired."""
        self._call.client = None
        self._advance(now, applying_stream=applying_stream)

    def _advance(self, now: int, *, applying_stream: bool) -> None:
        self.now = now
        self.horizon = horizon = 0 if applying_stream else now
        if self._readiness.fast_path is not None:
            self._readiness.fast_path.begun = horizon
        self._call.now = now
        seconds = now // 1000
        for database in self.databases:
            database.now = horizon
            if database.clock != seconds:  # the fast path skips a slot whose access time is this very object
                database.clock = seconds
        if now >= self.lease:
            self.on_lease_over()  # a process that was suspended must not serve with an outdated view

    def note(self, now: int) -> None:
        """Set ``now`` for background work that only reads it. Requests and changes of keys need ``begin``."""
        self.now = now

    def catch_up(self) -> None:
        """Advance the time without beginning a batch, as after a slow command."""
        self._advance(max(self.now, self._world.microseconds() // 1000), applying_stream=not self.horizon)

    def set_horizon(self, horizon: int) -> None:
        """Treat only keys with an expiry before this time as expired."""
        self.horizon = horizon
        for database in self.databases:
            database.now = horizon
