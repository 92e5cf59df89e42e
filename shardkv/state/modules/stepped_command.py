"""Runs commands that are generators (``Context.run_steps``).

Between two slices, and while other shards answer, the client is blocked like one that waits for a key. The node may
have changed meanwhile, so a write meets the gates again before each slice.
"""

from __future__ import annotations

from collections.abc import Callable
from math import inf
from typing import TYPE_CHECKING, Any, Final

from ...engine.gates import IN_SCRIPTS, agreed
from ...errors import ReplyError
from ...module import AskShards, Steps
from ...resp.encoder import encode
from ...resp.replies import NO_REPLY, Encoded
from ..client_pause import POSTPONED
from ..context import Context
from ..session import Blocked, Session
from .shards import ask_shards, replies_of

if TYPE_CHECKING:
    from ...engine.engine import Engine

#: How long a command runs before other clients are served.
SLICE_SECONDS: Final = 0.004
#: How often a write that has to wait looks again.
_RETRY_MS: Final = 10
_UNBLOCKED: Final = "UNBLOCKED client unblocked via CLIENT UNBLOCK"


def is_sharded(engine: Engine) -> bool:
    """Whether other shards hold keys, and can be asked."""
    if engine.cluster is None or engine.proxy is None or not engine.horizon:
        return False
    view = engine.cluster.view
    own = (view.myself, view.me.primary)
    return bool(view.migrating) or any(node.slots and node.id not in own for node in view.nodes.values())


def send_to_shards(engine: Engine, session: Session, words: list[bytes], done: Callable[[bytes | None], None]) -> None:
    """Send a request from a node that ``is_sharded``. ``done`` gets the argument for ``replies_of``."""
    cluster, proxy, command = engine.cluster, engine.proxy, engine.look_up(words)
    assert cluster is not None
    assert proxy is not None
    plan = ask_shards(words, session, lambda: cluster.view, writes=command is not None and command.is_write)
    proxy.forwarder.carry(session, plan, done)


class SteppedCommand:
    """One call of such a command."""

    __slots__ = ("_engine", "_may_wait", "_received", "_session", "_silent", "_steps")

    def __init__(self, engine: Engine, steps: Steps) -> None:
        ctx = engine.context
        self._engine = engine
        self._steps = steps
        self._session = session = ctx.session
        self._may_wait = not (ctx.inside or ctx.obeying or session.is_primary or engine.replies_at_once)
        self._silent = session.reply_off or bool(session.reply_skip)
        self._received: list[Any] | ReplyError | None = None  #: the result of the last yield

    @property
    def _blocked(self) -> Blocked | None:
        """Its wait. A stored reference would make a cycle, which keeps the request's arguments in memory."""
        blocked = self._session.blocked
        return blocked if blocked is not None and blocked.attempt == self._resume else None

    def advance(self, ctx: Context) -> Any:
        """Run one slice. Returns the reply, or NO_REPLY if the client has to wait."""
        engine, steps = self._engine, self._steps
        # A client that awaits no reply may disconnect at once, which would cancel a command between two slices.
        sliced = self._may_wait and not self._silent and engine.services.scheduler is not None
        until = engine.stopwatch() + SLICE_SECONDS if sliced else inf
        while True:
            received, self._received = self._received, None
            try:
                asked = steps.throw(received) if isinstance(received, ReplyError) else steps.send(received)
            except StopIteration as end:
                return end.value
            if isinstance(asked, AskShards):
                if self._ask(ctx, asked.words):
                    return NO_REPLY
            elif sliced and not ctx.dirty and engine.stopwatch() >= until:
                self._wait(ctx, engine.now + 1)
                return NO_REPLY

    def _wait(self, ctx: Context, again: int | None) -> None:
        if self._blocked is not None:
            self._blocked.again = again
            return
        blocked = Blocked(
            (), None, self._resume, ReplyError(_UNBLOCKED), ctx.db, ctx.command, ctx.words, ctx.now, again=again
        )
        self._engine.waiting.add(self._session, blocked)

    def _resume(self, ctx: Context) -> Any:
        """The blocked client's attempt: the reply, or None to go on waiting."""
        reply = self._refusal(ctx)
        if reply is POSTPONED:
            self._wait(ctx, ctx.now + _RETRY_MS)
            return None
        try:
            reply = reply or ctx.command.guard(lambda ctx, words: self.advance(ctx))(ctx, ctx.words)
        except ReplyError as error:
            reply = error.as_reply()
        if reply is NO_REPLY:
            if ctx.dirty:
                self._engine.send_effects(ctx, ctx.words)
            return None
        if self._silent:
            return NO_REPLY
        return Encoded(encode(None, ctx.resp3)) if reply is None else reply

    def _refusal(self, ctx: Context) -> Any:
        """An error or POSTPONED if the command cannot go on now."""
        engine, session, command, words = self._engine, self._session, ctx.command, ctx.words
        if engine.loading or (command.is_write and engine.pausing.until is not None):
            return POSTPONED
        if not command.is_write:
            return None
        refusal = engine.routes.refusal(session, command, words) if engine.routing and command.keys else None
        for gate in (*IN_SCRIPTS, agreed):
            refusal = refusal or gate(engine, session, command, words)
        return refusal

    # ---- other shards

    def _ask(self, ctx: Context, words: list[bytes]) -> bool:
        """Send a request to all shards. Returns whether the client has to wait for their replies."""
        engine = self._engine
        if not is_sharded(engine):
            self._received = replies_of(encode([engine.run_inside(words)], ctx.resp3))
            return False
        if not self._may_wait:
            name = ctx.command.name
            self._received = ReplyError(f"ERR '{name}' needs all shards and cannot run in a transaction or script")
            return False
        self._wait(ctx, None)
        send_to_shards(engine, self._session, words, self._answered)
        return True

    def _answered(self, result: bytes | None) -> None:
        blocked = self._blocked
        if blocked is not None:
            self._received = replies_of(result)
            self._engine.waiting.retry(self._session, blocked)
