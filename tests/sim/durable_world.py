"""A simulated cluster with quorum durability, faulty links, disks and clocks, and clients that use keys as registers.
Their replies are recorded as a history for ``tests/support/anomalies.py``.

Each node's data is a list of writes, whose length is the offset. A replica resyncs partially if it can; a full sync
takes some time, and so does the rewrite of the AOF after it. A restarted node has its disk's data, which may be old.
The list also has the primary's slot states. Replies are held by the node's own ``HeldReplies``.
"""

from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from typing import Any

from shardkv_testing.simulation.hosts import Host
from shardkv_testing.simulation.network import Cluster

from shardkv.cluster.effects import AwaitCopies, Effect, Fetch, Follow
from shardkv.cluster.events import Event, Inherited, Progress, Tick
from shardkv.cluster.failover.position import Position
from shardkv.cluster.migration.slot_state import SlotState
from shardkv.cluster.quorum import agreement
from shardkv.cluster.quorum.in_sync import Copy, InSync
from shardkv.cluster.topology.nodes import FAILING, SLOTS
from shardkv.commands import TABLE
from shardkv.resp.request_bytes import pack_request
from shardkv.state.replication.held_replies import HeldReplies, Recipient
from shardkv.state.replication.quorum_acks import QuorumAcks
from shardkv.state.replication.recent_writes import AT_ONCE
from shardkv.state.replication.synced_writes import SyncedWrites
from tests.support.history import Operation

STEP = 0.02
"""Seconds between two looks at the replication links."""
STATE = -1
"""The key of a ``SlotState`` in a log."""


class Reply(Recipient):
    """A client's reply: when it was produced, in true time, and under which ballot."""

    def __init__(self, moment: float, ballot: tuple[int, str], operation: Operation) -> None:
        super().__init__()
        self.moment, self.ballot, self.operation = moment, ballot, operation


def no_replies() -> HeldReplies[Reply]:
    """The queue of a node that has just started."""
    return HeldReplies(
        QuorumAcks(lambda words: TABLE.get(words[0].decode().lower())), SyncedWrites(int, lambda words: None)
    )


@dataclass
class Data:
    """What a node holds, and what replication knows of it."""

    log: list[tuple[int, Any]] = field(default_factory=list)
    """Pairs (key, value), oldest first. A tuple as the value replaces all earlier values of its key."""
    disk: list[tuple[int, Any]] = field(default_factory=list)
    copy_id: str = ""
    earlier_copies: tuple[str, ...] = ()
    """The copies before its restart of which it has every acknowledged write."""
    whole_disk: list[tuple[int, Any]] | None = None
    """The very list that ``disk`` must be for its next start to find a whole AOF."""
    whole: bool = False
    """As a replica: it has fully synced since its start."""
    is_discarded: bool = False
    """A full sync has dropped its data, and has not brought the new ones yet."""
    has_streamed: bool = False
    """It has been linked to its present primary."""
    linked: str = ""
    """The primary that it is linked to."""
    fetches_from: str = ""
    """The ID of the sibling from which it gets its primary's last writes."""
    fetched_at: float = 0.0
    """When those writes arrive."""
    loaded_at: float = 0.0
    logged_at: float = 0.0
    """From when its AOF has the data of the last full sync."""
    held: HeldReplies[Reply] = field(default_factory=no_replies)
    unanswered: list[Reply] = field(default_factory=list)
    """Those of a round that has not ended."""
    frozen_until: float = 0.0
    state: SlotState | None = None
    """The last one in the log, which ends at the offset ``stated``."""
    stated: int = 0
    distance: float = 0.0
    """As a replica: seconds by which the stream reaches it later than a near one."""
    under_way: deque[tuple[float, int]] = field(default_factory=deque)
    """The lengths of its primary's log that have not reached it, each with when that will be."""
    loaded: int | None = None
    """The length of a restarted primary's log, while it compares that with its replicas'."""
    backlog_from: int = 0
    """The length of the log at the node's start. A real backlog begins there, so a replica gets all earlier writes in
    one snapshot, and acknowledges no part of them."""

    @property
    def quorum_acks(self) -> QuorumAcks:
        return self.held.acks

    def find_state(self, start: int = 0) -> bool:
        """Look for a state from this offset on, and return whether there is one."""
        for offset in range(len(self.log), start, -1):
            if self.log[offset - 1][0] == STATE:
                self.state, self.stated = self.log[offset - 1][1], offset
                return True
        return False


