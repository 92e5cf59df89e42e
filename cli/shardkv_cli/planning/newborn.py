"""Writes a plan as nodes.conf files, so that new nodes are a cluster as soon as they start."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from shardkv.cluster.topology import nodesconf
from shardkv.cluster.topology.nodes import MASTER, MIGRATE_TO, MYSELF, SLAVE, Node, NodeId, bitmap_of_range
from shardkv.cluster.topology.view import ClusterView
from shardkv.cluster.voters.primaries import primaries_as_voters
from shardkv.cluster.voters.records import NO_LIST, VOTERS, VoterList

from ..address import Address
from ..survey.view import BUS_OFFSET
from .plan import ClusterPlan, Member, arrange


@dataclass(frozen=True, slots=True)
class Place:
    """Where a node will be."""

    id: NodeId
    host: str
    port: int
    bus_port: int = 0  #: 0: the usual one
    tls_port: int = 0


def newborn_files(places: Sequence[Place], shards: int, spares: int = 0) -> list[str]:
    """The nodes.conf of each. The last ``spares`` have neither slots nor a primary. On one host the first ``shards``
    are the primaries, and the others their replicas in turns."""
    members = [Member(at.id, Address(at.host, at.port), at.bus_port or at.port + BUS_OFFSET) for at in places]
    working = len(places) - spares
    # Released versions cut the slots so, and users' tests may rely on the ranges.
    primaries = arrange(members[:working], shards, working // shards - 1, round_down=True)
    design = ClusterPlan(primaries, spares=tuple(members[working:]))
    nodes = {
        at.id: Node(
            at.id,
            ip=at.host,
            port=at.port,
            bus_port=member.bus_port,
            tls_port=at.tls_port,
            flags=MASTER,
            shard_id=at.id,
        )
        for at, member in zip(places, members, strict=True)
    }
    for primary in design.primaries:
        head, slots = primary.member.id, bitmap_of_range(primary.first, primary.last)
        flags = MASTER | (MIGRATE_TO if primary.replicas else 0)
        nodes[head] = replace(nodes[head], flags=flags, slots=slots, config_epoch=primary.epoch)
        for replica in primary.replicas:
            nodes[replica.id] = replace(nodes[replica.id], flags=SLAVE, primary=head, shard_id=head)
    chosen = tuple(sorted(voter.id for voter in design.voters))
    ids = chosen or primaries_as_voters(ClusterView(places[0].id, nodes))
    voters = VoterList(shards, 1, ids, VOTERS, follows=not chosen) if len(places) > 1 else NO_LIST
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
