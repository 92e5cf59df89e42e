"""The state of one client connection, without its socket. The node sends what collects in ``out``."""

from collections import OrderedDict, deque
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final

from ..declaration.flags import Flags
from ..extensions import SharedField
from ..pubsub.notify import key_of_event
from .mode import Mode

if TYPE_CHECKING:
    from ..acl.selector import Selector
    from ..acl.user import User
    from ..declaration.spec import Command
    from ..keyspace.database import Database
    from ..pubsub.channels import ChannelKind
    from ..pubsub.tracking import Tracking
    from ..replication.primary import Replica

#: The overhead in bytes of one watched key, subscription or tracking prefix.
NAME_BYTES: Final = 400
#: Up to this many bytes of such names are not accounted separately.
FEW_NAMES_BYTES: Final = 4096
#: The approximate size of a session without its buffers, in bytes.
SESSION_BYTES: Final = 1600
#: The address of the session that runs the steps of transactions across shards.
STEPS: Final = "transaction"

#: What a client waits for at a key: True for the key to exist, the name of a consumer group, or None for anything else.
type Need = bool | bytes | None
#: A database's number and a key.
type Place = tuple[int, bytes]


class Waiters(OrderedDict["Session", Need]):
    """The blocked clients of one key, in order. A plain dict would be slow to find its first after many deletions."""

    __slots__ = ("needs", "place")

    place: SharedField[Place]
    needs: SharedField[dict[Need, int]]  #: how many clients have each need


@dataclass(slots=True)
class DelayedInvalidations:
    """The invalidations that must follow the reply of a blocked client, because it may show the keys as they were."""

    keys: dict[bytes, bool]  #: each key that the request reads, and whether it has changed meanwhile
    all_keys: bool = False  #: the client must drop its whole cache


@dataclass(slots=True)
class Blocked:
    """A blocked command. ``attempt`` runs when one of ``keys`` was touched, and returns the reply or None."""

    keys: SharedField[tuple[bytes, ...]]
    deadline: SharedField[int | None]  #: Unix milliseconds, None: no timeout
    attempt: SharedField[Callable[[Any], Any]]
    on_timeout: SharedField[Any]
    db: SharedField[Database]
    command: SharedField[Command]
    words: SharedField[list[bytes]]
    since: SharedField[int]
    propagate: bool = True
    woken_by: bytes = b""  #: the key that was touched last
    spent: SharedField[float] = 0.0  #: execution time in seconds, excluding the wait
    again: int | None = None  #: when to try although no key was touched, in Unix milliseconds
    needs_key: SharedField[bool] = False  #: a key that does not exist cannot end the wait
    group: bytes | None = None  #: it waits at its only key for what the group has not delivered, and for nothing else
    after: int | None = None  #: an XREAD of one stream waits for entries after this ID
    elsewhere: SharedField[bool] = False  #: it was forwarded to another node
    pinning: bool = False  #: such an XREAD whose ``$`` has yet to be read there
    restartable: bool = False  #: a command in slices that has changed nothing yet, and whose keys may move meanwhile
    done: bool = False  #: the command has taken effect and only its reply waits, so nothing may interrupt it
    invalidations: DelayedInvalidations | None = None  #: if the client caches what its request reads
    # ---- written by ``BlockedClients``
    due: SharedField[int | None] = None  #: see ``Deadlines``
    among: SharedField[tuple[Waiters, ...]] = ()  #: the blocked clients of each of its keys

    @property
    def waits_for_others(self) -> bool:
        """Whether the request may wait without end, as BLPOP does, and not just for the answer of another node."""
        return bool(self.keys or self.again) or Flags.BLOCKING in self.command.flags


