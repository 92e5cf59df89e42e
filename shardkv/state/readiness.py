"""Whether the node can serve requests without checking them.

A part that may have to refuse, delay or inspect requests adds a ``CheckReason``, and removes it afterwards. While there
is no such reason, plain sessions skip the gates.
"""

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
from .wake_up import WakeUp
from .world import World

READ_ONLY: Final = "READONLY You can't write against a read only replica."
NO_DATA: Final = "MASTERDOWN This replica has no copy of its primary's data until its first sync has ended."
NO_LEASE: Final = "CLUSTERDOWN The cluster is down: most voters have not confirmed that this node is the primary"
NO_REPLICAS: Final = "NOREPLICAS Not enough good replicas to write."


class CheckReason(IntEnum):
    """A reason why requests must pass the gates."""

    LOADING = auto()
    PAUSED = auto()
    DISK_FAULT = auto()
    UNSYNCED_WRITES = auto()  #: a read could reveal a write that a failing disk lacks
    BUSY_SCRIPT = auto()
    MONITORED = auto()
    INSTRUMENTED = auto()  #: nearly every request is logged or measured
    SLOT_STATS = auto()
    MAXMEMORY = auto()
    REPLICA = auto()
    STALE = auto()  #: the link to the primary is down and ``replica-serve-stale-data`` is off
    MIN_REPLICAS = auto()
    NO_QUORUM = auto()
    NO_LEASE = auto()  #: a primary without quorum durability may have been replaced
    RENEWING_LEASE = auto()
    KEYS_IN_TRANSIT = auto()  #: keys are leaving that a write could change without naming them
    LOCKED_KEYS = auto()  #: transactions across shards have locks here: ``Locks.keys``, or only on a slot
    LOCKED_SHARD = auto()  #: one of them has locked all keys


#: Reasons for checks that the fast path takes care of itself.
_KEPT_BY_FAST_PATH: Final = frozenset({CheckReason.SLOT_STATS, CheckReason.LOCKED_KEYS, CheckReason.MAXMEMORY})
#: Reasons for checks that concern only writes, on a primary. A pause may be one of them.
_AGAINST_WRITES: Final = frozenset(
    {CheckReason.DISK_FAULT, CheckReason.MIN_REPLICAS, CheckReason.KEYS_IN_TRANSIT, CheckReason.PAUSED}
)
#: Reasons for checks that do not affect reads on a replica.
_HARMLESS_TO_READS: Final = {
    CheckReason.SLOT_STATS,
    CheckReason.LOCKED_KEYS,
    CheckReason.REPLICA,
    CheckReason.MIN_REPLICAS,
    CheckReason.NO_QUORUM,
    CheckReason.LOCKED_SHARD,
}


