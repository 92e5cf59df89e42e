"""The gates, one function each. ``gates.py`` has their order and explains what they return."""

from typing import Any, Final

from ..cluster.clients.routing import CLUSTER_DOWN, CLUSTER_DOWN_BECAUSE, IN_DOUBT
from ..cluster.proxy.remote_requests import LOCKED
from ..commands.server.protection import refusal_of
from ..declaration.flags import Flags
from ..declaration.spec import NOT_QUEUED, Command
from ..errors import Loading, OutOfMemory, ReplyError
from ..observation.latency import LEASE_WAIT
from ..resp.replies import QUEUED
from ..state.client_pause import POSTPONED
from ..state.clients.reserve import INTRODUCTIONS, TOO_MANY_CLIENTS, is_privileged
from ..state.context import Context
from ..state.mode import Mode
from ..state.readiness import NO_DATA, NO_LEASE, NO_REPLICAS, READ_ONLY
from ..state.replication.key_scopes import keys_in, revealed_by
from ..state.replication.redirection import belongs_to_primary, redirection
from ..state.session import Session
from ..state.standing import standing

OUT_OF_MEMORY: Final = OutOfMemory()


def within_maxclients(ctx: Context, session: Session, command: Command, words: list[bytes]) -> Any:
    """Close a connection on the reserve that turns out to be an ordinary client's."""
    if not session.on_reserve or command.name in INTRODUCTIONS:
        return None
    session.on_reserve = session.close_after_reply = not is_privileged(session)
    session.refresh()
    ctx.statistics.stats.rejected_connections += session.on_reserve
    return ReplyError(TOO_MANY_CLIENTS) if session.on_reserve else None


def protected(ctx: Context, session: Session, command: Command, words: list[bytes]) -> Any:
    """DEBUG and MODULE must be enabled by an option."""
    return refusal_of(command.name.partition("|")[0], ctx.config, session)


def authenticated(ctx: Context, session: Session, command: Command, words: list[bytes]) -> Any:
    """NOAUTH for a client that has to log in first."""
    if session.authenticated or ctx.clients.access.is_authenticated(session):
        return None
    return ReplyError("NOAUTH Authentication required.")


def outside_transactions(ctx: Context, session: Session, command: Command, words: list[bytes]) -> Any:
    """Refuse commands that cannot be queued in MULTI."""
    if session.queue is None:
        return None
    return ReplyError("ERR Command not allowed inside a transaction")


def permitted(ctx: Context, session: Session, command: Command, words: list[bytes]) -> Any:
    """NOPERM. It precedes routing, which would reveal where keys are."""
    if session.user is None or session.user.unrestricted:
        return None
    return ctx.clients.access.refuse(session, command, words)


def routed(ctx: Context, session: Session, command: Command, words: list[bytes]) -> Any:
    """MOVED, ASK, CROSSSLOT, CLUSTERDOWN: the keys have to be served here."""
    if not ctx.sharding.routing or session.is_primary:
        return None
    answer = ctx.commands.route(session, command, words)
    if ctx.replication.quorum_acks.order.refusal and isinstance(answer, ReplyError) and answer.text == CLUSTER_DOWN:
        return ReplyError(CLUSTER_DOWN_BECAUSE.format(standing(ctx).reason))
    return answer


def redirected(ctx: Context, session: Session, command: Command, words: list[bytes]) -> Any:
    """REDIRECT from a standalone replica, for clients with that capability. During FAILOVER they wait."""
    if not session.redirects or not ctx.readiness.is_replica or ctx.sharding.cluster is not None or session.is_primary:
        return None
    primary = ctx.replication.address
    if primary is None or not belongs_to_primary(session, command):
        return None
    if ctx.replication.failover.in_progress:
        ctx.readiness.pausing.hold(session, words)
        return POSTPONED
    return redirection(primary)


def within_maxmemory(ctx: Context, session: Session, command: Command, words: list[bytes]) -> Any:
    """Evict keys if ``maxmemory`` is exceeded. If that fails, OOM for commands that need memory."""
    if not ctx.keys.memory.pressed or ctx.keys.memory.relieve() or session.is_primary:
        return None
    return OUT_OF_MEMORY if ctx.scripts.store.takes_memory(session, command, words) else None


