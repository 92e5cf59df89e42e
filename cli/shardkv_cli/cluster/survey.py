"""Queries the views of all nodes of a cluster concurrently, for ``check`` and ``status``."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import Enum, auto

from shardkv.cluster.failover.position import Position
from shardkv.cluster.phases import Phase, ReasonCode
from shardkv.errors import ReplyError

from ..access import Access
from ..address import Address
from ..client import Client, ExpiredCertificate, NoAnswer, NoHandshake, Refused, TlsFailure, Unreachable, connect, each
from ..exits import Failure
from ..server_texts import disk_fault_of, reason_in
from .view import NodeLine, keys_in, parse_info, parse_nodes

_EXPIRY = re.compile(r"^tls_(\w+)_cert_expires_in_seconds:(-?[1-9]\d*)", re.MULTILINE)  # Valkey has 0 for none
_FOLLOWER = re.compile(r"^slave\d+:ip=([^,]+),port=([1-9]\d*),state=online", re.MULTILINE)
_FORMER = re.compile(r"(\w+)=([^,]+):(\d+)")


class SignOfLife(Enum):
    """What shows that a node runs, although it could not be asked."""

    ERROR_REPLY = auto()  #: for example to a wrong password
    BUSY_SCRIPT = auto()
    EXPIRED_CERTIFICATE = auto()
    TLS_FAILURE = auto()
    CONNECTION = auto()  #: its port accepts connections, and then closes them or stays silent
    WRONG_ADDRESS = auto()  #: its address leads to a member that has another one, so the node itself was not tried


def _sign_of_life(failure: Failure) -> SignOfLife | None:
    match failure:
        case Refused():
            return SignOfLife.BUSY_SCRIPT if failure.reply.code == "BUSY" else SignOfLife.ERROR_REPLY
        case ExpiredCertificate():
            return SignOfLife.EXPIRED_CERTIFICATE
        case TlsFailure():
            return SignOfLife.TLS_FAILURE
        case Unreachable() if not isinstance(failure, NoHandshake):
            return None
    return SignOfLife.CONNECTION


@dataclass(frozen=True, slots=True)
class NodeReport:
    """One node: its line in the view of the node that was asked first, and its own report.

    ``view`` is None when it is unreachable, and ``failure`` is then the reason. ``keys`` counts keys, replicas' too.
    ``memory`` in bytes, ``operations`` per second, ``offset`` of replication; ``linked``: a replica's link is up;
    ``copying``: a full sync is running. ``durability`` is a primary's state under quorum durability, and ``in_sync``
    has the ids of the replicas that it waits for. ``outside_set``: a replica has not joined the in-sync set.
    ``standby``: only because another replica is faster.
    """

    line: NodeLine
    address: Address
    view: tuple[NodeLine, ...] | None = None
    cluster_state: str | None = None
    keys: int | None = None
    failure: str | None = None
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
    votes: bool = False  #: it is on the cluster's voter list
    endpoint_port: int = 0
    quorum: bool = False  #: it has ``durability quorum``
    outside_set: bool = False
    phase: str = ""
    not_ready: str = ""  #: why it does not answer as its role requires; versions before 0.5.0 (9e05262b) do not say
    standby: bool = False
    zone: str = ""  #: its ``availability-zone``
    min_replicas: int = 0  #: its ``min-replicas-to-write``, if that is in force
    certificates: tuple[tuple[str, int], ...] = ()  #: for "server", "client" and "ca", the seconds until it expires
    certificate_problem: str = ""  #: why its peers would refuse its certificate
    good_replicas: int | None = None  #: those that count for ``min_replicas``
    is_full: bool = False  #: it is above its ``maxmemory``, and has no key that it may evict
    doubts: tuple[tuple[str, str], ...] = ()  #: ranges of slots that it has offered, each with its silent target's id
    refuses_tool: bool = False  #: its ``failure`` is an error reply
    save_failed: bool = False  #: its last snapshot has failed
    followers: tuple[Address, ...] = ()  #: whatever replicates from it, whether or not that is a member
    # Versions before 0.9.0 report none of the following.
    last_write: Position | None = None
    wanted_replicas: int = 0  #: its ``cluster-replicas``
    host_change: str = ""  #: its ``cluster-host-change``
    former_address: Address | None = None  #: where it was, if another node has answered there
    voters_record_sets: bool = False  #: quorum durability needs only most voters, and not most nodes
    # Versions before 0.10.0 report none of the following.
    given_up: frozenset[str] = frozenset()  #: the ids that it keeps out of the cluster
    has_rolled_back_primary: bool = False
    has_data_of_another_shard: bool = False  #: it is a replica that has changed its shard, and awaits its full sync
    refuses_full_sync: bool = False
    is_replaced: bool = False  #: it is a primary that knows of its successor, but cannot follow it
    replaced_data: tuple[str, ...] = ()  #: the folders in its ``dir`` with its files from before a sync or a reset
    no_copy_because: str = ""  #: why it is a replica without a whole copy of its shard; since 0.11.0
    # For all versions:
    sign_of_life: SignOfLife | None = None  #: if it has a ``failure``
    is_address_taken: bool = False  #: another node answers at its address now
    not_ready_code: ReasonCode = ReasonCode.NONE
    not_ready_nodes: tuple[str, ...] = ()  #: the ids that its reason is about
    ip: str = ""  #: the IP address at which it has answered, also if ``address`` has a host name
    nodes_conf_error: str = ""  #: why it cannot write its nodes.conf; versions before 0.10.0 do not say

    @property
    def lacks_replicas(self) -> bool:
        """Whether it is a primary that answers writes with NOREPLICAS."""
        return (
            (self.own or self.line).is_primary
            and self.good_replicas is not None
            and self.good_replicas < self.min_replicas
        )

    @property
    def is_unconfirmed(self) -> bool:
        """Whether it is a primary that another node may have replaced. Waiting for replicas does not count."""
        is_waiting = self.phase in ("comparing", "awaiting-lease", "awaiting-leadership", "given-up")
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
        return self.phase == Phase.STOPPING.value

    @property
    def has_copy(self) -> bool:
        """Whether this replica's data are a copy of its shard, by its own word."""
        return not (self.no_copy_because or self.has_data_of_another_shard)

    @property
    def is_live(self) -> bool:
        """Whether the node answers, and its peers do not count it as failed."""
        return self.failure is None and "fail" not in self.line.flags

    def is_in_sync_with(self, primary: NodeReport) -> bool:
        """Whether this replica is in its primary's in-sync set. A primary waits for it a moment before it joins."""
        return self.line.id in primary.in_sync and not self.outside_set

    @property
    def host(self) -> str:
        """Its failure domain: the address that its peers know, even if it was asked at another."""
        return self.line.host or (self.former_address or self.address).host

    @property
    def own(self) -> NodeLine | None:
        """Its line about itself: the only place where open slots can be read."""
        return next((line for line in self.view or () if line.myself), None)

    @property
    def is_witness(self) -> bool:
        """Whether it only votes."""
        return self.votes and self.line.is_primary and not self.line.slots and self.failure is None

    @property
    def state(self) -> str:
        """A short description of its state."""
        if "fail" in self.line.flags:
            return "failed"
        if self.failure is not None:
            return "unreachable"
        if "fail?" in self.line.flags:
            return "suspected"
        if self.cluster_state != "ok":
            return f"cluster {self.cluster_state}"
        return "not ready" if self.not_ready and self.line.slots else "ok"


