"""Real engines with their transaction machines, on a simulated network and in virtual time.

Elections and replication are reduced to their outcome (but see ``elected_world.py``). A shard has a log. A failover or
restart builds a new engine from a prefix of it, which under quorum durability has all that was acknowledged. The former
primary may go on for a while, but gets no acknowledgements and no lease. Nodes learn of new owners late.
"""

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from heapq import heappop, heappush
from itertools import count
from math import inf
from random import Random
from types import SimpleNamespace
from typing import Any

from shardkv.cluster.clients.routing import served_bitmap
from shardkv.cluster.phases import Phase, Standing
from shardkv.cluster.proxy.remote_requests import Pause, Plan, RemoteRequest, Verdict, judge
from shardkv.cluster.quorum.in_sync import AwaitCopies, Copy
from shardkv.cluster.settings import Settings
from shardkv.cluster.topology.nodes import MASTER, SLAVE, Node, bitmap_of_range
from shardkv.cluster.topology.view import ClusterView
from shardkv.config import cmdline
from shardkv.engine.embedded import NoWorld
from shardkv.engine.engine import Engine
from shardkv.engine.fast_path import make_fast_path
from shardkv.engine.modules.tables import load_config
from shardkv.engine.replication.aof_replay import Replay
from shardkv.engine.unanswered import unanswered
from shardkv.persist.rdb.payload import dump
from shardkv.resp.parser import RequestParser
from shardkv.resp.reply_cutter import ReplyCutter
from shardkv.resp.request_bytes import pack_request
from shardkv.state.replication.held_replies import HeldReplies, Recipient
from shardkv.state.replication.recent_writes import AT_ONCE
from shardkv.state.replication.synced_writes import SyncedWrites
from shardkv.state.session import Session
from shardkv.state.sharding.locks import Claim

START = 1_700_000_000_000
OPTIONS = "--cluster-enabled yes --cluster-proxy yes --cluster-proxy-cross-slot yes --cluster-node-timeout 1000"
REPLICA = Copy("replica", "life")
DOWN = b"-CLUSTERDOWN The cluster is down\r\n"
Words = list[bytes]


class SmallEngine(Engine):
    """Cheap to create."""

    short_lived = True


