"""One shard on three simulated hosts, with a client that never stops, and with connections that can fail one by one."""

from __future__ import annotations

from collections import Counter, defaultdict
from heapq import heappop
from itertools import count
from math import inf

from shardkv.cluster import busy
from shardkv.cluster.bus.messages import needs_current_offset
from shardkv.cluster.effects import Fetch, Follow
from shardkv.cluster.events import Hinted, Received
from shardkv.replication.replica import ReplicaLink, Settings, State
from shardkv.replication.stuck_link import SilenceWatch
from tests.sim.conftest import NODE_TIMEOUT
from tests.sim.durable_world import STEP, DurableWorld
from tests.sim.voter_world import give_voters

HOSTS = ("n0", "n1", "n2")
#: A node reports ``Progress`` this often, or at once when its replicas change.
REPORT_SECONDS = 0.1
CLIENT_SECONDS = 0.05


class OutageWorld(DurableWorld):
    """``n0`` starts as the primary. With ``quorum``, the nodes have the production configuration."""

    def __init__(self, seed, *, quorum):
        self.dead_links = set()  #: bus links that lose every packet, and that neither end has closed
        self.dead_streams = set()  #: the replicas whose replication links are in that state
        self.without_data_port = set()  #: the hosts that can use only the bus
        self.seconds_per_message = defaultdict(float)
        self.events_seen = (
            Counter()
        )  #: by host, the messages that have arrived there and the changes of any node's view
        self.changes_seen = 0  #: only the changes
        self.refusals = 0  #: how often the client has found no node that would take its write
        self._watches = defaultdict(SilenceWatch)
        self._links = defaultdict(lambda: ReplicaLink(Settings(60, b"", b"", b"", 0), 0.0))
        self._chains = {name: iter(busy.make_chain(name.encode(), 100)) for name in HOSTS}
        self._report_at, self._values = defaultdict(float), count(1)
        super().__init__(3, seed, syncs=True, quorum=quorum, min_replicas=int(quorum), node_timeout=NODE_TIMEOUT)
        for name in HOSTS:
            self.reconfigure(name, last_hint=next(self._chains[name]))
        self.form_shards(1, 2)
        give_voters(self, *HOSTS)
        self.until(lambda: not quorum or self.machine("n0").copies_in_sync == 3, 30, "all copies are in sync")
        self.full_sync_seconds = 10 * NODE_TIMEOUT
        for host in self.hosts.values():
            host.disk_seconds = 0.004
        self._run_client()
        self.wait(0.2)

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
        serving = self.serving(0)
        for name in serving:
            for value in (next(self._values), next(self._values), None):
                self.ask(name, 0, value)
        self.refusals += not any(self._keeps_clients_waiting(name) or self._accepts(name) for name in self.up())
        self.after(CLIENT_SECONDS, self._run_client)

    def write_to_one_replica(self, name, replica):
        self.ask(name, 0, next(self._values))
        self.wait(0)
        if self.stores[replica].linked == name:
            self._replicate(self.hosts[replica], self.hosts[name])

    def _accepts(self, name):
        return self._serves(self.hosts[name], 0) and self._takes_writes(self.hosts[name])

    def _keeps_clients_waiting(self, name):
        is_paused = self.stores[name].quorum_acks.order.gathering or self.now < self.hosts[name].paused_until
        return self.view(name).me.slots and (self.is_frozen(name) or is_paused)

    def has_written_since(self, moment):
        """Whether a write that began at this time or later has been acknowledged."""
        return any(each.began >= moment and each.ended < inf and not each.reads for each in self.operations[-100:])

    # ---- slow requests

    def compute(self, name, seconds):
        """A node is inside one request for this long, and its second thread says so."""
        if name in self.serving(0):
            self.ask(name, 0, slow=seconds)
        self.after(0, self.freeze, name, seconds)
        interval = busy.HINT_INTERVAL * NODE_TIMEOUT
        for number in range(1, int(seconds / interval)):
            self.after(number * interval, self._send_hint, self.hosts[name], self.hosts[name].lives)

    def _send_hint(self, host, life):
        hint = Hinted(self.id(host.name), next(self._chains[host.name]))
        for peer in self.hosts.values() if host.lives == life and host.machine is not None else ():
            if (host.name, peer.name) not in self.cuts and (peer.name, host.name) not in self.cuts:
                self._inform(peer, peer.lives, hint)

    # ---- the bus

    def _handle(self, host, event):
        if self.is_frozen(host.name):
            super()._handle(host, event)
            return
        if isinstance(event, Received) and needs_current_offset(event.message):
            self._report_progress(host)
        view = host.machine.view
        super()._handle(host, event)
        changed = host.machine.view is not view and host.machine.view.differs_durably(view)
        self.changes_seen += changed
        if changed or isinstance(event, Received):
            self.events_seen.update(HOSTS if changed else [host.name])
        if isinstance(event, Received) and self.seconds_per_message[host.name]:
            self.freeze(host.name, self.seconds_per_message[host.name])

    def _send(self, host, send):
        if host.links.get(send.link) not in self.dead_links:
            super()._send(host, send)

    def _close(self, host, number):
        if host.links.get(number) in self.dead_links:
            del host.links[number]
        else:
            super()._close(host, number)

    # ---- replication

    def _flow(self):
        by_id = {self.id(name): host for name, host in self.hosts.items()}
        for name, host in self.hosts.items():
            if host.machine is not None and not self.is_frozen(name):
                self._replicate(host, by_id.get(self.source_of(host)))
                is_urgent = host.machine.failover_pending or host.machine.is_admitting
                if self.stores[name].quorum_acks.look(self.now) or is_urgent or self.now >= self._report_at[name]:
                    self._report_at[name] = self.now + REPORT_SECONDS - STEP / 2
                    self._report_progress(host)
        self.after(STEP, self._flow)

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
        if self._watches[host.name].finds_dead(link, self.now, NODE_TIMEOUT, is_behind=is_behind, heard_at=heard_at):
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
