"""FAILOVER: a primary exchanges roles with one of its replicas.

Writes are paused until the target, or any replica if none was named, has caught up. This node then becomes its replica
and sends PSYNC FAILOVER. Until that succeeds, the failover can be aborted.
"""

from collections.abc import Callable
from typing import TYPE_CHECKING

from ...errors import ReplyError
from ...replication.primary import Phase, Replica
from ..batch_time import BatchTime
from ..client_pause import FOREVER, Reason
from ..readiness import Readiness
from ..sharding.migrating_keys import MigratingKeys
from ..world import World
from .downstream import Downstream

if TYPE_CHECKING:
    from .redirection import Endpoint


class Failover:
    """The state of the current failover. Times are Unix milliseconds."""

    def __init__(
        self,
        world: World,
        readiness: Readiness,
        time: BatchTime,
        downstream: Downstream,
        migrating_keys: MigratingKeys,
        follow: Callable[[str, int], None],
        lead: Callable[[], None],
    ) -> None:
        self._world = world
        self._readiness = readiness
        self._time = time
        self._downstream = downstream
        self._migrating_keys = migrating_keys
        self._follow = follow
        self._lead = lead
        self.waiting = False  #: for a replica to catch up
        self.in_progress = False  #: this node already replicates from the target
        self._target: Endpoint | None = None
        self._force = False
        self._until: int | None = None

    @property
    def state(self) -> str:
        """``master_failover_state`` in INFO."""
        if self.waiting:
            return "waiting-for-sync"
        return "failover-in-progress" if self.in_progress else "no-failover"

    @property
    def active(self) -> bool:
        """Whether a failover is running."""
        return self.waiting or self.in_progress

    def begin(self, target: Endpoint | None, *, force: bool, timeout: int | None) -> None:
        """Pause writes and wait for a replica. Raises ReplyError."""
        if self.active:
            raise ReplyError("ERR FAILOVER already in progress.")
        if self._readiness.is_replica:
            raise ReplyError("ERR FAILOVER is not valid when server is a replica.")
        if not self._downstream.primary.replicas:
            raise ReplyError("ERR FAILOVER requires connected replicas.")
        if force and (target is None or timeout is None):
            raise ReplyError("ERR FAILOVER with force option requires both a timeout and target HOST and IP options.")
        if target is not None:
            replica = self._find(target)
            if replica is None:
                raise ReplyError("ERR FAILOVER target HOST and PORT is not a replica.")
            if replica.phase is not Phase.ONLINE:
                raise ReplyError("ERR FAILOVER target replica is not online.")
        self._world.log("notice", f"FAILOVER requested to {_shown(target)}.")
        self._target, self._force = target, force
        self._until = None if timeout is None else self._time.now + timeout
        self.waiting = True
        self._readiness.pause(FOREVER, True, Reason.FAILOVER)

    def abort(self, reason: str) -> None:
        """Abort the failover. Raises ReplyError if there is none."""
        if not self.active:
            raise ReplyError("ERR No failover in progress.")
        self._world.log("notice", f"FAILOVER to {_shown(self._target)} aborted: {reason}")
        was_in_progress = self.in_progress
        self._clear()
        if was_in_progress:
            self._lead()

    def look(self, now: int) -> None:
        """Check whether a replica has caught up or the timeout has passed."""
        if not self.waiting:
            return
        if self._until is not None and now >= self._until:
            if self._force and self._target is not None:
                self._hand_over(self._target, f"FAILOVER to {_shown(self._target)} time out exceeded, failing over.")
            else:
                self.abort("Replica never caught up before timeout")
            return
        if self._migrating_keys.in_transit:
            return  # MIGRATE has yet to delete its keys
        offset = self._downstream.history.offset
        for replica in self._downstream.primary.replicas.values():
            # A replica without a port, such as an import, cannot take over.
            wanted = replica.port != 0 if self._target is None else self._matches(replica, self._target)
            if wanted and replica.phase is Phase.ONLINE and replica.acked == offset:
                caught_up = (replica.shown_address, replica.port)
                self._hand_over(caught_up, f"Failover target {_shown(caught_up)} is synced, failing over.")
                return

    def _hand_over(self, target: Endpoint, why: str) -> None:
        self._world.log("notice", why)
        self.waiting, self.in_progress = False, True
        self._follow(*target)

    def refused(self, reply: str) -> None:
        """The target does not take over."""
        if self.in_progress:
            self.abort(f"Failover target rejected psync request: {reply}")

    def succeeded(self) -> None:
        """The target has taken over."""
        if self.in_progress:
            self._clear()

    def _clear(self) -> None:
        self.waiting = self.in_progress = False
        self._target, self._until, self._force = None, None, False
        self._readiness.unpause(Reason.FAILOVER)

    def _find(self, target: Endpoint) -> Replica | None:
        for replica in self._downstream.primary.replicas.values():
            if self._matches(replica, target):
                return replica
        return None

    @staticmethod
    def _matches(replica: Replica, target: Endpoint) -> bool:
        host = "127.0.0.1" if target[0] == "localhost" else target[0]
        return replica.port == target[1] and host in (replica.shown_address, replica.address)


def _shown(target: Endpoint | None) -> str:
    return "any replica" if target is None else f"{target[0]}:{target[1]}"
