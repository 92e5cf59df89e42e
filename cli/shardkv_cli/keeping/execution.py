"""Executes a keeper's steps, using the code of the ``shardkv-admin`` commands."""

from typing import Final

import trio

from ..access import Access
from ..address import Address
from ..client import Client, connect
from ..cluster.forming import examine_one
from ..cluster.migration.mover import Mover
from ..cluster.voters import change_voters
from ..commands.failover import promote_replica
from ..commands.members import attach, forget_everywhere, join, remove_from_cluster, reset
from ..exits import Failure
from ..planning.slot_moves import Move
from ..render import Progress
from ..survey.asking import read_view
from ..survey.copies import has_all_writes, why_irreplaceable
from ..survey.reports import Survey
from ..waiting import until
from .model import Attach, Forget, HandOver, Join, MoveSlots, Rejoin, Release, SetVoters, Step

#: Seconds allowed for re-adding a removed node, even if the keeper is being stopped.
FINISHING_SECONDS: Final = 15.0
#: Seconds allowed for a former primary to learn from its peers that its slots have new owners.
GOSSIP_SECONDS: Final = 15.0


async def carry_out(step: Step, seen: Survey, access: Access) -> None:
    """Execute a step on the cluster in ``seen``. Raises Failure."""
    nodes = {node.line.id: node for node in seen.nodes}
    match step:
        case Attach(member) | Release(member) | Forget(member) if reason := why_irreplaceable(seen, nodes[member.id]):
            raise Failure(f"{reason}; check says what to do")
        case Join(place):
            await admit(place, seen, access)
        case Rejoin(member, head):
            await join(seen, await examine_one(member.address, access), nodes[head.id] if head else None, access)
        case Attach(spare, primary):
            await attach(seen, nodes[spare.id], nodes[primary.id], access)
        case Release(replica):
            with trio.CancelScope(shield=True, deadline=trio.current_time() + FINISHING_SECONDS) as finishing:
                await remove_from_cluster(seen, nodes[replica.id], access)
                left = tuple(node for node in seen.nodes if node.line.id != replica.id)
                await admit(replica.address, Survey(seen.asked, left), access)
            if finishing.cancelled_caught:
                raise Failure(f"{replica.address} was not a spare after {FINISHING_SECONDS:g} s")
        case Forget(member) if nodes[member.id].failure is None:
            # It is reset first, so that the cluster still lists it if this is interrupted.
            async with connect(member.address, access) as client:
                await reset(client, "SOFT")
            await forget_everywhere(seen, member.id, access)
        case Forget(member):
            await remove_from_cluster(seen, nodes[member.id], access)
        case HandOver(replica):
            await promote_replica(nodes[replica.id], access)
        case SetVoters(voters):
            await change_voters(seen, [nodes[voter.id] for voter in voters], access)
        case MoveSlots():
            async with Mover(seen.nodes, access) as mover:
                await mover.carry_out(moves_of(step, seen), Progress(quiet=True))


def moves_of(step: MoveSlots, seen: Survey) -> list[Move]:
    """A step's slots, as ``shardkv-admin reshard`` plans them."""
    nodes = {node.line.id: node for node in seen.nodes}
    return [Move(slot, nodes[step.source.id], nodes[step.target.id]) for slot in step.slots]


async def admit(place: Address, seen: Survey, access: Access) -> None:
    """Add a node to the cluster as a spare. Raises Failure.

    A node that was forgotten while it was down may still consider itself a member, and at first also the owner of its
    slots. Its stale data is discarded if the cluster is complete. A node that keeps its slots is never reset.
    The reset is hard because the node needs a new id: a forgotten id is banned for a minute.
    """
    async with connect(place, access) as client:
        view = await read_view(client)
        if {line.id for line in view if not line.myself} & {node.line.id for node in seen.nodes}:
            if not has_all_writes(seen):
                raise Failure(f"{place} has old data and the cluster is not healthy, so the node is not reset")
            await until(f"{place} no longer claims slots", lambda: _has_no_slots(client), GOSSIP_SECONDS)
            await reset(client, "HARD")
        elif all(line.myself and not line.slots for line in view):
            await reset(client, "HARD")
    await join(seen, await examine_one(place, access), None, access)


async def _has_no_slots(client: Client) -> bool:
    return not any(line.myself and line.slots for line in await read_view(client))
