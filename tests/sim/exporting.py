"""Atomic migrations in ``MigratingWorld``. The source runs the node's own ``Export``, and this module is its driver.

The keys are those of the simulated stores, and the target answers the source's requests by its cluster machine.
"""

from collections import deque
from contextlib import closing, contextmanager, nullcontext
from functools import partial

from shardkv.cluster.events import Strayed
from shardkv.cluster.migration.tasks import is_serving
from shardkv.cluster.orders import AcceptSlots, DoubtSlots, GiveSlots, OfferSlots, TakeSlots
from shardkv.cluster.quorum.in_sync import Copy
from shardkv.config import Config
from shardkv.engine.cluster.migration.export import AHEAD, WITHDRAWN, ErrorReply, Export, Overdue, Send, Sleep
from shardkv.engine.cluster.migration.job import JobFault, SlotJob
from shardkv.engine.cluster.migration.outgoing_slots import SYNCSLOTS
from shardkv.errors import ReplyError
from shardkv.resp.replies import OK


def next_turn() -> bool:
    """The condition of a task that looks at the world in each turn."""
    return True


class Link:
    """The connection between two processes. What the source has sent arrives even after it has given up."""

    def __init__(self) -> None:
        self.requests, self.replies = deque(), deque()
        self.unanswered = self.progress = 0
        self.last_reply = None
        self.is_closed = self.is_broken = False

    def has_at_most(self, unanswered: int) -> bool:
        """Read replies, and return whether no more than so many are missing. Raises ErrorReply and ConnectionError."""
        while self.unanswered > unanswered and self.replies:
            self.last_reply = self.replies.popleft()
            self.unanswered, self.progress = self.unanswered - 1, self.progress + 1
            if isinstance(self.last_reply, ReplyError):
                raise ErrorReply("target", self.last_reply.text)
        if self.is_broken and self.unanswered > unanswered:
            raise ConnectionError
        return self.unanswered <= unanswered


class ChangedKeys:
    """The ``OutgoingSlots`` of a simulated store. It has a request for each key that differs from what was sent."""

    outdated = write_bytes = 0

    def __init__(self, read_keys) -> None:
        self._read_keys, self._sent = read_keys, {}

    def _changes(self):
        keys = dict.fromkeys(self._sent, ()) | self._read_keys()
        return [(key, values) for key, values in keys.items() if self._sent.get(key) != values]

    @property
    def queued(self) -> int:
        return len(self._changes())

    memory = queued

    def copy_some(self) -> bool:
        return False

    def take_request(self):
        key, values = self._changes()[0]
        self._sent[key] = values
        return [*SYNCSLOTS, b"LOAD", key, values]


class SimulatedSource:
    """The ``Source`` and the clock of one export, in the process that a node has at its beginning."""

    is_held, modules = False, ()

    def __init__(self, world, name: str, slot: int) -> None:
        self.world, self.host, self.slot = world, world.hosts[name], slot
        self.machine, self.config = world.machine(name), Config()
        self.config.cluster_node_timeout = round(1000 * self.machine.settings.node_timeout)

    @property
    def is_alive(self) -> bool:
        return self.host.machine is self.machine

    @property
    def persisted(self) -> bool:
        return self.host.effects.persisted

    @property
    def is_failing_over(self) -> bool:
        return self.world.now < self.host.paused_until

    def stopwatch(self) -> float:
        return self.world.now

    def unix_ms(self) -> int:
        return round(1000 * self.world.now)

    def order(self, order):
        reply = self.world.order(self.host.name, order) if self.is_alive else None
        self.world.progress += reply == OK and isinstance(order, OfferSlots | DoubtSlots | GiveSlots)
        return reply

    def follow(self, slots):
        return ChangedKeys(partial(self.world.keys_in, self.host.name, self.slot))

    def libraries(self) -> bytes:
        return b""

    def claim(self, slots):
        return nullcontext(lambda: False)

    @contextmanager
    def pause(self, slots):
        self.world.progress += 1
        self.world.in_transit.add((self.host.name, self.slot))
        try:
            yield
        finally:
            self.world.in_transit.discard((self.host.name, self.slot))

    def watch_writes(self):
        self.world.save(self.host.name)
        acks = self.world.stores[self.host.name].quorum_acks
        return partial(acks.secure, acks.written)


