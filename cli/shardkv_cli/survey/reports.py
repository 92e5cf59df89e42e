"""What a survey has learned about each node. No I/O."""

from collections.abc import Iterable
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import ClassVar, Literal

from shardkv.cluster.failover.position import Position
from shardkv.cluster.phases import Phase, ReasonCode
from shardkv.cluster.quorum.agreement import NoQuorum
from shardkv.persist.losses import Persistence

from ..address import Address
from .view import NodeLine


class SignOfLife(Enum):
    """What shows that a node runs, although it could not be asked."""

    ERROR_REPLY = auto()  #: for example to a wrong password
    BUSY_SCRIPT = auto()
    EXPIRED_CERTIFICATE = auto()
    TLS_FAILURE = auto()
    CONNECTION = auto()  #: its port accepts connections, and then closes them or stays silent
    WRONG_ADDRESS = auto()  #: its address leads to a member that has another one, so the node itself was not tried


@dataclass(frozen=True)
class _ListedNode:
    """What is known about a node without asking it."""

    line: NodeLine  #: in the view of the node that was asked first
    address: Address
    votes: bool = field(default=False, kw_only=True)  #: an operator has chosen it as a voter

    @property
    def host(self) -> str:
        """Its failure domain: the address that its peers know, even if it was asked at another."""
        return self.line.host or self.address.host


@dataclass(frozen=True)
class SilentNode(_ListedNode):
    """A node that could not be asked. It has no fields for its data or its options, because those are unknown."""

    # It has told no view and no phase, and nothing shows it to be in one of the states below.
    view: ClassVar[None] = None
    own: ClassVar[None] = None
    phase: ClassVar[None] = None
    is_live: ClassVar[Literal[False]] = False
    is_witness: ClassVar[Literal[False]] = False
    is_stopping: ClassVar[Literal[False]] = False
    is_unconfirmed: ClassVar[Literal[False]] = False
    lacks_replicas: ClassVar[Literal[False]] = False
    has_disk_fault: ClassVar[Literal[False]] = False
    write_refusal: ClassVar[str] = ""

    failure: str  #: why it could not be asked
    sign_of_life: SignOfLife | None = None
    refuses_tool: bool = False  #: its ``failure`` is an error reply
    is_address_taken: bool = False  #: another node answers at its address now
    former_address: Address | None = None  #: where it was, if another node has answered there

    @property
    def host(self) -> str:
        """See ``_ListedNode``."""
        return self.line.host or (self.former_address or self.address).host

    @property
    def zone(self) -> str:
        """Its zone is unknown, so it counts as a node without one."""
        return ""

    @property
    def state(self) -> str:
        """A short description of its state."""
        return "failed" if "fail" in self.line.flags else "unreachable"


