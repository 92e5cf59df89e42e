"""A whole cluster in one process: machines, a virtual network between them, and a heap of timed events.

Everything is decided by one seed: the heap is ordered by (time, sequence), each machine has its own ``Random``, and
messages travel as the immutable objects they are. Two runs of the same scenario with the same seed give the same
``trace``, on any machine. A failing test prints the seed; ``SEED=n`` in the environment replays it.

The network is TCP as the bus sees it: a dial to a dead host is refused, one into a partition hangs; a closed link is
noticed at the other end unless a partition hides it; and, harsher than TCP, single messages may be lost. A
host accepts a connection at once, but the handshake needs its node. The kernel ends a link that stays unanswered.
"""

import zlib
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import partial
from heapq import heappop, heappush
from math import inf
from random import Random
from typing import Any

from shardkv.cluster.bus.messages import AuthAck, Message, OffsetReply, OffsetRequest, Published, count_published
from shardkv.cluster.bus.wire import encode
from shardkv.cluster.effect_order import EffectOrder
from shardkv.cluster.effects import (
    Answer,
    Connect,
    CountKeys,
    Deliver,
    DeliverBatch,
    Disconnect,
    DropSlots,
    Effect,
    Follow,
    Log,
    PauseWrites,
    Resolve,
    Route,
    Send,
)
from shardkv.cluster.events import (
    Dropped,
    Event,
    KeysLeft,
    LinkAccepted,
    LinkLost,
    LinkUp,
    Ordered,
    Received,
    Reconfigured,
    Resolved,
    Tick,
    is_outbound,
)
from shardkv.cluster.machine import ClusterMachine
from shardkv.cluster.migration.orphan_slots import claims_of, foreign_slots
from shardkv.cluster.orders import AddSlots, AdminCommand, MeetNode, Replicate, SetConfigEpoch
from shardkv.cluster.settings import Settings
from shardkv.cluster.topology import nodesconf
from shardkv.cluster.topology.nodes import FAIL, Node, bitmap_of
from shardkv.cluster.topology.view import ClusterView
from shardkv.errors import ReplyError
from shardkv.resp.replies import OK

from .disks import NodesFile
from .hosts import Host, Link
from .invariants import Invariants, check_view, shared_state
from .processors import EVENTS_PER_HANDSHAKE, Processor

START = 1_700_000_000.0
PORT, BUS_PORT = 7000, 17000
_WIRE_MIN, _WIRE_MAX = 0.0005, 0.002
_PROBE_SECONDS = 4
#: What the kernels of both ends buffer, and so what a lease may have to wait for.
_BUFFERED_BYTES = 640 * 1024


