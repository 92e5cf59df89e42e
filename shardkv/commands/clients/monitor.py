"""MONITOR: streams requests as they are executed."""

from typing import Any

from ...declaration.flags import Flags
from ...declaration.reach import Reach
from ...declaration.spec import command
from ...errors import ReplyError
from ...resp.replies import NO_REPLY, OK
from ...state.context import Context


@command(
    "MONITOR",
    flags=Flags.ADMIN | Flags.NOSCRIPT | Flags.LOADING | Flags.STALE,
    group="server",
    reach=Reach.CONNECTION,
    since="1.0.0",
    complexity="",
)
def monitor(ctx: Context) -> Any:
    """Streams every request that the server executes from now on; RESET ends it."""
    if ctx.inside:
        raise ReplyError("ERR MONITOR isn't allowed for DENY BLOCKING client")
    if ctx.session.monitoring:
        return NO_REPLY
    ctx.observers.monitors.add(ctx.session)
    return OK
