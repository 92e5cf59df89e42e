"""The primary's side of replication: the attached replicas, their sync state, and when a snapshot is due.

Theory of operation
-------------------
After PSYNC a replica continues from the backlog (``ONLINE``) or waits for a snapshot (``WAITING``). All waiting
replicas share the next snapshot. From its start, the stream is buffered in each one's ``queue`` until the snapshot has
been transferred (``SENDING``). Then the queue is sent and the replica is ``ONLINE``. After a diskless transfer, the
queue waits for the replica's next acknowledgement, which proves that it saw the end mark. A replica that arrives while
a snapshot is being written to a file joins it by copying another replica's queue.

This module does no I/O: its methods return what is due, and the caller does it.
"""

from dataclasses import dataclass, field
from enum import Enum
from math import inf
from typing import Final

from ..extensions import SharedField

#: Milliseconds between keepalives to a replica that waits for its snapshot.
WAITING_PING: Final = 1000
#: The fsynced offset of a replica that has reported none.
NO_AOF: Final = -1
#: The first major Valkey version with hash field expiry. Redis replicas do not report a version.
_VALKEY_TIMES: Final = 9


class Phase(Enum):
    """A replica's state, as named in INFO."""

    WAITING = "wait_bgsave"
    SENDING = "send_bulk"
    ONLINE = "online"


@dataclass(slots=True, eq=False)
class Replica:
    """One attached replica, or a client that has introduced itself as one. Times are Unix milliseconds."""

    id: SharedField[int]  #: of its session
    address: str = ""  #: where it connects from, without the port
    announced_address: str = ""
    port: int = 0
    takes_mark: bool = False  #: REPLCONF capa eof
    speaks_psync2: bool = False
    reads_redis: bool = False  #: REPLCONF capa rdb-12: field times in the form of Redis
    reads_8_12: bool = field(default=False, kw_only=True)  #: REPLCONF capa rdb-17
    follows: str = field(default="", kw_only=True)  #: the id of its primary in a cluster
    version: str = ""
    tail_only: bool = field(default=False, kw_only=True)  #: it accepts only a partial resynchronization
    snapshot_only: bool = False  #: REPLCONF rdb-only: nothing follows the snapshot
    without_data: bool = False  #: REPLCONF rdb-filter-only leaves the data out
    without_functions: bool = False
    phase: SharedField[Phase | None] = None  #: None: not attached
    acked: SharedField[int] = 0
    aof_acked: SharedField[int] = NO_AOF
    #: node id and copy id, with quorum durability (``cluster.quorum.in_sync``)
    copy: SharedField[tuple[str, str] | None] = None
    heard: SharedField[int] = 0  #: when it last acknowledged
    since: int = 0  #: when it began to wait
    keepalive_at: int = 0  #: when it was last sent a keepalive while waiting
    base: int = 0  #: the offset of the snapshot that it gets
    in_snapshot: bool = False  #: a snapshot that it will get has begun, so the stream is kept for it
    piped: bool = False  #: that snapshot is diskless
    start_on_ack: SharedField[bool] = False
    speaks: bool = True  #: sends acknowledgements (SYNC's old clients don't)
    queue: list[bytes] = field(default_factory=list)
    queued: int = 0  #: bytes in the queue

    @property
    def shown_address(self) -> str:
        """Its announced address, or else its real one."""
        return self.announced_address or self.address

    @property
    def shown_phase(self) -> str:
        """Its state in INFO. A diskless transfer counts as waiting for the snapshot."""
        phase = Phase.WAITING if self.piped and self.phase is Phase.SENDING else self.phase
        return "" if phase is None else phase.value

    @property
    def is_valkey(self) -> bool:
        """Whether it reads hash field expiry only in Valkey 9's format."""
        major = self.version.partition(".")[0]
        return major.isdecimal() and int(major[:9]) >= _VALKEY_TIMES and not self.reads_redis

    @property
    def is_outdated(self) -> bool:
        """Whether it is a node of shardkv that would drop some of today's data and commands."""
        return self.reads_redis and not self.reads_8_12

    def lag(self, now: int) -> int:
        """Whole seconds since it was last heard from."""
        return max(0, now - self.heard) // 1000


@dataclass(frozen=True, slots=True)
class Rules:
    """The options that matter here. Times in milliseconds."""

    timeout: int
    ping_period: int
    backlog_ttl: int  #: 0: the backlog stays
    diskless: bool
    diskless_delay: int
    diskless_max: int
    max_lag: int  #: whole seconds
    followers: int = 0  #: replicas that are known to follow this node; 0: unknown