class Cluster:
    """The simulated cluster. Its methods send commands and inject faults; ``wait`` advances time."""

    def __init__(self, count: int, seed: int = 0, **settings: Any) -> None:
        """``count`` nodes named ``n0``, ``n1`` ..., running but not yet joined."""
        self.seed = seed
        self.rng = Random(f"{seed}/network")
        self.now = START
        self.loss = 0.0
        self.delay = 0.0
        self.cuts: dict[tuple[str, str], None] = {}
        self.drops: Callable[[str, str, Message], bool] | None = None
        """Whether a message from one node to another is lost."""
        self.dead_links: set[Link] = set()
        """The links that lose every packet, although neither end has closed them."""
        self.firewall_seconds = inf
        """A link dies if it is idle for this long. The kernel's probes come once in a node timeout."""
        self.bandwidth = inf
        """How many bytes of published messages a link carries in a second."""
        self.trace = 0
        self.events = 0
        self.messages = self.bytes = 0
        self.bytes_of: Callable[[Message], int] | None = None
        """Measures messages, if set. It is optional because encoding dominates the run time."""
        self._heap: list[tuple[float, int, Callable[..., None], tuple[Any, ...]]] = []
        self._sequence = 0
        self._tickets = 0
        self._last_disagreeing = ""
        self.hosts: dict[str, Host] = {}
        self.by_ip: dict[str, Host] = {}
        self.invariants = Invariants(seed)
        self.meddled = False
        """Slots or epochs were assigned manually, so two nodes may briefly own a slot in the same epoch."""
        self.writes = 0
        self.acknowledged: list[int] = []
        self.flowing = False
        self.heard: Callable[[Host, Log], None] = lambda host, line: None
        """Called for every line that a node writes to its log."""
        for index in range(count):
            self.add(f"n{index}", Settings(**settings))
        self._probe_links()

    # Setup ----------------------------------------------------------------------------------------------------------

    def add(self, name: str, settings: Settings) -> Host:
        """A new node, started."""
        index = len(self.hosts)
        ip = f"10.0.{index >> 8}.{index & 255}"
        birth = Random(f"{self.seed}/{name}/birth")
        node = Node(f"{birth.getrandbits(160):040x}", port=PORT, bus_port=BUS_PORT)
        host = self.hosts[name] = self.by_ip[ip] = Host(name, ip, ClusterView.alone(node), settings)
        self._boot(host)
        return host

    def _boot(self, host: Host) -> None:
        host.lives += 1
        machine_rng = Random(f"{self.seed}/{host.name}/{host.lives}")
        host.machine = ClusterMachine(host.disk, host.settings, machine_rng, self.now + host.skew)
        later = partial(self._later, host, host.lives)
        host.effects = EffectOrder(NodesFile(host, self.rng, later, partial(self._on_written, host)))
        host.unwritten = host.routed = None
        host.tick_at = float("inf")
        host.copy_of = None
        if host.disk.me.is_primary:
            host.following = None
        host.paused_until = 0.0
        if self.flowing:
            self._report_progress(host)
        self._schedule_tick(host)

    def form(self, slots_for: Iterable[str] | None = None) -> None:
        """Join all nodes by MEET through the first, share out the slots, and wait until everyone agrees.

        As redis-cli does it, each node gets its own epoch first: collisions settle too, but slowly.
        """
        self.join(slots_for)
        self.until(self.agreed, 120, "the cluster forms")

    def join(self, slots_for: Iterable[str] | None = None) -> None:
        """Send the commands of ``form`` without waiting for the result."""
        self.introduce(list(self.hosts), slots_for)

    def introduce(self, names: list[str], slots_for: Iterable[str] | None = None) -> None:
        """The same for some of the nodes: there may be several clusters."""
        for epoch, name in enumerate(names, 1):
            assert self.order(name, SetConfigEpoch(epoch)) == OK
        owners = list(slots_for if slots_for is not None else names)
        for index, name in enumerate(owners):
            first, last = 16384 * index // len(owners), 16384 * (index + 1) // len(owners) - 1
            assert self.order(name, AddSlots(((first, last),))) == OK
        for name in names[1:]:
            self.meet(names[0], name)

    def form_shards(self, primaries: int, replicas: int) -> None:
        """Form a cluster of ``n0 ...`` as primaries and the rest as replicas in turns, with replication running."""
        names = list(self.hosts)
        self.join(names[:primaries])
        every = 0.1 if len(names) < 100 else 1.0
        self.until(self.agreed, 120, "the cluster forms", every)
        self.flow()
        for index, name in enumerate(names[primaries : primaries * (1 + replicas)]):
            assert self.order(name, Replicate(self.id(names[index % primaries]), empty=True)) == OK
        self.until(self.agreed, 60, "the replicas are known", every)
        self.wait(2)

    def flow(self) -> None:
        """Start simulating replication and reporting ``Progress``."""
        self.flowing = True
        self._at(self.now, self._flow)

    # Commands and faults --------------------------------------------------------------------------------------------

    def order(self, name: str, order: AdminCommand) -> Any:
        """Give a node an order and return its reply, an error as a ``ReplyError`` value."""
        self._tickets += 1
        self._handle(self.hosts[name], Ordered(order, self._tickets))
        return self.hosts[name].answers.pop(self._tickets)

    def load_keys(self, name: str, filled: Sequence[int]) -> None:
        """A restarted node finds keys of these slots on its disk."""
        for order in claims_of(self.view(name), filled)[0]:
            self.order(name, order)
        if foreign := foreign_slots(self.view(name), filled):
            self._handle(self.hosts[name], KeysLeft(foreign))

    def reconfigure(self, name: str, **changes: Any) -> None:
        """CONFIG SET at a node, which remembers it."""
        host = self.hosts[name]
        host.settings = replace(host.settings, **changes)
        self._handle(host, Reconfigured(host.settings))

    def meet(self, name: str, other: str) -> None:
        """CLUSTER MEET at ``name`` with the address of ``other``."""
        assert self.order(name, MeetNode(self.hosts[other].ip, PORT, BUS_PORT)) == OK

    def crash(self, *names: str) -> None:
        """Kill -9: what is on disk stays, the links break."""
        for name in names:
            host = self.hosts[name]
            host.machine = None
            host.tick_at = float("inf")
            for number in list(host.links):
                self._close(host, number)

    def settle(self, name: str) -> None:
        """Persist a node's current view."""
        host = self.hosts[name]
        if host.unwritten is not None:
            host.disk, host.unwritten = host.unwritten, None

    def restart(self, *names: str, ip: str | None = None) -> None:
        """Start crashed nodes again from their nodes.conf, through its text; perhaps at another address."""
        for name in names:
            host = self.hosts[name]
            view = nodesconf.load(nodesconf.dump(host.disk))
            assert host.machine is None
            assert view is not None
            host.disk = view
            if ip is not None:
                self.move({name: ip})
            self._boot(host)

    def move(self, places: dict[str, str]) -> None:
        """Give crashed nodes other addresses, perhaps each other's."""
        for name in places:
            del self.by_ip[self.hosts[name].ip]
        for name, ip in places.items():
            self.hosts[name].ip, self.by_ip[ip] = ip, self.hosts[name]

    def wipe(self, name: str) -> None:
        """Lose a crashed node's disk: it will come back as a new node."""
        self.hosts[name].disk = ClusterView.alone(
            Node(f"{self.rng.getrandbits(160):040x}", port=PORT, bus_port=BUS_PORT)
        )

    def wipe_table(self, name: str) -> None:
        """Remove all peers from a crashed node's nodes.conf, as if it had died before saving them."""
        disk = self.hosts[name].disk
        self.hosts[name].disk = ClusterView.alone(disk.me)

    def partition(self, *sides: Iterable[str]) -> None:
        """Nothing passes between nodes of different sides."""
        groups = [list(side) for side in sides]
        for group in groups:
            for other in groups:
                if group is not other:
                    self.cut(group, other)

    def cut(self, senders: Iterable[str], receivers: Iterable[str]) -> None:
        """Nothing that ``senders`` send reaches ``receivers``; the way back stays open."""
        receivers = list(receivers)
        for sender in senders:
            for receiver in receivers:
                self.cuts[sender, receiver] = None

    def share_processor(self, names: Iterable[str], seconds_per_event: float) -> Processor:
        """Let these nodes run on one processor. Otherwise their work takes no time."""
        processor = Processor(
            seconds_per_event, lambda seconds, action: self._at(self.now + seconds, action), lambda: self.events
        )
        for name in names:
            self.hosts[name].processor = processor
        return processor

    def write(self, name: str) -> bool:
        """A client writes to a node. Returns whether it was acknowledged."""
        host = self.hosts[name]
        if host.machine is None or host.routed is None or host.routed.state != "ok" or not host.routed.me.slots:
            return False
        if self.now < host.paused_until:
            return False
        self.writes += 1
        host.data.append(self.writes)
        self.acknowledged.append(self.writes)
        return True

    def lost(self) -> list[int]:
        """The acknowledged writes that no primary has."""
        held = {number for name in self.up() if self.view(name).me.slots for number in self.hosts[name].data}
        return [number for number in self.acknowledged if number not in held]

    def heal(self) -> None:
        """All partitions, losses and delays end."""
        self.cuts.clear()
        self.drops = None
        self.loss = self.delay = 0.0

    def wait(self, seconds: float) -> None:
        """Let this much time pass."""
        end = self.now + seconds
        heap = self._heap
        while heap and heap[0][0] <= end:
            self.now, _, action, arguments = heappop(heap)
            action(*arguments)
        self.now = end

    def until(self, condition: Callable[[], bool], limit: float, story: str, every: float = 0.1) -> float:
        """Wait until the condition holds, checking at intervals of ``every``, and return the time taken. Fails after
        ``limit`` seconds."""
        start = self.now
        while not condition():
            assert self.now - start < limit, f"not within {limit} s: {story} (seed {self.seed})"
            self.wait(every)
        return self.now - start

    # Queries --------------------------------------------------------------------------------------------------------

    def machine(self, name: str) -> ClusterMachine:
        """The running machine of a node."""
        machine = self.hosts[name].machine
        assert machine is not None, f"{name} is down"
        return machine

    def view(self, name: str) -> ClusterView:
        """A running node's view."""
        return self.machine(name).view

    def id(self, name: str) -> str:
        """A node's id, also while it is down."""
        host = self.hosts[name]
        return host.machine.view.myself if host.machine is not None else host.disk.myself

    def up(self) -> list[str]:
        """The names of the running nodes."""
        return [host.name for host in self.hosts.values() if host.machine is not None]

    def agreed(self, names: Iterable[str] | None = None) -> bool:
        """Whether these nodes (default: all running) report ok and agree on members and slots."""
        names = list(names if names is not None else self.up())
        views = [self.view(name) for name in names]
        if any(view.state != "ok" or len(view.nodes) < len(views) for view in views):
            return False
        ids = {view.myself for view in views}
        first = shared_state(views[0])
        if not ids <= set(views[0].nodes):
            return False
        # Check the node that last disagreed first: a full comparison takes seconds in a large cluster.
        views.sort(key=lambda view: view.myself != self._last_disagreeing)
        for view in views:
            if shared_state(view) != first:
                self._last_disagreeing = view.myself
                return False
        return True

    def failed(self, name: str, seen_by: str) -> bool:
        """Whether a node is marked FAIL by another."""
        return bool(self.view(seen_by).nodes[self.id(name)].flags & FAIL)

    def check(self) -> None:
        """Assert that every view is consistent, survives a round trip through nodes.conf, and is used for routing."""
        for name in self.up():
            check_view(self.hosts[name], self.view(name))

    # The machinery --------------------------------------------------------------------------------------------------

    def _at(self, when: float, action: Callable[..., None], *arguments: Any) -> None:
        self._sequence += 1
        heappush(self._heap, (when, self._sequence, action, arguments))

    def _work_at(self, when: float, host: Host, action: Callable[..., None], *arguments: Any) -> None:
        """Schedule something for which a node needs its processor."""
        if host.processor is None:
            self._at(when, action, *arguments)
        else:
            self._at(when, host.processor.run, host.name, partial(action, *arguments))

    def _later(self, host: Host, life: int, seconds: float, action: Callable[[], None]) -> None:
        self._at(self.now + seconds, lambda: action() if host.lives == life and host.machine is not None else None)

    def _on_written(self, host: Host) -> None:
        self._handle(host, Tick())

    def _wire(self) -> float:
        return self.now + _WIRE_MIN + self.rng.random() * (_WIRE_MAX - _WIRE_MIN + self.delay)

    def _schedule_tick(self, host: Host) -> None:
        assert host.machine is not None
        # Never sooner than a millisecond: a driver's loop is not faster either.
        when = max(host.machine.deadline - host.skew, self.now + 0.001)
        if when < host.tick_at or (host.tick_at <= self.now and host.processor is None):
            host.tick_at = when
            self._work_at(when, host, self._tick, host, host.lives)

    def _tick(self, host: Host, life: int) -> None:
        if host.lives != life or host.machine is None or host.tick_at > self.now:
            return
        host.tick_at = float("inf")
        if host.machine.deadline - host.skew > self.now:  # The deadline has moved, so a real node would not wake up.
            self._schedule_tick(host)
            return
        self._handle(host, Tick())

    def _handle(self, host: Host, event: Event) -> None:
        assert host.machine is not None
        assert host.effects is not None
        self.events += 1
        self.trace = zlib.crc32(f"{self.now:.6f} {host.name} {type(event).__name__}".encode(), self.trace)
        for effect in host.effects.due():
            self._perform(host, effect)
        for effect in host.machine.handle(event, self.now + host.skew):
            if host.effects.admits(effect):
                self._perform(host, effect)
            elif (route := host.effects.take_restriction()) is not None:
                self._perform(host, route)
        if (refusal := host.effects.take_refusal(self.now + host.skew)) is not None:
            self._perform(host, refusal)
        if host.counting is not None:
            slots, host.counting = host.counting, None
            filled = bitmap_of(slot for slot, keys in host.keys.items() if keys and slots >> slot & 1)
            if filled:
                self._handle(host, KeysLeft(filled))
            self._report_progress(host)
        if (stored := host.effects.take_report()) is not None:
            self._handle(host, stored)
        self._schedule_tick(host)

    def _perform(self, host: Host, effect: Effect) -> None:
        kind = type(effect)
        if kind is Send:
            assert isinstance(effect, Send)
            self._send(host, effect)
            return
        self.trace = zlib.crc32(_trace_entry(effect), self.trace)
        if isinstance(effect, Connect):
            self._at(self._wire(), self._dial, host, host.lives, effect)
        elif isinstance(effect, Disconnect):
            self._close(host, effect.link)
        elif isinstance(effect, Route):
            host.routed = effect.view
            if not self.meddled:
                self.invariants.note_owner(host.name, effect.view)
        elif isinstance(effect, Follow):
            assert host.machine is not None
            primary = host.machine.view.nodes.get(effect.primary or "")
            source = primary.ip if primary is not None else ""
            if (effect.primary, source) != (host.following, host.source):
                host.following, host.source, host.copy_of = effect.primary, source, None
        elif isinstance(effect, Resolve):
            for name, _ in effect.hosts:
                self._at(self._wire(), self._resolve, host, host.lives, name)
        elif isinstance(effect, PauseWrites):
            host.paused_until = self.now + effect.seconds
            if effect.seconds and self.flowing:
                self._at(self.now, self._progress_soon, host, host.lives)
        elif isinstance(effect, DropSlots):
            host.dropped.append(effect.slots)
            for slot in effect.slots:
                host.keys.pop(slot, None)
        elif isinstance(effect, Deliver):
            host.delivered.append(effect)
        elif isinstance(effect, DeliverBatch):
            host.delivered += [Deliver(*each, sharded=effect.sharded) for each in effect.messages]
        elif isinstance(effect, CountKeys):
            host.counting = (host.counting or 0) | effect.slots
        elif isinstance(effect, Answer):
            host.answers[effect.ticket] = effect.reply
        elif isinstance(effect, Log):
            host.logs.append(effect.text)
            self.heard(host, effect)

    def _resolve(self, host: Host, life: int, name: str) -> None:
        """Simulated DNS: a node's name, with or without a domain, resolves to its current address."""
        there = self.hosts.get(name.partition(".")[0])
        if there is not None:
            self._inform(host, life, Resolved(((there.ip, BUS_PORT),)))

    def _dial(self, host: Host, life: int, dial: Connect) -> None:
        if host.lives != life or host.machine is None:
            return
        target = self.by_ip.get(dial.ip)
        there = target.name if target is not None else ""
        if (host.name, there) in self.cuts or (there, host.name) in self.cuts:
            return  # the SYN or its answer is dropped: the dial hangs
        if target is None or target.machine is None or dial.port != BUS_PORT:
            self._work_at(self._wire(), host, self._inform, host, life, LinkLost(dial.link))
            return
        target.accepted += 1
        link = Link(host.name, dial.link, target.name, -target.accepted)
        host.links[link.dialled] = target.links[link.accepted] = link
        self._work_at(self._wire(), host, self._shake_hands, link, host, LinkAccepted(dial.link))

    def _shake_hands(self, link: Link, host: Host, event: LinkAccepted | LinkUp | None) -> None:
        """One of the three steps of a handshake. The acceptor takes the second, of which its machine hears nothing."""
        if not link.open or self._is_silent(link):
            return
        self.events += EVENTS_PER_HANDSHAKE * (host.processor is not None and type(event) is not LinkAccepted)
        if event is not None:
            self._inform(host, host.lives, event)
        if type(event) is not LinkUp:
            other = self.hosts[link.other(host.name)[0]]
            self._work_at(self._wire(), other, self._shake_hands, link, other, None if event else LinkUp(link.dialled))

    def _is_silent(self, link: Link) -> bool:
        ends = link.dialler, link.acceptor
        return link in self.dead_links or ends in self.cuts or ends[::-1] in self.cuts

    def _stopped_nodes(self) -> set[str]:
        """The nodes whose main threads stand still, and so neither send nor answer probes."""
        return set()

    def _probe_links(self) -> None:
        """Do each second what the firewall and the probes of the buses do."""
        self._at(self.now + 1, self._probe_links)
        stopped = self._stopped_nodes()
        for host in (
            self.hosts.values() if self.cuts or self.dead_links or stopped or self.firewall_seconds < inf else ()
        ):
            timeout = host.settings.node_timeout
            for number, link in list(host.links.items()):
                if min(self.now - max(link.latest.values(), default=self.now), timeout) > self.firewall_seconds:
                    self.dead_links.add(link)
                if number < 0 or host.name in stopped or not (self._is_silent(link) or link.acceptor in stopped):
                    continue
                assert host.machine is not None
                is_excused = host.machine.excuses_silence(self.hosts[link.acceptor].disk.myself, self.now)
                if not is_excused and link.note_silence(self.now) >= timeout + _PROBE_SECONDS:
                    self._close(host, number)
                    self._inform(host, host.lives, LinkLost(number))

    def _send(self, host: Host, send: Send) -> None:
        self.messages += 1
        if self.bytes_of is not None:
            self.bytes += self.bytes_of(send.message)
        if type(send.message) is AuthAck and send.link in host.links:
            there, _ = host.links[send.link].other(host.name)
            assert host.machine is not None
            has_new_id = send.message.header.sender not in (host.disk.myself, host.machine.view.myself)
            shard = self.hosts[there].disk.me.shard_id
            self.invariants.note_vote(host, there, send.message.epoch, shard, has_new_id=has_new_id)
        link = host.links.get(send.link)
        if link is None:
            return
        there, _ = link.other(host.name)
        is_lost = (
            (host.name, there) in self.cuts or link in self.dead_links or (self.loss and self.rng.random() < self.loss)
        )
        if is_lost or (self.drops is not None and self.drops(host.name, there, send.message)):
            return
        if self.bandwidth < inf and isinstance(send.message, Published):
            link.busy_until = max(link.busy_until, self.now) + len(encode(send.message)) / self.bandwidth
            self._at(link.busy_until, self._send_backlog, link, host, host.lives, send.message)
            return
        link.header = send.message.header if is_outbound(send.link) else link.header
        queued_until = (
            min(link.busy_until, self.now + _BUFFERED_BYTES / self.bandwidth) if is_outbound(send.link) else 0.0
        )
        self._carry(link, host, send.link, send.message, max(self._wire(), queued_until))

    def _send_backlog(self, link: Link, host: Host, life: int, message: Published) -> None:
        if not link.open:
            self._inform(host, life, Dropped(count_published(message)))
        elif not self._is_silent(link):
            self._carry(link, host, link.dialled, replace(message, header=link.header or message.header), self._wire())

    def _carry(self, link: Link, host: Host, end: int, message: Message, earliest: float) -> None:
        """A link keeps the order, as TCP does. Both of its ends can be at one node."""
        there, number = (link.acceptor, link.accepted) if end > 0 else (link.dialler, link.dialled)
        when = link.latest[there] = max(earliest, link.latest.get(there, 0.0))
        self._work_at(when, self.hosts[there], self._deliver, link, self.hosts[there], number, host.ip, message)

    def _deliver(self, link: Link, host: Host, number: int, peer_ip: str, message: Message) -> None:
        if link.open and host.machine is not None:
            if isinstance(message, OffsetRequest | OffsetReply):
                self._report_progress(host)  # offset messages need the current offset
            self._handle(host, Received(number, message, peer_ip, host.ip))

    def _inform(self, host: Host, life: int, event: Event) -> None:
        if host.lives == life and host.machine is not None:
            self._handle(host, event)

    def _close(self, host: Host, number: int) -> None:
        link = host.links.pop(number, None)
        if link is None:
            return
        link.open = False
        there, other_number = link.other(host.name)
        other = self.hosts[there]
        other.links.pop(other_number, None)
        is_hidden = (host.name, there) in self.cuts or link in self.dead_links
        self.dead_links.discard(link)
        when = self._wire() + is_hidden * (other.settings.node_timeout + _PROBE_SECONDS)
        self._work_at(when, other, self._inform, other, other.lives, LinkLost(other_number))

    # Data -----------------------------------------------------------------------------------------------------------

    def _flow(self) -> None:
        for host in self.hosts.values():
            if host.machine is not None:
                self._replicate(host, self.by_ip.get(host.source))
                self._report_progress(host)
        self._at(self.now + 0.1, self._flow)

    def _progress_soon(self, host: Host, life: int) -> None:
        if host.lives == life and host.machine is not None:
            self._report_progress(host)

    def _replicate(self, host: Host, primary: Host | None) -> None:
        """One step of a replica's copying, if its primary can be reached."""
        assert host.machine is not None
        if host.machine.view.me.is_primary or primary is None or primary.machine is None:
            return
        if (host.name, primary.name) in self.cuts or (primary.name, host.name) in self.cuts:
            return
        host.replicate(primary, self.now)

    def _report_progress(self, host: Host) -> None:
        self._handle(host, host.progress(self.now))


def _trace_entry(effect: Effect) -> bytes:
    """An effect for the trace: enough to distinguish two histories."""
    if isinstance(effect, Route):
        view = effect.view
        summary = (type(effect).__name__, view.current_epoch, len(view.nodes), view.assigned.bit_count(), view.state)
        return repr(summary).encode()
    if isinstance(effect, Answer) and isinstance(effect.reply, ReplyError):
        return effect.reply.text.encode()
    if isinstance(effect, CountKeys):
        return f"count the keys of {effect.slots:x}".encode()
    return repr(effect).encode()
