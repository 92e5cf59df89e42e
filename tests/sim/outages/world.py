"""Shards on three simulated hosts, with a client that never stops, and with connections that can fail one by one.

Each shard has a node on each host. A host has the name of its first node, which is a voter.
"""

from collections import Counter, defaultdict
from heapq import heappop
from itertools import count, pairwise
from math import inf

from shardkv.cluster import busy
from shardkv.cluster.bus.messages import needs_current_offset
from shardkv.cluster.effects import Fetch, Follow
from shardkv.cluster.events import Hinted, LinkLost, Received
from shardkv.cluster.leases.write_lease import granted_by_majority_until
from shardkv.cluster.timing import HINT_INTERVAL, SLOWEST_PROGRESS
from shardkv.replication.replica import ReplicaLink, Settings, State
from shardkv.replication.stuck_link import SilenceWatch
from tests.sim.conftest import NODE_TIMEOUT
from tests.sim.durable_world import STEP
from tests.sim.migrating_world import MigratingWorld
from tests.sim.voter_world import give_voters

HOSTS = ("n0", "n1", "n2")
#: A node reports ``Progress`` this often, or at once when its replicas change.
REPORT_SECONDS = 0.1
CLIENT_SECONDS = 0.05
#: The slot that moves in the stories with a migration. It belongs to the first shard, and so does its key.
MOVING = 7


