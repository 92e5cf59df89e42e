"""Queries the views of all nodes of a cluster concurrently, for ``check`` and ``status``."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from shardkv.utf8 import to_text

from ..access import Access
from ..address import Address
from ..client import Client, ExpiredCertificate, NoHandshake, Refused, TlsFailure, Unreachable, connect, each
from ..exits import Failure
from .node_info import former_addresses, with_cluster_info, with_info
from .reports import AnsweringNode, NodeReport, SignOfLife, SilentNode, Survey, in_order
from .view import NodeLine, parse_info, parse_nodes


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


async def survey(address: Address, access: Access) -> Survey:
    """Asks the node at ``address`` for its view, then every node in it. Raises Failure if the first does not answer."""
    try:
        async with connect(address, access) as client:
            lines = await read_view(client)
            voters = await read_voters(client)
            ip = client.ip
    except Unreachable as failure:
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
                view = await read_view(client)
                if other := next((own for own in view if own.myself and own.id != line.id), None):
                    former[line.id] = place
                    return _displaced(line, place, other, lines)
                return await _report(AnsweringNode(line, place, view, ip=client.ip), client, former)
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


async def _report(node: AnsweringNode, client: Client, former: dict[str, Address]) -> AnsweringNode:
    """Complete the report of a node that has told its view, and add the ``former`` addresses that it remembers."""
    node = with_cluster_info(node, await client.text("CLUSTER", "INFO"))
    text = await client.text("INFO")
    node, facts = with_info(node, text), parse_info(text)
    former |= former_addresses(facts)
    if node.good_replicas is not None:
        node = replace(node, min_replicas=await _min_replicas(client, node.good_replicas))
    if len(node.view) == 1 and node.view[0].slots and "shardkv_version" in facts:
        # INFO lacks this option while a node has no peer, as after the loss of all others.
        options = await read_options(client, "cluster-replicas")
        node = replace(node, wanted_replicas=int(options.get("cluster-replicas", "0")))
    return node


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
        name: to_text(reply[1])
        for name, reply in zip(names, replies, strict=True)
        if isinstance(reply, list) and len(reply) == 2 and isinstance(reply[1], bytes)
    }


async def _min_replicas(client: Client, good: int) -> int:
    """A node's ``min-replicas-to-write``. Without CONFIG, the least value that explains its replies."""
    if options := await read_options(client, "min-replicas-to-write"):
        return int(options["min-replicas-to-write"])
    error = await client.refusal("FUNCTION", "DELETE", "")  # a write that needs no slot
    return good + 1 if error is not None and error.code == "NOREPLICAS" else 1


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
    """The ids of the voters that an operator has chosen. There are none if the primaries vote, as in Redis."""
    info = parse_info(await client.text("CLUSTER", "INFO"))
    if "cluster_voters" not in info or info.get("cluster_voters_follow_primaries") == "1":
        return frozenset()
    reply = await client.ask("CLUSTER", "VOTERS")
    return (
        frozenset(word.decode() for word in reply if isinstance(word, bytes))
        if isinstance(reply, list)
        else frozenset()
    )
