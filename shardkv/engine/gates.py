"""The checks before a command runs, in Redis's order (processCommand).

A gate returns None to let a request pass, or else its answer: a ``ReplyError``, ``POSTPONED`` or ``QUEUED``. A *plain*
session on a node that skips checks is only routed. So a new gate's condition must also add a ``CheckReason``, or be
part of ``Session.refresh``.
"""

from collections.abc import Callable
from functools import cache
from typing import Any, Final

from ..declaration.flags import Flags
from ..declaration.spec import Command
from ..errors import ReplyError
from ..state.context import Context
from ..state.session import Session
from ..state.sharding.routing import NAMES_A_SLOT
from . import gate_checks as checks

type Gate = Callable[[Context, Session, Command, list[bytes]], Any]

#: Errors that are not wrapped in EXECABORT, because clients act on them.
REDIRECTIONS: Final = frozenset({"MOVED", "ASK", "CROSSSLOT", "CLUSTERDOWN", "TRYAGAIN", "REDIRECT"})
GATES: Final[tuple[Gate, ...]] = (
    checks.within_maxclients,  # a connection that was accepted beyond maxclients
    checks.protected,  # DEBUG and MODULE; before authentication, as in Redis
    checks.authenticated,  # NOAUTH
    checks.outside_transactions,  # commands that MULTI cannot queue
    checks.permitted,  # NOPERM
    checks.routed,  # MOVED, ASK, CROSSSLOT, CLUSTERDOWN
    checks.redirected,  # REDIRECT
    checks.within_maxmemory,  # OOM
    checks.durable,  # MISCONF
    checks.enough_replicas,  # NOREPLICAS by min-replicas-to-write
    checks.has_quorum,  # CLUSTERDOWN or NOREPLICAS by durability quorum
    checks.writable_here,  # READONLY
    checks.in_subscriber_mode,  # commands that a RESP2 subscriber may not send
    checks.fresh_enough,  # MASTERDOWN
    checks.loaded,  # LOADING
    checks.not_busy,  # BUSY
    checks.not_from_replicas,  # key access from a replica's connection
    checks.not_monitoring,  # key access from a MONITOR client
    checks.has_lease,  # a primary that may have been replaced
    checks.not_paused,  # CLIENT PAUSE
    checks.not_migrating,  # writes to unnamed keys while keys leave
    checks.not_locked,  # keys of a transaction across shards
    checks.queued,  # QUEUED
)


def check(ctx: Context, session: Session, command: Command, words: list[bytes]) -> Any:
    """None if a request may run; otherwise the answer of the first gate that stops it."""
    if not command.fewest <= len(words) <= command.most:
        return command.arity_error()
    if session.plain and ctx.readiness.skips_checks:
        needs_route = ctx.sharding.routing and command.routed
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


@cache
def gates_of(command: Command) -> tuple[Gate, ...]:
    """The gates that can ever apply to a command, in their order."""
    without: set[Gate] = set()
    if not command.flags & Flags.PROTECTED:
        without.add(checks.protected)
    if command.flags & Flags.NO_AUTH:
        without |= {checks.authenticated, checks.permitted}
    if not command.flags & Flags.NO_MULTI:
        without.add(checks.outside_transactions)
    if not command.routed and command.name != "exec" and not command.is_write:
        without.add(checks.routed)
    if not (command.is_write or command.flags & Flags.READONLY or command.name == "exec"):
        without.add(checks.redirected)
    may_write = command.is_write or command.runs_script or command.name == "exec"
    if not (may_write or command.flags & Flags.READONLY or command.name == "ping"):
        without.add(checks.durable)
    if not may_write:
        without |= {checks.enough_replicas, checks.writable_here, checks.not_migrating}
    if not may_write and not command.flags & Flags.READONLY:
        without |= {checks.has_quorum, checks.has_lease}
    if not (may_write or command.keys or command.name in NAMES_A_SLOT):
        without.add(checks.not_locked)
    if command.flags & Flags.STALE and command.name != "exec":
        without.add(checks.fresh_enough)
    if command.flags & Flags.ALLOW_BUSY:
        without.add(checks.not_busy)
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
    ctx.statistics.stats.count_error(error.code)
    return error
