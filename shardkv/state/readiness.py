"""Whether the node can serve requests without checking them.

A part that may have to refuse, delay or inspect requests raises an objection, and withdraws it afterwards. The node is
*calm* while there is none, and then plain sessions skip the gates.
"""

from __future__ import annotations

from collections.abc import Callable
from enum import IntEnum, auto
from typing import Final

from ..config import Config
from ..errors import ReplyError
from ..persist.aof.state import AofState
from ..persist.loading import LoadProgress
from ..persist.snapshots import SnapshotState
from .client_pause import Pause, Reason
from .ports import DataPlane
from .session import Session
from .world import World

READ_ONLY: Final = "READONLY You can't write against a read only replica."
NO_REPLICAS: Final = "NOREPLICAS Not enough good replicas to write."


class Objection(IntEnum):
    """A reason why requests must pass the gates."""

    LOADING = auto()
    PAUSED = auto()
    DISK_FAULT = auto()
    BUSY_SCRIPT = auto()
    MONITORED = auto()
    INSTRUMENTED = auto()  #: nearly every request is logged or measured
    SLOT_STATS = auto()
    MAXMEMORY = auto()
    REPLICA = auto()
    STALE = auto()  #: the link to the primary is down and ``replica-serve-stale-data`` is off
    MIN_REPLICAS = auto()
    NO_QUORUM = auto()
    KEYS_IN_TRANSIT = auto()  #: keys are leaving that a write could change without naming them
    LOCKED_KEYS = auto()  #: transactions across shards have locks here: ``Locks.keys``, or only on a slot
    LOCKED_SHARD = auto()  #: one of them has locked all keys


#: Objections that the fast path takes care of itself.
_KEPT_BY_FAST_PATH: Final = frozenset({Objection.SLOT_STATS, Objection.LOCKED_KEYS, Objection.MAXMEMORY})
#: Objections that concern only writes, on a primary. A pause may be one of them.
_AGAINST_WRITES: Final = frozenset(
    {Objection.DISK_FAULT, Objection.MIN_REPLICAS, Objection.KEYS_IN_TRANSIT, Objection.PAUSED}
)
#: Objections that do not affect reads on a replica.
_HARMLESS_TO_READS: Final = {
    Objection.SLOT_STATS,
    Objection.LOCKED_KEYS,
    Objection.REPLICA,
    Objection.MIN_REPLICAS,
    Objection.NO_QUORUM,
    Objection.LOCKED_SHARD,
}


class Readiness:
    """The current objections, and the node-wide conditions behind them."""

    def __init__(self, config: Config, world: World) -> None:
        self._config = config
        self._world = world
        self.objections: set[Objection] = set()
        self.calm = True
        self.fast_path: DataPlane | None = None
        self.is_replica = False  #: this node is a replica
        self.loading = False
        self.loading_aside = False  #: a new data set is loading while the old one is served
        self.progress: LoadProgress | None = None
        self.snapshots = SnapshotState()
        self.aof = AofState()
        self.disk_fault: str | None = None  #: the error for writes while persistence fails
        self.busy: ReplyError | None = None  #: the error for other clients while a script exceeds its time limit
        self.pausing = Pause()
        self.on_unpause: Callable[[], None] = lambda: None  #: called when the last pause ends

    def object_if(self, objection: Objection, applies: bool) -> None:
        """Raise an objection if it applies, and withdraw it otherwise."""
        if applies == (objection in self.objections):
            return
        self.objections ^= {objection}
        self.calm = not self.objections
        if objection is Objection.LOCKED_KEYS:
            return  # the fast path looks at the locks themselves
        if objection is not Objection.MAXMEMORY or self.is_replica:
            self.update_fast_path()
        elif self.fast_path is not None:
            self.fast_path.pressed = applies  # a cache at its limit comes here after every few writes

    def update_fast_path(self) -> None:
        """Call after changing a flag or an option that the fast path caches."""
        if self.fast_path is not None:
            self.fast_path.configure()

    @property
    def opens_fast_path(self) -> bool:
        """Whether the fast path may run requests without the gates."""
        return self.objections <= _KEPT_BY_FAST_PATH

    @property
    def refuses_only_writes(self) -> bool:
        """Whether the fast path may run every request but those that can write."""
        others = self.objections - _KEPT_BY_FAST_PATH
        return bool(others) and others <= _AGAINST_WRITES and (self.pausing.until is None or self.pausing.writes_only)

    @property
    def serves_replica_reads(self) -> bool:
        """Whether this is a replica on which no gate could refuse a read."""
        return self.is_replica and self.objections <= _HARMLESS_TO_READS

    @property
    def calm_but_busy(self) -> bool:
        """Whether the only objection is a script that has exceeded its time limit."""
        return self.objections - {Objection.MAXMEMORY} == {Objection.BUSY_SCRIPT}

    def set_loading(self, progress: LoadProgress | None) -> None:
        """Start loading, or finish it with None."""
        self.progress = progress
        self.loading = progress is not None
        self.object_if(Objection.LOADING, self.loading)

    def set_replica(self, is_replica: bool) -> None:
        """Become a replica or a primary."""
        self.is_replica = is_replica
        self.object_if(Objection.REPLICA, is_replica)

    def set_busy(self, error: ReplyError | None) -> None:
        """Refuse other clients with this error while a script runs; None ends that."""
        self.busy = error
        self.object_if(Objection.BUSY_SCRIPT, error is not None)

    def check_disk(self) -> None:
        """Call after a snapshot or an AOF write has failed or recovered."""
        self.disk_fault = self.snapshots.refusal(self._config) or self.aof.refusal
        self.object_if(Objection.DISK_FAULT, self.disk_fault is not None)

    def write_refusal(self) -> ReplyError | None:
        """The error for a write by a script or stepped command that passed the gates earlier, or None."""
        if self.is_replica and self._config.replica_read_only:
            return ReplyError(READ_ONLY)
        if self.disk_fault is not None:
            return ReplyError(self.disk_fault)
        return ReplyError(NO_REPLICAS) if self.lacks_replicas else None

    @property
    def lacks_replicas(self) -> bool:
        """Whether this is a primary with fewer good replicas than ``min-replicas-to-write``."""
        return Objection.MIN_REPLICAS in self.objections and not self.is_replica

    # ---- pauses

    def pause(self, until: int, writes_only: bool, reason: Reason = Reason.CLIENT) -> None:
        """Postpone commands until a time. A longer or stricter pause stays in force."""
        self.pausing.begin(until, writes_only, reason)
        self.object_if(Objection.PAUSED, True)
        self.update_fast_path()  # the pause may have become stricter

    def unpause(self, reason: Reason = Reason.CLIENT) -> None:
        """End the pause for one reason."""
        self._release(self.pausing.end(reason))

    def time_out(self, now: int) -> None:
        """End the pauses that have expired."""
        if self.pausing.until is not None and now >= self.pausing.until:
            self._release(self.pausing.time_out(now))

    def _release(self, sessions: list[Session]) -> None:
        self.object_if(Objection.PAUSED, self.pausing.until is not None)
        self.update_fast_path()
        for session in sessions:
            self._world.wake(session)
        if self.pausing.until is None:
            self.on_unpause()