@dataclass(frozen=True, slots=True)
class Survey:
    """All nodes that the first one knows, primaries by their first slot, each followed by its replicas."""

    asked: Address
    nodes: tuple[NodeReport, ...]

    @property
    def wanted_replicas(self) -> int:
        """The number of replicas that the cluster has stored for its shards, or 0 if it has none."""
        return max((node.wanted_replicas for node in self.nodes), default=0)

    def primary_of(self, replica: NodeReport) -> NodeReport | None:
        return next((node for node in self.nodes if node.line.id == replica.line.primary), None)

    def live_shards(self) -> list[list[NodeReport]]:
        """Each live primary that has slots, followed by its live replicas."""
        shards = {node.line.id: [node] for node in self.nodes if node.line.slots and node.is_live}
        for node in self.nodes:
            if node.line.primary in shards and node.is_live:
                shards[node.line.primary].append(node)
        return list(shards.values())


def voters_of(seen: Survey) -> list[NodeReport]:
    """The nodes on the voter list, or without one, the primaries with slots."""
    return [node for node in seen.nodes if node.votes] or [node for node in seen.nodes if node.line.slots]


class _StuckOnDisk(Failure):
    """A node holds its replies until it can write its files."""

    def __init__(self, address: Address, error: ReplyError) -> None:
        self.reason = disk_fault_of(error)
        super().__init__(f"{address} does not answer, because {self.reason}")