class Readiness:
    """The current reasons for checks, and the node-wide conditions behind them."""

    def __init__(self, config: Config, world: World) -> None:
        self._config = config
        self._world = world
        self.check_reasons: set[CheckReason] = set()
        self.skips_checks = True
        self.fast_path: DataPlane | None = None
        self.is_replica = False  #: this node is a replica
        self.loading = False
        self.loading_aside = False  #: a new data set is loading while the old one is served
        self.progress: LoadProgress | None = None
        self.snapshots = SnapshotState()
        self.aof = AofState()
        self.disk_fault: str | None = None  #: the error for writes while persistence fails
        self.nodes_conf_error = ""  #: why nodes.conf cannot be written
        self.busy: ReplyError | None = None  #: the error for other clients while a script exceeds its time limit
        self.pausing = Pause()
        self.wake_up = WakeUp()
        self.on_unpause: Callable[[], None] = lambda: None  #: called when the last pause ends

    def require_checks(self, reason: CheckReason, applies: bool) -> None:
        """Add a reason for checks if it applies, and remove it otherwise."""
        if applies == (reason in self.check_reasons):
            return
        self.check_reasons ^= {reason}
        self.skips_checks = not self.check_reasons
        if reason is CheckReason.LOCKED_KEYS:
            return  # the fast path looks at the locks themselves
        if reason is not CheckReason.MAXMEMORY or self.is_replica:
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
        return self.check_reasons <= _KEPT_BY_FAST_PATH

    @property
    def refuses_only_writes(self) -> bool:
        """Whether the fast path may run every request but those that can write."""
        others = self.check_reasons - _KEPT_BY_FAST_PATH
        return bool(others) and others <= _AGAINST_WRITES and (self.pausing.until is None or self.pausing.writes_only)

    @property
    def serves_replica_reads(self) -> bool:
        """Whether this is a replica on which no gate could refuse a read."""
        return self.is_replica and self.check_reasons <= _HARMLESS_TO_READS

    @property
    def checks_only_for_busy(self) -> bool:
        """Whether the only reason for checks is a script that has exceeded its time limit."""
        return self.check_reasons - {CheckReason.MAXMEMORY} == {CheckReason.BUSY_SCRIPT}

    def set_loading(self, progress: LoadProgress | None) -> None:
        """Start loading, or finish it with None."""
        self.progress = progress
        self.loading = progress is not None
        self.require_checks(CheckReason.LOADING, self.loading)

    def set_replica(self, is_replica: bool) -> None:
        """Become a replica or a primary."""
        self.is_replica = is_replica
        self.require_checks(CheckReason.REPLICA, is_replica)

    def set_busy(self, error: ReplyError | None) -> None:
        """Refuse other clients with this error while a script runs; None ends that."""
        self.busy = error
        self.require_checks(CheckReason.BUSY_SCRIPT, error is not None)

    def check_disk(self) -> None:
        """Call after a snapshot or an AOF write has failed or recovered."""
        config = self._config
        self.disk_fault = self.snapshots.refusal(config) or self.aof.refusal or self.aof.start_refusal(config)
        self.require_checks(CheckReason.DISK_FAULT, self.disk_fault is not None)
        self.require_checks(CheckReason.UNSYNCED_WRITES, bool(self.aof.lasting_fault))

    @property
    def cannot_log(self) -> bool:
        """Whether a replica must wait for its disk, because a restart would lack what it applies now. Outside a
        cluster, a snapshot is not expected to have each write."""
        fault = self.disk_fault if self._config.cluster_enabled else self.aof.refusal
        return fault is not None and not self._config.replica_ignore_disk_write_errors

    def write_refusal(self) -> ReplyError | None:
        """The error for a write by a script or stepped command that passed the gates earlier, or None."""
        if self.is_replica and self._config.replica_read_only:
            return ReplyError(READ_ONLY)
        if self.disk_fault is not None:
            return ReplyError(self.disk_fault)
        if CheckReason.NO_LEASE in self.check_reasons:
            return ReplyError(NO_LEASE)
        return ReplyError(NO_REPLICAS) if self.lacks_replicas else None

    @property
    def lacks_replicas(self) -> bool:
        """Whether this is a primary with fewer good replicas than ``min-replicas-to-write``."""
        return CheckReason.MIN_REPLICAS in self.check_reasons and not self.is_replica

    @property
    def keeps_keys(self) -> bool:
        """Whether expiration and eviction must not delete keys now: during a pause, and while no quorum or no
        disk would acknowledge the deletion."""
        reasons = self.check_reasons
        return (
            self.pausing.until is not None or CheckReason.NO_QUORUM in reasons or CheckReason.UNSYNCED_WRITES in reasons
        )

    # ---- pauses

    def pause(self, until: int, writes_only: bool, reason: Reason = Reason.CLIENT) -> None:
        """Postpone commands until a time. A longer or stricter pause stays in force."""
        self.pausing.begin(until, writes_only, reason)
        self.wake_up.no_later_than(until)
        self.require_checks(CheckReason.PAUSED, True)
        self.update_fast_path()  # the pause may have become stricter

    def unpause(self, reason: Reason = Reason.CLIENT) -> None:
        """End the pause for one reason."""
        self._release(self.pausing.end(reason))

    def time_out(self, now: int) -> None:
        """End the pauses that have expired."""
        if self.pausing.until is not None and now >= self.pausing.until:
            self._release(self.pausing.time_out(now))

    def _release(self, sessions: list[Session]) -> None:
        self.require_checks(CheckReason.PAUSED, self.pausing.until is not None)
        self.update_fast_path()
        for session in sessions:
            self._world.wake(session)
        if self.pausing.until is None:
            self.on_unpause()
