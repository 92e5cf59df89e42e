"""A simulated cluster of a random shape, whose client never stops, and which is checked after every event."""

import re
from collections import Counter, defaultdict
from dataclasses import asdict, dataclass, replace
from itertools import count
from math import inf
from random import Random

from shardkv.cluster.bus.messages import needs_current_offset
from shardkv.cluster.clients.routing import RequestTraits, route
from shardkv.cluster.effects import CountKeys, Fetch, Follow
from shardkv.cluster.events import Ordered, Received
from shardkv.cluster.leases.write_lease import granted_by_majority_until
from shardkv.cluster.orders import AddSlots, Replicate, SetConfigEpoch
from shardkv.cluster.quorum.durability import is_fit
from shardkv.cluster.quorum.in_sync import Copy
from shardkv.cluster.quorum.wishes import Wish
from shardkv.cluster.settings import Settings
from shardkv.cluster.topology.nodes import SLOTS, bitmap_of, slots_of
from shardkv.cluster.voters.acceptors import acceptors, are_majority
from shardkv.errors import ReplyError
from tests.sim.durable_world import STATE, STEP
from tests.sim.lives.branches import branches_in
from tests.sim.migrating_world import MigratingWorld
from tests.sim.voter_world import Violation, give_voters

REPORT_SECONDS = 0.1
CLIENT_SECONDS = 0.3
MOST_NODES = 24
DEFAULT_OPTIONS = ("min_replicas", "allow_replica_migration", "require_full_coverage", "validity_factor")


@dataclass(frozen=True)
class Shape:
    """The size and the options with which a cluster begins."""

    shards: int
    copies: int
    has_voters: bool
    quorum: bool
    min_replicas: int
    node_timeout: float
    allow_replica_migration: bool
    require_full_coverage: bool
    validity_factor: int
    witnesses: int = 0
    wish: Wish = Wish.UNSPOKEN  #: With this one, the cluster makes no list by itself, like one of the last release.
    derives: bool = False

    def following(self, dice: Random, *, has_defaults: bool) -> Shape:
        """Return a similar shape in which the list follows the primaries. Most have enough of those to fail over."""
        shape = replace(self, has_voters=False, witnesses=0, wish=Wish.QUORUM)
        if self.shards < 3 and dice.random() < 0.7:
            shape = replace(shape, shards=3, copies=2)
        if not has_defaults:
            return shape
        defaults = {name: value for name, value in asdict(Settings()).items() if name in DEFAULT_OPTIONS}
        return replace(shape, quorum=True, derives=True, **defaults)

    @property
    def has_list(self) -> bool:
        return self.has_voters or self.wish is not Wish.UNSPOKEN

    @classmethod
    def draw(cls, dice: Random) -> Shape:
        shards, quorum = dice.choice([1, 1, 2, 2, 2, 2, 3, 3, 3, 3, 4, dice.randint(5, 8)]), dice.random() < 0.5
        return cls(
            shards,
            copies=3 if shards == 1 else dice.choice([2, 3, 3]),
            has_voters=shards < 3 or dice.random() < 0.4,
            quorum=quorum,
            min_replicas=int(quorum and dice.random() < 0.7),
            node_timeout=dice.choice([1.0, 2.0, 2.0, 3.0]),
            allow_replica_migration=dice.random() < 0.5,
            require_full_coverage=dice.random() < 0.5,
            validity_factor=dice.choice([0, 1, 1, 10]),
        )

    @classmethod
    def draw_small(cls, dice: Random) -> Shape:
        shards, copies, witnesses = dice.choices(
            [(1, 3, 0), (1, 2, 1), (2, 2, 0), (2, 3, 0), (3, 2, 0)], [20, 10, 5, 1, 1]
        )[0]
        quorum = dice.random() < 0.75
        return replace(
            cls.draw(dice),
            shards=shards,
            copies=copies,
            witnesses=witnesses,
            has_voters=shards < 3,
            quorum=quorum,
            min_replicas=int(quorum and dice.random() < 0.7),
            node_timeout=dice.choice([1.0, 1.0, 2.0]),
        )