async def _first_view(client: Client) -> tuple[NodeLine, ...]:
    """With quorum durability, a primary before 0.9.0 answers only PING while its disk is full."""
    pong = await client.call("PING")
    try:
        return await read_view(client)
    except NoAnswer:
        if isinstance(pong, ReplyError) and pong.code == "MISCONF":
            raise _StuckOnDisk(client.address, pong) from None
        raise


async def survey(address: Address, access: Access) -> Survey:
    """Asks the node at ``address`` for its view, then every node in it. Raises Failure if the first does not answer."""
    try:
        async with connect(address, access) as client:
            lines = await _first_view(client)
            voters = await read_voters(client)
            ip = client.ip
    except (Unreachable, _StuckOnDisk) as failure:
        raise Unreachable(f"{failure.message}; any other node of the cluster will do") from None

    former: dict[str, Address] = {}

    async def ask(line: NodeLine) -> NodeReport:
        # A node that was never met does not know its own address, and reports peers by the loopback address of the
        # MEET.
        place = Address(ip, address.port) if line.myself else line.address
        if "handshake" in line.flags:
            return NodeReport(line, place, failure="has not joined: " + ",".join(line.flags))
        if "noaddr" in line.flags:
            if line.id not in former:
                return NodeReport(
                    line, place, failure=f"(node {line.id[:8]}) has no address: another node has taken it"
                )
            place = former[line.id]
        try:
            async with connect(place, access) as client:
                view = await _first_view(client)
                if other := next((own for own in view if own.myself and own.id != line.id), None):
                    former[line.id] = place
                    return _displaced(line, place, other, lines)
                info = parse_info(await client.text("CLUSTER", "INFO"))
                text = await client.text("INFO")
                facts = parse_info(text)
                for node, host, port in _FORMER.findall(facts.get("shardkv_former_addresses", "")):
                    former[node] = Address(host, int(port))
                reason = reason_in(facts)
                good = int(facts["min_slaves_good_slaves"]) if "min_slaves_good_slaves" in facts else None
                return NodeReport(
                    line,
                    place,
                    view,
                    info.get("cluster_state"),
                    keys_in(facts),
                    ip=client.ip,
                    memory=int(facts.get("used_memory", "0")),
                    operations=int(facts.get("instantaneous_ops_per_sec", "0")),
                    offset=int(facts.get("slave_repl_offset", facts.get("master_repl_offset", "0"))),
                    linked=facts.get("master_link_status", "up") == "up",
                    copying=facts.get("master_sync_in_progress") == "1",
                    data_plane=facts.get("shardkv_data_plane"),
                    durability=facts.get("durability_state"),
                    in_sync=tuple(awaited_in(facts)),
                    oldest_lock_ms=int(facts.get("cross_shard_oldest_lock_ms", "0")),
                    awaited_slot=int(facts.get("cross_shard_awaited_slot", "-1")),
                    modules=frozenset(re.findall(r"^module:name=([^,]+)", text, re.MULTILINE)),
                    version=version_in(facts),
                    endpoint_port=int(facts.get("endpoint_port", "0")),
                    quorum=facts.get("durability") == "quorum",
                    outside_set=facts.get("durability_in_sync") == "0",
                    standby=facts.get("durability_standby") == "1",
                    phase=facts.get("shardkv_phase", ""),
                    not_ready=reason,
                    not_ready_code=reason.code,
                    not_ready_nodes=reason.nodes,
                    zone=facts.get("availability_zone", ""),
                    min_replicas=0 if good is None else await _min_replicas(client, good),
                    good_replicas=good,
                    is_full=_is_full(facts),
                    doubts=tuple(re.findall(r"([\d-]+)=(\w+)", info.get("cluster_slots_in_doubt", ""))),
                    certificates=tuple((kind, int(seconds)) for kind, seconds in _EXPIRY.findall(text)),
                    certificate_problem=facts.get("tls_cert_problem", ""),
                    save_failed=facts.get("rdb_last_bgsave_status") == "err",
                    followers=tuple(Address(host, int(port)) for host, port in _FOLLOWER.findall(text)),
                    voters_record_sets=info.get("cluster_voters_record_sets") == "1",
                    last_write=_last_write(facts),
                    wanted_replicas=await _wanted_replicas(client, facts, view),
                    host_change=facts.get("shardkv_host_change", ""),
                    given_up=frozenset(_listed(facts, "shardkv_given_up_nodes")),
                    has_rolled_back_primary="shardkv_primary_rolled_back" in facts,
                    has_data_of_another_shard="shardkv_data_of_another_shard" in facts,
                    no_copy_because=facts.get("shardkv_no_copy_because", ""),
                    refuses_full_sync="shardkv_refuses_full_sync" in facts,
                    nodes_conf_error=facts.get("shardkv_nodes_conf_error", ""),
                    is_replaced="shardkv_replaced_primary" in facts,
                    replaced_data=_listed(facts, "shardkv_replaced_data"),
                )
        except _StuckOnDisk as stuck:
            report = NodeReport(
                line, place, failure=stuck.message, refuses_tool=True, sign_of_life=SignOfLife.ERROR_REPLY
            )
            return replace(report, not_ready=stuck.reason, not_ready_code=stuck.reason.code)
        except Failure as failure:
            sign = _sign_of_life(failure)
            return NodeReport(
                line, place, failure=failure.message, refuses_tool=isinstance(failure, Refused), sign_of_life=sign
            )

    async def ask_all(asked: Sequence[NodeLine]) -> dict[str, NodeReport]:
        return {report.line.id: report for report in await each(asked, ask) if isinstance(report, NodeReport)}

    first = await ask_all(lines)
    without_address = [line for line in lines if "noaddr" in line.flags and line.id in former]
    reports = (first | await ask_all([*without_address, *_disagreeing(first)])).values()
    # Drop flags that depend on which node was queried, to keep the output stable.
    bare = [replace(r, line=replace(r.line, flags=tuple(f for f in r.line.flags if f != "myself"))) for r in reports]
    bare = [replace(node, former_address=former.get(node.line.id)) if node.failure else node for node in bare]
    return Survey(address, tuple(replace(node, votes=node.line.id in voters) for node in in_order(bare)))


