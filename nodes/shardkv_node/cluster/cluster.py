"""Gives the cluster machine its bus and its nodes.conf, and performs its effects. The ``Bridge`` decides when the
machine and the engine learn of each other."""

import secrets
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path
from random import Random
from socket import socket
from typing import TYPE_CHECKING, Any

import trio

from shardkv.acl.node_login import login_of
from shardkv.acl.user import hashed
from shardkv.cluster.admin.describe import LinkRecord
from shardkv.cluster.bus.probes import CHECK_SECONDS
from shardkv.cluster.busy import read_hint
from shardkv.cluster.clients.front import KEY_SIZE
from shardkv.cluster.effects import AwaitCopies
from shardkv.cluster.events import (
    Event,
    Inherited,
    KeysLeft,
    Received,
    Reconfigured,
    Resolved,
)
from shardkv.cluster.machine import ClusterMachine
from shardkv.cluster.migration.orphan_slots import claims_of, foreign_slots
from shardkv.cluster.migration.slot_state import SlotState
from shardkv.cluster.orders import AdminCommand, ResetNode, SendPublish, SetSlotStable
from shardkv.cluster.quorum.agreement import had_quorum
from shardkv.cluster.settings import Settings
from shardkv.cluster.shared.shared_config import Entries, SharedConfig
from shardkv.cluster.timing import LATE, RENEWAL, SLOWEST_PROGRESS
from shardkv.cluster.topology.nodes import NodeId, bitmap_of
from shardkv.cluster.topology.view import ClusterView
from shardkv.commands.server.config import apply_config
from shardkv.config import Config
from shardkv.config.derivation import Derivation
from shardkv.engine.cluster.bridge import Bridge, Clocks
from shardkv.engine.cluster.progress import ReplicatedData
from shardkv.engine.engine import Engine
from shardkv.errors import ReplyError
from shardkv.resp.replies import OK, Reply
from shardkv.state.client_pause import FOREVER, Reason
from shardkv.state.ports import CONGESTED

from ..clients.dead_links import probe_when_idle
from ..clients.listeners import listen_tcp
from ..clients.reactor import Reactor
from ..disk.durable_files import FileLock
from ..disk.shared_config_file import shared_path
from ..endpoint.port import EndpointPort
from ..losses import what_failover_loses
from ..process import clock
from ..process.periodic import HAS_WORK, Rest, each_interval, repeat, wake_jobs
from ..process.tasks import start_task
from .bus import Bus
from .bus_links import BusLimits
from .config_sync import ConfigSync
from .definition_sync import DefinitionSync
from .dialling import Dialler
from .driver import ClusterDriver
from .following import Following
from .migration.abandoned_imports import AbandonedImports
from .migration.commands import MigrationCommands
from .migration.hidden_slots import HiddenSlots
from .migration.import_tasks import SlotImports
from .migration.jobs import SlotJobs
from .name_servers import NameServers
from .nodes_file import NodesFile
from .protected_bus import ProtectedBus
from .proxy.forwarder import RequestForwarder
from .proxy.transaction_links import TransactionLinks
from .publish_batches import PublishBatches
from .reset import NodeReset
from .routes import apply_routes
from .settings import settings_of, wish_of
from .slow_requests import SlowRequests
from .startup import first_view, lock_nodes_file
from .waiting_publishers import WaitingPublishers

if TYPE_CHECKING:
    from ..clients.tls import Tls
    from ..process.logs import Log

#: Seconds between ``Progress`` events: while something is under way, and during a manual failover.
PROGRESS_SECONDS = 0.1
HURRIED_SECONDS = 0.001
#: The regular ticks of a busy replica come late by one to five times this, depending on its ID.
STAGGER_SECONDS = 0.006


