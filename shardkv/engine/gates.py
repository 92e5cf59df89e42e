"""The checks before a command runs, in Redis's order (processCommand).

A gate returns None to let a request pass, or else its answer: a ``ReplyError``, ``POSTPONED`` or ``QUEUED``. A *plain*
session on a *calm* node is only routed. So a new gate's condition must also raise an ``Objection`` or clear
``Session.plain``.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from typing import Any, Final, TypeAlias

from ..cluster.proxy.plans import OF_ALL_SHARDS
from ..commands.server.protection import refusal_of
from ..declaration.flags import Flags
from ..declaration.spec import NOT_QUEUED, Command
from ..errors import Loading, OutOfMemory, ReplyError
from ..resp.replies import QUEUED
from ..state.client_pause import POSTPONED
from ..state.context import Context
from ..state.readiness import NO_REPLICAS, READ_ONLY
from ..state.replication.redirection import belongs_to_primary, redirection
from ..state.session import Session

Gate: TypeAlias = Callable[[Context, Session, Command, list[bytes]], Any]

OUT_OF_MEMORY: Final = OutOfMemory()
#: Errors that are not wrapped in EXECABORT, because clients act on them.
REDIRECTIONS: Final = frozenset({"MOVED", "ASK", "CROSSSLOT", "CLUSTERDOWN", "TRYAGAIN", "REDIRECT"})


def check(ctx: Context, session: Session, command: Command, words: list[bytes]) -> Any:
    """None if a request may run; otherwise the answer of the first gate that stops it."""
    if not command.fewest <= len(words) <= command.most:
        return command.miscounted()
    if session.plain and ctx.readiness.calm:
        needs_route = ctx.sharding.routing and (command.keys or command.name in OF_ALL_SHARDS)
        return ctx.commands.route(session, command, words) if needs_route else None
    for gate in gates_of(command):
        answer = gate(ctx, session, command, words)
        if answer is not None:
            return answer
    if session.asking and session.queue is None:
        # ASKING covers one command, or a whole transaction that follows it.
        session.asking = command.name in ("asking", "multi")
        session.refresh()
    return None


def protected(ctx: Context, session: Session, command: Command, words: list[bytes]) -> Any:
    """DEBUG and MODULE must be enabled by an option."""
    return refusal_of(command.name.partition("|")[0], ctx.config, session)


def authenticated(ctx: Context, session: Session, command: Command, words: list[bytes]) -> Any:
    """NOAUTH for a client that has to log in first."""
    if session.authenticated or ctx.clients.access.knows(session):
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
    return ctx.commands.route(session, command, words)


def redirected(ctx: Context, session: Session, command: Command, words: list[bytes]) -> Any:
    """REDIRECT from a standalone replica, for clients with that capability. During FAILOVER they wait."""
    if not session.redirects or not ctx.readiness.following or ctx.sharding.cluster is not None or session.is_primary:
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
    """MISCONF for writes while persistence fails, and for PING so that monitoring notices."""
    if ctx.readiness.disk_fault is None or session.is_primary:
        return None
    if command.name != "ping" and not ctx.scripts.store.writes(session, command, words):
        return None
    return ReplyError(ctx.readiness.disk_fault)


def enough_replicas(ctx: Context, session: Session, command: Command, words: list[bytes]) -> Any:
    """NOREPLICAS for writes while ``min-replicas-to-write`` is not met."""
    if not ctx.readiness.lacks_replicas or session.is_primary or not ctx.scripts.store.writes(session, command, words):
        return None
    return ReplyError(NO_REPLICAS)


def has_quorum(ctx: Context, session: Session, command: Command, words: list[bytes]) -> Any:
    """NOREPLICAS while ``durability quorum`` cannot rule out lost writes and stale reads."""
    return None if session.is_primary else ctx.replication.downstream.quorum_refusal()


def writable_here(ctx: Context, session: Session, command: Command, words: list[bytes]) -> Any:
    """READONLY for a client's write on a replica, unless ``replica-read-only`` is off."""
    if not ctx.readiness.following or session.is_primary or not ctx.config.replica_read_only:
        return None
    if not ctx.scripts.store.writes(session, command, words):
        return None
    return ReplyError(READ_ONLY)


def fresh_enough(ctx: Context, session: Session, command: Command, words: list[bytes]) -> Any:
    """MASTERDOWN on a replica without a link to its primary, if ``replica-serve-stale-data`` is off."""
    if not ctx.readiness.following or ctx.config.replica_serve_stale_data or not ctx.replication.stale:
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
    if session.resp3 or not session.subscribed or command.name in _SUBSCRIBER_COMMANDS:
        return None
    name = command.name
    return ReplyError(
        f"ERR Can't execute '{name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET "
        "are allowed in this context"
    )


_SUBSCRIBER_COMMANDS: Final = frozenset(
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


GATES: Final[tuple[Gate, ...]] = (
    protected,  # before authentication, as in Redis
    authenticated,
    outside_transactions,
    permitted,
    routed,
    redirected,
    within_maxmemory,
    durable,
    enough_replicas,
    has_quorum,
    writable_here,
    in_subscriber_mode,
    fresh_enough,
    loaded,
    not_busy,
    not_from_replicas,
    not_monitoring,
    not_paused,
    queued,
)


@cache
def gates_of(command: Command) -> tuple[Gate, ...]:
    """The gates that can ever apply to a command, in their order."""
    without: set[Gate] = set()
    if not command.flags & Flags.PROTECTED:
        without.add(protected)
    if command.flags & Flags.NO_AUTH:
        without |= {authenticated, permitted}
    if not command.flags & Flags.NO_MULTI:
        without.add(outside_transactions)
    if not command.keys and command.name != "exec" and command.name not in OF_ALL_SHARDS:
        without.add(routed)
    if not (command.is_write or command.flags & Flags.READONLY or command.name == "exec"):
        without.add(redirected)
    may_write = command.is_write or command.runs_script or command.name == "exec"
    if not may_write and command.name != "ping":
        without.add(durable)
    if not may_write:
        without |= {enough_replicas, writable_here}
    if not may_write and not command.flags & Flags.READONLY:
        without.add(has_quorum)
    if command.flags & Flags.STALE and command.name != "exec":
        without.add(fresh_enough)
    if command.flags & Flags.ALLOW_BUSY:
        without.add(not_busy)
    return tuple(gate for gate in GATES if gate not in without)


def reject(ctx: Context, session: Session, command: Command | None, error: ReplyError) -> ReplyError:
    """Count a refused request and abort its transaction. Returns the error to reply with."""
    if command is not None:
        ctx.statistics.stats.by_command[command.name].rejected += 1
    if session.asking and session.queue is None:
        session.asking = False  # a refused request uses it up as well
        session.refresh()
    if command is not None and command.name == "exec":
        # Outside MULTI this only removes the watches.
        ctx.clients.transactions.end(session)
        if error.code not in REDIRECTIONS:
            error = ReplyError(f"EXECABORT Transaction discarded because of: {error.text.removeprefix('ERR ')}")
    elif session.queue is not None:
        session.queue_broken = True
    ctx.statistics.stats.error(error.code)
    return error
