"""Interfaces that the layers above plug into the state. ``World`` and ``Transport`` have their own files."""

from collections.abc import Callable, Iterable, Sequence
from typing import TYPE_CHECKING, Final, Protocol

from ..cluster.migration.tasks import MigrationTask, Trimming
from ..cluster.proxy.remote_requests import Plan
from ..cluster.shared.shared_config import SharedConfig
from ..cluster.topology.nodes import Node, NodeId
from ..declaration.parsing import Body
from ..declaration.spec import Command
from ..errors import ReplyError
from ..scripting.port import CompiledCalls
from .session import Session

if TYPE_CHECKING:
    from ..cluster.admin.describe import LinkRecord
    from ..cluster.machine import ClusterMachine
    from ..cluster.migration.slot_state import SlotState
    from ..cluster.orders import AdminCommand
    from ..cluster.topology.view import ClusterView
    from ..resp.replies import EncodedParts, Reply
    from .scripting.running import Journal, Running


class SharedConfigPort(Protocol):
    """The options and users that belong to the cluster."""

    config: SharedConfig

    @property
    def needs_user(self) -> bool:
        """Whether some node is logged in to as a user, and not by the cluster's secret."""

    def store(self) -> bool:
        """Write ``config`` to disk. Returns whether it is there."""

    def spread(self, done: Callable[[bool], None]) -> bool:
        """Begin to send it to the reachable nodes; False if there are none. Later ``done`` is told whether any has
        stored it."""


class SlotJobPort(Protocol):
    """One atomic slot migration, as its source or its target sees it. Times are Unix seconds."""

    name: str
    operation: str
    slots: int
    source: str
    target: str
    created: int
    updated: int
    acknowledged: int
    state: str
    message: str
    session: Session | None  #: on the target, the source's connection
    is_watched: bool  #: it fails if the other side stays silent
    largest_request: int  #: on the target, in bytes

    @property
    def over(self) -> bool:
        """Whether it has ended, one way or another."""

    @property
    def remaining(self) -> int:
        """On the source, about the bytes of the changes that are still to be sent."""

    @property
    def unanswered_bytes(self) -> int:
        """On the source, the bytes that are queued or on their way."""

    def fail(self, message: str) -> None:
        """End it for this reason, unless it has ended or the target is taking the slots."""


class MigrationPort(Protocol):
    """The atomic slot migrations of a node, in both directions."""

    trimming: Trimming

    def migrate_slots(self, groups: list[tuple[int, str]], name: str = "") -> None:
        """Begin atomic migrations: sets of slots with the nodes that get them. Raises ReplyError, and begins none."""

    def slot_migrations(self) -> Sequence[SlotJobPort]:
        """Running and recent migrations."""

    def cancel_slot_migrations(self) -> bool:
        """Cancel the running migrations. Returns whether there were any."""

    def import_slots(self, slots: int, source: str) -> str:
        """Start a task that has the source migrate slots to this node; its ID. Raises ReplyError."""

    def migration_tasks(self) -> list[MigrationTask]:
        """Running and recent migrations in both directions, the newest first."""

    def cancel_migration_task(self, id: str) -> bool:
        """Cancel one; False if it is too late for that."""

    def begin_import(self, session: Session, name: str, source: str, slots: int) -> None:
        """Start accepting keys of these slots from their owner. Raises ReplyError."""

    def import_of(self, session: Session) -> SlotJobPort:
        """The import that a session has begun. Raises ReplyError for none, or one that has failed."""

    def prevent_migration_pause(self, on: bool) -> None:
        """Hold this node's atomic migrations after their snapshot, or let them finish."""

    def take_slots(self, session: Session, number: int, epoch: int) -> None:
        """Finish a session's import with the order ``TakeSlots``. Raises ReplyError."""


#: The reply to ``SendPublish`` if the message is queued, but its publisher should wait for the bus.
CONGESTED: Final = b"congested"