@dataclass(frozen=True)
class AnsweringNode(_ListedNode):
    """A node that has answered, with its own report.

    ``keys`` counts keys, replicas' too. ``memory`` in bytes, ``operations`` per second, ``offset`` of replication;
    ``linked``: a replica's link is up; ``copying``: a full sync is running. ``durability`` is a primary's state under
    quorum durability, and ``in_sync`` has the ids of the replicas that it waits for. ``outside_set``: a replica has not
    joined the in-sync set. ``standby``: only because another replica is faster.
    """

    failure: ClassVar[None] = None  #: ``node.failure is None`` tells the type checker that a node has answered

    view: tuple[NodeLine, ...] = ()
    cluster_state: str | None = None
    keys: int | None = None
    memory: int | None = None
    operations: int | None = None
    offset: int | None = None
    linked: bool = True
    copying: bool = False
    data_plane: str | None = None
    durability: str | None = None
    in_sync: tuple[str, ...] = ()
    oldest_lock_ms: int = 0  #: of a transaction across shards
    awaited_slot: int = -1  #: whose owner its oldest such transaction waits for
    modules: frozenset[str] = frozenset()
    version: str | None = None  #: shardkv's, or else the server's name and version
    endpoint_port: int = 0
    quorum: bool = False  #: it has ``durability quorum``
    no_quorum: NoQuorum | None = None  #: why it has not, if it says
    persistence: Persistence | None = None  #: Redis does not say
    history_since: int | None = None  #: the first Unix second whose data it can rebuild
    outside_set: bool = False
    phase: Phase | None = None  #: Redis does not say
    not_ready: str = ""  #: why it does not answer as its role requires
    standby: bool = False
    may_be_forced: bool = False  #: FORCE can promote this replica, even if it is outside the set
    zone: str = ""  #: its ``availability-zone``
    min_replicas: int = 0  #: its ``min-replicas-to-write``, if that is in force
    certificates: tuple[tuple[str, int], ...] = ()  #: for "server", "client" and "ca", the seconds until it expires
    certificate_problem: str = ""  #: why its peers would refuse its certificate
    good_replicas: int | None = None  #: those that count for ``min_replicas``
    is_full: bool = False  #: it is above its ``maxmemory``, and has no key that it may evict
    doubts: tuple[tuple[str, str], ...] = ()  #: ranges of slots that it has offered, each with its silent target's id
    save_failed: bool = False  #: its last snapshot has failed
    followers: tuple[Address, ...] = ()  #: whatever replicates from it, whether or not that is a member
    last_write: Position | None = None
    wanted_replicas: int = 0  #: its ``cluster-replicas``
    host_change: str = ""  #: its ``cluster-host-change``
    voters_record_sets: bool = False  #: quorum durability needs only most voters, and not most nodes
    given_up: frozenset[str] = frozenset()  #: the ids that it keeps out of the cluster
    has_rolled_back_primary: bool = False
    has_data_of_another_shard: bool = False  #: it is a replica that has changed its shard, and awaits its full sync
    refuses_full_sync: bool = False
    is_replaced: bool = False  #: it is a primary that knows of its successor, but cannot follow it
    replaced_data: tuple[str, ...] = ()  #: the folders in its ``dir`` with its files from before a sync or a reset
    no_copy_because: str = ""  #: why it is a replica without a whole copy of its shard
    not_ready_code: ReasonCode = ReasonCode.NONE
    not_ready_nodes: tuple[str, ...] = ()  #: the ids that its reason is about
    ip: str = ""  #: the IP address at which it has answered, also if ``address`` has a host name
    nodes_conf_error: str = ""  #: why it cannot write its nodes.conf

    @property
    def lacks_replicas(self) -> bool:
        """Whether it is a primary that answers writes with NOREPLICAS."""
        return (
            (self.own or self.line).is_primary
            and self.good_replicas is not None
            and self.good_replicas < self.min_replicas
        )

    @property
    def needs_most_nodes(self) -> bool:
        """Whether its quorum durability needs a majority of all nodes, and not only of the voters."""
        return self.quorum and not self.voters_record_sets

    @property
    def is_unconfirmed(self) -> bool:
        """Whether it is a primary that another node may have replaced. Waiting for replicas does not count."""
        is_waiting = self.phase in (Phase.COMPARING, Phase.AWAITING_LEASE, Phase.AWAITING_LEADERSHIP, Phase.GIVEN_UP)
        return is_waiting and self.not_ready_code is not ReasonCode.TOO_FEW_REPLICAS

    @property
    def has_disk_fault(self) -> bool:
        """Whether it answers writes with MISCONF."""
        return self.not_ready_code is ReasonCode.DISK_FAULT

    @property
    def write_refusal(self) -> str:
        """Why this primary refuses writes even while the cluster is up; empty if it does not."""
        if self.lacks_replicas:
            return f"it has {self.good_replicas} good replica(s), and min-replicas-to-write asks for more"
        if self.has_disk_fault:
            return self.not_ready
        return "it has reached its maxmemory, and cannot evict keys" if self.is_full else ""

    @property
    def is_stopping(self) -> bool:
        """Whether it is shutting down in good order. Its peers show it as failed meanwhile."""
        return self.phase is Phase.STOPPING

    @property
    def has_copy(self) -> bool:
        """Whether this replica's data are a copy of its shard, by its own word."""
        return not (self.no_copy_because or self.has_data_of_another_shard)

    @property
    def is_live(self) -> bool:
        """Whether the node answers, and its peers do not count it as failed."""
        return "fail" not in self.line.flags

    def is_in_sync_with(self, primary: AnsweringNode) -> bool:
        """Whether this replica is in its primary's in-sync set. A primary waits for it a moment before it joins."""
        return self.line.id in primary.in_sync and not self.outside_set

    @property
    def own(self) -> NodeLine | None:
        """Its line about itself: the only place where open slots can be read."""
        return next((line for line in self.view if line.myself), None)

    @property
    def is_witness(self) -> bool:
        """Whether it only votes."""
        return self.votes and self.line.is_primary and not self.line.slots

    @property
    def state(self) -> str:
        """A short description of its state."""
        if "fail" in self.line.flags:
            return "failed"
        if "fail?" in self.line.flags:
            return "suspected"
        if self.cluster_state != "ok":
            return f"cluster {self.cluster_state}"
        return "not ready" if self.not_ready and self.line.slots else "ok"