class LivingWorld(MigratingWorld):
    """Key n is in slot n. The first shard also has all slots without a key, so only the others can be emptied."""

    def __init__(self, seed, shape):
        self.shape = shape
        self.keys = list(range(shape.shards + 2))
        self.diary = []  #: the faults, the operator's commands and the nodes' logs, as (time, node or "", text)
        self.reached = Counter()
        self.faults = Counter()  #: by kind
        self.excused = set()  #: the acknowledged writes that the default durability may lose
        self.dissolved = set()  #: the shards whose last primary has left them, because it had no slots
        self.forced_past_a_handover = set()  #: these successors may lack the keys of slots that had arrived
        self.declined = 0  #: the arriving slots that a successor has not claimed (docs/moving-slots.md)
        self.taken_back = 0  #: the slots that a forced successor and their new owner may both serve
        #: by primary, the slots of which it keeps old keys, because they left while it was outside the in-sync set
        self.left_behind = defaultdict(int)
        self.on_milestone = lambda name: None  #: called when a node's slots, role, vote or copy have changed
        self.no_stream_until = defaultdict(float)  #: by node, until when it can neither replicate nor be replicated
        self.lags_until = defaultdict(float)  #: by node, until when its links lose packets, which TCP sends again
        self._lasting = set()  #: the first values of the keys that all copies have had
        self._revealed = {}  #: by shard, the offset and the entry of the last write that a client was told of
        self._shard_of_key = {}
        self._shard_of_ballot = {}
        self._elected_at = {}  #: when each shard last had an election, and the winner
        self._renewed_for = {}  #: by shard, for how long after that election the former primary could renew its lease
        self._served = defaultdict(lambda: (0, 0.0))
        self._report_at, self._values = defaultdict(float), count(1)
        self._snapshots = {}  #: by replica, the snapshot that is on its way
        layout = ("shards", "copies", "has_voters", "witnesses")
        options = {name: value for name, value in vars(shape).items() if name not in layout}
        # With that barrier no replica moves to another shard just because that one has none.
        super().__init__(shape.shards * shape.copies + shape.witnesses, seed, migration_barrier=MOST_NODES, **options)
        self.began = self.now
        self.heard = self._hear

    def create(self):
        """Form the cluster, and start the client. Returns the host of each node, as a number."""
        names, shards = list(self.hosts), self.shape.shards
        for epoch, name in enumerate(names, 1):
            self.order(name, SetConfigEpoch(epoch))
        for key in self.keys:
            self.order(names[key % shards], AddSlots(((key, key),)))
        self.order("n0", AddSlots(((len(self.keys), SLOTS - 1),)))
        self.flow()
        for name in names[1:]:
            self.meet("n0", name)
        self.until(self.agreed, 120, "the cluster forms")
        for index, name in enumerate(names[shards : shards * self.shape.copies]):
            self.order(name, Replicate(self.id(names[index % shards]), empty=True))
        places = {name: (index % shards + index // shards) % 3 for index, name in enumerate(names)}
        if self.shape.has_voters:
            give_voters(self, *{host: name for name, host in places.items()}.values())
        elif self.shape.has_list:
            self.until(self._has_first_list, 30, "the cluster gets its voters and its durability")
        for host in self.hosts.values():
            host.disk_seconds = 0.004
        self._run_client()
        return places

    def _has_first_list(self):
        machines = list(map(self.machine, self.hosts))
        return all(each._core.relies_on_voters and each.settings.quorum == self.shape.quorum for each in machines)

    def after(self, seconds, action, *arguments):
        """Call an action later."""
        self._at(self.now + seconds, action, *arguments)

    def last_view(self, name):
        """The view of a running node, or else the one on its disk."""
        host = self.hosts[name]
        return host.disk if host.machine is None else host.machine.view

    def shard_of(self, name):
        return self.last_view(name).me.shard_id

    def views_agree(self):
        return self.agreed()

    # ---- the diary

    def note(self, text):
        self.diary.append((self.now, "", text))

    def note_fault(self, kind, details):
        self.faults[kind] += 1
        self.note(f"{kind} {details}")

    def _hear(self, host, line):
        self.diary.append((self.now, host.name, line.text))
        self.reached.update(branches_in(line.text))
        if line.text.startswith("Elected again"):
            self._note_reelection(host.name)

    def story(self, *, with_logs):
        """The diary as lines, with the nodes' names in place of their IDs."""
        names = {self.id(name): name for name in self.hosts}
        return [
            f"{moment - self.began:8.3f} {node or '==':3} "
            + re.sub(r"([0-9a-f]{40})( \(\))?", lambda found: names.get(found[1], found[1][:6]), text)
            for moment, node, text in self.diary
            if with_logs or not node
        ]

    # ---- the client

    def _run_client(self):
        for name in self.up():
            for key in self._keys_of(self.view(name).me.slots):
                value = None if self.rng.random() < 0.25 else next(self._values)
                if key in self.view(name).migrating:
                    self.start(self.client(name, key, value))
                else:
                    self.ask(name, key, value)
        self._read_from_replicas()
        self.after(CLIENT_SECONDS * self.rng.uniform(0.5, 1.5), self._run_client)

    def _read_from_replicas(self):
        """A key whose first value has once reached all copies has existed ever since, if its primary still has that
        value. So no replica may answer that it is missing."""
        replicas = [name for name in self.up() if self.view(name).me.is_replica and not self.is_frozen(name)]
        for key in self.keys:
            for primary in self.serving(key):
                first = self.values(primary, key)[:1]
                if first and first not in self._lasting:
                    copies = self._copies_of(key, primary)
                    self._lasting |= {first} if all(self.values(name, key)[:1] == first for name in copies) else set()
                elif first and (blind := [name for name in replicas if self._answers_nil(name, key)]):
                    raise Violation(f"missing: the replica {blind[0]} answers nil for key {key}")

    def _copies_of(self, key, primary):
        """The nodes of the key's shard, and those whose data are from before the key's slot left theirs."""
        for name, store in self.stores.items():
            if self.shard_of(name) == self.shard_of(primary) or (store.state and store.state.slots >> key & 1):
                yield name

    def _answers_nil(self, name, key):
        host = self.hosts[name]
        is_served = route(host.routed, host.settings, [key], [b"key"], RequestTraits(readonly=True), bool) is None
        return is_served and not self.values(name, key) and name not in self.forced_past_a_handover

    def _keys_of(self, slots):
        return slots_of(slots & (1 << len(self.keys)) - 1)

    def _carry_out(self, host, life, operation, slow):
        is_paused = (host.name, operation.key) in self.in_transit and operation.value is not None
        if self._serves(host, operation.key) and not is_paused and operation.key not in host.routed.migrating:
            super()._carry_out(host, life, operation, slow)

    def _reply(self, host, reply):
        reply.operation.ended = self.now
        if self.shape.quorum and not reply.operation.reads:
            self._reveal(host, (reply.operation.key, reply.operation.value))
        moment, winner = self._elected_at.get(self.shard_of(host.name), (0.0, ""))
        moment += self._renewed_for.get(self.shard_of(host.name), 0.0)
        if self.taken_back >> reply.operation.key & 1 and len(self.serving(reply.operation.key)) > 1:
            self.excused.add(reply.operation.value)
        if winner != host.name and self.now < moment + self.shape.node_timeout and not reply.operation.reads:
            self.excused.add(reply.operation.value)  # The former primary's lease has not ended yet.

    def _reveal(self, host, write):
        log, shard = self.stores[host.name].log, self.shard_of(host.name)
        if (offset := next((at for at in reversed(range(len(log))) if log[at] == write), None)) is not None:
            self._revealed[shard] = offset, write
            self._check_electable_copies(shard)

    def _check_electable_copies(self, shard):
        """The assertion of ``quorum.pml``: a copy that most acceptors would let lead has every revealed write. Only a
        reply or a new record can break it. A copy whose comparison is pending may not serve. A disk from when its
        node was alone is a cluster of its own."""
        offset, write = self._revealed[shard]
        for name in self.up():
            store, view = self.stores[name], self.view(name)
            if view.me.shard_id != shard or not view.shard_mates or store.log[offset : offset + 1] == [write]:
                continue
            views, shown = [self.last_view(other) for other in self.hosts], (Copy(view.myself, store.copy_id),)
            if any(len(acceptors(each)) > len(acceptors(view)) for each in views):
                continue  # Without a voter list, the proof assumes that all nodes have heard of the new ones.
            backers = {
                each.myself
                for each in views
                if each.voter_list == view.voter_list
                and shard in each.in_sync
                and is_fit(each.in_sync[shard], view.myself, shown)
            }
            if are_majority(view, backers) and not self.machine(name)._core.comparison.pending:
                raise Violation(f"electable: {name} lacks the acknowledged write {write[1]}")

    def _excuse_what_it_lacks(self, name, during=(-inf, inf)):
        """A node becomes the primary. Its shard loses the writes that have not reached it."""
        writes = [each for each in self.operations if not each.reads and during[0] <= each.began <= during[1]]
        for key, shard in self._shard_of_key.items():
            if shard == self.shard_of(name):
                written = {each.value for each in writes if each.key == key}
                self.excused |= written - set(self.values(name, key))

    def _excuse_slots_taken_back(self, name):
        """A forced successor claims slots that had left its shard, with its old keys (docs/moving-slots.md). It and
        their new owner both accept writes until they hear of each other."""
        for key in self._keys_of(self.view(name).me.slots):
            if self._shard_of_key.get(key, self.shard_of(name)) != self.shard_of(name):
                self.taken_back |= 1 << key
                self.excused |= {each.value for each in self.operations if each.key == key and not each.reads}

    def _note_reelection(self, name):
        """A primary is elected again, because the voters never heard of the last winner. That one had one lease."""
        moment, winner = self._elected_at.get(self.shard_of(name), (0.0, name))
        if winner != name:
            self._excuse_what_it_lacks(name, during=(moment, moment + self.shape.node_timeout))
            self._elected_at[self.shard_of(name)] = self.now, name

    # ---- the nodes

    def crash(self, *names):
        """The nodes have ``appendfsync always``, but after a full sync the AOF needs a moment."""
        for name in names:
            self.save(name)
        super().crash(*names)

    def _boot(self, host):
        store = self.stores.get(host.name)
        has_lost_writes = store is not None and store.disk != store.log
        if has_lost_writes and store.disk:  # An older copy may be from before a key's first write.
            self._lasting.clear()
        super()._boot(host)
        if has_lost_writes and host.disk.me.is_primary:
            self._excuse_what_it_lacks(host.name)

    def send_snapshot(self, name, seconds):
        """A replica falls out of its primary's backlog. The end of the snapshot arrives after this time, or just as the
        replica votes or asks for votes, whatever has happened to the primary by then."""
        host, primary = self.hosts[name], self.hosts.get(self.stores[name].linked)
        if host.machine and primary and primary.gives_sync(self.now, replaces_data=True):
            self.no_stream_until[name] = self.now + seconds
            self._snapshots[name] = host.machine, self.stores[primary.name].state
            self.after(seconds - STEP, self._receive_snapshot, host)

    def _receive_snapshot(self, host):
        receiver, state = self._snapshots.pop(host.name, (None, None))
        if receiver is not None and receiver is host.machine and not self.is_frozen(host.name):
            self._begin_full_sync(host, state)

    def _discard_copy(self, host):
        self.diary.append((self.now, host.name, "discards its copy"))
        super()._discard_copy(host)
        self.on_milestone(host.name)

    def _flow(self):
        by_id = {self.id(name): host for name, host in self.hosts.items()}
        for name, host in self.hosts.items():
            if host.machine is not None and not self.is_frozen(name):
                self._replicate(host, by_id.get(self.source_of(host)))
                if host.machine.failover_pending or host.machine.is_admitting or self.now >= self._report_at[name]:
                    self._report_at[name] = self.now + REPORT_SECONDS * (3 if host.machine.steady else 1) - STEP / 2
                    self._report_progress(host)
        self._run_tasks()
        self.after(STEP, self._flow)

    def _replicate(self, host, primary):
        if primary is not None and self.now < max(self.no_stream_until[host.name], self.no_stream_until[primary.name]):
            primary = None
        super()._replicate(host, primary)
        if self.stores[host.name].linked:
            self._snapshots.pop(host.name, None)

    def _carry(self, link, host, end, message, earliest):
        if self.now < max(self.lags_until[link.dialler], self.lags_until[link.acceptor]) and self.rng.random() < 0.2:
            earliest += self.rng.choice([0.1, 0.1, 0.5, 2]) * self.rng.random() * self.shape.node_timeout
        super()._carry(link, host, end, message, earliest)

    def _count_keys(self, host):
        view = host.machine.view
        if view.my_shard_primary.slots:
            return super()._count_keys(host) * any(key != STATE for key, _ in self.stores[host.name].log)
        return sum(bool(self.values(host.name, key)) for key in self._keys_of(~view.strays))

    def _is_transferring(self, host):
        return any(name == host.name for name, _ in self.in_transit)

    def _take(self, name, order):
        reply = super()._take(name, order)
        if not isinstance(reply, ReplyError):
            self._shard_of_key.update(dict.fromkeys(self._keys_of(order.slots), self.shard_of(name)))
            self.on_milestone(name)
        return reply

    def _perform(self, host, effect):
        if isinstance(effect, Fetch) or (isinstance(effect, Follow) and effect.primary != host.following):
            self._snapshots.pop(host.name, None)
        if isinstance(effect, CountKeys):
            host.keys = {key: self.values(host.name, key) for key in self._keys_of(~host.machine.view.strays)}
            if self._is_outside_the_set(host.name):
                self.left_behind[host.name] |= effect.slots
        elif effect == Follow(None):
            self._excuse_what_it_lacks(host.name)
        super()._perform(host, effect)

    def _is_outside_the_set(self, name):
        """By the latest record on any running node, of which this one may not have heard."""
        records = filter(None, (self.view(other).in_sync.get(self.shard_of(name)) for other in self.up()))
        latest = max(records, key=lambda noted: noted.since, default=None)
        return latest is not None and bool(latest.copies) and not latest.names(self.id(name))

    def _handle(self, host, event):
        if type(event) is Received and needs_current_offset(event.message):
            self._report_progress(host)
        before, records, state = host.machine.view.me, host.machine.view.in_sync, self.stores[host.name].state
        last_vote, is_discarded = host.machine.view.last_vote_epoch, self.stores[host.name].is_discarded
        core = host.machine._core  # The votes of a forced failover keep no voter from backing the primary.
        is_forced = core.election.candidacy and core.manual.ordered and core.manual.paused_until == -inf
        vote_seconds = core.election.candidacy.vote_seconds if is_forced else 0.0
        super()._handle(host, event)
        me = host.machine.view.me
        if host.machine.view.last_vote_epoch != last_vote:
            self.after(self.rng.random() * STEP, self._receive_snapshot, host)
            self.on_milestone(host.name)
        if host.machine.view.in_sync is not records:
            self._check_records(host)
        if me.is_primary and before.is_replica and me.shard_id == before.shard_id:
            if is_discarded:
                raise Violation(f"{host.name} is elected although it has discarded its copy")
            # TAKEOVER is accepted in an empty shard.
            is_empty = type(event) is Ordered and not (me.slots or core.data.keys)
            if state is not None and state.shard != me.shard_id and not is_empty:
                raise Violation(f"{host.name} is elected with the data of another shard")
            self._elected_at[me.shard_id] = self.now, host.name
            self._renewed_for[me.shard_id] = vote_seconds
            if is_forced and core.data.offset < self._fence_of(before.primary):
                self.forced_past_a_handover.add(host.name)
                self._excuse_slots_taken_back(host.name)
            if state is not None and not self.shape.quorum:
                self.declined |= sum(state.taking.values()) & ~me.slots
            self._excuse_what_it_lacks(host.name)
        has_left = me.shard_id != before.shard_id and before.is_primary and me.is_replica
        if has_left and self._was_empty(host.name, before):
            self.dissolved.add(before.shard_id)
        if me is not before and (me.slots, me.primary) != (before.slots, before.primary):
            self.diary.append((self.now, host.name, f"has keys {self._keys_of(me.slots)}, follows {me.primary}"))
            self.on_milestone(host.name)
        if me.slots or before.slots:
            self._check_single_server(host)

    def _fence_of(self, primary):
        """The offset below which the voters refuse a replica of this primary, unless its failover is forced."""
        cores = [self.machine(name)._core for name in self.up()]
        return max((core.peers[primary].announced.fence for core in cores if primary in core.peers), default=0)

    def _check_records(self, host):
        """An in-sync set that is recorded for the wrong shard does harm only much later, if at all."""
        for shard, noted in host.machine.view.in_sync.items():
            if noted.copies and self._shard_of_ballot.setdefault(noted.since[:2], shard) != shard:
                raise Violation(f"{host.name} has recorded an in-sync set for the wrong shard")
            if shard in self._revealed:
                self._check_electable_copies(shard)

    def _was_empty(self, name, primary):
        """Whether a primary's shard had no slots. A replaced primary cannot tell, so the slots' last servers do."""
        is_last_winner = self._elected_at.get(primary.shard_id, (0.0, name))[1] == name
        return (is_last_winner and not primary.slots) or primary.shard_id not in self._shard_of_key.values()

    def _writable(self, host):
        """The slots for which a node would acknowledge a write, and until when."""
        view, order = host.routed, self.stores[host.name].quorum_acks.order
        if host.machine is None or view is None or view.state != "ok" or not view.me.slots:
            return 0, 0.0
        until = min(granted_by_majority_until(host.machine._core), order.until) - host.skew
        is_stopped = order.refusal or order.copies is None or not host.paused_until <= self.now < until
        return (0, 0.0) if is_stopped else (view.me.slots & ~(view.doubted | bitmap_of(view.migrating)), until)

    def _check_single_server(self, host):
        had, until = self._served[host.name]
        slots, _ = self._served[host.name] = self._writable(host)
        if not slots or (slots == had and self.now < until):
            return
        self._shard_of_key.update(dict.fromkeys(self._keys_of(slots), self.shard_of(host.name)))
        for other in self.hosts.values() if self.shape.quorum or self.shape.has_list else ():
            if other is not host and (both := self._writable(other)[0] & slots & ~self.taken_back):
                raise Violation(f"{host.name} and {other.name} both serve slot {slots_of(both)[0]}")