# Effects -------------------------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class Ping:
    """A PING into the stream."""


@dataclass(frozen=True, slots=True)
class KeepWaiting:
    """Send a keepalive (a newline) to a replica that waits for its snapshot."""

    replica: Replica


@dataclass(frozen=True, slots=True)
class Drop:
    """Close the connection of a replica that is silent."""

    replica: Replica


@dataclass(frozen=True, slots=True)
class Snapshot:
    """Create a snapshot for these replicas, and call ``snapshot_begins`` once its content is fixed."""

    replicas: tuple[Replica, ...]
    to_file: bool

    @property
    def for_valkey(self) -> bool:
        """Whether all its recipients are Valkey servers."""
        return all(replica.is_valkey for replica in self.replicas)


@dataclass(frozen=True, slots=True)
class EndBacklog:
    """Free the backlog: no replica has reconnected in time."""


type Due = Ping | KeepWaiting | Drop | Snapshot | EndBacklog


class Primary:
    """The replicas of a node (a replica may have some, too). All times are Unix milliseconds."""

    def __init__(self) -> None:
        self.replicas: dict[int, Replica] = {}
        self.empty_since = 0  #: when the last replica left
        self._pinged = 0
        self._snapshot: list[Replica] | None = None  #: the recipients of the running snapshot
        self._joinable = False  #: it goes to a file that is not complete yet

    def __len__(self) -> int:
        return len(self.replicas)

    # ---- attaching and detaching

    def attach_online(self, replica: Replica, offset: int, now: int) -> None:
        """Attach a replica that continues from the backlog after ``offset``."""
        self._attach(replica, Phase.ONLINE, now)
        replica.acked = offset

    def attach_waiting(self, replica: Replica, now: int) -> Replica | None:
        """Attach a replica that needs a snapshot. If it joins a running one, returns the replica whose queue it
        copied."""
        self._attach(replica, Phase.WAITING, now)
        if self._joinable and not replica.snapshot_only and not replica.without_data:
            for other in self._snapshot or ():
                if other.id in self.replicas and not (other.snapshot_only or other.without_data):
                    replica.in_snapshot = True
                    replica.queue, replica.queued = list(other.queue), other.queued
                    assert self._snapshot is not None
                    self._snapshot.append(replica)
                    return other
        return None

    def _attach(self, replica: Replica, phase: Phase, now: int) -> None:
        if not self.replicas:
            self._pinged = now  # the first PING is due one period after the first replica attaches
        replica.phase = phase
        replica.heard = replica.since = replica.keepalive_at = now
        self.replicas[replica.id] = replica

    def detach(self, replica: Replica, now: int) -> None:
        """Remove a replica."""
        if self.replicas.pop(replica.id, None) is None:
            return
        replica.phase = None
        replica.queue, replica.queued = [], 0
        if not self.replicas:
            self.empty_since = now

    def acknowledged(self, replica: Replica, offset: int, aof_offset: int, now: int) -> bool:
        """REPLCONF ACK. True if the replica's queue was waiting for it: call ``start_streaming`` then."""
        replica.heard = now
        replica.acked = max(replica.acked, offset)
        replica.aof_acked = max(replica.aof_acked, aof_offset)
        return replica.phase is Phase.ONLINE and replica.start_on_ack

    # ---- the snapshot

    @property
    def waiting(self) -> list[Replica]:
        """The replicas whose snapshot has not started."""
        return [r for r in self.replicas.values() if r.phase is Phase.WAITING and not r.in_snapshot]

    def snapshot_begins(self, replicas: tuple[Replica, ...], *, to_file: bool) -> None:
        """Start buffering the stream for these replicas, whose snapshot's content is now fixed."""
        self._snapshot = [replica for replica in replicas if replica.id in self.replicas]
        self._joinable = to_file
        for replica in self._snapshot:
            replica.in_snapshot, replica.piped = True, not to_file
            if not to_file:
                replica.phase = Phase.SENDING

    def snapshot_written(self) -> tuple[Replica, ...]:
        """The replicas to which the finished file must be sent."""
        replicas = [replica for replica in self._snapshot or () if replica.id in self.replicas]
        self._snapshot, self._joinable = None, False
        for replica in replicas:
            replica.phase = Phase.SENDING
        return tuple(replicas)

    def wants_snapshot(self) -> bool:
        """Whether the running snapshot still has a recipient."""
        return any(replica.id in self.replicas for replica in self._snapshot or ())

    def snapshot_ends(self) -> None:
        """No snapshot is being made any more."""
        self._snapshot, self._joinable = None, False

    def sent(self, replica: Replica, now: int, *, wait_for_ack: bool) -> None:
        """A replica has its snapshot."""
        replica.phase = Phase.ONLINE
        replica.heard = now
        replica.start_on_ack = wait_for_ack

    def start_streaming(self, replica: Replica) -> list[bytes]:
        """Start streaming to a replica. Returns its buffered data."""
        replica.start_on_ack = False
        queue, replica.queue, replica.queued = replica.queue, [], 0
        return queue

    # ---- the stream

    def share(self, data: bytes) -> list[Replica]:
        """Buffer new stream bytes for the replicas that are syncing. Returns those that get them now."""
        now: list[Replica] = []
        for replica in self.replicas.values():
            if replica.phase is Phase.ONLINE and not replica.start_on_ack:
                now.append(replica)
            elif replica.in_snapshot and not replica.snapshot_only:
                replica.queue.append(data)
                replica.queued += len(data)
        return now

    # ---- counting

    def near(self, now: int, max_lag: int) -> int:
        """How many replicas are online and were heard within ``max_lag`` seconds."""
        return sum(r.phase is Phase.ONLINE and r.lag(now) <= max_lag for r in self.replicas.values())

    def reached(self, offset: int) -> int:
        """How many have everything up to ``offset``."""
        count = 0
        for replica in self.replicas.values():
            count += replica.phase is Phase.ONLINE and replica.acked >= offset
        return count

    def fsynced(self, offset: int) -> int:
        """How many have fsynced their AOF up to ``offset``."""
        return sum(r.phase is Phase.ONLINE and r.aof_acked >= offset for r in self.replicas.values())

    @property
    def replicas_with_aof(self) -> int:
        """How many could confirm an fsync."""
        return self.fsynced(0)

    # ---- time

    def next_due(self, rules: Rules, *, quiet: bool, has_backlog: bool) -> float:
        """The time until which ``due`` has no effects, and no replica begins to lag. It is 0 during a full sync."""
        if not self.replicas:
            return self.empty_since + rules.backlog_ttl + 1 if has_backlog and rules.backlog_ttl else inf
        if any(replica.phase is not Phase.ONLINE for replica in self.replicas.values()):
            return 0
        heard = [replica.heard for replica in self.replicas.values() if replica.speaks]
        patience = min(rules.timeout + 1, (rules.max_lag + 1) * 1000 if rules.max_lag else inf)
        return min(inf if quiet else self._pinged + rules.ping_period, min(heard, default=inf) + patience)

    def due(self, now: int, rules: Rules, *, quiet: bool, has_backlog: bool) -> list[Due]:
        """The effects that are due. Call it from ``next_due`` on. ``quiet``: no PINGs, during a failover."""
        due: list[Due] = []
        if self.replicas and not quiet and now - self._pinged >= rules.ping_period:
            self._pinged = now
            due.append(Ping())
        for replica in self.replicas.values():
            if replica.phase is Phase.WAITING and now - replica.keepalive_at >= WAITING_PING:
                replica.keepalive_at = now
                due.append(KeepWaiting(replica))
            elif replica.phase is Phase.ONLINE and replica.speaks and now - replica.heard > rules.timeout:
                due.append(Drop(replica))
        if not self.replicas and has_backlog and rules.backlog_ttl and now - self.empty_since > rules.backlog_ttl:
            due.append(EndBacklog())
        wanted = self.snapshot_due(now, rules)
        return [*due, wanted] if wanted is not None else due

    def snapshot_due(self, now: int, rules: Rules) -> Snapshot | None:
        """The snapshot that is to be made now, if one is."""
        if self._snapshot is not None:
            return None
        waiting = self.waiting
        if not waiting:
            return None
        # An rdb-only client may filter out the data, so each gets its own snapshot.
        lone = [replica for replica in waiting if replica.without_data or replica.without_functions]
        together = lone[:1] if waiting[0] in lone else [replica for replica in waiting if replica not in lone]
        to_file = not rules.diskless or not all(replica.takes_mark for replica in together)
        if not to_file:
            longest = max(now - replica.since for replica in together)
            attached = sum(not replica.snapshot_only for replica in self.replicas.values())
            enough = 0 < rules.diskless_max <= len(together) or 0 < rules.followers <= attached
            if longest < rules.diskless_delay and not enough:
                return None
        return Snapshot(tuple(together), to_file)