def durable(ctx: Context, session: Session, command: Command, words: list[bytes]) -> Any:
    """MISCONF for writes while persistence fails, and for PING so that monitoring notices. A node that only serves
    reads from a read-only folder has had no failure, and answers PING. Under ``appendfsync always``, MISCONF also for
    reads that could reveal a write which the disk lacks."""
    readiness = ctx.readiness
    if readiness.disk_fault is None or session.is_primary:
        return None
    has_failed = not readiness.snapshots.ok or readiness.aof.refusal is not None
    if (command.name == "ping" and has_failed) or ctx.scripts.store.writes(session, command, words):
        return ReplyError(readiness.disk_fault)
    synced = ctx.replication.propagation.synced
    is_guarded = synced.is_failing and not synced.ignores_failure()
    if is_guarded and synced.could_reveal(keys_in([words], ctx.commands.look_up, revealed_by)):
        return ReplyError(readiness.disk_fault)
    return None


def enough_replicas(ctx: Context, session: Session, command: Command, words: list[bytes]) -> Any:
    """NOREPLICAS for writes while ``min-replicas-to-write`` is not met. With quorum durability, a primary first
    postpones them while its replicas connect, and answers CLUSTERDOWN if it lacks a majority too."""
    if not ctx.readiness.lacks_replicas or session.is_primary or not ctx.scripts.store.writes(session, command, words):
        return None
    if ctx.replication.quorum_acks.order.gathering and not_paused(ctx, session, command, words):
        return POSTPONED
    refusal = ctx.replication.downstream.quorum_refusal()
    return refusal if refusal is not None and refusal.code == "CLUSTERDOWN" else ReplyError(NO_REPLICAS)


def has_lease(ctx: Context, session: Session, command: Command, words: list[bytes]) -> Any:
    """Postpone reads and writes while a primary renews a lease that has run out. They keep their order, so a series of
    slow requests starves no other. Without a lease, writes get CLUSTERDOWN even if they have no keys."""
    order = ctx.replication.quorum_acks.order
    if session.is_primary or session.is_replica:
        return None
    if order.renewing:
        ctx.readiness.pausing.hold(session, words, LEASE_WAIT)
        return POSTPONED
    return ReplyError(NO_LEASE) if order.lacks_lease and ctx.scripts.store.writes(session, command, words) else None


def has_quorum(ctx: Context, session: Session, command: Command, words: list[bytes]) -> Any:
    """CLUSTERDOWN or NOREPLICAS while ``durability quorum`` cannot rule out lost writes and stale reads."""
    refusal = None if session.is_primary else ctx.replication.downstream.quorum_refusal()
    if refusal is None:
        return None
    # EXEC reveals only what its commands do, unless it tells whether watched keys have changed.
    requests = session.queue or () if command.name == "exec" and not session.watching else [(command, words)]
    return None if all(_is_spared(ctx, session, *request) for request in requests) else refusal


def _is_spared(ctx: Context, session: Session, command: Command, words: list[bytes]) -> bool:
    """Whether a request may run although the quorum is not met. A read may be stale if the operator allows that, or if
    it can show only the names and the number of keys. Scripts and the reads of modules can show values without naming a
    key. A primary without replicas cannot be replaced, so an operator may flush it, which CLUSTER RESET needs."""
    if not (command.is_write or command.runs_script or command.flags & Flags.READONLY or command.name == "exec"):
        return True
    acks, keys = ctx.replication.quorum_acks, keys_in([words], ctx.commands.look_up, revealed_by)
    if command.name in ("flushall", "flushdb") and (cluster := ctx.sharding.cluster) is not None:
        return acks.order.allows_stale_reads and not cluster.machine.view.shard_mates
    if acks.allows_read(keys, ctx.time.stopwatch()):
        return True
    shows_values = command.keys or command.runs_script or command.module or command.name == "exec"
    may_be_stale = ctx.config.cluster_allow_reads_when_down or not shows_values
    return may_be_stale and not ctx.scripts.store.may_write(session, command, words) and acks.allows_stale_read(keys)


def writable_here(ctx: Context, session: Session, command: Command, words: list[bytes]) -> Any:
    """READONLY for a client's write on a replica, unless ``replica-read-only`` is off."""
    if not ctx.readiness.is_replica or session.is_primary or not ctx.config.replica_read_only:
        return None
    if not ctx.scripts.store.writes(session, command, words):
        return None
    return ReplyError(READ_ONLY)


