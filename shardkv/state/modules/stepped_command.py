"""Runs commands that are generators (``Context.run_steps``).

Between two slices, and while other shards answer, the client is blocked like one that waits for a key. The node may
have changed meanwhile, so a write passes the gates again before each slice.
"""

from math import inf
from typing import Any, Final

from ...cluster.clients.routing import IN_DOUBT
from ...errors import ReplyError
from ...keyspace.slots import key_slot
from ...observation.latency import HANDOVER_WAIT, LOCK_WAIT
from ...resp.encoder import encode
from ...resp.replies import NO_REPLY, Encoded
from ..batch_time import BatchTime
from ..call import Call
from ..client_pause import POSTPONED
from ..dispatch import Commands
from ..observers.blocking import BlockedClients
from ..readiness import Readiness
from ..replication.downstream import Downstream
from ..replication.propagation import Propagation
from ..session import Blocked, DelayedInvalidations
from ..sharding.sharding import Sharding
from ..statistics.instruments import Instruments
from .services import Services
from .shards import replies_of, send_to_shards
from .steps import CHECKPOINT, AskShards, Steps

#: How long a command runs before other clients are served.
SLICE_SECONDS: Final = 0.004
#: The polling interval of a postponed write.
_RETRY_MS: Final = 10
_UNBLOCKED: Final = "UNBLOCKED client unblocked via CLIENT UNBLOCK"