class Process(NoWorld):
    """One life of a node. It is the ``World``, the ``ClusterPort`` and the ``Peers`` of its engine."""

    machine = SimpleNamespace(settings=Settings(), has_sentinel_clients=False, standing=Standing(Phase.SERVING))

    def __init__(self, world: TransactionWorld, shard: int, log: Sequence[Words], id: str = "") -> None:
        super().__init__()
        life = f"n{next(world.serial)}"
        self.world, self.shard, self.id = world, shard, id or life
        world.lives.append(self)
        self.alive = True
        self.stream = list(log)  #: all that it has propagated
        self.whole = len(log)  #: the length of the stream up to its last complete MULTI
        self.acknowledged = len(log)
        self.connections: dict[Session, Connection] = {}
        self.links: dict[object, Connection] = {}
        self.tick_at = inf
        self.view = ClusterView.alone(Node(self.id))
        config = load_config(cmdline.parse(OPTIONS.split()).lines)
        self.engine = engine = SmallEngine(config, self, Random(f"{world.seed}/{life}"), lambda: world.now / 1000)
        engine.time.begin(world.now, applying_stream=True)
        Replay(engine).feed(list(log))
        if world.library:
            engine.scripts.load_library(world.library, replace=True)
        self.fast_path = make_fast_path(engine, None, engine.time.stopwatch) if world.fast_paths else None
        self.forwarder = Forwarder(self)
        engine.join_cluster(self, self.forwarder, self)
        engine.proxy.configure()
        self.transactions = engine.proxy.transactions
        engine.replication.propagation.sinks.append(lambda database, words: self.stream.append(words))
        self.quorum_acks = engine.replication.quorum_acks
        self.held: HeldReplies[Connection] = HeldReplies(self.quorum_acks, SyncedWrites(int, lambda words: None))
        self.quorum_acks.begin(len(log))
        if world.quorum:
            self.quorum_acks.apply_order(AwaitCopies((REPLICA,), 0, inf))
            self.quorum_acks.acknowledged(REPLICA, len(log), 0.0)

    # ---- for the engine

    def log(self, level: str, text: str) -> None:
        self.world.lines.append(f"{self.id}: {text}")

    def microseconds(self) -> int:
        return 1000 * self.world.now

    def end_round_soon(self) -> None:
        """Every event is followed by the end of a round."""

    def send(self, node: str, on: str, words: Words, returned: Callable[[bytes | None], None]) -> None:
        link = self.link((node, on), node, shared=True)
        link.session.resp3 = True
        link.session.refresh()
        link.pushed, link.ended = (
            partial(self.transactions.on_push, node),
            partial(self.transactions.on_connection_lost, node, on),
        )
        link.request([words], lambda replies: returned(None if replies is None else replies[0]))

    def link(self, name: object, node: str, *, shared: bool) -> Connection:
        """Its connection of this name, which is opened if necessary."""
        if name not in self.links or not self.links[name].open:
            self.links[name] = Connection(self.world, self, self.world.processes[node], shared=shared)
        return self.links[name]

    # ---- events

    def handle(self, event: Callable[..., object], *arguments: object) -> None:
        """One round: an event, the clients that it wakes, replication, and the replies that may leave."""
        if not self.alive:
            return
        engine, world = self.engine, self.world
        engine.time.begin(world.now)
        event(*arguments)
        while True:
            while self.woken:
                engine.resume(self.woken.pop(0))
            self.transactions.send()
            if self.whole != len(self.stream):
                self.replicate()
                self.whole = len(self.stream)
            self._reply()
            if not (self.transactions.on_round_end() or self.woken):
                break
        if (deadline := engine.deadline) is not None and (deadline := max(deadline, world.now + 1)) < self.tick_at:
            self.tick_at = deadline
            world.later(deadline - world.now, self._tick, deadline)

    def receive(self, session: Session, requests: list[Words]) -> None:
        """Run a client's requests, on the fast path if there is one."""
        if self.fast_path is not None and self.fast_path.accepts(session):
            requests = RequestParser().feed(
                self.fast_path.feed(session, b"".join(map(pack_request, map(tuple, requests))))
            )
        self.engine.run(session, requests)

    def _tick(self, planned: int) -> None:
        if planned == self.tick_at:
            self.tick_at = inf
            self.handle(self.engine.tick, self.world.now)

    def replicate(self) -> None:
        """Send the writes of a round."""
        self.quorum_acks.written = len(self.stream)
        self.world.later(self.world.lag(), self.handle, self._acknowledge, len(self.stream))

    def abandon_replies(self, order: AwaitCopies, unanswered: Callable[[], Iterable[Session]]) -> None:
        """Disconnect the clients whose replies will never be safe under this order."""

        def waiting() -> list[Connection]:
            return [self.connections[each] for each in unanswered() if each in self.connections]

        for connection in self.held.abandoned_by(order, self.world.now / 1000, waiting):
            connection.cut()

    def _acknowledge(self, offset: int) -> None:
        if self.world.primaries[self.shard] is self:
            self.acknowledged = max(self.acknowledged, offset)
            self.quorum_acks.acknowledged(REPLICA, offset, 0.0)

    def _reply(self) -> None:
        now, replies = self.world.now / 1000, list(self.held.due())
        for session, connection in list(self.connections.items()):
            if session.out:
                data, offset = b"".join(session.out), self.held.awaited_offset(connection, None, now)
                if offset == AT_ONCE:
                    replies.append((connection, data))
                else:
                    self.held.keep(connection, data, offset, now)
                session.out.clear()
            if session.close_after_reply:
                connection.cut()
        for connection, data in replies:
            connection.answer(data)

    def learn(self) -> None:
        """Take over the true owners of the slots."""
        world, engine = self.world, self.engine
        nodes = {each.id: Node(each.id, flags=MASTER, slots=world.slots[each.shard]) for each in world.primaries}
        if self.id not in nodes:
            nodes[self.id] = Node(self.id, flags=SLAVE, primary=world.primaries[self.shard].id)
        self.view = ClusterView(self.id, nodes, state="ok")
        engine.sharding.migrating_keys.route(served_bitmap(self.view))
        if self.view.me.is_replica and not engine.readiness.is_replica:
            engine.readiness.set_replica(True)
            self.abandon_replies(AwaitCopies((), 0, inf, abandon=True), partial(unanswered, engine.context))
            self.quorum_acks.apply_order(AwaitCopies((), 0, inf))
        engine.end_shard_channels(lambda slot: True)
        engine.proxy.view_changed()

    def kill(self) -> None:
        """End the process."""
        self.alive = False
        for connection in (*self.connections.values(), *self.links.values()):
            connection.cut()


