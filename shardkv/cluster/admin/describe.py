"""The replies of CLUSTER NODES, INFO, SLOTS, SHARDS and REPLICAS, in Redis's formats.

All are pure functions of a view, ``machine.liveness()`` and the settings. ``tls``: the client is connected over TLS and
gets TLS ports.

A node without slots that is about to stop is shown as failed. Redis has no flag for that state, and this one makes
client libraries leave the node while it still answers.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from functools import lru_cache
from typing import Any

from shardkv.errors import ReplyError
from shardkv.resp.replies import Reply

from ..clients.routing import client_port
from ..events import LinkId
from ..membership.identity import is_away
from ..peers import Liveness
from ..settings import Endpoint, Settings
from ..topology.nodes import FAIL, HANDSHAKE, NOADDR, PFAIL, Node, NodeId, ranges_of
from ..topology.nodesconf import node_line
from ..topology.view import ClusterView
from ..voters.records import VOTERS

_UNHEARD = Liveness(connected=False)
Seen = Mapping[NodeId, Liveness]


@dataclass(frozen=True, slots=True)
class LinkRecord:
    """One link as CLUSTER LINKS shows it. ``create_time`` in ms since the epoch; ``node`` is empty until the peer's
    first message."""

    link: LinkId
    direction: str
    node: str
    create_time: int
    events: str
    send_buffer_allocated: int
    send_buffer_used: int


def nodes_text(view: ClusterView, seen: Seen, tls: bool = False) -> str:
    """CLUSTER NODES: one newline-terminated line per node."""
    return "".join(f"{_line(view, node, seen, tls)}\n" for node in view.nodes.values())


def replicas_lines(view: ClusterView, seen: Seen, primary: NodeId, tls: bool = False) -> list[bytes]:
    """CLUSTER REPLICAS. Raises ``ReplyError`` for a node that is unknown or not a primary."""
    node = view.nodes.get(primary)
    if node is None or node.flags & HANDSHAKE:
        raise ReplyError(f"ERR Unknown node {primary}")
    if node.is_replica:
        raise ReplyError("ERR The specified node is not a master")
    return [_line(view, replica, seen, tls).encode() for replica in view.replicas_of(primary)]


def _line(view: ClusterView, node: Node, seen: Seen, tls: bool) -> str:
    address = f"{node.ip}:{client_port(node, tls)}@{node.bus_port}" + (f",{node.hostname}" if node.hostname else "")
    return node_line(view, _as_shown(node, seen), seen.get(node.id, _UNHEARD), address)


def _as_shown(node: Node, seen: Seen) -> Node:
    return replace(node, flags=node.flags & ~PFAIL | FAIL) if _is_leaving(node, seen) else node


def _is_leaving(node: Node, seen: Seen) -> bool:
    return seen.get(node.id, _UNHEARD).stopping and not node.slots


def info_text(
    view: ClusterView,
    sent: Mapping[str, int],
    received: Mapping[str, int],
    buffer_limit_exceeded: int = 0,
    migrations: Iterable[tuple[str, int]] = (),
) -> str:
    """CLUSTER INFO. ``sent`` and ``received`` count messages by their names; those that are 0 are not listed."""
    owners = [node for node in view.nodes.values() if node.slots]
    failed = sum(node.slots.bit_count() for node in owners if node.flags & FAIL)
    suspected = sum(node.slots.bit_count() for node in owners if node.flags & PFAIL and not node.flags & FAIL)
    assigned = view.assigned.bit_count()
    rows: list[tuple[str, object]] = [
        ("cluster_state", view.state),
        ("cluster_slots_assigned", assigned),
        ("cluster_slots_ok", assigned - failed - suspected),
        ("cluster_slots_pfail", suspected),
        ("cluster_slots_fail", failed),
        ("cluster_known_nodes", len(view.nodes)),
        ("cluster_size", sum(1 for node in owners if node.is_primary)),
        ("cluster_current_epoch", view.current_epoch),
        ("cluster_my_epoch", view.my_shard_primary.config_epoch),
    ]
    if view.voter_list.ids:
        rows += [("cluster_voters", len(view.voter_list.ids)), ("cluster_voters_ok", len(view.reachable_voters()))]
        rows.append(("cluster_voters_record_sets", int(view.voter_list.acceptors == VOTERS)))
        rows.append(("cluster_voters_follow_primaries", int(view.voter_list.follows)))
    if is_away(view):
        rows.append(("cluster_records_kept", 1))
    if view.overdue:
        rows.append(("cluster_slots_in_doubt", _doubts_text(view)))
    for counts, way in ((sent, "sent"), (received, "received")):
        rows += [(f"cluster_stats_messages_{kind}_{way}", count) for kind, count in counts.items() if count]
        rows.append((f"cluster_stats_messages_{way}", sum(counts.values())))
    rows.append(("total_cluster_links_buffer_limit_exceeded", buffer_limit_exceeded))
    return "".join(f"{name}:{value}\r\n" for name, value in (*rows, *migrations))


def _doubts_text(view: ClusterView) -> str:
    """Return the overdue slots with the nodes that may have taken them, as in ``0-5=ID,9-9=ID``."""
    return ",".join(
        f"{first}-{last}={taker.id}"
        for offer in view.offers
        if (taker := view.taker_of(offer)) is not None
        for first, last in ranges_of(offer.slots & view.overdue)
    )


def slots_reply(
    view: ClusterView, seen: Seen, settings: Settings, tls: bool = False, *, whole_shards: bool = False
) -> list[Reply]:
    """CLUSTER SLOTS: ``[first, last, primary, replica ...]`` for every run of slots, ascending."""
    nodes = {node.id: [_endpoint_reply(node, settings, tls)] for node in view.nodes.values() if node.slots}
    for primary, replica in listed_replicas(view, seen, whole_shards=whole_shards):
        nodes.get(primary, []).append(_endpoint_reply(replica, settings, tls))
    runs = sorted((start, end, node) for node in nodes for start, end in ranges_of(view.nodes[node].slots))
    return [[start, end, *nodes[node]] for start, end, node in runs]


def former_slots_reply(view: ClusterView, settings: Settings, tls: bool) -> list[Reply]:
    """CLUSTER SLOTS of the cluster from which this node was removed, with all other nodes that had not failed."""
    # Only the offset 0 hides a replica, and this node no longer learns any offset.
    seen = {node: Liveness(connected=True, offset=1) for node in view.nodes if node != view.myself}
    return slots_reply(view, seen, settings, tls)


def listed_replicas(view: ClusterView, seen: Seen, *, whole_shards: bool = False) -> list[tuple[NodeId, Node]]:
    """The replicas that CLUSTER SLOTS lists, each after its primary's ID.

    Those that have failed, are loading or stopping, or have no data or no address are left out, because clients would
    send reads there.

    Many clients read the map just after a failover, and keep it. So a shard that would have no replica lists one of its
    nodes that has yet to follow the new primary, as it would with Redis. With ``whole_shards``, a shard lists all of
    those nodes, and its stopping ones too.
    """
    nodes = view.nodes.values()
    running = [node for node in nodes if _can_be_read(node, seen) and (whole_shards or not _is_leaving(node, seen))]
    listed = [(node.primary, node) for node in running if node.primary]
    with_replica = {primary for primary, _ in listed}
    owners = {node.shard_id: node.id for node in nodes if node.slots and node.shard_id}
    for node in running:
        # A forced failover may have replaced a primary that is dead, and not yet marked as failed.
        is_reached = node is view.me or _is_leaving(node, seen) or _answers(seen.get(node.id, _UNHEARD))
        owner = owners.get(node.shard_id) if is_reached else None
        if owner and owner != node.primary and (whole_shards or owner not in with_replica):
            listed.append((owner, node))
            with_replica.add(owner)
    return listed


def _can_be_read(node: Node, seen: Seen) -> bool:
    """Whether a node without slots could answer a client that reads from replicas."""
    return not (node.slots or node.failing or node.flags & NOADDR or _is_loading(node, seen))


def _answers(heard: Liveness) -> bool:
    return heard.connected and not heard.ping_sent


def _endpoint(node: Node, settings: Settings) -> str | None:
    """A node's endpoint for clients; None: use the address of the current connection."""
    if settings.preferred_endpoint is Endpoint.UNKNOWN:
        return None
    if settings.preferred_endpoint is Endpoint.HOSTNAME:
        return node.hostname or "?"
    return node.ip


