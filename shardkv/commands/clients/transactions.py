"""Transactions: commands that are queued and then run atomically, unless a watched key has changed."""

from ...declaration.flags import Flags, KeyUse
from ...declaration.grammar import key
from ...declaration.reach import Reach
from ...declaration.spec import command
from ...errors import ReplyError
from ...resp.replies import OK, Reply, Simple
from ...state.context import Context

_FLAGS = Flags.NOSCRIPT | Flags.LOADING | Flags.STALE | Flags.FAST | Flags.ALLOW_BUSY


@command("MULTI", flags=_FLAGS, group="transactions", since="1.2.0")
def multi(ctx: Context) -> Simple:
    """Starts a transaction: later commands are queued until EXEC."""
    session = ctx.session
    if session.queue is not None:
        raise ReplyError("ERR MULTI calls can not be nested")
    session.queue = []
    session.refresh()
    return OK


@command(
    "EXEC",
    flags=Flags.NOSCRIPT | Flags.LOADING | Flags.STALE | Flags.SKIP_SLOWLOG,
    group="transactions",
    since="1.2.0",
    complexity="Depends on commands in the transaction",
)
def exec_(ctx: Context) -> Reply:
    """Executes all commands of a transaction; none if a watched key has changed."""
    return ctx.clients.transactions.execute(ctx.session)


@command(
    "DISCARD",
    flags=_FLAGS,
    group="transactions",
    since="2.0.0",
    complexity="O(N) for N queued commands",
)
def discard(ctx: Context) -> Simple:
    """Discards a transaction: its queued commands and the watched keys."""
    if ctx.session.queue is None:
        raise ReplyError("ERR DISCARD without MULTI")
    ctx.clients.transactions.end(ctx.session)
    return OK


@command(
    "WATCH",
    key("key", KeyUse.RO, many=True),
    flags=_FLAGS,
    group="transactions",
    reach=Reach.WATCHED_KEYS,
    since="2.2.0",
    complexity="O(1) for every key.",
)
def watch(ctx: Context, *keys: bytes) -> Simple:
    """Watches keys: the next EXEC does nothing if one of them was modified before it."""
    if ctx.session.queue is not None:
        raise ReplyError("ERR WATCH inside MULTI is not allowed")
    ctx.clients.transactions.watch(ctx.session, keys)
    return OK


@command("UNWATCH", flags=_FLAGS, group="transactions", since="2.2.0")
def unwatch(ctx: Context) -> Simple:
    """Unwatches all keys."""
    ctx.clients.transactions.unwatch(ctx.session)
    return OK