class ExportDriver:
    """Carries out the steps of one ``Export`` in the world's turns, while its node runs."""

    def __init__(self, source: SimulatedSource, target_id: str, link: Link) -> None:
        self.source, self.world, self.link = source, source.world, link
        ends = source.machine.view.myself, target_id
        self.job = SlotJob("simulated", "EXPORT", 1 << source.slot, *ends, "connecting", self._log, source)
        self.export = Export(source, self.job)

    def _log(self, level: str, text: str) -> None:
        self.source.host.logs.append(text)

    def run(self):
        reason = WITHDRAWN
        try:
            yield from self._drive(self.export.transfer())
        except (JobFault, ConnectionError) as fault:
            reason = str(fault) or "The target has closed the connection"
        finally:
            self.link.is_closed = True
        yield from self._drive(self.export.conclude(reason))

    def _drive(self, steps):
        resume = partial(next, steps)
        with closing(steps):
            while self.source.is_alive and not self.job.over:
                try:
                    step = resume()
                except StopIteration:
                    return
                try:
                    resume = partial(steps.send, (yield from self._carry_out(step)))
                except (ErrorReply, Overdue) as error:
                    resume = partial(steps.throw, error)

    def _carry_out(self, step):
        world, link, began = self.world, self.link, self.world.now
        deadline = began + self.export.seconds_left
        if isinstance(step, Send):
            link.requests += step.requests
            link.unanswered += len(step.requests)

        def is_done() -> bool:
            if isinstance(step, Sleep):
                return world.now >= began + step.seconds
            return link.has_at_most(AHEAD if isinstance(step, Send) else 0)

        while self.source.is_alive and not self.job.over:
            if not world.is_frozen(self.source.host.name):
                if is_done():
                    return link.last_reply
                if world.now >= deadline:
                    raise Overdue
                self.export.check_link(link.unanswered, link.progress)
                if self.job.over:
                    break
            yield next_turn
        return None


class SimulatedTarget:
    """The target's end of one link, in the process that the node has when the source connects."""

    def __init__(self, world, name: str, source: SimulatedSource, link: Link, is_wanted) -> None:
        self.world, self.name, self.link, self._is_wanted = world, name, link, is_wanted
        self.host, self.store, self.machine = world.hosts[name], world.stores[name], world.machine(name)
        self.source, self.source_id, self.slot = source.host.name, source.machine.view.myself, source.slot
        self.written = 0  #: the offset of the last write of this link

    def serve(self):
        """Answer the requests in their order, until the link or the process ends."""
        answering = None
        try:
            while self._is_open():
                while self._is_running() and (answering or self._has_request()):
                    answering = answering or self._answer(self.link.requests.popleft())
                    if next(answering, None) is not None:
                        break
                    answering = None
                yield next_turn
        finally:
            self.link.is_broken = True
            if self.world.imports.get((self.name, self.slot)) is self:
                del self.world.imports[self.name, self.slot]

    def _is_open(self) -> bool:
        is_primary = self.host.machine is self.machine and self.machine.view.me.is_primary
        return is_primary and bool(self.link.requests or not self.link.is_closed)

    def _is_running(self) -> bool:
        return self._is_open() and not self.world.is_frozen(self.name) and self.world.now >= self.host.paused_until

    def _has_request(self) -> bool:
        return bool(self.link.requests) and (self.source, self.name) not in self.world.cuts

    def _answer(self, words):
        """Carry out a request, and yield until its reply may leave. With quorum, that waits for the in-sync set."""
        word, *rest = words[2:] if words[0] == b"CLUSTER" else words
        reply, acks = (yield from self._reply_to(word, rest)), self.store.quorum_acks
        while acks.waits and not (acks.order.refusal or acks.secure(self.written)):
            yield True
        while (self.name, self.source) in self.world.cuts:
            yield True
        self.world.save(self.name)
        self.link.replies.append(reply)

    def _reply_to(self, word, rest):
        world, slots = self.world, 1 << self.slot
        match word:
            case b"BEGIN":
                return (yield from self._begin())
            case b"LOAD":
                world.append(self.name, *rest)
                self.written = len(self.store.log)
            case b"ACCEPT":
                return world.order(self.name, AcceptSlots(slots, self.source_id))
            case b"ROLE":
                return [b"master", len(self.store.log), self._replicas()]
            case b"WAIT":
                return (yield from self._wait(*map(int, rest)))
            case b"TAKE":
                return (yield from self._take(TakeSlots(slots, self.source_id, *map(int, rest))))
            case b"SERVING":
                return int(is_serving(self.machine))
            case _:
                assert (word, rest) in ((b"APPLY", [b"0"]), (b"DEL", [])), word
        return OK

    def _begin(self):
        world, view, slots = self.world, self.machine.view, 1 << self.slot
        if not self._is_wanted() or (self.name, self.slot) in world.imports or slots & (view.me.slots | view.strays):
            return ReplyError("ERR this node cannot import the slot")
        world.imports[self.name, self.slot] = self
        world._handle(self.host, Strayed(view.strays | slots))
        while not self.host.effects.persisted:
            yield True
        return OK

    def _replicas(self):
        world = self.world
        stores = ((name, world.stores[name]) for name in world.up())
        return [
            Copy(world.id(name), store.copy_id) for name, store in stores if store.linked == self.name and store.whole
        ]

    def _wait(self, wanted: int, milliseconds: int):
        until, acks = self.world.now + milliseconds / 1000, self.store.quorum_acks
        while True:
            reached = sum(acks.acknowledged_by(copy) >= self.written for copy in self._replicas())
            if reached >= wanted or self.world.now >= until:
                return reached
            yield True

    def _take(self, order: TakeSlots):
        self.world.progress += 1
        reply = self.world.order(self.name, order)
        self.written = len(self.store.log)
        yield True
        while self.machine.taking or not self.host.effects.persisted:
            yield True
        is_refused = reply == OK and order.slots & ~self.machine.view.me.slots
        return ReplyError("ERR Target node is not a master") if is_refused else reply