def _endpoint_reply(node: Node, settings: Settings, tls: bool) -> list[Reply]:
    endpoint = _endpoint(node, settings)
    metadata: dict[bytes, bytes] = {}
    if settings.preferred_endpoint is not Endpoint.IP:
        metadata[b"ip"] = node.ip.encode()
    if settings.preferred_endpoint is not Endpoint.HOSTNAME and node.hostname:
        metadata[b"hostname"] = node.hostname.encode()
    if node.zone:
        metadata[b"availability-zone"] = node.zone.encode()
    return [None if endpoint is None else endpoint.encode(), client_port(node, tls), node.id.encode(), metadata]


def shards_reply(view: ClusterView, seen: Seen, settings: Settings) -> list[Reply]:
    """CLUSTER SHARDS: the slots and the nodes of each shard, its primary first. A primary that was replaced stays in
    its shard, where it is listed as failed, or else as a replica that is loading."""
    primaries = [node for node in view.nodes.values() if node.is_primary and not node.flags & HANDSHAKE]
    owners = {node.shard_id: node for node in primaries if node is view.leader_of(node.shard_id)}
    owners |= {node.shard_id: node for node in primaries if node.slots and node.shard_id}
    members: dict[NodeId, list[Node]] = {}
    for primary in sorted(primaries, key=lambda node: node is not owners.get(node.shard_id)):
        owner = primary if primary.slots else owners.get(primary.shard_id, primary)
        members.setdefault(owner.id, []).extend([primary, *view.replicas_of(primary.id)])
    return [
        {
            b"slots": list(_edges(primary.slots)),
            b"nodes": [_member_reply(node, primary, seen, settings) for node in members[primary.id]],
        }
        for primary in primaries
        if primary.id in members
    ]


