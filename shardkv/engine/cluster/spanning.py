"""``cluster-proxy-cross-slot``: the requests that need more than forwarding for a node to behave like one server."""

from collections.abc import Callable, Collection, Sequence
from typing import TYPE_CHECKING, Any, Final

from ...cluster.proxy import plans
from ...cluster.proxy.division import join_array
from ...declaration.flags import Flags
from ...declaration.reach import Reach
from ...errors import ReplyError
from ...resp.encoder import NULL_ARRAY2, OK_BYTES, encode, encode_error
from ...resp.replies import NO_REPLY
from ...resp.reply_cutter import elements
from ...state.client_pause import POSTPONED
from ...state.scripting.running import Journal
from ...state.session import DelayedInvalidations
from ...state.sharding.ways import Queued
from .shard_events import interests_of
from .transactions.host import Waits
from .transactions.machine import Machine
from .transactions.messages import LATER, YES, End, Kill, Mark, Outcome, Watch, Words
from .transactions.requests import ReplySources, keys_of, request_of
from .transactions.wire import make_packer

if TYPE_CHECKING:
    from ...cluster.proxy.remote_requests import Plan
    from ...declaration.spec import Command
    from ...state.context import Context
    from ...state.session import Session

Done = Callable[[bytes | None], None]
type Block = Callable[[Session, Command, Words, Sequence[Queued]], Done]
_NOT_BUSY: Final = encode_error("NOTBUSY No scripts in execution right now.")
_MARK: Final = (b"_TXN", make_packer()(Mark()))


