"""``cluster-proxy``: forwards requests for other nodes' keys, for clients that do not support clusters.

Some clients are redirected as usual. Those that sent READONLY, ASKING or CLIENT CAPA can follow redirections. Without
``cluster-proxy-cross-slot`` (``spanning``), so are those with client-side caching, which need invalidations from the
owner of the keys, and the scripts and SORT of a restricted user, which need ACL checks that only this node can make.
"""

import re
from collections.abc import Collection, Iterable, Sequence
from functools import partial
from itertools import chain, groupby, islice
from typing import TYPE_CHECKING, Any, Final

from ...cluster.proxy.pipelines import Piped, one_by_one, pipeline, reads
from ...cluster.proxy.remote_requests import RUN_BYTES, RUN_MAX, Plan
from ...cluster.proxy.scan import own_keys, page
from ...commands.keys.scan import options_of, parse_cursor
from ...declaration.flags import Flags
from ...declaration.reach import Reach
from ...declaration.spec import Command
from ...errors import ReplyError
from ...keyspace.slots import key_slot
from ...resp.encoder import encode
from ...resp.parser import RequestParser
from ...resp.replies import NO_REPLY, Encoded, NullArray
from ...state.client_pause import POSTPONED
from ...state.mode import Mode
from ...state.ports import ForwarderPort, Peers
from ...state.scripting.running import Journal
from ...state.session import Blocked, Session
from ...state.sharding.ways import (
    Queued,
    Way,
    first_out_of_order,
    is_excluded,
    is_forwarded_as_is,
    slots_of,
    uses_patterns,
)
from ..gate_checks import in_subscriber_mode, not_from_replicas, not_monitoring, not_paused, queued
from .proxy_planner import Planner
from .scans import OWN_KEYS, UNDECIDED
from .sentinel import Announcer
from .spanning import Done, Spanning
from .transactions.host import Waits
from .transactions.machine import Machine
from .transactions.messages import Watch
from .transactions.plans import has_effects

if TYPE_CHECKING:
    from ...cluster.topology.nodes import NodeId
    from ...state.context import Context

_UNTRACKED_WRITES: Final = "ERR %s cannot track writes that cluster-proxy forwarded to other nodes"
_CROSS_SLOT: Final = ReplyError("CROSSSLOT Keys in request don't hash to the same slot")
#: From this many round trips on, a transaction is cheaper for a pipeline that keeps its order.
_TOGETHER_FROM: Final = 10
#: The replies to MULTI and to the commands that it has queued.
_ALL_QUEUED: Final = re.compile(rb"(?:\+OK\r\n)?(?:\+QUEUED\r\n)+")


