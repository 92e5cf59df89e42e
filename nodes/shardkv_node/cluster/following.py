"""Points a replica's link at the node that the cluster machine names, and replaces the link when it is stuck."""

from collections.abc import Callable
from typing import TYPE_CHECKING

from shardkv.cluster.clients.routing import client_port
from shardkv.cluster.topology.nodes import FAILING, Node, NodeId
from shardkv.replication.replica import ReplicaLink, State
from shardkv.replication.stuck_link import OutageWatch, SilenceWatch

from ..process.clock import stopwatch

if TYPE_CHECKING:
    from shardkv.cluster.machine import ClusterMachine
    from shardkv.engine.engine import Engine

    from ..process.logs import Log


class Following:
    """Performs the effects ``Follow`` and ``Fetch`` on a replica."""

    def __init__(self, engine: Engine, machine: ClusterMachine, log: Log) -> None:
        self._engine = engine
        self._replication = engine.replication
        self._machine = machine
        self._log = log
        self._outages = OutageWatch()
        self._silences = SilenceWatch()
        self._leader: object = None  #: the last known leader of the shard, with its term and whether it had a set

    def address_of(self, node: Node) -> tuple[str, int]:
        """Return the address at which replicas reach a node."""
        return node.ip, client_port(node, self._engine.config.tls_replication)

    def follow(self, primary: Node) -> None:
        """Replicate from this node at its current address."""
        replication, address = self._replication, self.address_of(primary)
        if primary.ip and (replication.address != address or replication.sibling):
            replication.replicate_from(*address)
        else:
            replication.options_changed(frozenset())  # it may be another node at the same address
            replication.downstream.transport.resume_stream()  # its address may have only just been confirmed

    def fetch(self, sibling: NodeId) -> None:
        """Get the primary's last writes from another of its replicas."""
        node = self._machine.view.nodes.get(sibling)
        if node is not None and node.ip and self._replication.is_replica:
            self._replication.replicate_from(*self.address_of(node), sibling=sibling)

    @property
    def is_recovering(self) -> bool:
        """Whether ``check_link`` has yet to judge the link after an outage of the primary."""
        return self._replication.link is not None and self._outages.is_watching

    def check_link(self, redial: Callable[[], None]) -> None:
        """Dial again if that helps. Call this with each report of progress, after the machine has handled it."""
        link = self._replication.link
        if link is None or self._replication.sibling:
            return
        if self._is_stuck(link):
            self._log("notice", "The primary answers on the bus, but the link to it is stuck: reconnecting.")
            redial()
        elif self._has_new_leader() and link.state is State.CONNECT:
            redial()

    def _has_new_leader(self) -> bool:
        """A new primary refuses replicas until it leads its shard. Its writes may wait for this one, which should
        therefore not sit out its pause between two attempts."""
        view, before = self._machine.view, self._leader
        noted = view.in_sync.get(view.me.shard_id)
        if noted is not None and noted.leader == view.me.primary:
            self._leader = noted.ballot, bool(noted.number)
        return self._leader != before

    def _is_stuck(self, link: ReplicaLink) -> bool:
        machine, readiness, now = self._machine, self._engine.readiness, stopwatch()
        primary = machine.view.my_shard_primary
        mine, theirs = self._replication.history.offset, machine.offset_of(primary.id)
        heard = machine.is_in_sync or machine.is_standby
        if self._outages.finds_stuck(link, now, (mine, theirs), suspected=bool(primary.flags & FAILING), heard=heard):
            return True
        if readiness.pausing.until is not None or readiness.disk_fault is not None:
            return False  # this replica lags for a reason of its own
        timeout = machine.settings.node_timeout + machine.lateness
        heard_at = now - machine.silence_of(primary.id)
        return self._silences.finds_dead(link, now, timeout, is_behind=mine < theirs, heard_at=heard_at)