class Spanning:
    """Starts transactions for clients, and gets them the events of other shards. ``block`` blocks a client, and returns
    what gives it its reply."""

    def __init__(self, ctx: Context, machine: Machine, block: Block) -> None:
        self._ctx = ctx
        self._machine = machine
        self._block = block

    # ---- transactions

    def transact(
        self,
        session: Session,
        command: Command,
        words: Words,
        queue: Sequence[Queued],
        *,
        if_refused: Callable[[Done], None] | None = None,
        is_exec: bool = False,
        watches: Sequence[Watch] = (),
        journal: Journal | None = None,
    ) -> Any:
        """Run one command, a pipeline or an EXEC as a transaction. ``if_refused`` takes over if a shard refuses a
        pipeline. ``journal`` has the calls of a script that has begun to write. Raises ReplyError."""
        request, reply_sources = request_of(self._ctx, session, queue, list(watches) if is_exec else None)
        reply_to_client = self._block(session, command, words, queue if is_exec else ())
        is_pipeline = not is_exec and len(queue) > 1

        def on_outcome(outcome: Outcome) -> None:
            refused = outcome.kind == End.DONE and outcome.replies is None
            if if_refused is not None and refused and not outcome.written:
                if_refused(reply_to_client)
                return
            if is_exec and not session.closed:
                self._ctx.clients.transactions.end(session)
            owners = self._machine.host.view.owners
            for slot in outcome.written:
                session.written_to[owners[slot]] = slot
            if outcome.replies is None:
                reply_to_client(outcome.reply if refused and not is_pipeline else None)
            else:
                if session.blocked is not None:
                    session.blocked.done = True
                self.after_effects(outcome.written, join_and_reply, outcome.replies)

        def join_and_reply(replies: list[bytes]) -> None:
            if len(replies) != len(reply_sources):
                replies = self._complete(session, reply_sources, replies)
            reply_to_client(join_array(replies) if is_exec else b"".join(replies))

        if journal is not None:
            self._machine.take_over(request, journal, on_outcome)
        elif request.commands or request.watches:
            self.when_tracked(session, queue, lambda: self._machine.begin(session, request, on_outcome))
        else:
            self._machine.work(lambda: on_outcome(Outcome(End.DONE, [])))
        return NO_REPLY

    def publish_after(self, session: Session, queue: Sequence[Queued], done: Done, reply: bytes | None) -> None:
        """Complete an EXEC that was forwarded without its messages, whose subscribers are here."""
        if reply is None or not reply.startswith(b"*") or reply == NULL_ARRAY2:
            done(reply)
            return
        reply_sources: ReplySources = [each if each[0].reach is Reach.MESSAGE else None for each in queue]
        self._machine.work(lambda: done(join_array(self._complete(session, reply_sources, elements(reply)))))

    def _complete(self, session: Session, reply_sources: ReplySources, answered: list[bytes]) -> list[bytes]:
        """Run the commands that concern this node or this connection. Returns all replies in order."""
        ctx, rest, replies = self._ctx, iter(answered), []
        for part in reply_sources:
            if isinstance(part, tuple):
                ctx.session, ctx.db, ctx.client, ctx.inside, ctx.dirty = session, session.db, session, 0, 0
                part = b"" if session.closed else encode(ctx.commands.call_inside(*part), session.resp3)
            replies.append(next(rest) if part is None else part)
        return replies

    # ---- client-side caching and keyspace events

    def after_effects[T](self, slots: Collection[int], then: Callable[[T], None], result: T) -> None:
        """Pass on the result of a write to these slots once its invalidations and events have reached their clients.
        They come by other connections than the reply."""
        shard_events = self._machine.shard_events
        if not (slots and shard_events.active):
            then(result)
            return

        def wait() -> Waits[None]:
            yield from shard_events.catch_up(slots)
            then(result)

        self._machine.start(wait())

    def when_tracked(self, session: Session, queue: Sequence[Queued], then: Callable[[], None]) -> None:
        """Have the owners track the keys that a blocked client is about to read, if it caches them."""
        tracking, blocked = session.tracking, session.blocked
        if tracking is None or blocked is None:
            then()
            return
        reads = [(command, words) for command, words in queue if Flags.READONLY in command.flags or command.runs_script]
        keys = [key for command, words in reads for key in keys_of(command, words)]
        # An invalidation comes by another connection than the reply, and must not overtake it.
        delayed = blocked.invalidations = DelayedInvalidations(dict.fromkeys(keys, False))
        if not keys or not tracking.remembers:
            then()
            return
        self._ctx.observers.messages.remember(session, keys)

        def track() -> Waits[None]:
            delayed.keys.update(dict.fromkeys((yield from self._machine.shard_events.track_for(keys)), True))
            if not session.closed:
                then()

        self._machine.start(track())

    def listen(self, session: Session, command: Command, words: Words) -> Any:
        """Postpone a subscription until the other shards send what it needs. None: it may run."""
        interests, shard_events = interests_of(command.name, words), self._machine.shard_events
        if interests <= shard_events.covered:
            return None
        session.postpone(words, event="")

        def extend() -> Waits[None]:
            yield from shard_events.extend(interests)
            session.postponed = False
            session.refresh()
            self._ctx.world.wake(session)

        self._machine.host.start(extend())
        self._machine.host.peers.end_round_soon()
        return POSTPONED

    # ---- commands for several shards

    def kill_script(self, session: Session, command: Command, words: Words) -> Any:
        """SCRIPT KILL and FUNCTION KILL. None: the script is an ordinary one of this node."""
        if self._ctx.scripts.running is not None:
            return None
        host, done = self._machine.host, self._block(session, command, words, ())

        def kill() -> Waits[None]:
            nodes = [node.id for node in host.view.nodes.values() if node.slots]
            answers = yield from host.ask([(node, Kill()) for node in nodes])
            reply = OK_BYTES if YES in answers else _NOT_BUSY
            for node, answer in zip(nodes, answers, strict=True):
                if answer == LATER:  # it may be busy with an ordinary script
                    own = yield from host.request(node, words)
                    reply = own if own.startswith((OK_BYTES, b"-UNKILLABLE")) else reply
            done(reply)

        self._machine.start(kill())
        return NO_REPLY

    def wait_plan(self, session: Session, words: Words, refusal: ReplyError) -> Plan:
        """WAIT and WAITAOF on the shards that a client has written to. ``refusal`` is the reply if one refuses."""
        assert self._ctx.sharding.cluster is not None
        view = self._ctx.sharding.cluster.view
        slots = {view.owners[slot]: slot for slot in session.written_to.values()}
        if session.aof_period and view.me.slots:
            slots[view.myself] = view.me.slots.bit_length() - 1
        return plans.least_acknowledged((_MARK, words), slots.values(), encode_error(refusal.text))