def _displaced(line: NodeLine, place: Address, other: NodeLine, members: Sequence[NodeLine]) -> NodeReport:
    """The report on a node at whose address another one has answered. ``other`` is that node's line about itself."""
    if other.host and other.address != place and any(member.id == other.id for member in members):
        failure = f"leads to the node {other.address}, and not to node {line.id[:8]}"
        return NodeReport(line, place, failure=failure, sign_of_life=SignOfLife.WRONG_ADDRESS)
    return NodeReport(line, place, failure=f"is no longer node {line.id[:8]}: it has a new id", is_address_taken=True)


def _disagreeing(reports: Mapping[str, NodeReport]) -> list[NodeLine]:
    """The replicas that count themselves as in sync although their primaries do not, and those primaries. They are
    asked once more, because the in-sync set may have changed between their answers."""
    ids: set[str] = set()
    for node in reports.values():
        primary = reports.get(node.line.primary or "")
        if primary and primary.in_sync and node.quorum and not node.outside_set and not node.is_in_sync_with(primary):
            ids |= {node.line.id, primary.line.id}
    return [node.line for node in reports.values() if node.line.id in ids]


async def read_options(client: Client, *names: str) -> dict[str, str]:
    """Those of these options that a node has, and that this user may read."""
    replies = await client.many([("CONFIG", "GET", name) for name in names])
    return {
        name: reply[1].decode("utf-8", "surrogateescape")
        for name, reply in zip(names, replies, strict=True)
        if isinstance(reply, list) and len(reply) == 2 and isinstance(reply[1], bytes)
    }