@lru_cache(maxsize=256)
def _edges(slots: int) -> tuple[int, ...]:
    return tuple(edge for run in ranges_of(slots) for edge in run)


def _member_reply(node: Node, primary: Node, seen: Seen, settings: Settings) -> dict[bytes, Any]:
    reply: dict[bytes, Any] = {b"id": node.id.encode()}
    if node.port:
        reply[b"port"] = node.port
    if node.tls_port:
        reply[b"tls-port"] = node.tls_port
    reply[b"ip"] = node.ip.encode()
    reply[b"endpoint"] = (_endpoint(node, settings) or "").encode()
    if node.hostname:
        reply[b"hostname"] = node.hostname.encode()
    is_stepping_down = node.is_primary and node is not primary and not node.failing
    reply[b"role"] = b"replica" if node.is_replica or is_stepping_down else b"master"
    reply[b"replication-offset"] = seen.get(node.id, _UNHEARD).offset
    reply[b"health"] = b"loading" if is_stepping_down else _health(node, seen)
    if node.zone:
        reply[b"availability-zone"] = node.zone.encode()
    return reply


def _health(node: Node, seen: Seen) -> bytes:
    if _as_shown(node, seen).failing:
        return b"fail"
    return b"loading" if _is_loading(node, seen) else b"online"


def _is_loading(node: Node, seen: Seen) -> bool:
    heard = seen.get(node.id, _UNHEARD)
    return node.is_replica and (heard.loading or not heard.offset)
