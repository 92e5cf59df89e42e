"""Snapshot commands: SAVE, BGSAVE, LASTSAVE, and DEBUG RELOAD."""

from ...declaration.flags import Flags
from ...declaration.grammar import flag, maybe, one_of
from ...declaration.reach import Reach
from ...declaration.spec import command
from ...errors import ReplyError, SyntaxFault
from ...persist.aof.state import REWRITING_CHILD
from ...persist.snapshots import SNAPSHOT_CHILDREN
from ...resp.replies import OK, Simple
from ...state.context import Context
from .debug import debug

_RUNNING = "ERR Background save already in progress"
#: Redis's answer when a file cannot be written: the log has the reason.
_FAILED = "ERR"


@command(
    "SAVE",
    flags=Flags.ADMIN | Flags.NOSCRIPT | Flags.NO_ASYNC_LOADING | Flags.NO_MULTI,
    group="server",
    reach=Reach.EACH_SHARD,
    since="1.0.0",
    complexity="O(N) where N is the total number of keys in all databases",
)
def save(ctx: Context) -> Simple:
    """Saves a snapshot (RDB) of all databases to disk, blocking all clients."""
    world = ctx.world
    if world.saving_child in SNAPSHOT_CHILDREN:
        raise ReplyError(_RUNNING)
    ctx.readiness.snapshots.saves += 1
    try:
        world.save()
    except OSError:
        raise ReplyError(_FAILED) from None
    return OK


@command(
    "BGSAVE",
    maybe(one_of("operation", flag("SCHEDULE"), flag("CANCEL"))),
    flags=Flags.ADMIN | Flags.NOSCRIPT | Flags.NO_ASYNC_LOADING,
    group="server",
    reach=Reach.EACH_SHARD,
    since="1.0.0",
    complexity="O(1)",
    history={"3.2.2": "Added the `SCHEDULE` option.", "8.1.0": "Added the `CANCEL` option."},
    raw=True,  # the option cannot be repeated
)
def bgsave(ctx: Context, words: list[bytes]) -> Simple:
    """Saves a snapshot (RDB) of all databases to disk in the background, or cancels a background save."""
    if len(words) == 2 and words[1].upper() == b"CANCEL":
        return _cancel(ctx)
    schedule = len(words) == 2 and words[1].upper() == b"SCHEDULE"
    if len(words) > 1 and not schedule:
        raise SyntaxFault
    if ctx.world.saving_child == REWRITING_CHILD and ctx.readiness.aof.gives_way and not ctx.inside:
        ctx.world.cancel_saving()
        ctx.readiness.aof.scheduled = True  # The next one gives way to no save, so that one of them ends.
    active = ctx.world.saving_child
    if active in SNAPSHOT_CHILDREN:
        raise ReplyError(_RUNNING)
    if active is not None or ctx.inside:
        # A snapshot must not contain a partial transaction, so it is scheduled for after the transaction.
        if not (schedule or ctx.inside):
            raise ReplyError(
                "ERR Another child process is active (AOF?): can't BGSAVE right now. Use BGSAVE SCHEDULE in order to "
                "schedule a BGSAVE whenever possible."
            )
        ctx.readiness.snapshots.scheduled = True
        return Simple("Background saving scheduled")
    try:
        ctx.world.save_in_background()
    except OSError:
        raise ReplyError(_FAILED) from None
    return Simple("Background saving started")


def _cancel(ctx: Context) -> Simple:
    """Cancel the running or scheduled background save."""
    if ctx.world.saving_child in SNAPSHOT_CHILDREN:
        ctx.world.log("notice", "Background saving will be aborted due to user request")
        ctx.world.cancel_saving()
        return Simple("Background saving cancelled")
    if ctx.readiness.snapshots.scheduled:
        ctx.readiness.snapshots.scheduled = False
        ctx.world.log("notice", "Scheduled background saving will be cancelled due to user request")
        return Simple("Scheduled background saving cancelled")
    raise ReplyError("ERR Background saving is currently not in progress or scheduled")


@command(
    "LASTSAVE",
    flags=Flags.LOADING | Flags.STALE | Flags.FAST,
    group="server",
    reach=Reach.EACH_SHARD,
    since="1.0.0",
    complexity="O(1)",
    acl=("admin", "dangerous"),
    tips=("nondeterministic_output",),
)
def lastsave(ctx: Context) -> int:
    """Returns the Unix time of the last successful snapshot, or of the node's start."""
    return ctx.readiness.snapshots.last_save


@debug("RELOAD", "[option ...]", 0, None)
def reload(ctx: Context, *options: bytes) -> Simple:
    """Save a snapshot and reload it. MERGE lets loaded keys replace existing ones, NOFLUSH keeps existing keys, and
    NOSAVE loads the existing file.
    """
    chosen = {option.upper() for option in options}
    if not chosen <= {b"MERGE", b"NOFLUSH", b"NOSAVE"}:
        raise ReplyError("ERR DEBUG RELOAD only supports the MERGE, NOFLUSH and NOSAVE options.")
    world = ctx.world
    if b"NOSAVE" not in chosen:
        try:
            world.save()
        except OSError:
            raise ReplyError(_FAILED) from None
    world.reload(flush=b"NOFLUSH" not in chosen, merge=b"MERGE" in chosen)
    world.log("warning", "DB reloaded by DEBUG RELOAD")
    return OK