@dataclass(slots=True, eq=False)
class Session:
    """One client. Times are Unix milliseconds."""

    id: SharedField[int]
    db: SharedField[Database]
    created: SharedField[int]
    address: SharedField[str] = ""
    local_address: SharedField[str] = ""
    fd: SharedField[int] = -1
    name: SharedField[bytes] = b""
    library_name: SharedField[bytes] = b""
    library_version: SharedField[bytes] = b""
    resp3: SharedField[bool] = False
    user: SharedField[User | None] = None  #: None: this node itself, which may do everything
    authenticated: bool = True
    plain: SharedField[bool] = True  #: no gate applies to this client; see ``refresh``
    on_fast_path: SharedField[bool] = True  #: plain, except that it may be restricted, track keys or have sent READONLY
    queues_on_fast_path: SharedField[bool] = True  #: the same whether in MULTI or not, and without READONLY
    unhindered: SharedField[bool] = True  #: ``on_fast_path`` whether in MULTI, blocked or neither
    restricted: SharedField[bool] = False  #: ACL rules or a RESP2 subscription may forbid a request
    #: it was accepted beyond ``maxclients``, and has not shown yet that it may stay (``clients/reserve.py``)
    on_reserve: bool = field(default=False, kw_only=True)
    bulky: bool = False  #: a large request is partly received
    unix_socket: SharedField[bool] = False
    secure: bool = False  #: connected over TLS
    # ---- transactions
    queue: SharedField[list[tuple[Command, list[bytes]]] | None] = None
    queue_bytes: SharedField[int] = 0
    queue_broken: SharedField[bool] = False  #: a command was refused while queueing
    #: (db, key) -> was expired when watched
    watching: SharedField[dict[tuple[int, bytes], bool]] = field(default_factory=dict)
    watched_bytes: SharedField[int] = 0  #: the memory of ``watching``
    watch_broken: SharedField[bool] = False
    # ---- cluster
    offered: Mode = Mode.REDIRECTED  #: by the port that it has come by
    mode: SharedField[Mode] = Mode.REDIRECTED  #: that one, unless it routes its own requests; see ``refresh``
    relay: str = ""  #: the node whose endpoint port it has come by, if that is another
    shares: bool = False  #: its CONFIG SET and ACL change the whole cluster (CLUSTER SHARE)
    asking: bool = False
    readonly: SharedField[bool] = False
    forwarded: SharedField[bool] = False  #: ``cluster-proxy`` has had to forward one of its requests for keys
    #: the nodes to which that has sent its writes, each with one of their slots
    written_to: dict[str | None, int] = field(default_factory=dict)
    key_scope: Selector | None = None  #: the key patterns of the client for which another node is asking
    # ---- switches
    reply_off: SharedField[bool] = False
    reply_skip: int = 0
    no_evict: SharedField[bool] = False
    no_touch: SharedField[bool] = False
    monitoring: bool = False
    redirects: bool = False  #: follows REDIRECT (CLIENT CAPA)
    knows_cluster: bool = False  #: routes its own requests (CLIENT CAPA)
    shares_link: bool = False  #: a node's connection that carries the requests of many clients, so none may wait
    unlimited: bool = False  #: such a connection, a slot migration or a restore: no limit of one client applies
    names_senders: bool = False  #: a node's connection that tells whose request was slow (CLIENT CAPA)
    imports: SharedField[bool] = False  #: sees expired keys while ``import-mode`` is on
    script_debug: SharedField[str] = ""  #: how its scripts run under the debugger: YES (in a fork), SYNC, or not at all
    is_replica: SharedField[bool] = False
    is_primary: SharedField[bool] = False
    replica: SharedField[Replica | None] = None  #: set by REPLCONF or PSYNC
    written: SharedField[int] = 0  #: the replication offset after its last write
    aof_period: SharedField[int] = 0  #: the ``SyncedWrites.period`` of its last write
    # ---- pub/sub and tracking: ordered sets
    channels: SharedField[dict[bytes, None]] = field(default_factory=dict)
    patterns: SharedField[dict[bytes, None]] = field(default_factory=dict)
    shard_channels: SharedField[dict[bytes, None]] = field(default_factory=dict)
    subscribed_bytes: SharedField[int] = 0  #: the memory that all three take
    #: the subscriptions that it has made before it logged in as another user, each with the name of its maker
    subscribed_as: dict[tuple[ChannelKind, bytes], bytes] = field(default_factory=dict, kw_only=True)
    tracking: SharedField[Tracking | None] = None
    # ---- waiting
    blocked: SharedField[Blocked | None] = None
    postponed: SharedField[bool] = False  #: held back by CLIENT PAUSE
    wait_event: str = field(default="", kw_only=True)  #: the latency event of the postponed request, if it has one
    wait_began: float = field(default=0.0, kw_only=True)  #: when that request was postponed, in monotonic seconds
    waiting: SharedField[deque[list[bytes]]] = field(default_factory=deque)  #: requests behind one that waits
    waiting_bytes: SharedField[int] = 0  #: the memory of ``waiting``
    # ---- output
    out: SharedField[list[bytes]] = field(default_factory=list)
    unsent: SharedField[int] = 0  #: bytes that the node holds for a slow reader
    unsent_peak: SharedField[int] = 0
    soft_limit_since: float | None = None
    close_after_reply: SharedField[bool] = False
    closed: bool = False
    # ---- CLIENT LIST
    last_seen: SharedField[int] = 0
    last_command: SharedField[str] = "NULL"
    commands: SharedField[int] = 0
    query_pending: SharedField[int] = 0
    notable: set[Session] = field(default_factory=set, repr=False)  #: ``Sessions.notable``
    # ---- HIMPORT
    fieldsets: dict[bytes, tuple[bytes, ...]] = field(default_factory=dict)
    fieldsets_bytes: SharedField[int] = 0

    @property
    def subscribed(self) -> int:
        """Channels and patterns (shard channels count as well)."""
        return len(self.channels) + len(self.patterns) + len(self.shard_channels)

    @property
    def names_bytes(self) -> int:
        """The memory of watched keys, subscriptions and tracking prefixes; 0 if it is small."""
        size = self.watched_bytes + self.subscribed_bytes + self.fieldsets_bytes
        tracking = self.tracking
        if tracking is not None:
            size += NAME_BYTES * len(tracking.prefixes) + tracking.prefixes_bytes
        return size if size > FEW_NAMES_BYTES else 0

    @property
    def hears_all_shards(self) -> bool:
        """Whether it gets shard channels and keyspace events wherever their slots are, or is a node that listens."""
        return self.shares_link or self.mode.spans

    @property
    def held(self) -> bool:
        """Whether further requests have to wait."""
        return self.blocked is not None or self.postponed

    @property
    def shown_blocked(self) -> bool:
        """Whether CLIENT LIST and INFO say that it waits. Others rely on that to mean that it misses nothing."""
        return self.postponed or (self.blocked is not None and not self.blocked.pinning)

    @property
    def is_notable(self) -> bool:
        """Whether INFO has to look at this client, because no running total covers its state."""
        buffers = self.query_pending or self.unsent
        pinning = self.blocked is not None and self.blocked.pinning
        return bool(buffers or pinning or self.postponed or self.is_replica) and not self.closed

    @property
    def kind(self) -> str:
        """normal, pubsub, replica or master: the class of output limits and of CLIENT LIST TYPE."""
        if self.is_primary:
            return "master"
        if self.is_replica and not self.monitoring:
            return "replica"
        if self.subscribed:
            return "pubsub"
        return "normal"

    @property
    def sees_every_key(self) -> bool:
        """Whether replies and events may name any key."""
        return self.user is None or self.user.unrestricted or self.user.may_use_every_key

    def seen_keys(self, keys: list[bytes]) -> list[bytes]:
        """Those of the keys whose names this client may learn."""
        return keys if self.user is None or self.sees_every_key else [*filter(self.user.may_use, keys)]

    def may_hear(self, channel: bytes, payload: bytes) -> bool:
        """Whether this subscriber may get a message. A keyspace event names a key."""
        return self.sees_every_key or (key := key_of_event(channel, payload)) is None or bool(self.seen_keys([key]))

    def postpone(self, words: list[bytes], event: str) -> None:
        """Hold a request back, as the client's first to run afterwards. ``event`` names the wait for LATENCY."""
        self.waiting.appendleft(words)
        self.postponed, self.wait_event = True, event
        self.refresh()

    def refresh(self) -> None:
        """Recompute ``mode``, ``plain`` and its variants after one of their inputs has changed."""
        routes_itself = self.redirects or self.knows_cluster or self.readonly or self.asking or self.imports
        self.mode = Mode.REDIRECTED if routes_itself and not self.offered.hides_cluster else self.offered
        free = (
            self.authenticated
            and not self.on_reserve
            and not self.bulky
            and not self.reply_off
            and not self.reply_skip
            and not self.monitoring
            and not self.is_replica
            and not self.is_primary
            and not self.asking
            and not self.no_touch
            and not self.imports
            and not self.subscribed_as
            and (self.tracking is None or not self.tracking.caching)
            and not self.postponed
            and not self.close_after_reply
            and not self.closed
        )
        self.restricted = (self.user is not None and not self.user.unrestricted) or (
            not self.resp3 and bool(self.channels or self.patterns or self.shard_channels)
        )
        if (self.postponed or self.is_replica) and not self.closed:
            self.notable.add(self)
        self.unhindered = free
        self.queues_on_fast_path = free and self.blocked is None and not self.readonly
        self.on_fast_path = free and self.blocked is None and self.queue is None
        self.plain = self.on_fast_path and not self.readonly and not self.restricted and self.tracking is None
