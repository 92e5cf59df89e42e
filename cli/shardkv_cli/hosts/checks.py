"""What ``add-host`` and ``remove-host`` verify before they change anything. Each check raises Failure."""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Final

from ..access import Access
from ..address import Address
from ..client import all_or_first_failure, connect, each
from ..cluster.forecast import Forecast, forecast_memory, require_room
from ..cluster.migration.mover import require_writable
from ..exits import Unchanged
from ..keeping.election import keepers_in
from ..keeping.model import Attach, ClusterModel, Forget, HandOver, Join, MoveSlots, SetVoters, Step
from ..keeping.planner import Goal
from ..planning.placement import Placed, flaws
from ..planning.slot_moves import Move
from ..survey.reports import NodeReport

#: The commands of each kind of step, with as many arguments as they need.
_COMMANDS: Final[dict[type, list[tuple[str, ...]]]] = {
    Join: [("CLUSTER RESET",), ("CLUSTER MEET", "", "")],
    Attach: [("CLUSTER REPLICATE", "")],
    HandOver: [("CLUSTER FAILOVER",)],
    SetVoters: [("CLUSTER SETVOTERS", "")],
    MoveSlots: [("CLUSTER MIGRATESLOTS", "SLOTSRANGE", "0", "0", "NODE", "")],
    Forget: [("CLUSTER RESET",), ("CLUSTER FORGET", "")],
}


async def require_access(nodes: Sequence[NodeReport], steps: Sequence[Step], access: Access) -> None:
    """The nodes allow the commands of these steps, and no keeper would undo them."""

    async def ask(node: NodeReport) -> None:
        async with connect(node.address, access) as client:
            for words in dict.fromkeys(words for step in steps for words in _COMMANDS[type(step)]):
                await client.require(*words)
            clients = await client.call("CLIENT", "LIST")
        if isinstance(clients, bytes) and keepers_in(clients.decode(errors="replace")):
            raise Unchanged("a keeper maintains this cluster, and would undo the steps: stop it first")

    all_or_first_failure(await each([node for node in nodes if node.failure is None], ask))


def require_others_up(model: ClusterModel) -> None:
    """A running host does not leave while nodes of others are down, because the plan would give up those too."""
    down = [str(member.address) for member in model.members if member.gone and not member.leaving]
    if down and any(member.leaving and not member.gone for member in model.members):
        raise Unchanged(f"first start, replace or remove the failed nodes: {', '.join(down)}")


def require_as_safe(before: ClusterModel, after: ClusterModel, wants: Goal, nodes: Sequence[NodeReport]) -> None:
    """The cluster keeps its copies, accepts writes, and survives the loss of a host if it did so before.

    ``before`` is without the nodes that have yet to join.
    """
    old, new = (
        [flaws([owner, *model.replicas_of(owner)], wants.replicas + 1) for owner in model.owners]
        for model in (before, after)
    )
    lacking = sum(shard.missing for shard in new) - sum(shard.missing for shard in old)
    if lacking > 0 or any(member.leaving for member in after.members):
        raise Unchanged(
            f"the nodes that stay are too few for {wants.shards} shard(s) with {wants.replicas} replica(s): start as "
            "many nodes on the new host as the old one has"
        )
    if any(shard.host for shard in new) and not any(shard.host or shard.missing for shard in old):
        raise Unchanged("two copies of a shard would share a host: name nodes of another host")
    answering = [node for node in nodes if node.failure is None]
    if wants.replicas < (needed := max((node.min_replicas for node in answering), default=0)):
        raise Unchanged(
            f"shards with {wants.replicas} replica(s) refuse writes, because min-replicas-to-write is {needed}: give a "
            "higher --replicas"
        )
    needs_most_nodes = any(node.needs_most_nodes and node.line.slots for node in answering)
    if needs_most_nodes and (host := _vital_host(after.members)) and not _vital_host(before.members):
        raise Unchanged(
            f"{host} would have at least half of all nodes, so with durability quorum its loss would stop the cluster"
        )


def _vital_host(members: Sequence[Placed]) -> str:
    """The host that has at least half of these nodes, if there is one."""
    [(host, count)] = Counter(member.host for member in members).most_common(1)
    return host if 2 * count >= len(members) else ""


async def require_fit(
    model: ClusterModel,
    steps: Sequence[Step],
    nodes: Mapping[str, NodeReport],
    access: Access,
    settings: Mapping[Address, Mapping[str, str]] | None = None,
) -> list[Forecast]:
    """Each node that gets keys has room for them, and accepts writes by then. Returns their memory afterwards.

    ``settings`` are the options that nodes take over when they join.
    """
    owners = {slot: nodes[owner.id] for owner in model.owners for slot in owner.slots}
    empty = {member.id for member in model.members if not member.slots and not member.primary}
    moved: list[Move] = []
    copied: dict[str, list[Move]] = {}
    for step in steps:
        if isinstance(step, MoveSlots):
            target = nodes[step.target.id]
            if target.failure is None:
                target = replace(target, good_replicas=len(model.replicas_of(step.target)))
            moved += [Move(slot, owners[slot], target) for slot in step.slots]
        elif isinstance(step, Attach) and step.spare.id in empty:
            copied[step.spare.id] = [Move(slot, owners[slot], nodes[step.spare.id]) for slot in step.primary.slots]
        model = step.after(model)
    forecasts = await forecast_memory(moved, access, settings)
    replicas = {nodes[node].address for node in copied}
    of_copies = await forecast_memory([move for moves in copied.values() for move in moves], access, settings)
    forecasts += [forecast for forecast in of_copies if forecast.address in replicas]
    require_room(forecasts)
    require_writable(moved)
    return forecasts