async def _min_replicas(client: Client, good: int) -> int:
    """A node's ``min-replicas-to-write``. Without CONFIG, the least value that explains its replies."""
    if options := await read_options(client, "min-replicas-to-write"):
        return int(options["min-replicas-to-write"])
    error = await client.refusal("FUNCTION", "DELETE", "")  # a write that needs no slot
    return good + 1 if error is not None and error.code == "NOREPLICAS" else 1


async def _wanted_replicas(client: Client, facts: Mapping[str, str], view: Sequence[NodeLine]) -> int:
    """A node's ``cluster-replicas``. Its INFO lacks that while it has no peer, as after the loss of all others."""
    if len(view) == 1 and view[0].slots and "shardkv_version" in facts:
        return int((await read_options(client, "cluster-replicas")).get("cluster-replicas", "0"))
    return int(facts.get("shardkv_wanted_replicas", "0"))


def _listed(facts: Mapping[str, str], name: str) -> tuple[str, ...]:
    return tuple(filter(None, facts.get(name, "").split(",")))


def _last_write(facts: Mapping[str, str]) -> Position | None:
    found = re.match(r"term=(\d+),epoch=(\d+),offset=(\d+)", facts.get("shardkv_last_write", ""))
    return None if found is None else Position(int(found[2]), int(found[3]), term=int(found[1]))


def _is_full(facts: Mapping[str, str]) -> bool:
    used = int(facts.get("used_memory", "0")) - int(facts.get("mem_not_counted_for_evict", "0"))
    policy = facts.get("maxmemory_policy", "")
    has_ttls = any(re.search(r",expires=[1-9]", value) for name, value in facts.items() if name.startswith("db"))
    may_evict = policy.startswith("allkeys") or (policy.startswith("volatile") and has_ttls)
    return 0 < int(facts.get("maxmemory", "0")) < used and not may_evict


def version_in(facts: Mapping[str, str]) -> str | None:
    """A node's version, from its INFO."""
    others = (f"{name} {facts[f'{name}_version']}" for name in ("valkey", "redis") if f"{name}_version" in facts)
    return facts.get("shardkv_version") or next(others, None)


def awaited_in(facts: Mapping[str, str]) -> Iterator[str]:
    """The nodes whose copies a primary waits for before it answers, by its INFO."""
    for name, value in facts.items():
        if name.startswith("durability_copy"):
            yield value.partition(",")[0].removeprefix("node=")


async def read_view(client: Client) -> tuple[NodeLine, ...]:
    """One node's CLUSTER NODES, parsed. Raises Failure if it is invalid."""
    text = await client.text("CLUSTER", "NODES")
    try:
        return parse_nodes(text)
    except ValueError as error:
        raise Failure(f"{client.address}: {error}") from None


async def read_linked(client: Client) -> set[str]:
    """The ids of a node and of the members to which it has opened a link of the cluster bus.

    CLUSTER NODES also shows a link as connected while a firewall drops its packets, so CLUSTER LINKS decides if the
    server has that command.
    """
    lines = [line for line in await read_view(client) if line.joined and line.connected]
    if not isinstance(reply := await client.call("CLUSTER", "LINKS"), list):
        return {line.id for line in lines}
    links = (dict(zip(link[::2], link[1::2], strict=True)) for link in reply if isinstance(link, list))
    opened = {link[b"node"] for link in links if link[b"direction"] == b"to"}
    return {line.id for line in lines if line.myself or line.id.encode() in opened}


async def read_voters(client: Client) -> frozenset[str]:
    """The ids on a node's voter list. Redis and shardkv before 0.5.0 have none."""
    if "cluster_voters:" not in await client.text("CLUSTER", "INFO"):
        return frozenset()
    reply = await client.ask("CLUSTER", "VOTERS")
    return (
        frozenset(word.decode() for word in reply if isinstance(word, bytes))
        if isinstance(reply, list)
        else frozenset()
    )


def in_order(nodes: list[NodeReport]) -> list[NodeReport]:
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