type NodeReport = AnsweringNode | SilentNode


@dataclass(frozen=True, slots=True)
class Survey:
    """All nodes that the first one knows, primaries by their first slot, each followed by its replicas."""

    asked: Address
    nodes: tuple[NodeReport, ...]

    @property
    def wanted_replicas(self) -> int:
        """The number of replicas that the cluster has stored for its shards, or 0 if it has none."""
        return max((node.wanted_replicas for node in self.answering), default=0)

    @property
    def answering(self) -> list[AnsweringNode]:
        """The nodes that have answered."""
        return [node for node in self.nodes if node.failure is None]

    @property
    def silent(self) -> list[SilentNode]:
        """The nodes that could not be asked."""
        return [node for node in self.nodes if node.failure is not None]

    def primary_of(self, replica: NodeReport) -> NodeReport | None:
        return next((node for node in self.nodes if node.line.id == replica.line.primary), None)

    def live_shards(self) -> list[list[AnsweringNode]]:
        """Each live primary that has slots, followed by its live replicas."""
        shards = {node.line.id: [node] for node in self.answering if node.line.slots and node.is_live}
        for node in self.answering:
            if node.line.primary in shards and node.is_live:
                shards[node.line.primary].append(node)
        return list(shards.values())


def address_of(node: NodeReport) -> Address:
    """A node's address, or its last one if another node has taken that."""
    return node.address if node.failure is None else node.former_address or node.address


def voters_of(seen: Survey) -> list[NodeReport]:
    """The chosen voters, or if there are none, the primaries with slots."""
    return [node for node in seen.nodes if node.votes] or [node for node in seen.nodes if node.line.slots]


def in_order(nodes: Iterable[NodeReport]) -> list[NodeReport]:
    """Primaries by first slot (those without any last), each followed by its replicas; orphaned replicas at the end."""
    by_place = sorted(nodes, key=lambda node: (node.line.slots[:1] or ((1 << 20, 0),), node.address))
    heads = [node for node in by_place if node.line.primary is None]
    known = {node.line.id for node in heads}
    ordered = []
    for head in heads:
        ordered.append(head)
        ordered.extend(node for node in by_place if node.line.primary == head.line.id)
    ordered.extend(node for node in by_place if node.line.primary is not None and node.line.primary not in known)
    return ordered


def slots_of(node: NodeReport) -> list[int]:
    """The slots of a node, ascending."""
    return [slot for first, last in node.line.slots for slot in range(first, last + 1)]
