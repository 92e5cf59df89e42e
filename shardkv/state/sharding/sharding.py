"""The node's place in a cluster. A standalone node serves all slots."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from ...cluster.migration.slot_state import SlotState
from ...config import Config
from ...declaration.spec import Command
from ...keyspace.slots import SLOT_COUNT, key_slot
from ..batch_time import BatchTime
from ..mode import Mode
from ..ports import ClusterPort, ForwarderPort, TransactionsPort
from ..readiness import CheckReason, Readiness
from ..scripting.running import Journal
from ..session import Session
from ..world import World
from .ledger import Ledger
from .locks import Locks
from .migrating_keys import MigratingKeys
from .replica_reads import ReplicaReads
from .revisions import Revisions
from .slot_maps import SlotMaps

if TYPE_CHECKING:
    from ...cluster.topology.view import ClusterView

#: How many clients that have fetched the slot map are remembered.
_MAP_READERS_MAX: Final = 4096
#: A script with more bytes of arguments begins as a transaction, whose limits may refuse it before it writes.
_TAKEN_OVER_BYTES_MAX: Final = 1_000_000


@dataclass(slots=True)
class Gathering:
    """The requests to all shards of a command that is a step of a transaction. It is abandoned at the first one that
    has no answer yet."""

    answers: Iterator[bytes]
    unanswered: list[bytes] | None = None


class Sharding:
    """The slots that this node serves, and its connections to the cluster."""

    def __init__(self, config: Config, world: World, readiness: Readiness, time: BatchTime) -> None:
        self._readiness = readiness
        self._time = time
        self.cluster: ClusterPort | None = None
        #: the cluster from which this node was removed, until it joins one or gets slots
        self.former_view: ClusterView | None = None
        self.has_former_clients = False  #: it has redirected a client to that cluster
        self.forwarder: ForwarderPort | None = None
        self.transactions: TransactionsPort | None = None
        #: blocks the client of a script that needs another shard, and finishes that as a transaction
        self.take_over: Callable[[Session, Command, list[bytes], Journal], Any] | None = None
        self.own_ports = Mode.REDIRECTED  #: the mode that the node's own ports offer
        self.proxying = False  #: a port offers a mode that forwards
        self.spanning = False  #: a port offers one that spans
        self.ordering = False  #: a pipeline has requests of only one slot in flight
        #: the clients that have fetched the slot map from this node, as far as ``identity_of`` tells them apart
        self.map_readers: dict[bytes, None] = {}
        self.slot_maps = SlotMaps()
        self.routing = False  #: requests may have to be redirected or postponed
        self.whole = False  #: all slots are served here and none is leaving; see ``stands_alone``
        self.on_split: Callable[[], None] = lambda: None  #: called when that ends
        self._serves_all = self._moves_slots = False
        self.served = bytearray(b"\x01" * SLOT_COUNT)  #: 1 for each slot that needs no routing check
        self.exported: frozenset[int] = frozenset()  #: slots in the MIGRATING state
        self.imported: frozenset[int] = frozenset()  #: slots in the IMPORTING state
        self.hidden: dict[int, None] = {}  #: slots whose keys are not this node's; see ``Database``
        self.migrating_keys = MigratingKeys(world, readiness.wake_up, self.served, self.configure)
        self.replica_reads = ReplicaReads(readiness)
        self.revisions = Revisions(config)
        self.locks = Locks(world, readiness)
        self.ledger = Ledger(self.locks, time)
        self.slot_state: SlotState | None = None  #: the last one in the history of the data
        self.gathering: Gathering | None = None  #: of the running command

    def configure(self) -> None:
        """Call after the node has joined a cluster, or a migration has started or ended."""
        self.replica_reads.clustered = self.cluster is not None
        self._readiness.require_checks(CheckReason.KEYS_IN_TRANSIT, self.migrating_keys.guarded)
        routing = self.cluster is not None or bool(self.migrating_keys)
        whole = self._serves_all and not self._moves_slots and not self.migrating_keys
        split = self.whole and not whole
        if (routing, whole) != (self.routing, self.whole):
            self.routing, self.whole = routing, whole
            self._readiness.update_fast_path()
        if split:
            self.on_split()

    def serve_all(self, on: bool) -> None:
        """Whether the view lets this node serve every slot."""
        self._serves_all = on
        self.configure()

    def move_slots(self, on: bool) -> None:
        """Whether an atomic migration runs."""
        self._moves_slots = on
        self.configure()

    def stands_alone(self, session: Session) -> bool:
        """Whether a client's keys are treated as on a standalone server, without such rules as one slot a request."""
        if not (self.whole and session.mode.spans):
            return self.cluster is None or session.mode is Mode.REPLICA
        return self.forwarder is None or session not in self.forwarder.watching

    def routes(self, session: Session) -> bool:
        """Whether a client's requests may have to be redirected or postponed."""
        return self.routing and (self.cluster is None or not self.stands_alone(session))

    @property
    def reaches_all_primaries(self) -> bool:
        """Whether the bus is connected to all other nodes that have slots."""
        if self.cluster is None:
            return True
        seen, view = self.cluster.machine.liveness(), self.cluster.machine.view
        return all(each.connected for node, each in seen.items() if view.nodes[node].slots)

    def inherit(self, packed: bytes | None) -> None:
        """A primary's stream, a snapshot or the AOF sets ``slot_state``. Raises Malformed."""
        if self.cluster is not None:
            self.slot_state = None if packed is None else SlotState.unpack(packed)
            self.cluster.slot_state_changed()

    def lease_over(self) -> None:
        """Make the cluster renew the lease or stop serving."""
        if self.cluster is not None:
            self.cluster.lease_over()

    @property
    def sharded(self) -> bool:
        """Whether other shards hold keys and can be queried."""
        if self.cluster is None or self.forwarder is None or not self._time.horizon:
            return False
        view = self.cluster.view
        own = (view.myself, view.me.primary)
        return bool(view.migrating) or any(node.slots and node.id not in own for node in view.nodes.values())

    @property
    def monitored(self) -> bool:
        """Whether this node has a MONITOR client."""
        return CheckReason.MONITORED in self._readiness.check_reasons

    def can_ask_primary(self, session: Session) -> bool:
        """Whether this is a replica in a cluster that is up, and the client has not come by the replica port."""
        if self.cluster is None or self.forwarder is None or not self._time.horizon or session.mode is Mode.REPLICA:
            return False
        return bool(self.cluster.view.me.is_replica) and self.cluster.view.state == "ok"

    def unwatch(self, session: Session) -> None:
        """Remove a client's watches on other nodes."""
        if self.forwarder is not None:
            for node in self.forwarder.watching.pop(session, ()):
                self.forwarder.forget(session, node)

    def forget(self, session: Session) -> None:
        """Drop the postponed and forwarded requests of a disconnected client."""
        self.migrating_keys.forget(session)
        self.locks.forget(session)
        if self.forwarder is not None:
            self.forwarder.disconnect(session)
        if self.transactions is not None:
            self.transactions.disconnect(session)

    def may_forward(self, session: Session, command: Command) -> bool:
        """Whether ``cluster-proxy`` may forward this client's command."""
        if session.mode is not Mode.FORWARDED:
            return session.mode.forwards
        limited = session.user is not None and not session.user.unrestricted
        return session.tracking is None and not (limited and command.checks_permissions)

    def could_take_over(self, session: Session, words: list[bytes]) -> bool:
        """Whether a transaction could finish a client's script, at any of its calls, without waiting for a lock."""
        if not session.mode.spans or session.is_primary or self.stands_alone(session):
            return False
        if session.tracking is not None or session.script_debug or len(words) < 4 or words[2] == b"0":
            return False
        is_free = not (self.locks.holds or self.locks.keys or self.locks.queue)
        return is_free and self.served[key_slot(words[3])] == 1 and sum(map(len, words)) < _TAKEN_OVER_BYTES_MAX

    @property
    def skips_checks(self) -> bool:
        """See ``Readiness``."""
        return self._readiness.skips_checks

    def gave_map(self, session: Session) -> None:
        """A client has fetched the slot map, so it probably routes its own requests."""
        if self.own_ports.forwards and not session.knows_cluster:
            self.map_readers[identity_of(session)] = None
            if len(self.map_readers) > _MAP_READERS_MAX:
                del self.map_readers[next(iter(self.map_readers))]


def identity_of(session: Session) -> bytes:
    """What all connections of one client have in common: its host, library and user."""
    host, user = session.address.rpartition(":")[0].encode(), b"" if session.user is None else session.user.name
    return b" ".join((host, session.library_name, session.library_version, user))