class ClusterPort(Protocol):
    """The cluster side of the node."""

    @property
    def shared(self) -> SharedConfigPort:
        """The cluster's options and users."""

    @property
    def machine(self) -> ClusterMachine:
        """The state machine, for CLUSTER INFO and the like."""

    @property
    def view(self) -> ClusterView:
        """The view for routing. It lags the machine's while a takeover of slots is being persisted."""

    def order(self, order: AdminCommand) -> Reply:
        """Run a CLUSTER subcommand that changes state. Returns its reply or a ReplyError."""

    @property
    def persisted(self) -> bool:
        """Whether the cluster state that this node is committed to is on disk."""

    def when_persisted(self, callback: Callable[[], None]) -> None:
        """Call back once ``persisted`` is true."""

    def endpoint_statistics(self) -> list[tuple[str, int]]:
        """The INFO fields of the endpoint port."""

    def when_uncongested(self, callback: Callable[[], None], *, sharded: bool = False) -> None:
        """Call back when a publisher that has got ``CONGESTED`` for this kind of message may go on."""

    def when_taken(self, slots: int, callback: Callable[[], None]) -> None:
        """Call back once this node no longer waits for its replicas in order to take these slots."""

    def slot_state_changed(self) -> None:
        """Replicated or loaded data has changed ``Sharding.slot_state``."""

    def copy_changed(self) -> None:
        """Tell the machine at once that this node's data have a new copy ID, or follow its primary again."""

    def why_give_no_sync(self, *, replaces_data: bool) -> str:
        """The error with which this node refuses a replica now; empty if there is none. ``replaces_data``: the replica
        is a member of the cluster, and needs a full sync."""

    def why_keep_copy(self, source: SlotState | None) -> str:
        """Why this replica must not load a snapshot with this slot state; empty if it may."""

    def depart(self) -> None:
        """Keys or clients are about to be sent to a target, so the open slots must be persisted."""

    def settle(self) -> None:
        """Persist the state now, blocking the node. Raises ReplyError on a disk error."""

    @property
    def migrations(self) -> MigrationPort:
        """The atomic slot migrations."""

    @property
    def why_unconfirmed(self) -> str:
        """Why no node may give up data on this one's word now; empty if it is the confirmed leader of its shard."""

    @property
    def checks_replicas(self) -> bool:
        """Whether this restarted primary is still checking if a replica has newer data, and must not sync them."""

    def lease_over(self) -> None:
        """The engine's lease has run out: renew it, or stop serving."""

    def links(self) -> list[LinkRecord]:
        """Records of the bus links for CLUSTER LINKS."""

    def link_totals(self) -> tuple[int, int]:
        """How many bus links there are, and how many bytes are queued on them."""

    def links_exceeded(self) -> int:
        """How many links were closed for exceeding their send buffer limit."""


class ForwarderPort(Protocol):
    """Sends requests to other nodes."""

    #: the nodes on which each client has watches, with the database and the name of each key
    watching: dict[Session, dict[NodeId, list[tuple[int, bytes]]]]

    def carry(self, session: Session, plan: Plan, done: Callable[[bytes | None], None]) -> None:
        """Run a plan for a client. ``done`` gets the reply, or None if the outcome is unknown."""

    def has_room(self, node: Node, resp3: bool, database: int) -> bool:
        """Whether ``carry_encoded`` takes requests for a node now."""

    def carry_encoded(
        self,
        node: Node,
        resp3: bool,
        database: int,
        requests: list[bytes],
        repeatable: bool,
        sender_of: Callable[[int], Session],
        returned: Callable[[list[bytes], bool], list[Session]],
    ) -> None:
        """Send the requests of many clients to a node, once. ``sender_of`` returns the client of a request, by its
        index. ``returned`` gets the replies that have arrived, and whether the other requests may have reached the
        node. It returns sessions whose output can be sent at once."""

    def disconnect(self, session: Session) -> None:
        """Drop a disconnected client."""

    def remembers(self, session: Session, node: NodeId) -> int:
        """The ID of the connection that has a client's watches on a node; 0 if they are gone."""

    def forget(self, session: Session, node: NodeId) -> None:
        """Remove a client's watches on a node."""

    def unblock(self, session: Session, *, error: bool) -> bool:
        """Unblock a client that is blocked on another node. Returns False if it is not."""


