"""SHUTDOWN waits for lagging replicas, for at most ``shutdown-timeout``.

Writes are paused meanwhile, and SHUTDOWN ABORT cancels it. A second SHUTDOWN waits for the first. With FAILOVER, a
primary of a cluster first lets a replica take over (``cluster/failover/resignation.py``).

A cluster node without slots first lets its clients move while it is in use (``departure.py``), also for at most
``shutdown-timeout``. It may be elected meanwhile, or join an in-sync set, so with FAILOVER it resigns again afterwards.

At last the node closes its ports, and finishes what it has begun: it delivers the replies and the published messages
that are on their way. Before that, a former primary waits until it has left a voter list that follows the primaries,
because that change may need its vote. These too take at most ``shutdown-timeout``.

A primary refuses SHUTDOWN while it writes its initial AOF. The sender of a signal would not learn of a refusal, so
after a signal the node keeps serving until that file is complete, and shuts down then.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace

from ...config import Config
from ...errors import ReplyError
from ...replication.primary import Phase, Replica
from ..batch_time import BatchTime
from ..client_pause import FOREVER, Reason
from ..clients.sessions import Sessions
from ..late_modules import orders
from ..observers.blocking import BlockedClients
from ..readiness import Readiness
from ..sharding.sharding import Sharding
from ..world import World
from .departure import Departure
from .downstream import Downstream

_FAILED = "ERR Errors trying to SHUTDOWN. Check logs."
#: A node that must hurry waits at most this many seconds for its last replies.
_HURRIED_SECONDS = 1


def saves_at_shutdown(config: Config, requested: bool | None) -> bool:
    """Whether a shutdown writes a final snapshot. Without SAVE or NOSAVE, it does so if there are save points."""
    return bool(config.save) if requested is None else requested


@dataclass(frozen=True, slots=True)
class _Request:
    """The options of a shutdown, and when its current step began, in Unix milliseconds."""

    save: bool | None
    now: bool
    force: bool
    failover: bool
    since: int
    is_replaced: bool = False  #: A replica has taken over, so there are no replicas to wait for.


@dataclass(frozen=True, slots=True)
class _Order:
    """A shutdown that waits for replicas: its deadline in Unix milliseconds, and the offset that they must reach. The
    offset excludes later PING and GETACK commands."""

    request: _Request
    until: int
    offset: int


class Stopping:
    """The pending shutdown, if any. ``by_signal``: a signal has requested it."""

    def __init__(
        self,
        config: Config,
        world: World,
        readiness: Readiness,
        time: BatchTime,
        sessions: Sessions,
        waiting: BlockedClients,
        downstream: Downstream,
        sharding: Sharding,
        departure: Departure,
    ) -> None:
        self._sharding = sharding
        self._departure = departure
        self.note_closed = departure.note_closed
        self._waits_for_clients = True  #: False once that wait is over or unwanted
        self._is_hurried = False
        self._after_replies: _Request | None = None  #: This shutdown waits for its last replies to be delivered.
        self._after_clients: _Request | None = None  #: This shutdown waits for its clients to move.
        self._failover: _Request | None = None  #: This shutdown waits for a successor.
        self._after_aof: _Request | None = None  #: This shutdown waits for the initial AOF.
        self.has_stopped = False  #: the node has written its files for the last time
        self._config = config
        self._world = world
        self._readiness = readiness
        self._time = time
        self._sessions = sessions
        self._waiting = waiting
        self._downstream = downstream
        self._order: _Order | None = None
        self.by_signal = False

    @property
    def waiting(self) -> bool:
        """Whether a shutdown is waiting for replicas, clients, its last replies or the initial AOF."""
        return bool(self._order or self._failover or self._after_clients or self._after_aof or self._after_replies)

    @property
    def left(self) -> int | None:
        """The milliseconds until its deadline, or None."""
        if self._failover is not None or self._after_aof is not None:
            return self._config.shutdown_timeout * 1000  # it has not begun to run
        if (request := self._after_clients or self._after_replies) is not None:
            seconds = self._config.shutdown_timeout
            seconds = min(seconds, _HURRIED_SECONDS) if self._is_hurried else seconds
            return max(0, request.since + seconds * 1000 - self._time.now)
        return None if self._order is None else max(0, self._order.until - self._time.now)

    def begin(self, *, save: bool | None, now: bool, force: bool, failover: bool = False) -> bool:
        """Shut down. ``save`` None saves if there are save points, ``now`` waits for neither replicas nor clients,
        and ``force`` ignores errors. ``failover``: let a replica take over first. Returns False while waiting. Raises
        OSError, and then the node keeps running."""
        if force:
            self._after_aof = None
        if now or not self._can_wait:
            self.hurry()
            self._after_clients = self._after_replies = None
        if self.waiting:
            return False
        self._log("warning", "User requested shutdown...")
        self._departure.begin()
        try:
            return self._resign_and_stop(_Request(save, now, force, failover, self._time.now))
        except OSError:
            self._cancel()
            raise

    def hurry(self) -> None:
        """Let the pending shutdown, or else the next one, not wait for clients."""
        self._waits_for_clients, self._is_hurried = False, True

    @property
    def _can_wait(self) -> bool:
        """During a script or while the data are loaded, nothing might call ``look``."""
        return self._readiness.busy is None and not self._readiness.loading

    def _resign_and_stop(self, request: _Request) -> bool:
        self._is_in_use()  # Clients must not take this node for a replica to read from once it has handed over.
        if request.failover and self._readiness.busy is None and self._resigns(0):
            self._log("notice", "Asking a replica to take over before shutting down.")
            self._failover = request
            return False
        return not self._begins_to_wait_for_clients(request) and self._stop(request)

    def _is_in_use(self) -> bool:
        return self._waits_for_clients and self._config.shutdown_timeout > 0 and self._departure.watch(self._time.now)

    def _begins_to_wait_for_clients(self, request: _Request) -> bool:
        if self._departure.can_move_clients and self._is_in_use():
            self._log("notice", "Waiting for clients to move before shutting down.")
            self._after_clients = replace(request, since=self._time.now)
        return self._after_clients is not None

    def _resigns(self, milliseconds: int) -> bool:
        cluster = self._sharding.cluster
        return cluster is not None and cluster.order(orders.Resign(milliseconds / 1000)) == 1

    @property
    def _lacks_aof(self) -> bool:
        """Whether this is a primary whose initial AOF is not complete."""
        return self._readiness.aof.awaiting_base and not self._readiness.is_replica

    def _stop(self, request: _Request) -> bool:
        seconds, aof = self._config.shutdown_timeout, self._readiness.aof
        if self.by_signal and not request.force and self._lacks_aof and aof.rewrite_ok and not aof.start_fault:
            self._log("warning", "Waiting for the initial AOF before shutting down.")
            self._after_aof = request
            return False
        # A busy script would keep the replicas from catching up.
        if request.now or request.is_replaced or not seconds or not self._lagging() or self._readiness.busy is not None:
            return self._begin_finishing(request)
        self._readiness.pause(FOREVER, True, Reason.SHUTDOWN)
        self._log("notice", "Waiting for replicas before shutting down.")
        self._order = _Order(request, self._time.now + seconds * 1000, self._downstream.history.offset)
        self._downstream.ask()  # faster than the periodic acknowledgements
        return False

    def look(self, now: int) -> None:
        """Continue a pending shutdown if what it waits for has happened, or if its deadline has passed."""
        if self._failover is not None and not self._resigns(max(0, now - self._failover.since)):
            self._end_failover(self._failover)
        if self._after_clients is not None:
            self._check_clients(self._after_clients)
        if self._after_aof is not None:
            self._check_aof(self._after_aof)
        if self._after_replies is not None:
            self._resume(self._finish, self._after_replies)
        elif self._order is not None and (now >= self._order.until or not self._lagging()):
            self._resume(self._begin_finishing, self._order.request)

    def _end_failover(self, request: _Request) -> None:
        self._failover = None
        replaced = self._sharding.cluster is not None and self._sharding.cluster.machine.view.me.is_replica
        self._log("notice", "A replica has taken over." if replaced else "No replica has taken over.")
        if not self._begins_to_wait_for_clients(request):
            self._resume(self._stop, replace(request, is_replaced=replaced))

    def _check_clients(self, request: _Request) -> None:
        is_in_use = self._is_in_use()
        if is_in_use and self.left and not self._departure.leaves_clients_nowhere:
            return
        if is_in_use:
            self._log("notice", "Shutting down although clients still send requests.")
        self._after_clients, self._waits_for_clients = None, False
        self._resume(self._resign_and_stop, replace(request, since=self._time.now))

    def _check_aof(self, request: _Request) -> None:
        if not self._lacks_aof:
            self._after_aof = None
            self._resume(self._stop, request)
        elif not self._readiness.aof.rewrite_ok:
            self._log("warning", "The initial AOF could not be written, can't exit.")
            self._cancel()

    def _resume(self, step: Callable[[_Request], bool], request: _Request) -> None:
        try:
            step(request)
        except OSError:
            self._cancel()  # the log has the reason

    def abort(self) -> None:
        """SHUTDOWN ABORT. Raises ReplyError if no shutdown is pending."""
        if not self.waiting:
            raise ReplyError("ERR No shutdown in progress.")
        self._log("notice", "Shutdown manually aborted.")
        self._cancel()

    def _cancel(self) -> None:
        """Reply with an error to the clients blocked in SHUTDOWN, and resume writes."""
        self._order = self._failover = self._after_clients = self._after_aof = self._after_replies = None
        self.by_signal, self._waits_for_clients, self._is_hurried = False, True, False
        self._world.reopen_ports()
        self._departure.cancel()
        for session in list(self._sessions.values()):
            if session.blocked is not None and session.blocked.command.name == "shutdown":
                self._waiting.end(session, ReplyError(_FAILED))
        self._readiness.unpause(Reason.SHUTDOWN)

    def _lagging(self) -> list[Replica]:
        offset = self._downstream.history.offset if self._order is None else self._order.offset
        return [replica for replica in self._downstream.primary.replicas.values() if replica.acked < offset]

    def _begin_finishing(self, request: _Request) -> bool:
        self._report_replicas()
        # A supervisor may soon kill the node, and a slow client must not cost it the only copy of its data on disk.
        saves = saves_at_shutdown(self._config, request.save)
        self._is_hurried |= saves and not (self._config.appendonly or self._readiness.is_replica)
        self._order, self._after_replies = None, replace(request, since=self._time.now)
        if self._finish(request):
            return True
        if self._downstream.primary.replicas:  # Nothing would wait until they have further writes.
            self._readiness.pause(FOREVER, True, Reason.SHUTDOWN)
        self._departure.announce()
        return False

    def _finish(self, request: _Request) -> bool:
        """Shut down, unless replies are on their way and there is time left. Raises OSError."""
        seconds = (self.left or 0) / 1000 if self._can_wait and not request.now else 0
        if seconds and (self._is_leaving_voters or not self._world.finish_clients(seconds, force=request.force)):
            return False
        self._after_replies = None
        if self._readiness.is_replica and self._config.durability == "quorum":
            self._downstream.transport.break_link()  # or its primary's replies would wait while it saves
        self._world.shutdown(save=request.save, force=request.force)
        self.has_stopped = True
        return True

    @property
    def _is_leaving_voters(self) -> bool:
        return self._sharding.cluster is not None and self._sharding.cluster.machine.is_leaving_voters

    def _report_replicas(self) -> None:
        offset = self._downstream.history.offset
        replicas = self._downstream.primary.replicas.values()
        behind = self._lagging()
        for replica in behind:
            lag = replica.lag(self._time.now) if replica.phase is Phase.ONLINE else 0
            state = replica.shown_phase
            self._log(
                "notice",
                f"Lagging replica {replica.shown_address}:{replica.port} reported offset {offset - replica.acked} "
                f"behind master, lag={lag}, state={state}.",
            )
        if replicas:
            synced = len(replicas) - len(behind)
            self._log("notice", f"{synced} of {len(replicas)} replicas are in sync when shutting down.")

    def _log(self, level: str, text: str) -> None:
        self._world.log(level, text)
