"""ASKING, READONLY and READWRITE: how the requests of one connection are routed."""

from ...declaration.flags import Flags
from ...declaration.reach import Reach
from ...declaration.spec import command
from ...resp.replies import OK, Reply
from ...state.context import Context
from .cluster import cluster_port


# Redis counts these three with the connection commands for ACL.
@command("ASKING", flags=Flags.FAST, group="cluster", reach=Reach.CONNECTION, since="3.0.0", acl=("connection",))
def asking(ctx: Context) -> Reply:
    """Allows the next command to access a slot that is being imported."""
    cluster_port(ctx)
    ctx.session.asking = True
    ctx.session.refresh()
    return OK


def _refuse_standalone(ctx: Context) -> None:
    """Outside cluster mode, only clients with the redirect capability may use this command."""
    if not ctx.session.redirects:
        cluster_port(ctx)


@command(
    "READONLY",
    flags=Flags.FAST | Flags.LOADING | Flags.STALE,
    group="cluster",
    reach=Reach.CONNECTION,
    since="3.0.0",
    acl=("connection",),
)
def readonly(ctx: Context) -> Reply:
    """Allows this connection to read from a replica."""
    _refuse_standalone(ctx)
    ctx.session.readonly = True
    ctx.session.refresh()
    return OK


@command(
    "READWRITE",
    flags=Flags.FAST | Flags.LOADING | Flags.STALE,
    group="cluster",
    reach=Reach.CONNECTION,
    since="3.0.0",
    acl=("connection",),
)
def readwrite(ctx: Context) -> Reply:
    """Turns off READONLY for this connection."""
    _refuse_standalone(ctx)
    ctx.session.readonly = False
    ctx.session.refresh()
    return OK