class OutageWorld(MigratingWorld):
    """The first nodes start as the primaries. With ``quorum``, the nodes have the production configuration."""

    def __init__(self, seed, *, quorum, shards=1):
        self.shards = shards
        self.keys = [16384 * shard // shards for shard in range(shards)]  #: those that the client uses
        self.dead_streams = set()  #: the replicas whose replication links are in that state
        self.without_data_port = set()  #: the hosts that can use only the bus
        self.series_ends = defaultdict(float)
        self.seconds_per_message = defaultdict(float)
        self.events_seen = Counter()  #: by node, the messages that have arrived there and the changes of any view
        self.changes_seen = 0  #: only the changes
        self.healthy = []  #: from the first fault on, the nodes of the other hosts
        self.safe_writes = []  #: those that these nodes have acknowledged
        self.refusals = 0  #: how often the client has found no node that would take its write
        self.is_idle = False  #: the client pauses, so nodes report ``Progress`` late
        self._last_step = None
        self._unread, self._inboxes = set(), {}
        self._watches = defaultdict(SilenceWatch)
        self._links = defaultdict(lambda: ReplicaLink(Settings(60, b"", b"", b"", 0), 0.0))
        self._chains = {name: iter(busy.make_chain(name.encode(), 200)) for name in self.nodes_on(*HOSTS)}
        self._report_at, self._values = defaultdict(float), count(1)
        super().__init__(3 * shards, seed, quorum=quorum, min_replicas=int(quorum), node_timeout=NODE_TIMEOUT)
        self.meddled = False
        for name in self.hosts:
            self.reconfigure(name, last_hint=next(self._chains[name]))
        self.form_shards(shards, 2)
        give_voters(self, *HOSTS)
        primaries = [self.machine(f"n{shard}") for shard in range(shards)]
        self.until(
            lambda: not quorum or all(each.copies_in_sync == 3 for each in primaries), 30, "all copies are in sync"
        )
        self.full_sync_seconds = 10 * NODE_TIMEOUT
        for host in self.hosts.values():
            host.disk_seconds = 0.004
        self._run_client()
        self.wait(0.2)

    def nodes_on(self, *hosts):
        """The names of the nodes on these hosts."""
        return [self.node_of(shard, host) for host in hosts for shard in range(self.shards)]

    def node_of(self, shard, host):
        """The name of a shard's node on a host."""
        return f"n{shard + (HOSTS.index(host) - shard) % 3 * self.shards}"

    def shard_of(self, name):
        return int(name[1:]) % self.shards

    def after(self, seconds, action, *arguments):
        """Call an action later."""
        self._at(self.now + seconds, action, *arguments)

    def run_until(self, condition, end):
        """Run one event at a time, and stop as soon as the condition holds. Returns False if time ran out first."""
        while not condition():
            if self._heap[0][0] > end:
                return False
            self.now, _, action, arguments = heappop(self._heap)
            action(*arguments)
        return True

    # ---- the client

    def _run_client(self):
        for key in () if self.is_idle else self.keys:
            owners = [name for name in self.up() if self.view(name).me.slots >> key & 1]
            for name in owners:
                if (name, key) not in self._unread:
                    self._send_requests(name, key)
            if key != MOVING:
                self.refusals += not any(
                    self._keeps_clients_waiting(name) or self._accepts(name, key) for name in owners
                )
        self.after(CLIENT_SECONDS, self._run_client)

    def _send_requests(self, name, key):
        """Requests wait in the socket of a node that stands still."""
        if self.is_frozen(name):
            self._unread.add((name, key))
            self._at(self.stores[name].frozen_until + 1e-6, self._send_requests, name, key)
            return
        self._unread.discard((name, key))
        for value in (next(self._values), next(self._values), None):
            self.ask(name, key, value)

    def _carry_out(self, host, life, operation, slow):
        is_paused = (host.name, operation.key) in self.in_transit and operation.value is not None
        if self._serves(host, operation.key) and not is_paused:
            super()._carry_out(host, life, operation, slow)

    def _reply(self, host, reply):
        key = reply.operation.key
        if key == MOVING or not host.settings.quorum:
            reply.ballot = (0, "")  # Only the leaders of one shard have ballots that can be compared.
        if not (host.settings.quorum or key == MOVING or reply.operation.reads) and self._has_successor(host, key):
            self.overlaps.append(f"{host.name} has acknowledged a write while its successor serves")
        if not host.settings.quorum and not self._has_lease(host):
            self.overlaps.append(f"{host.name} has replied without a lease")
        super()._reply(host, reply)
        if host.name in self.healthy and not reply.operation.reads:
            self.safe_writes.append(reply.operation)

    def _has_lease(self, host):
        return self.now + host.skew < granted_by_majority_until(host.machine._core)

    def _has_successor(self, host, key):
        epoch = host.machine.view.me.config_epoch
        later = (self.hosts[name] for name in self.up() if self.view(name).me.config_epoch > epoch)
        return any(other.machine.view.me.slots >> key & 1 and self._has_lease(other) for other in later)

    def write_to_one_replica(self, name, replica):
        self.ask(name, self.keys[self.shard_of(name)], next(self._values))
        self.wait(0)
        if self.stores[replica].linked == name:
            self._replicate(self.hosts[replica], self.hosts[name])

    def _accepts(self, name, key):
        return self._serves(self.hosts[name], key) and self._takes_writes(self.hosts[name])

    def _keeps_clients_waiting(self, name):
        is_paused = self.stores[name].quorum_acks.order.gathering or self.now < self.hosts[name].paused_until
        return self.view(name).me.slots and (self.is_frozen(name) or is_paused)

    def has_written_since(self, moment):
        """Whether a write that began at this time or later has been acknowledged."""
        return any(each.began >= moment and each.ended < inf and not each.reads for each in self.operations[-100:])

    def longest_pause(self, key, since):
        """The longest time since then in which no write to a key has succeeded."""
        writes = (each for each in self.operations if each.key == key and each.began >= since and not each.reads)
        moments = sorted([since, self.now, *(each.ended for each in writes if each.ended < inf)])
        return max(later - earlier for earlier, later in pairwise(moments))

    # ---- slow requests

    def compute(self, name, seconds):
        """A node is inside one request for this long, and its second thread says so."""
        self.ask(name, self.keys[self.shard_of(name)], slow=seconds)
        self.after(0, self.freeze, name, seconds)
        interval = HINT_INTERVAL * NODE_TIMEOUT
        for number in range(1, int(seconds / interval)):
            self.after(number * interval, self._send_hint, self.hosts[name], self.hosts[name].lives)

    def compute_in_series(self, name, seconds, count):
        """The next slow request begins as soon as the node runs requests again."""
        if self.is_frozen(name) or self.stores[name].quorum_acks.order.renewing:
            self.after(0.002, self.compute_in_series, name, seconds, count)
        elif count and name in self.up():
            self.compute(name, seconds)
            self.after(seconds + 0.0001, self.compute_in_series, name, seconds, count - 1)

    def _send_hint(self, host, life):
        hint = Hinted(self.id(host.name), next(self._chains[host.name]))
        for peer in self.hosts.values() if host.lives == life and host.machine is not None else ():
            if (host.name, peer.name) not in self.cuts and (peer.name, host.name) not in self.cuts:
                self._inform(peer, peer.lives, hint)

    # ---- the bus

    def _handle(self, host, event):
        if not (isinstance(event, Received | LinkLost) and self.seconds_per_message[host.name]):
            self._handle_now(host, event)
            return
        if (host.name, host.lives) not in self._inboxes:
            self.after(0, self._begin_reading, host, host.lives)
        self._inboxes.setdefault((host.name, host.lives), []).append(event)

    def _begin_reading(self, host, life):
        """A slow node handles all messages that have arrived. Its clients and replicas get their turn after that, and
        before the next messages, as in the real event loop."""
        events = self._inboxes.pop((host.name, life))
        if events and host.lives == life:
            self._inboxes[host.name, life] = []
            self.freeze(host.name, len(events) * self.seconds_per_message[host.name])
            self._finish_reading(host, life, events)

    def _finish_reading(self, host, life, events):
        if self.is_frozen(host.name):
            self._at(self.stores[host.name].frozen_until, self._finish_reading, host, life, events)
        elif host.lives == life and host.machine is not None:
            for event in events:
                self._handle_now(host, event)
            self.after(1.1 * STEP, self._begin_reading, host, life)

    def _handle_now(self, host, event):
        if self.is_frozen(host.name):
            super()._handle(host, event)
            return
        message = event.message if isinstance(event, Received) else None
        if message and (needs_current_offset(message) or (self.is_idle and host.machine.is_behind(message.header))):
            self._report_progress(host)
        view = host.machine.view
        super()._handle(host, event)
        changed = host.machine.view is not view and host.machine.view.differs_durably(view)
        self.changes_seen += changed
        if MOVING in self.keys:
            self._count_handover_step()
        elif changed or isinstance(event, Received):
            self.events_seen.update(HOSTS if changed else [host.name])

    def _count_handover_step(self):
        """The steps are those of the two tasks, and each change of the slot's owner on one of their disks."""
        step = self.progress, self.hosts["n0"].disk.me.slots, self.hosts["n1"].disk.me.slots
        if step != self._last_step:
            self._last_step = step
            self.events_seen.update(HOSTS)

    # ---- replication

    def _flow(self):
        by_id = {self.id(name): host for name, host in self.hosts.items()}
        for name, host in self.hosts.items():
            if host.machine is not None and not self.is_frozen(name):
                self._replicate(host, by_id.get(self.source_of(host)))
                late = SLOWEST_PROGRESS - REPORT_SECONDS if self.is_idle and host.machine.steady else 0
                is_urgent = host.machine.failover_pending or host.machine.is_admitting
                if (
                    self.stores[name].quorum_acks.look(self.now)
                    or is_urgent
                    or self.now >= self._report_at[name] + late
                ):
                    self._report_at[name] = self.now + REPORT_SECONDS - STEP / 2
                    self._report_progress(host)
        self._run_tasks()
        self.after(STEP, self._flow)

    def _is_cut(self, sender, receiver):
        return super()._is_cut(sender, receiver) or bool(
            sender and receiver and {sender, receiver} & self.without_data_port
        )

    def _replicate(self, host, primary):
        """A link that loses its packets stays open. A dial that loses them hangs until the replica gives it up."""
        if primary is None:
            return
        ends = (host.name, primary.name)
        is_cut = ends in self.cuts or ends[::-1] in self.cuts or self.without_data_port.intersection(ends)
        store, link, machine = self.stores[host.name], self._links[host.name], host.machine
        if is_cut and not store.linked:
            self.dead_streams.add(host.name)
        if not is_cut and host.name not in self.dead_streams:
            super()._replicate(host, primary)
            link.last_io = self.now
        link.state = State.CONNECTED if store.linked else State.CONNECTING
        is_behind, heard_at = (
            machine.offset_of(host.following) > len(store.log),
            self.now - machine.silence_of(host.following),
        )
        timeout = NODE_TIMEOUT + machine.lateness
        if self._watches[host.name].finds_dead(link, self.now, timeout, is_behind=is_behind, heard_at=heard_at):
            self._redial(host.name)

    def _redial(self, name):
        self.dead_streams.discard(name)
        self.stores[name].linked = ""

    def _perform(self, host, effect):
        if isinstance(effect, Fetch) or (isinstance(effect, Follow) and effect.primary != self.source_of(host)):
            self._redial(host.name)
        super()._perform(host, effect)

    def _acknowledge(self, primary, *details):
        """A node that has stood still runs its timers before it reads its sockets."""
        if self.stores[primary.name].frozen_until > self.now + STEP:
            self._at(self.stores[primary.name].frozen_until + 2 * STEP, self._acknowledge, primary, *details)
        else:
            super()._acknowledge(primary, *details)
