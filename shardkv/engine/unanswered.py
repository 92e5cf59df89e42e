"""The clients whose replies are being made, at any moment of a round."""

from __future__ import annotations

from collections.abc import Iterator

from ..state.context import Context
from ..state.session import Session


def unanswered(ctx: Context, *, running: bool = True) -> Iterator[Session]:
    """Those with replies in their session or in the fast path, and with ``running`` the one whose request is running. A
    request inside a transaction or a script always counts."""
    yield from (session for session in ctx.clients.sessions.values() if session.out and not session.is_replica)
    if ctx.readiness.fast_path is not None:
        yield from ctx.readiness.fast_path.unanswered()
    if ctx.scripts.running is not None:
        yield ctx.scripts.running.session
    if ctx.requester is not None and (running or ctx.inside) and not ctx.requester.is_replica:
        yield ctx.requester
