"""Server commands: DBSIZE, FLUSHDB, FLUSHALL, SWAPDB, TIME, INFO and SHUTDOWN."""

from ...declaration.flags import Flags
from ...declaration.grammar import flag, maybe, one_of, value
from ...declaration.reach import Reach
from ...declaration.spec import command
from ...errors import ReplyError, SyntaxFault
from ...keyspace.database import Database
from ...resp.replies import NO_REPLY, OK, Reply, Simple, Verbatim
from ...state.context import Context
from ...state.sharding.definitions import note_flush
from ...utf8 import to_bytes, to_text
from ..clients.connection import database_index
from .info.info import render

_FLUSH_TIPS = ("request_policy:all_shards", "response_policy:all_succeeded")
_FLUSH_TYPE = maybe(one_of("flush-type", flag("ASYNC"), flag("SYNC")))


@command(
    "DBSIZE",
    flags=Flags.READONLY | Flags.FAST,
    group="server",
    reach=Reach.KEYSPACE,
    since="1.0.0",
    acl=("keyspace",),  # a keyspace command, although in the server group
    tips=("request_policy:all_shards", "response_policy:agg_sum"),
)
def dbsize(ctx: Context) -> int:
    """Returns the number of keys in the database, including expired keys that are not yet deleted."""
    return ctx.db.shown


@command(
    "FLUSHDB",
    _FLUSH_TYPE,
    flags=Flags.WRITE,
    group="server",
    reach=Reach.KEYSPACE,
    since="1.0.0",
    complexity="O(N) where N is the number of keys in the selected database",
    acl=("keyspace", "dangerous"),
    tips=_FLUSH_TIPS,
    history={"4.0.0": "Added the `ASYNC` flushing mode modifier.", "6.2.0": "Added the `SYNC` flushing mode modifier."},
    raw=True,  # the option cannot be repeated
)
def flushdb(ctx: Context, words: list[bytes]) -> Simple:
    """Deletes all keys of the database."""
    _check_flush_type(words)
    gone = ctx.db.size
    _invalidate_flushed(ctx, words, ctx.db)
    ctx.db.clear()
    ctx.dirty += max(gone, 1)  # always propagate: replicas may have keys that this node lacks
    return OK


@command(
    "FLUSHALL",
    _FLUSH_TYPE,
    flags=Flags.WRITE,
    group="server",
    reach=Reach.KEYSPACE,
    since="1.0.0",
    complexity="O(N) where N is the total number of keys in all databases",
    acl=("keyspace", "dangerous"),
    tips=_FLUSH_TIPS,
    history={"4.0.0": "Added the `ASYNC` flushing mode modifier.", "6.2.0": "Added the `SYNC` flushing mode modifier."},
    raw=True,  # the option cannot be repeated
)
def flushall(ctx: Context, words: list[bytes]) -> Simple:
    """Deletes all keys of all databases."""
    _check_flush_type(words)
    _invalidate_flushed(ctx, words, None)
    for database in ctx.keys.databases:
        if database is not None:
            ctx.dirty += database.size
            database.clear()
    ctx.dirty += 1
    if ctx.world.emptied():
        ctx.readiness.snapshots.saved_changes += ctx.dirty
    return OK


def _invalidate_flushed(ctx: Context, words: list[bytes], database: Database | None) -> None:
    """Invalidate watched and tracked keys. For a synchronous flush the caller's invalidation precedes the reply."""
    if database is None or database.index == 0:
        note_flush(ctx)
    ctx.keys.flushed(database)
    lazy = ctx.config.lazyfree_lazy_user_flush if len(words) == 1 else words[1].upper() == b"ASYNC"
    if not ctx.inside and not lazy:
        ctx.observers.messages.flush_deferred()


def _check_flush_type(words: list[bytes]) -> None:
    if len(words) > 2 or (len(words) == 2 and words[1].upper() not in (b"ASYNC", b"SYNC")):
        raise SyntaxFault