def fresh_enough(ctx: Context, session: Session, command: Command, words: list[bytes]) -> Any:
    """MASTERDOWN on a replica without a link to its primary, if ``replica-serve-stale-data`` is off. Likewise on a
    standalone replica without a copy, and at the replica port, which cannot redirect, without a copy or beyond
    ``cluster-replica-max-lag``."""
    lacks_copy = session.mode is Mode.REPLICA and ctx.sharding.replica_reads.lacks_copy
    if lacks_copy and command.uses_data:
        return ReplyError("MASTERDOWN This replica has no copy of its shard until its full sync has ended.")
    if ctx.replication.lacks_data_for(command) and not session.is_primary:
        return ReplyError(NO_DATA)
    if session.mode is Mode.REPLICA and ctx.sharding.replica_reads.late and not command.flags & Flags.STALE:
        return ReplyError("MASTERDOWN This replica lags by more than cluster-replica-max-lag.")
    if not ctx.readiness.is_replica or ctx.config.replica_serve_stale_data or not ctx.replication.stale:
        return None
    stale = command.flags & Flags.STALE and not (
        command.name == "exec" and any(not queued.flags & Flags.STALE for queued, _ in session.queue or ())
    )
    if stale or session.is_primary:
        return None
    return ReplyError("MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.")


_NOT_FOR_REPLICAS: Final = Flags.WRITE | Flags.READONLY | Flags.MAY_REPLICATE | Flags.BLOCKING | Flags.PUBSUB


def not_from_replicas(ctx: Context, session: Session, command: Command, words: list[bytes]) -> Any:
    """A replica's connection may not access keys or block: replies would corrupt its stream."""
    if not session.is_replica or not command.flags & _NOT_FOR_REPLICAS:
        return None
    return ReplyError("ERR Replica can't interact with the keyspace")


def in_subscriber_mode(ctx: Context, session: Session, command: Command, words: list[bytes]) -> Any:
    """A subscribed RESP2 connection may send only a few commands."""
    if session.resp3 or not session.subscribed or command.name in SUBSCRIBER_COMMANDS:
        return None
    name = command.name
    return ReplyError(
        f"ERR Can't execute '{name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET "
        "are allowed in this context"
    )


SUBSCRIBER_COMMANDS: Final = frozenset(
    {"subscribe", "ssubscribe", "psubscribe", "unsubscribe", "sunsubscribe", "punsubscribe", "ping", "quit", "reset"}
)


def loaded(ctx: Context, session: Session, command: Command, words: list[bytes]) -> Any:
    """LOADING while the data set is incomplete."""
    if not ctx.readiness.loading or command.flags & Flags.LOADING:
        return None
    return Loading()


def not_busy(ctx: Context, session: Session, command: Command, words: list[bytes]) -> Any:
    """BUSY while a script exceeds its time limit, except for the commands that can stop it."""
    return ctx.readiness.busy


def not_monitoring(ctx: Context, session: Session, command: Command, words: list[bytes]) -> Any:
    """A MONITOR client may not access keys."""
    if session.monitoring and command.flags & (Flags.READONLY | Flags.WRITE | Flags.MAY_REPLICATE):
        return ReplyError("ERR Replica can't interact with the keyspace")
    return None


def not_paused(ctx: Context, session: Session, command: Command, words: list[bytes]) -> Any:
    """Postpone requests during CLIENT PAUSE: all of them, or only writes."""
    pausing = ctx.readiness.pausing
    if pausing.until is None or not pausing.covers(ctx.scripts.store, session, command, words):
        return None
    ctx.readiness.pausing.hold(session, words)
    return POSTPONED


def not_migrating(ctx: Context, session: Session, command: Command, words: list[bytes]) -> Any:
    """Postpone a write that could change a migrating key without naming it."""
    if session.is_primary or (session.queue is not None and command.name != "exec"):
        return None
    if not ctx.commands.routes.may_reach_migrating(session, command, words):
        return None
    if ctx.sharding.migrating_keys.overdue:
        return ReplyError(IN_DOUBT)
    ctx.sharding.migrating_keys.hold(session, words)
    return POSTPONED


def not_locked(ctx: Context, session: Session, command: Command, words: list[bytes]) -> Any:
    """Postpone a request for keys that a transaction across shards has locked."""
    locks = ctx.sharding.locks
    if not (locks.holds or locks.keys) or session.is_primary or (session.queue is not None and command.name != "exec"):
        return None
    claim = ctx.commands.routes.claim(session, command, words)
    if not (claim.keys or claim.slots) or not locks.stops(claim):
        return None
    if session.shares_link:
        return ReplyError(LOCKED)
    locks.postpone(session, words, claim)
    return POSTPONED


def queued(ctx: Context, session: Session, command: Command, words: list[bytes]) -> Any:
    """Queue commands between MULTI and EXEC."""
    if session.queue is None or command.name in NOT_QUEUED:
        return None
    if not (session.queue_broken or session.watch_broken):
        # An aborted transaction queues nothing, so that its keys do not affect the routing of EXEC.
        session.queue.append((command, words))
        session.queue_bytes += sum(map(len, words))
        ctx.clients.limits.bound_input(session)
    return QUEUED
