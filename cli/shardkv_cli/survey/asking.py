"""Queries the views of all nodes of a cluster concurrently, for ``check`` and ``status``."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from shardkv.cluster.failover.position import Position
from shardkv.cluster.phases import Phase
from shardkv.errors import ReplyError
from shardkv.moved import keep_old_names

from ..access import Access
from ..address import Address
from ..client import Client, ExpiredCertificate, NoAnswer, NoHandshake, Refused, TlsFailure, Unreachable, connect, each
from ..exits import Failure
from ..server_texts import disk_fault_of, reason_in
from .reports import AnsweringNode, NodeReport, SignOfLife, SilentNode, Survey, in_order
from .view import NodeLine, keys_in, parse_info, parse_nodes

_EXPIRY = re.compile(r"^tls_(\w+)_cert_expires_in_seconds:(-?[1-9]\d*)", re.MULTILINE)  # Valkey has 0 for none
_FOLLOWER = re.compile(r"^slave\d+:ip=([^,]+),port=([1-9]\d*),state=online", re.MULTILINE)
_PHASES = {phase.value: phase for phase in Phase}
_FORMER = re.compile(r"(\w+)=([^,]+):(\d+)")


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
            return SilentNode(line, place, failure="has not joined: " + ",".join(line.flags))
        if "noaddr" in line.flags:
            if line.id not in former:
                return SilentNode(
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
                return AnsweringNode(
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
                    phase=_PHASES.get(facts.get("shardkv_phase", "")),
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
            return SilentNode(
                line, place, stuck.message, SignOfLife.ERROR_REPLY, refuses_tool=True, not_ready=stuck.reason
            )
        except Failure as failure:
            sign = _sign_of_life(failure)
            return SilentNode(
                line, place, failure=failure.message, refuses_tool=isinstance(failure, Refused), sign_of_life=sign
            )

    async def ask_all(asked: Sequence[NodeLine]) -> dict[str, NodeReport]:
        return {report.line.id: report for report in await each(asked, ask) if not isinstance(report, Failure)}

    first = await ask_all(lines)
    without_address = [line for line in lines if "noaddr" in line.flags and line.id in former]
    reports = (first | await ask_all([*without_address, *_disagreeing(first)])).values()
    # Drop flags that depend on which node was queried, to keep the output stable.
    bare = [replace(r, line=replace(r.line, flags=tuple(f for f in r.line.flags if f != "myself"))) for r in reports]
    bare = [node if node.failure is None else replace(node, former_address=former.get(node.line.id)) for node in bare]
    return Survey(address, tuple(replace(node, votes=node.line.id in voters) for node in in_order(bare)))


def _displaced(line: NodeLine, place: Address, other: NodeLine, members: Sequence[NodeLine]) -> NodeReport:
    """The report on a node at whose address another one has answered. ``other`` is that node's line about itself."""
    if other.host and other.address != place and any(member.id == other.id for member in members):
        failure = f"leads to the node {other.address}, and not to node {line.id[:8]}"
        return SilentNode(line, place, failure=failure, sign_of_life=SignOfLife.WRONG_ADDRESS)
    return SilentNode(line, place, failure=f"is no longer node {line.id[:8]}: it has a new id", is_address_taken=True)


def _disagreeing(reports: Mapping[str, NodeReport]) -> list[NodeLine]:
    """The replicas that count themselves as in sync although their primaries do not, and those primaries. They are
    asked once more, because the in-sync set may have changed between their answers."""
    ids: set[str] = set()
    answering = {name: node for name, node in reports.items() if node.failure is None}
    for node in answering.values():
        primary = answering.get(node.line.primary or "")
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


keep_old_names(__name__, "shardkv_cli.survey.reports")
