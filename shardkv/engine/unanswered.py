"""The clients whose replies have been made, and not yet sent or held."""

from collections.abc import Iterator

from ..state.context import Context
from ..state.session import Session


def unanswered(ctx: Context) -> Iterator[Session]:
    """Those with replies in their session or in the fast path, and those whose transaction across shards is done."""
    for session in ctx.clients.sessions.values():
        blocked = session.blocked
        if (session.out and not session.is_replica) or (blocked is not None and blocked.done and blocked.elsewhere):
            yield session
    if ctx.readiness.fast_path is not None:
        yield from ctx.readiness.fast_path.unanswered()