class TransactionsPort(Protocol):
    """The machine for transactions across shards."""

    def receive(self, session: Session, packed: Sequence[bytes]) -> Reply:
        """Serve another node's messages. Returns the reply. Raises ReplyError."""

    def freeze(self, session: Session, *, on: bool) -> bool:
        """Begin or cease to lock all shards for a client. Returns whether they are locked."""

    def cancel(self, session: Session, *, error: bool) -> bool:
        """Unblock a client that blocks in a transaction. Returns False if it does not."""

    def disconnect(self, session: Session) -> None:
        """Drop a disconnected client or node."""

    def statistics(self) -> Iterable[tuple[str, int]]:
        """Fields for INFO."""


class Peers(Protocol):
    """What the machine for transactions needs from its node."""

    def send(self, node: NodeId, on: str, words: list[bytes], returned: Callable[[bytes | None], None]) -> None:
        """Send a request on the RESP3 connection of that name. ``returned`` gets its reply, an error if it was not
        sent, or None if the connection was lost."""

    def end_round_soon(self) -> None:
        """Have the machine's ``send`` and ``on_round_end`` called."""


class ModulesPort(Protocol):
    """The loaded modules. They import ``Context``, so the engine loads them from a higher layer."""

    @property
    def added(self) -> list[str]:
        """The names of the modules that are not built in."""

    def listing(self) -> list[dict[bytes, Reply]]:
        """The modules as MODULE LIST and HELLO show them."""

    def has_type(self, name: str) -> bool:
        """Whether TYPE can reply with this name, given in lower case."""

    def load(self, name: str, arguments: Sequence[str]) -> str:
        """Load a module and return its name. Raises ReplyError."""

    def unload(self, name: str) -> None:
        """Unload a module. Raises ReplyError."""

    def service_classes(self, name: str) -> Iterable[type]:
        """The persistent services that a loaded module declares."""


class DataPlane(Protocol):
    """The compiled fast path, which caches some of the state in C fields."""

    skips_checks: bool
    pressed: bool  #: ``MemoryLimit.pressed``
    begun: int  #: ``BatchTime.horizon``

    def configure(self) -> None:
        """Read the cached flags and options again."""

    def learn_commands(self) -> None:
        """Read the command table again."""

    def accepts(self, session: Session) -> bool:
        """Whether ``feed`` may run this client's requests now."""

    def feed(self, session: Session, data: bytes, owner: object = None) -> bytes:
        """Run the requests in these bytes. Returns the rest, which is for ``Engine.run``."""

    def follow_primary(
        self, session: Session, data: bytes, begin: int, disagree: Callable[[list[bytes], ReplyError], None]
    ) -> tuple[int, int, int | None]:
        """``FastPath.apply_stream`` for a primary's stream, which is passed on; also the offset before its last
        GETACK."""

    def replay(
        self, session: Session, data: bytes, begin: int, disagree: Callable[[list[bytes], ReplyError], None]
    ) -> tuple[int, int, int]:
        """Apply the bytes of an AOF; see ``FastPath.replay``."""

    def give_way(self) -> None:
        """Hand the current round back to Python."""

    def unanswered(self) -> list[Session]:
        """The clients of the current round whose replies it still has."""


class NestedCalls(CompiledCalls, Protocol):
    """The fast path's entry point for commands inside EXEC and scripts."""

    #: unless None, it gets the words and the reply of each call that the fast path answers
    journal: Journal | None

    def begin(self, run: Running, free: bool, reads_only: bool, starved: bool) -> None:
        """Start a script. ``free``: the fast path may answer its calls; ``starved``: not those that need memory."""

    def allow_handlers(self, free: bool) -> None:
        """Say whether the fast path may answer the running script's calls from now on."""

    def end(self) -> None:
        """Answer no more calls of the script."""

    def execute(
        self,
        session: Session,
        queue: list[tuple[Command, list[bytes]]],
        in_python: Callable[[Session, Command, list[bytes], Body | None], bytes | EncodedParts],
    ) -> list[bytes | EncodedParts]:
        """Run a transaction, calling ``in_python`` for commands without a handler, with their compiled function if
        they have one. Returns the encoded replies."""

    def apply(
        self,
        session: Session,
        queue: list[tuple[Command, list[bytes]]],
        in_python: Callable[[Session, Command, list[bytes], Body | None], bytes],
    ) -> list[bytes]:
        """``execute`` as on a replica: all slots count as served, and nothing is refused."""