class SteppedCommand:
    """One call of such a command."""

    __slots__ = (
        "_commands",
        "_downstream",
        "_fallback",
        "_instruments",
        "_may_wait",
        "_postponed_at",
        "_propagation",
        "_readiness",
        "_received",
        "_services",
        "_session",
        "_sharding",
        "_silent",
        "_steps",
        "_suspended_at",
        "_time",
        "_waited",
        "_waiting",
    )

    def __init__(
        self,
        call: Call,
        readiness: Readiness,
        time: BatchTime,
        sharding: Sharding,
        propagation: Propagation,
        waiting: BlockedClients,
        commands: Commands,
        services: Services,
        downstream: Downstream,
        instruments: Instruments,
        steps: Steps,
    ) -> None:
        ctx = call
        self._readiness = readiness
        self._time = time
        self._sharding = sharding
        self._propagation = propagation
        self._waiting = waiting
        self._commands = commands
        self._services = services
        self._downstream = downstream
        self._instruments = instruments
        self._steps = steps
        self._session = session = ctx.session
        self._may_wait = not (ctx.inside or ctx.applying_stream or session.is_primary or commands.replies_at_once)
        self._silent = session.reply_off or bool(session.reply_skip)
        self._received: list[Any] | ReplyError | None = None  #: the result of the last yield
        self._fallback: list[bytes] | None = None  #: the request to run here if the primary's reply is an error
        self._suspended_at: float | None = None
        self._postponed_at: float | None = None
        self._waited = 0.0  #: seconds between its slices

    @property
    def _blocked(self) -> Blocked | None:
        """The client's blocked state. A stored reference would make a cycle, which keeps the request's arguments in
        memory."""
        blocked = self._session.blocked
        return blocked if blocked is not None and blocked.attempt == self._resume else None

    def advance(self, ctx: Call) -> Any:
        """Run one slice. Returns the reply, or NO_REPLY if the client has to wait."""
        time = self._time
        if self._suspended_at is not None:
            self._waited += time.stopwatch() - self._suspended_at
        outer, time.waited = time.waited, self._waited
        try:
            return self._run_slice(ctx)
        finally:
            time.waited = outer
            self._suspended_at = time.stopwatch()

    def _run_slice(self, ctx: Call) -> Any:
        steps = self._steps
        # A client that awaits no reply may disconnect at once, which would cancel a command between two slices.
        sliced = self._may_wait and not self._silent and self._services.scheduler is not None
        until = self._time.stopwatch() + SLICE_SECONDS if sliced else inf
        while True:
            if self._fallback is not None and isinstance(self._received, ReplyError):
                self._answer_here(ctx, self._fallback)
            received, self._received, self._fallback = self._received, None, None
            try:
                asked = steps.throw(received) if isinstance(received, ReplyError) else steps.send(received)
            except StopIteration as end:
                return end.value
            if isinstance(asked, AskShards):
                if self._ask(ctx, asked):
                    return NO_REPLY
            elif sliced and (asked is CHECKPOINT or not ctx.dirty) and self._time.stopwatch() >= until:
                self._wait(ctx, self._time.now + 1)
                return NO_REPLY

    def _wait(self, ctx: Call, again: int | None) -> None:
        if self._blocked is not None:
            self._blocked.again = again
            self._blocked.restartable &= not ctx.dirty
            return
        blocked = Blocked(
            (), None, self._resume, ReplyError(_UNBLOCKED), ctx.db, ctx.command, ctx.words, ctx.now, again=again
        )
        keys = [ctx.words[at] for at in ctx.command.key_positions(ctx.words)]
        blocked.restartable = bool(keys) and not ctx.dirty
        if keys and self._session.tracking is not None and not ctx.command.is_write:
            blocked.invalidations = DelayedInvalidations(dict.fromkeys(keys, False))
        self._waiting.add(self._session, blocked)

    def _resume(self, ctx: Call) -> Any:
        """The blocked client's attempt: the reply, or None to go on waiting."""
        ctx.inside = 0  # as in the first slice; other attempts run as if in a transaction
        reply = self._refusal(ctx)
        if reply is POSTPONED:
            self._wait(ctx, ctx.now + _RETRY_MS)
            return None
        self._postponed_at = None
        if reply is not None and self._blocked and self._waiting.requeue_for_proxy(self._session, self._blocked):
            return None
        try:
            reply = reply or ctx.command.guard(lambda ctx, words: self.advance(ctx))(ctx, ctx.words)
        except ReplyError as error:
            reply = error.as_reply()
        if reply is NO_REPLY:
            if ctx.dirty:
                self._propagation.send_effects(ctx, ctx.words)
            return None
        if self._silent:
            return NO_REPLY
        return Encoded(encode(None, ctx.resp3)) if reply is None else reply

    def _postpone(self, event: str) -> Any:
        """Record the wait so far as this latency event, if it has one, and return POSTPONED."""
        if self._postponed_at is None:
            self._postponed_at = self._time.stopwatch()
        elif event:
            self._instruments.record_latency(event, self._time.stopwatch() - self._postponed_at)
        return POSTPONED

    def _refusal(self, ctx: Call) -> Any:
        """An error or POSTPONED if the command cannot go on now."""
        session, command, words = self._session, ctx.command, ctx.words
        if self._readiness.loading or (command.is_write and self._readiness.pausing.until is not None):
            return self._postpone(self._readiness.pausing.event)
        if not command.is_write:
            return None
        if self._commands.routes.may_reach_migrating(session, command, words):
            return ReplyError(IN_DOUBT) if self._sharding.migrating_keys.overdue else self._postpone(HANDOVER_WAIT)
        locks = self._sharding.locks
        if (locks.holds or locks.keys) and locks.stops(self._commands.routes.claim(session, command, words)):
            return self._postpone(LOCK_WAIT)
        refusal = None
        if self._sharding.routing and (positions := command.key_positions(words)):
            refusal = self._commands.routes.refusal(session, command, words, key_slot(words[positions[0]]))
        return refusal or self._readiness.write_refusal() or self._downstream.quorum_refusal()

    # ---- other shards

    def _ask(self, ctx: Call, asked: AskShards) -> bool:
        """Send a request to all shards. Returns whether the client has to wait for their replies."""
        words = asked.words
        if self._sharding.sharded and (gathering := self._sharding.gathering) is not None:
            if (answer := next(gathering.answers, None)) is None:
                gathering.unanswered = words
            else:
                self._received = replies_of(answer)
            return answer is None
        if not self._sharding.sharded:
            if not (asked.primary_first and self._may_wait and self._sharding.can_ask_primary(ctx.session)):
                self._answer_here(ctx, words)
                return False
            self._fallback = words
        if not self._may_wait:
            name = ctx.command.name
            self._received = ReplyError(f"ERR '{name}' needs all shards and cannot run in a transaction or script")
            return False
        self._wait(ctx, None)
        send_to_shards(self._sharding, self._commands.names, self._session, words, self._answered)
        return True

    def _answer_here(self, ctx: Call, words: list[bytes]) -> None:
        self._received = replies_of(encode([self._commands.run_inside(words)], ctx.resp3))

    def _answered(self, result: bytes | None) -> None:
        blocked = self._blocked
        if blocked is not None:
            self._received = replies_of(result)
            self._waiting.retry(self._session, blocked)