class Proxying:
    """Sends requests the way that ``way_of`` has chosen, and blocks their clients until the replies arrive."""

    __slots__ = ("_announcer", "_ctx", "_planner", "_spanning", "forwarder", "transactions")

    def __init__(self, ctx: Context, forwarder: ForwarderPort, peers: Peers) -> None:
        self._ctx = ctx
        self._planner = Planner(ctx)
        self.forwarder = forwarder
        self.transactions = Machine(ctx, peers)
        self._spanning = Spanning(ctx, self.transactions, self._block)
        self._announcer = Announcer(ctx)

    def configure(self) -> None:
        """Call after the options have changed."""
        sharding, config = self._ctx.sharding, self._ctx.config
        sharding.proxying = config.cluster_proxy or bool(config.endpoint_port)
        sharding.spanning = (config.cluster_proxy and config.cluster_proxy_cross_slot) or bool(config.endpoint_port)
        proxied = Mode.SPANNING if sharding.spanning else Mode.FORWARDED
        offered = proxied if config.cluster_proxy else Mode.REDIRECTED
        if offered is not sharding.own_ports:
            sharding.own_ports = offered
            for session in self._ctx.clients.sessions.values():
                if not session.offered.hides_cluster:
                    session.offered = offered
                    session.refresh()
        self._ctx.observers.messages.is_sentinel = sharding.proxying
        sharding.ordering = config.cluster_proxy_ordered_pipelines

    def view_changed(self) -> None:
        """Call after the node's role or its view of the cluster has changed."""
        self.transactions.on_view_change()
        self.announce()

    def announce(self) -> None:
        """Tell Sentinel clients if their node has changed. Call it regularly."""
        self._announcer.look()

    def admit(self, session: Session, command: Command, words: list[bytes]) -> Any:
        """The gate ``routed``: None for a request that runs here. Otherwise NO_REPLY if it is on its way, QUEUED,
        POSTPONED or an error."""
        ctx, routes = self._ctx, self._ctx.commands.routes
        if not ctx.sharding.proxying and session not in self.forwarder.watching:
            return routes.admit(session, command, words)
        refusal = routes.refusal(session, command, words)
        way = routes.way(session, command, words, served=refusal is None or refusal is POSTPONED)
        if way is Way.HERE or way is Way.REDIRECT:
            return routes.admit(session, command, words) if refusal is POSTPONED else refusal
        for gate in (in_subscriber_mode, not_from_replicas, not_monitoring, not_paused):
            reason_to_refuse = gate(ctx, session, command, words)
            if reason_to_refuse is not None:
                return reason_to_refuse
        try:
            return self._take(way, session, command, words, None if refusal is POSTPONED else refusal)
        except ReplyError as error:
            return error.as_reply()

    def _take(
        self, way: Way, session: Session, command: Command, words: list[bytes], refusal: ReplyError | None
    ) -> Any:
        """Send a request on its way. ``refusal``: what Redis Cluster answers. Raises ReplyError."""
        if command.name == "exec":
            return self._execute(way, session, command, words)
        match way:
            case Way.REFUSE:
                tool = (
                    "use shardkv-admin backup" if command.reach is Reach.SNAPSHOT else "send it to each node's own port"
                )
                where = " inside MULTI" if command.reach is Reach.EACH_SHARD else ""
                return ReplyError(f"ERR '{command.word}'{where} would cover only one of the shards; {tool}")
            case Way.QUEUE:
                return self._queue(session, command, words)
            case Way.WAIT:
                return self._wait(session, command, words)
            case Way.SCAN:
                return self._scan(session, command, words)
            case Way.KILL:
                return self._spanning.kill_script(session, command, words)
            case Way.SUBSCRIBE:
                return self._spanning.listen(session, command, words)
            case Way.TRANSACTION:
                return self._spanning.transact(session, command, words, [(command, words)])
        plan = self._planner.request(way, session, command, words, partial(self._watches, session))
        if plan is None:
            return refusal
        self._forward(session, command, words, plan)
        return NO_REPLY

    def take_over(self, session: Session, command: Command, words: list[bytes], journal: Journal) -> Any:
        """Run a script again as a transaction, inside the command that has begun it. Raises ReplyError."""
        called = filter(None, (self._ctx.commands.look_up(its_words) for its_words, _ in journal))
        begun = journal if any(map(has_effects, called)) else None
        return self._spanning.transact(session, command, words, [(command, words)], journal=begun)

    def _wait(self, session: Session, command: Command, words: list[bytes]) -> Any:
        """WAIT and WAITAOF. None: the client has written only here."""
        if not session.written_to:
            return None
        refusal = ReplyError(_UNTRACKED_WRITES % command.name.upper())
        if not self._ctx.sharding.spanning:
            return refusal
        self._forward(session, command, words, self._spanning.wait_plan(session, words, refusal))
        return NO_REPLY

    def _scan(self, session: Session, command: Command, words: list[bytes]) -> Any:
        """SCAN over the whole cluster, or over this node's keys for a cluster client. Raises ReplyError."""
        cursor, scans, views = parse_cursor(words[1]), self.transactions.scans, self._planner.view
        options_of(words)
        if views().size <= 1:
            if views().size:
                self._forward(session, command, words, self._planner.of_all_shards(session, command, words))
            return NO_REPLY if views().size else None
        marks = cursor & ~(UNDECIDED - 1)
        done = self._block(session, command, words)

        def go_on(at: int, own: bool) -> None:
            request = [words[0], b"%d" % at, *words[2:]]
            plan = (
                own_keys(words, views, at, OWN_KEYS) if own else self._planner.of_all_shards(session, command, request)
            )
            if not session.closed:
                self.forwarder.carry(session, plan, done)

        def begin() -> Waits[None]:
            if following := (yield from scans.begin(session, words)):
                done(page(following, []))
            else:
                go_on(0, False)

        def decide() -> Waits[None]:
            go_on(0, (yield from scans.decide(cursor)))

        if marks == UNDECIDED:
            self.transactions.start(decide())
        elif not (cursor or session.forwarded or session.mode.hides_cluster) and views().me.slots:
            self.transactions.start(begin())
        else:
            go_on(cursor - OWN_KEYS if marks == OWN_KEYS else cursor, marks == OWN_KEYS)
        return NO_REPLY

    def _queue(self, session: Session, command: Command, words: list[bytes]) -> Any:
        """Queue a command for a forwarded transaction. Its keys must have one slot, unless it may span slots."""
        if self._ctx.sharding.spanning:
            if is_excluded(command, words):
                return _CROSS_SLOT
        elif command.pinned or len(slots_of(command, words)) != 1:
            return _CROSS_SLOT
        if command.name == "himport|set":
            return ReplyError("ERR cluster-proxy cannot forward HIMPORT SET inside MULTI")
        return queued(self._ctx, session, command, words)

    def take_run(self, session: Session, requests: list[list[bytes]], at: int) -> int:
        """Forward a plain client's pipeline from index ``at``, continuing into ``session.waiting``. Local requests
        among them run at once. Returns the next index, which is ``at`` if there is only one such request."""
        if not session.mode.forwards:
            return at
        ctx, waiting = self._ctx, session.waiting
        ordered = ctx.sharding.ordering or session.mode.hides_cluster
        if ordered and (taken := self._take_together(session, chain(islice(requests, at, None), waiting))):
            for _ in range(at + taken - len(requests)):
                waiting.popleft()
            return min(at + taken, len(requests))
        replies: list[bytes] = []
        groups: dict[int, list[Piped]] = {}
        end, size, first, writes = len(requests), 0, at, False
        last: tuple[Command, list[bytes]] | None = None  #: what the client blocks on, preferably a write
        while len(replies) < RUN_MAX and size < RUN_BYTES:
            words = requests[at] if at < end else waiting[0] if waiting else None
            if words is None:
                break
            command = ctx.commands.look_up(words)
            slot = self._only_slot(command, words)
            if command is None or slot < 0 or not ctx.readiness.skips_checks:
                break
            if groups and ordered and slot not in groups:
                break
            if at == first:
                # A single request is left to the caller, unchanged.
                following = requests[at + 1] if at + 1 < end else waiting[0] if waiting else None
                if following is None or self._only_slot(ctx.commands.look_up(following), following) < 0:
                    return at
            if ctx.sharding.served[slot] and slot not in groups:
                ctx.commands.replies_at_once = True
                try:
                    replies.append(encode(ctx.commands.call(session, command, words), session.resp3))
                finally:
                    ctx.commands.replies_at_once = False
                if ctx.observers.messages.held is not None:
                    ctx.observers.messages.replied()
            else:
                repeatable = _repeatable(command)
                writes = writes or not repeatable
                groups.setdefault(slot, []).append(Piped(len(replies), words, repeatable))
                replies.append(b"")
                if last is None:
                    last = (command, words)
                elif command.is_write:
                    self._count(last[0])
                    last = (command, words)
                else:
                    self._count(command)
            size += sum(map(len, words))
            if at < end:
                at += 1
            else:
                waiting.popleft()
        if last is None:  # all keys were here
            session.out += replies
        else:
            plan = pipeline(groups, replies) if writes else reads(groups, replies, self._planner.view().owners)
            self._forward(session, *last, plan, slots=groups if writes else ())
        return at

    def _take_together(self, session: Session, requests: Iterable[list[bytes]]) -> int:
        """Run the start of a pipeline that must keep its order as one transaction, if that saves enough round trips.
        Returns the number of its requests. Events of several shards would lose their order."""
        ctx, served = self._ctx, self._ctx.sharding.served
        if not ctx.sharding.spanning or self.transactions.shard_events.hears_events:
            return 0
        queue: list[Queued] = []
        slots: list[int] = []
        size = 0
        for words in islice(requests, RUN_MAX):
            command = ctx.commands.look_up(words)
            size += sum(map(len, words))
            if command is None or size > RUN_BYTES or (slot := self._only_slot(command, words)) < 0:
                break
            if queue and _repeatable(command) != _repeatable(queue[0][0]):
                break  # a transaction that writes logs all that it reads
            queue.append((command, words))
            slots.append(slot)
        if sum(not served[slot] for slot, _ in groupby(slots)) < _TOGETHER_FROM:
            return 0

        def send_one_by_one(done: Done) -> None:
            piped = [Piped(place, words, _repeatable(command)) for place, (command, words) in enumerate(queue)]
            done = partial(self._spanning.after_effects, slots, done)
            self.forwarder.carry(session, one_by_one(zip(slots, piped, strict=True)), done)

        for (command, _), slot in zip(queue[1:], slots[1:], strict=True):
            if not served[slot]:
                self._count(command)
        self._spanning.transact(session, *queue[0], queue, if_refused=send_one_by_one)
        return len(queue)

    def finish_run(
        self, session: Session, requests: list[bytes | None], replies: list[bytes | None], *, in_doubt: bool
    ) -> None:
        """Go on with requests that the fast path has forwarded. Those without a reply are sent again, with the reads of
        their slots, and the replies wait for the effects. ``in_doubt``: one of them is a write that may have been
        executed."""
        assert session.blocked is not None
        done = partial(self._done, session, session.blocked, False, b"")
        if in_doubt:
            done(None)
            return
        groups: dict[int, list[Piped]] = {}
        for place, request in enumerate(requests):
            if request is not None:
                (words,) = RequestParser().feed(request)
                command = self._ctx.commands.look_up(words)
                piped = Piped(place, words, command is not None and _repeatable(command))
                groups.setdefault(key_slot(words[1]), []).append(piped)
        written = [slot for slot, group in groups.items() if not all(each.repeatable for each in group)]
        done = partial(self._spanning.after_effects, written, done)
        groups = {slot: group for slot, group in groups.items() if any(replies[each.place] is None for each in group)}
        self.forwarder.carry(session, pipeline(groups, [reply or b"" for reply in replies]), done)

    @staticmethod
    def repeatable(command: Command) -> bool | None:
        """Whether a command can be sent twice. None unless it is answered at once, for any client."""
        return _repeatable(command) if is_forwarded_as_is(command) else None

    def _count(self, command: Command) -> None:
        """Count a forwarded request. The one that the client blocks on is counted when its reply arrives."""
        stats = self._ctx.statistics.stats
        stats.by_command[command.name].calls += 1
        stats.commands += 1

    def _only_slot(self, command: Command | None, words: list[bytes]) -> int:
        """The slot of a non-blocking request that its owner can answer for any client; otherwise -1."""
        if command is None or not is_forwarded_as_is(command) or not command.fewest <= len(words) <= command.most:
            return -1
        if command.first == command.last == 1 and command.simple_range:
            return key_slot(words[1])
        if uses_patterns(command, words):
            return -1
        slots = slots_of(command, words)
        return slots.pop() if len(slots) == 1 else -1

    # ---- transactions

    def _execute(self, way: Way, session: Session, command: Command, words: list[bytes]) -> Any:
        """Forward EXEC. Returns None for an aborted transaction, which the local EXEC refuses."""
        ctx, queue = self._ctx, session.queue
        assert queue is not None
        if session.queue_broken or ctx.clients.transactions.is_watch_broken(session):
            return self._abort(session)
        for request, its_words in queue if session.restricted else ():
            error = None if ctx.sharding.may_forward(session, request) else _CROSS_SLOT
            error = error or ctx.clients.access.refuse_queued(session, request, its_words)
            if error is not None:
                return error
        watched = list(self.forwarder.watching.get(session, ()))
        if watched and not all(self.forwarder.remembers(session, node) for node in watched):
            ctx.clients.transactions.end(session)
            return NullArray
        if way is Way.TRANSACTION:
            return self._transact(session, command, words, queue)
        sent = [each for each in queue if each[0].reach is not Reach.MESSAGE or not ctx.sharding.spanning]
        plan = self._plan_of_exec(session, sent)
        if isinstance(plan, ReplyError):
            return plan
        self._forward(session, command, words, plan, queue)
        return NO_REPLY

    def _abort(self, session: Session) -> Encoded | None:
        """The reply to an EXEC that runs nothing, on a replica, which would refuse its writes first."""
        if not self._ctx.readiness.is_replica:
            return None
        try:
            return Encoded(encode(self._ctx.clients.transactions.execute(session), session.resp3))
        except ReplyError as error:
            return Encoded(self._ctx.statistics.stats.count_if_error(encode(error, session.resp3)))

    def _plan_of_exec(self, session: Session, queue: list[Queued]) -> Plan | ReplyError:
        """End MULTI, and return the plan that forwards it, or why there is none."""
        watched = list(self.forwarder.watching.pop(session, ()))  # the remote EXEC removes the watches
        plan = self._planner.unfit(session, queue) or self._planner.transaction(session, queue, watched) or _CROSS_SLOT
        if isinstance(plan, ReplyError):
            self._forget(session, watched)
        self._ctx.clients.transactions.end(session)
        return plan

    def _transact(self, session: Session, command: Command, words: list[bytes], queue: list[Queued]) -> Any:
        """Run EXEC across shards. The watches stay until the keys are locked."""
        for each, its_words in queue:
            if is_excluded(each, its_words):
                return ReplyError(f"ERR '{each.word}' cannot be part of a transaction across shards")
        if (early := first_out_of_order(queue)) is not None:
            return ReplyError(f"ERR '{early.word}' would run last in a transaction across shards; send it before MULTI")
        watches: list[Watch] = [(key, db, self._planner.view().myself, session.id) for db, key in session.watching]
        for node, places in self.forwarder.watching.get(session, {}).items():
            watches += [(key, db, node, self.forwarder.remembers(session, node)) for db, key in places]
        session.queue = None
        return self._spanning.transact(session, command, words, queue, is_exec=True, watches=watches)

    def _watches(self, session: Session, node: NodeId, key: bytes) -> None:
        self.forwarder.watching.setdefault(session, {}).setdefault(node, []).append((session.db.index, key))

    def _forget(self, session: Session, nodes: Iterable[NodeId]) -> None:
        for node in nodes:
            self.forwarder.forget(session, node)

    # ---- waiting for the reply

    def _forward(
        self,
        session: Session,
        command: Command,
        words: list[bytes],
        plan: Plan,
        queue: Sequence[Queued] = (),
        slots: Collection[int] | None = None,
    ) -> None:
        """``slots``: those that it may write to, unless they follow from the request."""
        done, requests = self._block(session, command, words, queue), queue or [(command, words)]
        if self._ctx.sharding.spanning and any(each.reach is Reach.MESSAGE for each, _ in queue):
            done = partial(self._spanning.publish_after, session, queue, done)
        if self.transactions.shard_events.active:
            done = partial(self._spanning.after_effects, self._written(requests) if slots is None else slots, done)
        if session.tracking is None:
            self.forwarder.carry(session, plan, done)
        else:
            self._spanning.when_tracked(session, requests, partial(self.forwarder.carry, session, plan, done))

    @staticmethod
    def _written(requests: Iterable[Queued]) -> set[int]:
        return {slot for each, words in requests if not _repeatable(each) for slot in slots_of(each, words)}

    def _block(self, session: Session, command: Command, words: list[bytes], queue: Sequence[Queued] = ()) -> Done:
        """Block a client, for an EXEC with its ``queue``. Returns the function that gives it its reply, or with None
        disconnects it."""
        ctx = self._ctx
        session.commands += 1
        if ctx.observers.monitors.sessions:
            for request in (*queue, (command, words)):
                ctx.observers.monitors.show(session, *request, leaves=True)
        if command.keys or command.name == "exec":
            session.forwarded = True
        silent = session.reply_off or bool(session.reply_skip)
        blocked = Blocked((), None, _wait_on, None, session.db, command, words, ctx.now, elsewhere=True)
        blocked.pinning = command.name == "xread"
        ctx.observers.waiting.add(session, blocked)
        # Its client waits for the EXEC anyway, so one system call sends all replies.
        holds = command.name == "exec" and len(session.out) == 1 and _ALL_QUEUED.fullmatch(session.out[0])
        return partial(self._done, session, blocked, silent, session.out.pop() if holds else b"")

    def _done(self, session: Session, blocked: Blocked, silent: bool, earlier: bytes, reply: bytes | None) -> None:
        if session.blocked is not blocked:
            return
        if earlier:
            session.out.append(earlier)
        if blocked.on_timeout is NO_REPLY and reply is not None and reply.startswith(b"-UNBLOCKED"):
            reply = None  # The request was withdrawn.
        if reply is None:
            session.close_after_reply = True
        self._ctx.observers.waiting.end(session, NO_REPLY if silent or reply is None else Encoded(reply))
        if self._ctx.observers.messages.held is session:
            self._ctx.observers.messages.replied()


def _repeatable(command: Command) -> bool:
    return Flags.READONLY in command.flags


def _wait_on(ctx: Context) -> None:
    """The client blocks on no local key."""