class ClusterNode:
    """Implements ``shardkv.state.ports.ClusterPort`` for the engine."""

    def __init__(
        self, engine: Engine, reactor: Reactor, derivation: Derivation, log: Log, path: Path, tls: Tls, shared: Entries
    ) -> None:
        config = engine.config
        self._engine = engine
        self._reactor = reactor
        self._config = config
        self._derivation = derivation
        self._log = log
        self._path = path.absolute()
        self._tls = tls
        self._clock = clock.SteadyClock()
        self._lock: FileLock
        self._listening: list[socket]
        self.machine: ClusterMachine
        self.bus: Bus
        self.driver: ClusterDriver
        self.hidden: HiddenSlots
        self.reset: NodeReset
        self._file = NodesFile(self._path, log, self._on_persisted, reactor, self._note_file_error)
        self._awaiting: list[Callable[[], None]] = []
        self._taking: list[tuple[int, Callable[[], None]]] = []  #: see ``when_taken``
        self._routed: ClusterView | None = None
        self._advances_seen = 0
        self._data: ReplicatedData
        self._bridge: Bridge
        self._has_free_slots = False  #: loaded keys are in slots that have no owner
        self._demoting = False  #: writes are paused until nodes.conf says that this node is a replica
        self._progress_needed = trio.Event()
        self.redial: Callable[[], None] = lambda: None  #: replaces the link to the primary
        self._names = NameServers(lambda places: self._submit(Resolved(places)), log)
        self._relay_key = secrets.token_bytes(KEY_SIZE)
        self.endpoint = EndpointPort(
            engine, reactor, tls, log, self._relay_key, self._relay_key_of, self._has_lost_alone, self._reconfigure
        )
        self.dialler = Dialler(config, tls, lambda node: login_of(config, by_secret=self.machine.shares_secret(node)))
        self.shared = ConfigSync(
            SharedConfig(shared), shared_path(self._path), self.dialler, reactor, log, self._reconfigure
        )
        self.shared.users_in_files = lambda: engine.clients.access.users.in_files

    # ---- start and stop

    def open(self) -> None:
        """Lock and read nodes.conf, or begin as a new node, and bind the bus port. Raises NodesFileFault and
        ListenFault."""
        self._lock = lock_nodes_file(self._path)
        view = first_view(self._file, self._path, self._config, self._log)
        self._derivation.has_quorum = had_quorum(view)
        self._derivation.update()
        settings = settings_of(self._config, self._relay_key, self.shared.digest, is_cache=self._derivation.is_cache)
        self.machine = self.shared.machine = ClusterMachine(
            view, settings, Random(secrets.randbits(128)), self._clock()
        )
        self._following = Following(self._engine, self.machine, self._log)
        self._slow = SlowRequests(self._engine, self._reactor, self.machine, self._log, self._reconfigure)
        self._listening = listen_tcp(self._config.bind, view.me.bus_port, self._config.tcp_backlog)
        secret = self._config.cluster_auth_secret
        if not secret and not self._passwords():
            who = "any program on this host" if self._config.protected_mode else "any host that reaches its port"
            self._log(
                "warning",
                f"The cluster bus is open: {who} can join. Set cluster-auth-secret or a "
                "password to require authentication.",
            )
        self.bus = Bus(
            deliver=self._deliver,
            after_messages=self._send_replies,
            keep_alive=lambda sock: probe_when_idle(sock, self._config),
            log=self._log,
            clock=self._clock,
            secret=secret,
            passwords=self._passwords,
            limits=self._bus_limits(),
            source=lambda: self._config.bind_source_addr or None,
            tls=lambda: self._tls if self._config.tls_cluster else None,
        )
        self.bus.use_secrets(secret, self._config.cluster_auth_secret_accepted)
        self.hidden = HiddenSlots(self._engine, self.machine, self._submit, lambda: self._jobs.arriving)
        self.driver = ClusterDriver(
            self.machine,
            self.bus,
            records=self._file,
            route=self._route,
            follow=self._follow,
            fetch=self._following.fetch,
            pause_writes=lambda seconds: self._bridge.pause_writes(seconds),  # noqa: PLW0108  # it is made later
            drop_slots=self.hidden.drop,
            count_keys=self._count_keys,
            resolve=self._names.ask,
            await_copies=self._await_copies,
            deliver=self._publish,
            log=self._log,
            clock=self._clock,
            gather=self.bus.gather,
            stagger=self._stagger,
            after_events=self._after_events,
        )
        self._published = PublishBatches(self.driver.order, self._clock)
        self._publishers = {
            sharded: WaitingPublishers(partial(self._is_congested, sharded=sharded), self.flush_woken)
            for sharded in (False, True)
        }
        self._data = ReplicatedData(self._engine, self.machine)
        self._engine.replication.downstream.copies_changed = self._report_progress_soon
        self._jobs = SlotJobs(self, self._engine, self._log)
        self._abandoned = AbandonedImports(self._engine, self, self._log)
        self._imports = SlotImports(self, self._jobs, self._engine.config)
        self.migrations = MigrationCommands(
            self._jobs,
            self._imports,
            self.hidden.trimming,
            lambda: self._definitions.view_changed(self.view, importing=True),
        )
        self._forwarder = RequestForwarder(
            self._reactor,
            self._config,
            self._engine.statistics.stats,
            views=lambda: self.view,
            dialler=self.dialler,
            log=self._log,
        )
        self._definitions = DefinitionSync(
            self._engine, self._forwarder, lambda: self.view, self.flush_woken, newborn=view.newborn
        )
        links = TransactionLinks(self._reactor, self._forwarder.pool, lambda: self.view)
        self._engine.join_cluster(self, self._forwarder, links)
        assert self._engine.proxy is not None
        self._proxy = self._engine.proxy
        self._proxy.configure()
        links.serve(self._proxy.transactions)
        clocks = Clocks(self._clock, clock.unix_ms, self._clock.to_stopwatch)
        self._bridge = Bridge(self._engine, self.machine, self.driver, self._data, self._reactor, clocks)
        self._reactor.check_lease_with(self._bridge.before_replies)
        if view.newborn:
            self._file.write(self.machine.view, urgent=True)  # the newborn mark applies to the first start only
        self._engine.sharding.migrating_keys.route(bytes(len(self._engine.sharding.served)))
        self._engine.world.on_options_changed.append(self._options_changed)  # type: ignore[attr-defined]  # a node's world, which has more than engines need

    def _bus_limits(self) -> BusLimits:
        config = self._config
        return BusLimits(
            sendbuf=config.cluster_link_sendbuf_limit, longest_delay=config.cluster_node_timeout / 1000 * LATE
        )

    def _submit(self, event: Event) -> None:
        self._bridge.submit(event)

    def _stagger(self) -> float:
        """All nodes have their regular ticks at the same moments, which saves idle ones a wake-up. The clients of a
        busy primary would wait for all those messages in a row, so its replicas send theirs a little later."""
        me = self.machine.view.me
        if self._bridge.is_idle or not (me.is_replica and self.machine.is_at_rest):
            return 0.0
        scale = min(self.machine.settings.node_timeout, 1.0)  # A tenth of the node timeout would count as a stall.
        return scale * STAGGER_SECONDS * (1 + int(me.id[:2], 16) / 64)

    def _relay_key_of(self, node: NodeId) -> bytes | None:
        return self.machine.relay_key(node)

    def _has_lost_alone(self, node: NodeId) -> bool:
        return self.machine.has_lost_alone(node)

    def _denies_link(self, peer: object) -> bool:
        asks_for_proof = self._config.cluster_auth_secret or self._config.tls_cluster or self._passwords()
        return not asks_for_proof and self._reactor.reception.denies(peer)

    def _passwords(self) -> list[bytes]:
        """The hashes of ``masterauth`` and of the default user's passwords, which include ``requirepass``."""
        masterauth = [hashed(self._config.masterauth)] if self._config.masterauth else []
        hashes = dict.fromkeys((*masterauth, *self._engine.clients.access.users.default.passwords))
        return [digest.encode() for digest in hashes]

    def claim_loaded(self) -> None:
        """After loading, set to importing the foreign slots that hold keys. Skips slots that are left from
        interrupted migrations or were lost during loading."""
        filled = self._filled_slots()
        self._data.is_starting = False
        self._progress_needed.set()  # its phase must not say "loading" until the next report
        self.slot_state_changed()
        if strays := bitmap_of(filled) & self.machine.inherited_strays:
            self._log("notice", f"{strays.bit_count()} slot(s) hold keys that a migration has left, which are hidden.")
        self.hidden.update()
        self._has_free_slots = bool(bitmap_of(filled) & ~self.machine.view.assigned)
        if foreign := foreign_slots(self.machine.view, filled):
            self._bridge.submit(KeysLeft(foreign))

    def _filled_slots(self) -> set[int]:
        return {slot for database in self._engine.keys.databases.opened for slot in database.live}

    def claim_free_slots(self) -> None:
        """Claim the unassigned slots that hold loaded keys, as soon as this node knows that it is still a primary."""
        if not self._has_free_slots:
            return
        self._bridge.report()
        if self.machine.view.me.is_primary and self.why_unconfirmed:
            return
        self._has_free_slots = False
        orders, lines = claims_of(self.machine.view, self._filled_slots())
        for line in lines:
            self._log("warning", line)
        for order in orders:
            reply = self._bridge.order(order)
            if isinstance(reply, ReplyError):
                self._log("warning", f"{order!r:.200} was refused: {reply.text}")

    def start(self, nursery: trio.Nursery) -> None:
        """Begin to serve the bus and the machine's deadlines."""
        self._imports.nursery = self._abandoned.nursery = nursery
        self._file.start(nursery)
        self.shared.start(nursery)
        self.bus.start(nursery)
        self._names.start(nursery)
        self._forwarder.start(nursery)
        self._bridge.report()
        door = ProtectedBus(self.bus.take, self._denies_link, self._log)
        self.endpoint.start(nursery, self._listening, door.take, self._take_hint)
        start_task(nursery, "The cluster's timers", self.driver.run, vital=True)
        start_task(
            nursery, "Reporting progress", repeat, PROGRESS_SECONDS, self._report_progress, self._rest, vital=True
        )
        start_task(nursery, "Reporting progress", self._report_progress_often, vital=True)
        start_task(nursery, "Migrating slots", self._jobs.run, vital=True)
        start_task(nursery, "Deleting slots", self.hidden.run, vital=True)
        start_task(nursery, "Sending published messages", self._published.run)
        for publishers in self._publishers.values():
            start_task(nursery, "Releasing publishers", publishers.run)
        start_task(nursery, "Probing bus links", repeat, CHECK_SECONDS, self._check_links, each_interval(CHECK_SECONDS))
        start_task(nursery, "Fetching definitions", self._definitions.run)

    def _check_links(self) -> None:
        self.bus.check_links(
            self.machine.settings.node_timeout, partial(self.machine.excuses_silence, now=self._clock())
        )

    def _is_congested(self, *, sharded: bool) -> bool:
        """Whether a link that carries this kind of message cannot keep up."""
        slow = self.bus.congested_nodes()
        return bool(slow) and (not sharded or any(mate.id in slow for mate in self.machine.view.shard_mates))

    def _report_progress(self) -> None:
        """Report ``Progress`` to the machine, and continue whatever waits for that."""
        self._bridge.tend()
        self._derive_durability()
        self.claim_free_slots()
        taking, self._taking = self._taking, []
        for slots, callback in taking:
            self.when_taken(slots, callback)
        self.endpoint.check_view(self.view)
        self._jobs.check_links()
        self._proxy.announce()
        if not (self._data.is_starting or self._engine.readiness.loading):
            self.hidden.report_emptied()
        self._following.check_link(self.redial)
        self._slow.check_in()
        self._reactor.flush_woken()
        if self.machine.failover_pending or (self.machine.is_admitting and self.driver.persisted):
            self._progress_needed.set()

    def _rest(self) -> Rest:
        """A steady node reports writes as often as it renews its lease. Whatever ends that state causes a report: an
        event of the machine, or a reply that waits long for replicas."""
        replication = self._engine.replication
        is_waiting = (
            self._data.is_starting
            or self._has_free_slots
            or self._taking
            or self._bridge.is_pausing
            or self._jobs.is_running
            or self.machine.leftover_strays
            or self._following.is_recovering
            or (replication.is_replica and not replication.linked)
        )
        self._bridge.rests = self.machine.steady and not is_waiting
        renewal = self.machine.settings.node_timeout * RENEWAL
        return Rest(every=SLOWEST_PROGRESS / 2, under_requests=renewal) if self._bridge.rests else HAS_WORK

    def _after_events(self, has_news: bool) -> None:
        if has_news or (self._bridge.rests and not self.machine.steady):
            wake_jobs()

    def _report_progress_soon(self) -> None:
        self._progress_needed.set()
        self._reactor.yield_soon()

    async def _report_progress_often(self) -> None:
        """Report ``Progress`` at once on request, and so more often while a manual failover waits for this node."""
        while True:
            await self._progress_needed.wait()
            self._progress_needed = trio.Event()
            self._report_progress()
            await trio.sleep(HURRIED_SECONDS)

    def send_published(self) -> None:
        """Send the messages of PUBLISH that wait for their batch. Call this before the bus stops."""
        self._published.flush()

    def close(self) -> None:
        """Write nodes.conf a last time and release the lock."""
        self._file.write(self.machine.view, urgent=False)
        self._file.settle()  # The file's thread still runs if the node stops during a script.
        self._lock.release()

    # ---- effects

    def _deliver(self, event: Any) -> None:
        if isinstance(event, Received) and event.message.header.sender in self.bus.unreachable:
            return
        self._reactor.on_turn()  # One turn of the loop can bring a voter hundreds of events.
        message = event.message if isinstance(event, Received) else None
        advances = self.machine.advances
        self._bridge.submit(event)
        if message is not None:
            header = message.header
            self._slow.note_sender(header.sender)
            if header.shared != self.shared.digest:
                self.shared.differs(header.sender, header.shared)
            if self.machine.advances == advances and not self.machine.is_behind(header):
                return
        self.endpoint.check_view(self.view)
        if self.machine.failover_pending:
            self._progress_needed.set()
        if message is None:
            self._reactor.flush_woken()

    def _send_replies(self) -> None:
        """Most messages are routine, and give the clients nothing."""
        if self._advances_seen != self.machine.advances or self._reactor.has_woken:
            self._advances_seen = self.machine.advances
            self._reactor.flush_woken()

    def _take_hint(self, data: bytes) -> None:
        hint = read_hint(data)
        if hint.node not in self.bus.unreachable:
            self._bridge.submit(hint)

    def _on_persisted(self) -> None:
        """Resume what was waiting for nodes.conf. Clients that sent CLUSTER commands come first, because becoming a
        replica disconnects all blocked clients."""
        if self._awaiting and self.driver.persisted:
            awaiting, self._awaiting = self._awaiting, []
            for callback in awaiting:
                callback()
        bus_effects = self.driver.bus_effects
        self.driver.on_written()
        if self._demoting and (self.driver.persisted or self._engine.readiness.is_replica):
            self._demoting = False
            self._engine.readiness.unpause(Reason.DEMOTION)
        if self.driver.bus_effects != bus_effects:
            self._reactor.yield_soon()  # let the bus send its messages
        self._reactor.flush_woken()

    def _route(self, view: ClusterView) -> None:
        self._bridge.write_slot_state()
        if view.me.is_replica and not self._engine.readiness.is_replica:
            self._begin_demotion()
        self.hidden.apply_view(view)
        before, self._routed = self._routed or view, view
        self._remember(before, view)
        if view.given_up != before.given_up and not self.may_sync():
            self._engine.replication.downstream.transport.break_link()
        self.endpoint.on_view_change(view)
        apply_routes(self._engine, before, view)
        if self._bridge.rests and view.in_sync.get(view.me.shard_id) != before.in_sync.get(view.me.shard_id):
            self._progress_needed.set()  # A new leader may be waiting for this replica.
        self._definitions.view_changed(view)
        self._proxy.view_changed()

    def _remember(self, before: ClusterView, view: ClusterView) -> None:
        """Keep what clients still need of the view before."""
        sharding = self._engine.sharding
        if view.assigned:
            sharding.former_view = None
        elif len(view.nodes) == 1 and before.assigned and not before.me.slots:
            sharding.former_view, sharding.has_former_clients = before, False

    def _begin_demotion(self) -> None:
        """Stop the writes that routing does not redirect. ``Follow`` waits for nodes.conf, and would discard them."""
        self._jobs.fail_imports("This node has become a replica")
        if not self.driver.persisted:
            self._demoting = True
            self._engine.readiness.pause(FOREVER, True, Reason.DEMOTION)

    def _follow(self, primary: NodeId | None) -> None:
        """Replicate this node at its current address, or stop replicating."""
        self._proxy.view_changed()
        if primary is None:
            self._engine.replication.promote()
            self._bridge.write_slot_state()
            return
        node = self.machine.view.nodes.get(primary)
        if node is None:
            return  # forgotten while nodes.conf was being written; another Follow comes next
        self.slot_state_changed()
        self._following.follow(node)

    def may_sync(self) -> bool:
        """Whether this replica may sync from its primary's address."""
        return self.machine.may_ask_for_sync or bool(self._engine.replication.sibling)

    def lease_over(self) -> None:
        """See ``ClusterPort``."""
        self._bridge.lease_over()

    def _await_copies(self, order: AwaitCopies) -> None:
        """Hold replies until these copies acknowledge, and the lease proves that no other node led meanwhile."""
        if self.machine.is_admitting:
            self._report_progress_soon()
        before = self._engine.replication.quorum_acks.order
        if replace(order, serial=before.serial, until=before.until) != before:
            wake_jobs()
        self._bridge.await_copies(order)

    def _count_keys(self, slots: int) -> None:
        """Report which of these foreign slots hold keys. During loading, ``claim_loaded`` does that later."""
        if not self._data.is_starting:
            self.hidden.report_visible_keys(slots)
        self._bridge.report()

    def _publish(self, channel: bytes, payload: bytes, sharded: bool) -> None:
        self._engine.observers.messages.deliver(channel, payload, sharded)

    # ---- options

    def _reconfigure(self) -> None:
        self._bridge.submit(Reconfigured(self._settings()))

    def _settings(self) -> Settings:
        replica_port, is_cache = self.endpoint.listening.replica_port, self._derivation.is_cache
        settings = settings_of(self._config, self._relay_key, self.shared.digest, replica_port, is_cache=is_cache)
        return replace(settings, last_hint=self._slow.last_hint, hint_chains=self._slow.chains)

    def _derive_durability(self) -> None:
        """A change takes the same path as one by CONFIG SET."""
        if self.machine.settings.wish is not wish_of(self._config, is_cache=self._derivation.is_cache):
            self._reconfigure()
        if self._config.is_given(Config.durability):
            return
        if (has_quorum := self.machine.why_no_quorum is None) != self._derivation.has_quorum:
            self._derivation.has_quorum = has_quorum
            self._engine.world.options_changed(self._derivation.update())
            apply_config(self._engine.context)
            self._log("notice" if has_quorum else "warning", what_failover_loses(self._engine))

    def _options_changed(self, names: frozenset[str]) -> None:
        self._proxy.configure()
        self.endpoint.update_ports()
        if names & {"port", "tls-port", "endpoint-port", "metrics-port", "availability-zone", "durability"} or any(
            name.startswith(("cluster-", "min-replicas-", "replica-priority")) for name in names
        ):
            self.bus.limits = self._bus_limits()
            self.bus.use_secrets(self._config.cluster_auth_secret, self._config.cluster_auth_secret_accepted)
            self._reconfigure()
            self._route(self.view)
        if "cluster-node-timeout" in names:
            self.bus.renew_keep_alive()
        if "tls-replication" in names and self._engine.readiness.is_replica and self.view.me.primary:
            self._follow(self.view.me.primary)

    # ---- for commands

    def order(self, order: AdminCommand) -> Reply:
        """Execute a CLUSTER command that changes state and return its reply."""
        if type(order) is SendPublish:
            self._published.add(order)
            return CONGESTED if self._is_congested(sharded=order.sharded) else OK
        return self.reset.perform(order, self._reset_view) if type(order) is ResetNode else self._give_order(order)

    def _give_order(self, order: AdminCommand) -> Reply:
        bus_effects = self.driver.bus_effects
        reply = self._bridge.order(order)
        if type(order) is SetSlotStable:
            self._abandoned.abandon(order.slot)
            self._reactor.yield_soon()
        if self.machine.failover_pending:
            self._progress_needed.set()
            self._reactor.yield_soon()
        if self.driver.bus_effects != bus_effects:
            self._reactor.yield_soon()  # let the bus send its messages
        return reply

    def _reset_view(self, order: ResetNode) -> Reply:
        reply = self._give_order(order)
        self._file.settle()  # A replica stops replicating now.
        return reply

    @property
    def view(self) -> ClusterView:
        """See ``ClusterPort``."""
        return self.machine.view if self.driver.persisted else self.driver.routed or self.machine.view

    def _note_file_error(self, error: str) -> None:
        self._engine.readiness.nodes_conf_error = error

    @property
    def persisted(self) -> bool:
        """Whether all of this node's commitments are in nodes.conf."""
        return self.driver.persisted

    def depart(self) -> None:
        """See ``ClusterPort``."""
        self.driver.depart()

    def when_persisted(self, callback: Callable[[], None]) -> None:
        self._awaiting.append(callback)

    def when_uncongested(self, callback: Callable[[], None], *, sharded: bool = False) -> None:
        """See ``ClusterPort``."""
        self._publishers[sharded].add(callback)

    def when_taken(self, slots: int, callback: Callable[[], None]) -> None:
        """See ``ClusterPort``."""
        if slots & self.machine.taking:
            self._taking.append((slots, callback))
            self._report_progress_soon()  # writes to these slots wait meanwhile
        else:
            callback()

    def slot_state_changed(self) -> None:
        """See ``ClusterPort``. Of the states in the node's own files, only the last one counts."""
        if not self._data.is_starting and (self._engine.replication.is_replica or self.machine.view.me.is_replica):
            self._bridge.submit(Inherited(self._engine.sharding.slot_state))

    def copy_changed(self) -> None:
        """See ``ClusterPort``."""
        self._bridge.report()

    def why_keep_copy(self, source: SlotState | None) -> str:
        """See ``ClusterPort``."""
        self._bridge.report()
        return self.machine.why_keep_copy(source)

    def settle(self) -> None:
        """See ``ClusterPort``."""
        self._file.settle()
        if not self.driver.persisted:
            raise ReplyError("ERR The cluster config file can't be updated. Check the server logs.")

    def endpoint_statistics(self) -> list[tuple[str, int]]:
        """See ``ClusterPort``."""
        return self.endpoint.statistics()

    def flush_woken(self) -> None:
        """Send the replies that a background task has produced."""
        self._reactor.flush_woken()

    @property
    def checks_replicas(self) -> bool:
        """See ``ClusterPort``."""
        return bool(self.why_give_no_sync(replaces_data=False))

    def why_give_no_sync(self, *, replaces_data: bool) -> str:
        """See ``ClusterPort``."""
        return self.machine.why_give_no_sync(self._clock(), replaces_data=replaces_data)

    @property
    def why_unconfirmed(self) -> str:
        """See ``ClusterPort``."""
        return self.machine.why_unconfirmed(self._clock())

    def part_from(self, nodes: frozenset[NodeId]) -> frozenset[tuple[str, int]]:
        """Drop the bus messages of these nodes (DEBUG PARTITION) and return their addresses."""
        self.bus.unreachable = nodes
        parted = [self.machine.view.nodes[node] for node in nodes if node in self.machine.view.nodes]
        return frozenset(map(self._following.address_of, parted))

    def links(self) -> list[LinkRecord]:
        """Records of the bus links."""
        return list(self.bus.statistics().links)

    def link_totals(self) -> tuple[int, int]:
        """See ``ClusterPort``."""
        return self.bus.totals()

    def links_exceeded(self) -> int:
        """How many links were closed for exceeding the send buffer limit."""
        return self.bus.sendbuf_exceeded