class Connection(Recipient):
    """An ordered connection from a client, or from another node, to a node."""

    def __init__(
        self, world: TransactionWorld, source: Process | None, target: Process, *, shared: bool = False
    ) -> None:
        super().__init__()
        self.world, self.source, self.target = world, source, target
        self.open = True
        self.pushed: Callable[[bytes], None] = lambda push: None
        self.ended: Callable[[], None] = lambda: None
        self._cutter = ReplyCutter()
        self._awaited: deque[tuple[int, list[bytes], Callable[[list[bytes] | None], None]]] = deque()
        self._latest = [0, 0]  #: when the last bytes arrive, in each direction
        self.session = target.engine.clients.open(knows_cluster=source is not None, shares_link=shared, resp3=False)
        target.connections[self.session] = self
        if not target.alive:
            self.cut()

    def _carry(self, direction: int, event: Callable[..., None], *arguments: object) -> None:
        world = self.world
        healed = max(world.isolated.get(end, 0) for end in (self.source, self.target)) if self.source else 0
        self._latest[direction] = at = max(self._latest[direction], max(world.now, healed) + world.lag())
        world.later(at - world.now, event, *arguments)

    def _at_source(self, event: Callable[..., None], *arguments: object) -> None:
        event(*arguments) if self.source is None else self.source.handle(event, *arguments)

    def request(self, requests: Sequence[Sequence[bytes]], returned: Callable[[list[bytes] | None], None]) -> None:
        """Send requests. ``returned`` gets their replies, or None if the connection ends first."""
        if not self.open:
            self.world.later(1, self._at_source, returned, None)
            return
        self._awaited.append((len(requests), [], returned))
        arrival = (self.target.receive, self.session, [list(words) for words in requests])
        if self.world.arrivals is None:
            self._carry(0, self.target.handle, *arrival)
        else:
            self.world.arrivals.append(partial(*arrival))

    def answer(self, data: bytes) -> None:
        """Send the node's output."""
        self._carry(1, self._at_source, self._received, data)

    def _received(self, data: bytes) -> None:
        for reply in self._cutter.feed(data):
            if not self.open:
                return
            if reply.startswith(b">"):
                self.pushed(reply)
                continue
            expected, replies, returned = self._awaited[0]
            replies.append(reply)
            if len(replies) == expected:
                self._awaited.popleft()
                returned(replies)

    def cut(self) -> None:
        """Break it. What is on its way to the node may still arrive."""
        if self.target.connections.pop(self.session, None) is not None:
            self.world.later(self.world.lag(), self._at_source, self._noticed)

    def _noticed(self) -> None:
        self.open = False
        self._carry(0, self.target.handle, self.target.engine.clients.disconnect, self.session)
        self.ended()
        while self._awaited:
            self._awaited.popleft()[2](None)


class Forwarder:
    """Implements ``ForwarderPort``, one remote request at a time and on a connection for each client."""

    def __init__(self, process: Process) -> None:
        self.watching: dict[Session, dict[str, list[tuple[int, bytes]]]] = {}
        self._process = process

    def carry(self, session: Session, plan: Plan, done: Callable[[bytes | None], None]) -> None:
        process = self._process

        def advance(replies: list[bytes] | None) -> None:
            try:
                step = plan.send(replies)
            except StopIteration as end:
                done(end.value)
                return
            if isinstance(step, Pause):
                process.world.later(20, process.handle, advance, [])
            else:
                send(step, [])

        def send(step: Sequence[RemoteRequest], replies: list[bytes]) -> None:
            if len(replies) == len(step):
                advance(replies)
                return
            remote = step[len(replies)]
            node = remote.node or process.view.owners[remote.slot]
            if node is None:
                process.world.later(20, process.handle, send, step, replies)
                return

            def returned(got: list[bytes] | None) -> None:
                verdict, reply = judge(remote, got or [DOWN])
                if got is None and not remote.repeatable:
                    done(None)
                elif verdict is Verdict.DONE:
                    send(step, [*replies, reply])
                else:
                    process.world.later(20, process.handle, send, step, replies)

            process.link((session, node), node, shared=False).request(remote.requests, returned)

        advance(None)

    def has_room(self, node: Node, resp3: bool, database: int) -> bool:
        return not (resp3 or database)

    def carry_encoded(
        self, node: Node, resp3: bool, database: int, requests: list[bytes], repeatable: bool, sender_of, returned
    ):
        process = self._process
        process.world.bundles += 1
        process.link(node.id, node.id, shared=True).request(
            RequestParser().feed(b"".join(requests)),
            lambda replies: process.woken.extend(returned(replies or [], True)),
        )

    def remembers(self, session: Session, node: str) -> int:
        link = self._process.links.get((session, node))
        return link.session.id if link is not None and link.open else 0

    def forget(self, session: Session, node: str) -> None:
        self._process.links[session, node].request([[b"UNWATCH"]], lambda replies: None)

    def disconnect(self, session: Session) -> None:
        self.watching.pop(session, None)

    def unblock(self, session: Session, *, error: bool) -> bool:
        return False