class DurableWorld(Cluster):
    """``Cluster`` with clients. Keys are numbers, and key n is in slot n."""

    def __init__(
        self, count: int, seed: int, *, syncs: bool, skews: bool = True, derives: bool = False, **settings: Any
    ) -> None:
        """``syncs``: nodes log with appendfsync always, so that a restart finds all. Else it finds what was there at
        any time before, and of each set one copy is left alive (``expendable``). ``skews``: clocks differ by hours.
        With ``derives``, the nodes were given no durability. They begin with that of their files, and derive it
        whenever they report their progress."""
        self.skews, self.derives = skews, derives
        self.stores: dict[str, Data] = {}
        self.operations: list[Operation] = []
        self.latest: dict[int, tuple[float, tuple[int, str]]] = {}
        """By key: when the last released reply was produced, and its leader."""
        self.overlaps: list[str] = []
        self.syncs = syncs
        self.jitter = 0.3
        """How often a replica gets only a part of the writes that it lacks."""
        self.full_sync_seconds = 0.0
        """The least time that a full sync takes."""
        self.fetch_seconds = 0.0
        """How long a candidate needs to fetch the last writes from a sibling."""
        self.cut_off = 0
        """How many clients were disconnected in place of a reply."""
        super().__init__(count, seed, **{"quorum": True, **settings})

    # Nodes ----------------------------------------------------------------------------------------------------------

    def _boot(self, host: Host) -> None:
        store = self.stores.setdefault(host.name, Data())
        store.log = list(store.disk)
        store.held, store.unanswered = no_replies(), []
        store.logged_at = store.frozen_until = 0.0
        host.skew = self.rng.uniform(-7200, 7200) if self.skews else 0.0
        store.whole, store.linked, store.fetches_from, store.is_discarded = False, "", "", False
        for replica in self.stores.values():
            replica.linked = "" if replica.linked == host.name else replica.linked
        earlier_copies = (*store.earlier_copies, store.copy_id) if store.disk is store.whole_disk else ()
        self._renew(store)
        store.earlier_copies, store.whole_disk = earlier_copies, store.disk if earlier_copies else None
        store.state, store.loaded, store.backlog_from = None, len(store.log), len(store.log)
        store.find_state()
        if self.derives:
            host.settings = replace(host.settings, quorum=agreement.had_quorum(host.disk))
        super()._boot(host)
        if host.disk.me.is_replica:
            self._handle(host, Inherited(store.state))

    def _renew(self, store: Data) -> None:
        """Give its data a new copy id."""
        store.copy_id, store.earlier_copies, store.whole_disk = f"{self.rng.getrandbits(160):040x}", (), None

    def expendable(self, name: str) -> bool:
        """Whether a node may be killed: with what is on the disks nothing is lost, or another copy of its set lives."""
        if self.syncs:
            return True
        lives = {Copy(self.id(other), self.stores[other].copy_id) for other in self.up() if other != name}
        views = [host.machine.view if host.machine is not None else host.disk for host in self.hosts.values()]
        newest: dict[str, InSync] = {}
        for view in views:
            for shard, noted in view.in_sync.items():
                newest[shard] = max(noted, newest.get(shard, noted), key=lambda known: known.since)
        mine = Copy(self.id(name), self.stores[name].copy_id)
        return not any(mine in noted.copies and not lives & set(noted.copies) for noted in newest.values())

    def cut_aof(self, name: str, length: int) -> None:
        """A power cut has left only this much of a dead node's log on its disk."""
        self.stores[name].disk = self.stores[name].log[:length]

    def freeze(self, name: str, seconds: float) -> None:
        """SIGSTOP, and SIGCONT later."""
        self.stores[name].frozen_until = max(self.stores[name].frozen_until, self.now + seconds)

    def heal(self) -> None:
        """All replicas are near again too."""
        super().heal()
        for store in self.stores.values():
            store.distance = 0.0

    def _stopped_nodes(self) -> set[str]:
        return set(filter(self.is_frozen, self.stores))

    def is_frozen(self, name: str) -> bool:
        """Whether it is stopped."""
        return self.now < self.stores[name].frozen_until

    def _handle(self, host: Host, event: Event) -> None:
        until = self.stores[host.name].frozen_until
        if self.now < until:
            self._at(until, self._thaw, host, host.lives, event)
            return
        super()._handle(host, event)
        self._after_event(host)

    def _after_event(self, host: Host) -> None:
        self._write_state(host)
        self._release(host)

    def _shake_hands(self, link, host, event):
        if self.is_frozen(host.name):
            self._at(self.stores[host.name].frozen_until, self._shake_hands, link, host, event)
        else:
            super()._shake_hands(link, host, event)

    def _write_state(self, host: Host) -> None:
        assert host.machine is not None
        store, state = self.stores[host.name], host.machine.slot_state
        if state is not None and state is not store.state and host.following is None:
            self.append(host.name, STATE, state)
            store.find_state()

    def append(self, name: str, key: int, value: Any) -> None:
        """A primary writes."""
        store = self.stores[name]
        store.log.append((key, value))
        words = (b"REPLCONF", b"ACK") if key == STATE else (b"SET", b"%d" % key, b"value")
        store.quorum_acks.wrote(len(store.log), pack_request(words))

    def _thaw(self, host: Host, life: int, event: Event) -> None:
        if host.lives == life and host.machine is not None:
            self._handle(host, event)

    def _perform(self, host: Host, effect: Effect) -> None:
        store = self.stores[host.name]
        if isinstance(effect, Fetch | Follow):
            store.fetches_from = effect.sibling if isinstance(effect, Fetch) else ""
            store.fetched_at = self.now + self.fetch_seconds
        if isinstance(effect, AwaitCopies):
            self._write_state(host)
            if lost := store.held.abandoned_by(effect, self.now + host.skew, lambda: store.unanswered):
                self.cut_off += len(lost)
                store.unanswered.clear()
            store.quorum_acks.apply_order(effect)
        elif isinstance(effect, Follow) and (effect.primary is None or effect.primary != host.following):
            store.linked, store.has_streamed = "", False
            store.is_discarded &= effect.primary is not None
            store.loaded = len(store.log) if effect.primary is None else None
            store.quorum_acks.begin(len(store.log))
            if effect.primary is not None:
                self._at(self.now, self._inherit, host, host.lives)
        super()._perform(host, effect)
        if isinstance(effect, Follow):
            self._write_state(host)

    def _inherit(self, host: Host, life: int) -> None:
        if host.lives == life and host.machine is not None and host.machine.view.me.is_replica:
            self._handle(host, Inherited(self.stores[host.name].state))

    # Replication ----------------------------------------------------------------------------------------------------

    def _flow(self) -> None:
        by_id = {self.id(name): host for name, host in self.hosts.items()}
        for host in self.hosts.values():
            if host.machine is not None and self.now >= self.stores[host.name].frozen_until:
                self._replicate(host, by_id.get(self.source_of(host)))
                self._report_progress(host)
        self._at(self.now + STEP, self._flow)

    def source_of(self, host: Host) -> str:
        """The ID of the node from which a host replicates."""
        return self.stores[host.name].fetches_from or host.following or ""

    def _fetch(self, host: Host, sibling: Host) -> None:
        store, source = self.stores[host.name], self.stores[sibling.name]
        store.linked, there = "", len(store.log)
        if self.now < store.fetched_at or store.is_discarded:
            return
        is_cut = (host.name, sibling.name) in self.cuts or (sibling.name, host.name) in self.cuts
        if not (is_cut or self.is_frozen(sibling.name) or host.disk_is_full) and source.log[:there] == store.log:
            store.log = list(source.log)
            if store.find_state(there):
                self._handle(host, Inherited(store.state))

    def _replicate(self, host: Host, primary: Host | None) -> None:
        assert host.machine is not None
        store = self.stores[host.name]
        if host.machine.view.me.is_primary or primary is None or primary.machine is None:
            store.linked = ""
            return
        if store.fetches_from:
            self._fetch(host, primary)
            return
        source = self.stores[primary.name]
        if host.disk_is_full or primary.machine.view.me.is_replica:
            store.linked = ""
            return
        if self.now < source.frozen_until:
            return
        if (primary.name, host.name) in self.cuts:
            if (host.name, primary.name) in self.cuts or self.rng.random() < 0.05:
                store.linked = ""  # the link has timed out
            return
        there = len(store.log)
        if store.linked != primary.name:
            is_full_sync = not (store.whole or there) or source.log[:there] != store.log
            if (host.name, primary.name) in self.cuts or not host.may_sync(
                primary, self.now, replaces_data=is_full_sync
            ):
                return
            if is_full_sync:
                store.linked = primary.name if self._begin_full_sync(host, source.state) else ""
                return
            store.linked = primary.name
        if not store.whole and self.now < store.loaded_at:
            return
        news = source.log[there : self._arrived(store, len(source.log))]
        if len(news) > 1 and not store.is_discarded and self.rng.random() < self.jitter:
            news = news[: self.rng.randrange(len(news))]
        store.log += news
        store.whole, store.has_streamed, store.is_discarded = True, True, False
        if store.find_state(there):
            self._handle(host, Inherited(store.state))
        if self.syncs:
            self.save(host.name)
        host.byte_at = self.now
        is_loading = len(store.log) < source.backlog_from
        if (host.name, primary.name) not in self.cuts and self.is_offered(store) and not is_loading:
            self._at(
                self._wire(),
                self._acknowledge,
                primary,
                primary.lives,
                Copy(self.id(host.name), store.copy_id),
                len(store.log),
            )

    def _begin_full_sync(self, host: Host, state: SlotState | None) -> bool:
        """A snapshot with this slot state has arrived. Returns whether the replica loads it."""
        self._report_progress(host)
        if host.machine.why_keep_copy(state):
            return False
        self._discard_copy(host)
        return True

    def lose_keys(self, name: str) -> None:
        """CLUSTER RESET empties a replica."""
        self._discard_copy(self.hosts[name])
        store = self.stores[name]
        store.disk, store.logged_at, store.is_discarded = [], 0.0, False

    def _discard_copy(self, host: Host) -> None:
        store = self.stores[host.name]
        self._renew(store)
        for replica in self.stores.values():  # A frozen one finds its link closed too.
            replica.linked = "" if replica.linked == host.name else replica.linked
        store.backlog_from = 0
        store.log, store.whole, store.state, store.linked, store.is_discarded = [], False, None, "", True
        store.loaded_at = self.now + self.full_sync_seconds + self.rng.random()
        store.logged_at = store.loaded_at + self.rng.random()
        self._report_progress(host)

    def _arrived(self, store: Data, length: int) -> int:
        """How much of its primary's log has reached a replica."""
        if not store.whole:
            store.under_way.clear()
            return length
        store.under_way.append((self.now + store.distance, length))
        arrived = 0
        while store.under_way and store.under_way[0][0] <= self.now:
            arrived = store.under_way.popleft()[1]
        return arrived

    def is_offered(self, store: Data) -> bool:
        """As ``Replication.announce_copy``."""
        return store.whole and self.now >= store.logged_at

    def _acknowledge(self, primary: Host, life: int, copy: Copy, offset: int) -> None:
        if primary.lives == life and primary.machine is not None and primary.machine.view.me.is_primary:
            self.stores[primary.name].quorum_acks.acknowledged(copy, offset, self.now)
            self._release(primary)

    def _report_progress(self, host: Host) -> None:
        self._handle(host, self.measure_progress(host, is_transferring=self._is_transferring(host)))
        if self.derives and (has_quorum := host.machine.why_no_quorum is None) != host.settings.quorum:
            self.reconfigure(host.name, quorum=has_quorum)

    def measure_progress(self, host: Host, *, is_transferring: bool) -> Progress:
        store = self.stores[host.name]
        host.data = range(len(store.log))
        linked = [
            Copy(self.id(name), other.copy_id)
            for name, other in self.stores.items()
            if other.linked == host.name and self.is_offered(other) and self.hosts[name].machine is not None
        ]
        silence = self.now - host.byte_at if store.whole and store.has_streamed else None
        store.quorum_acks.look(self.now)
        states = store.quorum_acks.states(linked, self.now)
        serial = store.quorum_acks.order.serial
        size, state = len(store.log), store.state
        own = state is not None and host.machine is not None and state.is_of(host.machine.view.me.shard_id)
        if host.machine is None or host.gives_sync(self.now, replaces_data=False):
            store.loaded = None
        position = Position()
        if state is not None and own:
            position = Position(state.epoch, store.loaded or size, live=store.whole, term=state.term)
        is_written = host.machine is not None and state is host.machine.slot_state  # A loaded state does not count.
        replicated = state if is_written and self.is_replicated(host.name, store.stated) else None
        syncs = sum(
            other.linked == host.name and not self.is_offered(other) for other in map(self.stores.get, self.up())
        )
        return Progress(
            size,
            keys=self._count_keys(host),
            silence=silence,
            linked=bool(store.linked),
            copy_id=store.copy_id,
            earlier_copies=store.earlier_copies,
            copies=states,
            awaited=serial,
            transferring=is_transferring,
            position=position,
            replicated=replicated,
            disk_fault=host.disk_is_full,
            full_syncs=syncs,
            replicated_offset=store.stated,
            slot_state=state,
            is_discarded=store.is_discarded,
        )

    def is_replicated(self, name: str, offset: int) -> bool:
        """Whether a primary's replicas have acknowledged an offset, as ``SlotStateStream`` decides that."""
        acks = self.stores[name].quorum_acks
        if acks.waits:
            is_secure = acks.secure(offset)
            if is_secure and len(self.stores[name].disk) < offset:  # A node would wait for its disk too.
                self.stores[name].whole_disk = None
            return is_secure
        nodes = self.view(name).nodes
        return all(
            acks.acknowledged_by(Copy(self.id(other), store.copy_id)) >= offset
            for other, store in self.stores.items()
            if store.linked == name and self.is_offered(store) and self.hosts[other].machine is not None
            if self.id(other) in nodes and not nodes[self.id(other)].flags & FAILING
        )

    def _count_keys(self, host: Host) -> int:
        return len(self.stores[host.name].log)

    def _is_transferring(self, host: Host) -> bool:
        return False

    def save(self, name: str) -> None:
        """What a node holds now is on its disk."""
        store = self.stores[name]
        if self.now >= store.logged_at and not (store.is_discarded or self.hosts[name].disk_is_full):
            store.disk = list(store.log)
            store.whole_disk = store.disk if self.syncs else None
        else:
            store.whole_disk = None

    # Clients --------------------------------------------------------------------------------------------------------

    def serving(self, key: int) -> list[str]:
        """The nodes that would answer for a key."""
        return [name for name in self.up() if self._serves(self.hosts[name], key)]

    def _serves(self, host: Host, key: int) -> bool:
        view = host.routed
        if host.machine is None or view is None or view.state != "ok" or not view.me.slots >> key & 1:
            return False
        store = self.stores[host.name]
        now = self.now + host.skew
        return (
            not view.doubted >> key & 1
            and now < host.machine.serves_until
            and not (store.quorum_acks.order.refuses_all or store.quorum_acks.order.renewing)
            and self.now >= store.frozen_until
        )

    def ask(self, name: str, key: int, value: int | None = None, pause: float = 0.0, slow: float = 0.0) -> None:
        """A client reads a key at a node, or writes ``value``. ``pause``: the process is stopped for this long between
        checking that it may serve and serving. ``slow``: the request, or a later one of its round, takes this long."""
        host = self.hosts[name]
        if not self._serves(host, key) or (value is not None and not self._takes_writes(host)):
            return
        operation = Operation(key, value, self.now)
        if pause:
            self.freeze(name, pause)
        self._at(self.now + pause, self._carry_out, host, host.lives, operation, slow)

    def _takes_writes(self, host: Host) -> bool:
        order = self.stores[host.name].quorum_acks.order
        is_paused = self.now < host.paused_until or order.gathering
        return (
            not (is_paused or host.disk_is_full)
            and len(order.copies or ()) - order.missing >= host.settings.min_replicas
        )

    def _carry_out(self, host: Host, life: int, operation: Operation, slow: float) -> None:
        store = self.stores[host.name]
        if host.lives != life or host.machine is None or host.machine.view.me.is_replica:
            return
        acks = store.quorum_acks
        if (
            (acks.order.refusal and not acks.allows_read([b"%d" % operation.key], self.now + host.skew))
            or store.unanswered
            or not (operation.value is None or self._takes_writes(host))
        ):
            return
        self.operations.append(operation)
        if operation.value is None:
            operation.reads = True
            operation.value = next(self._latest_values(host.name, operation.key), None)
        else:
            self.append(host.name, operation.key, operation.value)
        view = host.machine.view
        noted = view.in_sync.get(view.me.shard_id)
        store.unanswered.append(Reply(self.now, noted.ballot if noted is not None else (0, ""), operation))
        if slow:
            self.freeze(host.name, slow)
            self._at(self.now + slow, self._catch_up, host, life)
        else:
            self._end_round(host)

    def _catch_up(self, host: Host, life: int) -> None:
        """After a slow request a node looks at its lease, before the round's replies reach the queue."""
        if self.is_frozen(host.name):  # Another fault has made the request longer.
            self._at(self.stores[host.name].frozen_until, self._catch_up, host, life)
        elif host.lives == life and host.machine is not None:
            self._handle(host, Tick())
            store = self.stores[host.name]
            replies = list(store.unanswered)
            self._end_round(host)
            for reply in replies:
                if host.settings.quorum and store.held.take_early(reply, reply.moment + host.skew):
                    self._reply(host, reply)

    def _end_round(self, host: Host) -> None:
        store, now = self.stores[host.name], self.now + host.skew
        replies, store.unanswered = store.unanswered, []
        for reply in replies:
            keys = [b"%d" % reply.operation.key] if reply.operation.reads else None
            offset = store.held.awaited_offset(reply, keys, now)
            if offset == AT_ONCE:
                self._reply(host, reply)
            else:
                store.held.keep(reply, b"reply", offset, now)

    def _release(self, host: Host) -> None:
        if not self.is_frozen(host.name):
            for reply, _ in self.stores[host.name].held.due():
                self._reply(host, reply)

    def _reply(self, host: Host, reply: Reply) -> None:
        reply.operation.ended = self.now
        if self.syncs or self.rng.random() < 0.05:
            self.save(host.name)
        key, told = reply.operation.key, (reply.moment, reply.ballot)
        before = self.latest.get(key, told)
        if told[0] >= before[0] and told[1] < before[1]:
            self.overlaps.append(f"key {key}: {told} after {before}")
        self.latest[key] = max(before, told)

    def final(self, key: int) -> list[int]:
        """All writes to a key that its owner has in the end, oldest first."""
        owners = self.serving(key % SLOTS)
        assert len(owners) == 1, f"{owners} serve key {key} (seed {self.seed})"
        return list(self.values(owners[0], key))

    def values(self, name: str, key: int) -> tuple[int, ...]:
        """The writes to a key that a node has, oldest first."""
        return tuple(self._latest_values(name, key))[::-1]

    def _latest_values(self, name: str, key: int) -> Iterator[int]:
        for there, value in reversed(self.stores[name].log):
            if there == key and isinstance(value, tuple):
                yield from reversed(value)
                return
            if there == key:
                yield value
