"""BGREWRITEAOF and DEBUG LOADAOF."""

from ...declaration.flags import Flags
from ...declaration.reach import Reach
from ...declaration.spec import command
from ...errors import ReplyError
from ...persist.aof.state import REWRITING_CHILD
from ...resp.replies import OK, Simple
from ...state.context import Context
from .debug import debug


@command(
    "BGREWRITEAOF",
    flags=Flags.ADMIN | Flags.NOSCRIPT | Flags.NO_ASYNC_LOADING,
    group="server",
    reach=Reach.EACH_SHARD,
    since="1.0.0",
    complexity="O(1)",
)
def bgrewriteaof(ctx: Context) -> Simple:
    """Rewrites the append-only file (AOF) in the background to compact it."""
    active = ctx.world.saving_child
    if active == REWRITING_CHILD or ctx.readiness.aof.installing:
        raise ReplyError("ERR Background append only file rewriting already in progress")
    if active is not None or ctx.inside:
        # The new base file must not contain a partial transaction.
        ctx.readiness.aof.scheduled = True
        ctx.readiness.aof.failures = 0
        return Simple("Background append only file rewriting scheduled")
    try:
        ctx.world.rewrite_aof()
    except OSError:
        raise ReplyError(
            "ERR Can't execute an AOF background rewriting. Please check the server logs for more information."
        ) from None
    return Simple("Background append only file rewriting started")


@debug("LOADAOF", "", 0, 0)
def load_aof(ctx: Context) -> Simple:
    """Flush pending writes to the AOF, empty all databases and reload the AOF."""
    ctx.world.reload_aof()
    ctx.world.log("warning", "Append Only File loaded by DEBUG LOADAOF")
    return OK