@dataclass
class TransactionWorld:
    """Shards of one primary each. Times are milliseconds."""

    seed: int
    shards: int = 3
    quorum: bool = True
    fast_paths: bool = False  #: the nodes use the compiled fast path
    library: bytes = b""  #: of functions, which every node has
    now: int = START
    lines: list[str] = field(default_factory=list)  #: of all logs
    after_event: Callable[[], None] = lambda: None

    def __post_init__(self) -> None:
        self.dice = Random(f"{self.seed}/world")
        self.serial = count()
        self.isolated: dict[Process | None, int] = {}  #: until when each cannot reach other nodes
        self.moves = 0
        self.arrivals: list[Callable[[], None]] | None = None  #: see ``one_round``
        self.bundles = 0  #: of requests that fast paths have forwarded
        self._events: list[tuple[int, int, Callable[..., None], tuple[Any, ...]]] = []
        self.lives: list[Process] = []  #: all that have been started
        self.start()

    def start(self) -> None:
        ends = [16384 * number // self.shards for number in range(self.shards + 1)]
        self.slots = [bitmap_of_range(ends[shard], ends[shard + 1] - 1) for shard in range(self.shards)]
        self.primaries = [Process(self, shard, ()) for shard in range(self.shards)]
        self.processes = {process.id: process for process in self.primaries}
        for process in self.primaries:
            process.handle(process.learn)

    def __enter__(self) -> TransactionWorld:
        return self

    def __exit__(self, *error: object) -> None:
        """End the scripts that are suspended."""
        for process in self.lives:
            for transaction in list(process.transactions._running.values()):
                if transaction.task.steps is not None:
                    transaction.task.steps.close()

    # ---- time

    def lag(self) -> int:
        """The delay of a message: usually short, sometimes long."""
        return self.dice.randrange(1, 60 if self.dice.random() < 0.05 else 4)

    def later(self, milliseconds: int, event: Callable[..., object], *arguments: object) -> None:
        heappush(self._events, (self.now + milliseconds, next(self.serial), event, arguments))

    def run(self, milliseconds: int, until: Callable[[], object] = lambda: False) -> None:
        """Let time pass, but no longer than until a condition holds."""
        end = self.now + milliseconds
        while self._events and self._events[0][0] <= end:
            due, _, event, arguments = heappop(self._events)
            self.now = max(self.now, due)  # A slow request lets time pass too.
            event(*arguments)
            if self.is_work(event):
                self.after_event()
            if until():
                return
        self.now = max(self.now, end)

    def is_work(self, event: Callable[..., object]) -> bool:
        """Whether an event is one of the engines or their clients."""
        return True

    def settle(self) -> None:
        """Let what the faults have left come to an end."""
        self.run(6000)

    # ---- clients

    def connect(self, process: Process | None = None) -> Connection:
        """A client of a node; by default of any that is running."""
        return Connection(self, None, process or self.dice.choice([p for p in self.processes.values() if p.alive]))

    @contextmanager
    def one_round(self, process: Process) -> Iterator[None]:
        """What new clients of a node send meanwhile reaches it in the same round."""
        arrivals = self.arrivals = []
        yield
        self.arrivals = None
        self.later(1, process.handle, lambda: [arrive() for arrive in arrivals])

    def ask(self, connection: Connection, *requests: str) -> list[bytes] | None:
        """Send requests and wait for their replies."""
        got: list[list[bytes] | None] = []
        connection.request([request.encode().split() for request in requests], got.append)
        self.run(60_000, lambda: got)
        return got[0]

    def owner(self, slot: int) -> Process:
        return next(process for process in self.primaries if self.slots[process.shard] >> slot & 1)

    # ---- faults

    def disturb(self, dice: Random, slots: list[int]) -> None:
        """One random fault. ``slots``: those that are in use."""
        what, shard = dice.random(), dice.randrange(self.shards)
        if what < 0.15:  # a partition that leads to a failover
            self.isolate(shard, dice.randrange(500, 2500))
            self.fail_over(shard, kill=False)
        elif what < 0.45:
            self.fail_over(shard, kill=dice.random() < 0.5)
        elif what < 0.6:
            self.cut_link()
        elif what < 0.75:
            self.isolate(shard, dice.randrange(100, 2500))
        else:
            self.move(dice.choice(slots) if dice.random() < 0.85 else 0, shard)

    def _cut_off_for(self, process: Process) -> int:
        """Until it hears from the bus again, which takes longer than its connections take to resume."""
        left = self.isolated.get(process, 0) - self.now
        return left + 300 if left > 0 else 0

    def _spread_news(self) -> None:
        for process in self.processes.values():
            self.later(self._cut_off_for(process) + self.dice.randrange(1, 200), process.handle, process.learn)

    def fail_over(self, shard: int, *, kill: bool) -> None:
        """Replace a shard's primary by a node with a part of its log."""
        old = self.primaries[shard]
        ends = [old.acknowledged, *_boundaries(old.stream, old.acknowledged)]
        new = self.primaries[shard] = Process(self, shard, old.stream[: self.dice.choice([ends[0], *ends])])
        self.processes[new.id] = new
        new.handle(new.learn)
        if self.quorum:
            old.quorum_acks.apply_order(AwaitCopies((REPLICA,), 1, self.now / 1000))
        self.later(0 if kill else self._cut_off_for(old) + self.dice.randrange(200, 3000), old.kill)
        self._spread_news()

    def cut_link(self) -> None:
        """Break one connection between nodes."""
        links = [link for process in self.processes.values() for link in process.links.values() if link.open]
        if links:
            self.dice.choice(links).cut()

    def isolate(self, shard: int, milliseconds: int) -> None:
        """Hold up all traffic between a primary and the other nodes."""
        self.isolated[self.primaries[shard]] = self.now + milliseconds

    def move(self, slot: int, shard: int) -> None:
        """Migrate a slot as a node does: wait until it has no locks, pause its writes, and hand it over."""
        source, claim = self.owner(slot), Claim({}, 1 << slot)
        sharding = source.engine.sharding

        def drain() -> None:
            if sharding.locks.obstacles(claim) and self.owner(slot) is source:
                self.later(10, source.handle, drain)
                return
            sharding.locks.withdraw(claim)
            sharding.migrating_keys.shut([slot])
            self.later(10, source.handle, hand_over, len(source.stream))

        def hand_over(written: int) -> None:
            if self.owner(slot) is source and source.acknowledged < written:
                self.later(10, source.handle, hand_over, written)
                return
            if self.owner(slot) is source and source.shard != shard:
                self._hand_over(slot, source, self.primaries[shard])
            sharding.migrating_keys.open([slot])

        if not sharding.migrating_keys and not any(each.slots and not each.session for each in sharding.locks.queue):
            sharding.locks.enqueue(claim)
            source.handle(drain)

    def _hand_over(self, slot: int, source: Process, target: Process) -> None:
        database = source.engine.keys.databases.open(0)
        values = {key: dump(database.get(key), source.engine.config) for key in database.values[slot]}
        self.slots[source.shard] ^= 1 << slot
        self.slots[target.shard] |= 1 << slot
        self.moves += 1

        def apply(process: Process, requests: list[Words]) -> None:
            commands, own = process.engine.commands, process.engine.keys.databases.open(0)
            for words in requests:
                commands.apart(own, words, partial(commands.run_inside, words))
            process.acknowledged = len(process.stream)
            process.learn()

        apply(source, [[b"DEL", key] for key in values])
        target.handle(apply, target, [[b"RESTORE", key, b"0", payload] for key, payload in values.items()])
        self._spread_news()


def _boundaries(stream: Sequence[Words], start: int) -> list[int]:
    """The lengths beyond ``start`` at which a stream is not inside MULTI."""
    found, inside = [], False
    for length, words in enumerate(stream[start:], start + 1):
        inside = words[0] == b"MULTI" or (inside and words[0] != b"EXEC")
        if not inside:
            found.append(length)
    return found
