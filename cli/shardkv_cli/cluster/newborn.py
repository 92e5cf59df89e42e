"""Generates nodes.conf files, so that new nodes form a cluster as soon as they start."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from shardkv.cluster import nodesconf
from shardkv.cluster.nodes import MASTER, MIGRATE_TO, MYSELF, SLAVE, Node, NodeId, bitmap_of_range
from shardkv.cluster.view import ClusterView
from shardkv.cluster.voters.records import NO_LIST, VoterList
from shardkv.keyspace.slots import SLOT_COUNT

from .plan import FEWEST_PRIMARIES, FEWEST_VOTERS, choose_voters
from .view import BUS_OFFSET


@dataclass(frozen=True, slots=True)
class Place:
    """Where a node will be."""

    id: NodeId
    host: str
    port: int
    bus_port: int = 0  #: 0: the usual one
    tls_port: int = 0


def newborn_files(places: Sequence[Place], shards: int, spares: int = 0) -> list[str]:
    """The nodes.conf of each: the first ``shards`` are primaries that share the slots evenly, the others their replicas
    in turns, and the last ``spares`` have neither slots nor a primary. Fewer than three shards get voters."""
    nodes: dict[NodeId, Node] = {}
    working = len(places) - spares
    for number, place in enumerate(places):
        bus_port = place.bus_port or place.port + BUS_OFFSET
        node = Node(place.id, ip=place.host, port=place.port, bus_port=bus_port, tls_port=place.tls_port)
        if number >= working:
            nodes[place.id] = replace(node, flags=MASTER, shard_id=place.id)
            continue
        primary = places[number % shards].id
        if number < shards:
            first, last = SLOT_COUNT * number // shards, SLOT_COUNT * (number + 1) // shards - 1
            flags = MASTER | (MIGRATE_TO if working > number + shards else 0)
            node = replace(node, flags=flags, slots=bitmap_of_range(first, last), config_epoch=number + 1)
        else:
            node = replace(node, flags=SLAVE, primary=primary)
        nodes[place.id] = replace(node, shard_id=primary)
    voters = NO_LIST
    if shards < FEWEST_PRIMARIES and len(places) >= FEWEST_VOTERS:
        ids = (place.id for place in choose_voters(places, lambda place: place.host))
        voters = VoterList(shards, 1, tuple(sorted(ids)))
    return [
        nodesconf.dump(
            ClusterView(
                place.id,
                nodes | {place.id: replace(nodes[place.id], flags=nodes[place.id].flags | MYSELF)},
                current_epoch=shards,
                newborn=True,
                voter_list=voters,
            )
        )
        for place in places
    ]