@command(
    "SWAPDB",
    value("index1"),
    value("index2"),
    flags=Flags.WRITE | Flags.FAST,
    group="server",
    reach=Reach.DATABASES,
    since="4.0.0",
    complexity="O(N) for N clients that watch or are blocked on keys of the two databases",
    acl=("keyspace", "dangerous"),
)
def swapdb(ctx: Context, first: bytes, second: bytes) -> Simple:
    """Swaps two databases: clients of one see the keys of the other at once."""
    if not (ctx.sharding.stands_alone(ctx.session) or ctx.sharding.locks.stepping or ctx.applying_stream):
        raise ReplyError("ERR SWAPDB is not allowed in cluster mode")
    numbers = [_named_index(first, "first"), _named_index(second, "second")]
    selected = ctx.session.db.index
    ctx.keys.swap(*numbers)
    ctx.db = ctx.session.db = ctx.database(
        selected
    )  # ``swap`` updates only connected clients, not the session of an AOF replay
    ctx.dirty += 1
    return OK


def _named_index(word: bytes, which: str) -> int:
    try:
        return database_index(word)
    except ReplyError:
        raise ReplyError(f"ERR invalid {which} DB index") from None


@command(
    "TIME",
    flags=Flags.LOADING | Flags.STALE | Flags.FAST,
    group="server",
    reach=Reach.NODE,
    since="2.6.0",
    tips=("nondeterministic_output",),
)
def time(ctx: Context) -> list[bytes]:
    """Returns the Unix time as seconds and microseconds. The time is frozen within a transaction, and within a script
    until that has run for `busy-reply-threshold`."""
    frozen = ctx.inside and ctx.readiness.busy is None
    seconds, micros = divmod(ctx.now * 1000 if frozen else ctx.world.microseconds(), 1_000_000)
    return [b"%d" % seconds, b"%d" % micros]


@command(
    "INFO",
    maybe(value("section", many=True)),
    flags=Flags.LOADING | Flags.STALE,
    group="server",
    reach=Reach.EACH_SHARD,
    since="1.0.0",
    acl=("dangerous",),
    tips=("nondeterministic_output", "request_policy:all_shards", "response_policy:special"),
    history={"7.0.0": "Added support for taking multiple section arguments."},
)
def info(ctx: Context, *sections: bytes) -> Verbatim:
    """Returns information and statistics about the server, by sections."""
    names = [to_text(section).lower() for section in sections]
    return Verbatim(to_bytes(render(ctx, names)))


@command(
    "SHUTDOWN",
    maybe(one_of("nosave_save", flag("NOSAVE"), flag("SAVE"))),
    maybe(flag("NOW")),
    maybe(flag("FORCE")),
    maybe(flag("ABORT")),
    maybe(flag("FAILOVER")),
    flags=Flags.ADMIN | Flags.NOSCRIPT | Flags.LOADING | Flags.STALE | Flags.NO_MULTI | Flags.ALLOW_BUSY,
    group="server",
    since="1.0.0",
    complexity="O(N) when saving, where N is the total number of keys in all databases, otherwise O(1)",
    history={"7.0.0": "Added the `NOW`, `FORCE` and `ABORT` modifiers."},
)
def shutdown(
    ctx: Context,
    nosave_save: str | None = None,
    now: bool = False,
    force: bool = False,
    abort: bool = False,
    failover: bool = False,
) -> Reply:
    """Shuts the server down, saving first if save rules are set or SAVE is given. ABORT cancels a shutdown that is
    waiting for replicas. With FAILOVER a primary of a cluster first lets a replica take over.
    """
    stopping = ctx.replication.stopping
    if abort:
        if nosave_save or now or force or failover:
            raise ReplyError("ERR syntax error")
        stopping.abort()
        return OK
    if failover and ctx.sharding.cluster is None:
        raise ReplyError("ERR SHUTDOWN FAILOVER is only supported in cluster mode.")
    if ctx.readiness.busy is not None and nosave_save != "NOSAVE":  # A snapshot would have half of the script's writes.
        return ctx.readiness.busy
    failed = ReplyError("ERR Errors trying to SHUTDOWN. Check logs.")
    save = None if nosave_save is None else nosave_save == "SAVE"
    try:
        ends = stopping.begin(save=save, now=now, force=force, failover=failover)
    except OSError:
        raise failed from None
    return NO_REPLY if ends else ctx.block((), None, lambda ctx: None, failed, done=failover)
