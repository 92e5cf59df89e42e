"""The part of ``fix`` that finds owners for slots: for unassigned ones, and for those of shards that are lost."""

from collections.abc import Sequence
from itertools import chain, combinations

from shardkv.cluster.phases import Phase

from ..access import Access
from ..advice.remedies import absent_nodes, for_lost_node, has_lost_most_voters
from ..client import all_or_first_failure, connect, each
from ..cluster.change_options import primaries_of
from ..cluster.migration.atomic import keys_by_slot
from ..cluster.migration.mover import Mover
from ..exits import Unchanged
from ..planning.slot_moves import spread
from ..shell_commands import redis_cli_command
from ..slots import show_ranges, to_ranges
from ..survey.asking import read_view, survey
from ..survey.copies import heirs_of, takeover_by
from ..survey.reports import NodeReport, SilentNode, Survey
from ..survey.verdicts import require_lost
from .members import remove_from_cluster


def lost_primaries(seen: Survey) -> list[SilentNode]:
    """The primaries with slots of whose shard no copy answers. Raises Failure if they cannot be given up."""
    lost = [node for node in seen.nodes if node.line.slots and node.failure is not None and not heirs_of(seen, node)]
    ids = {node.line.id for node in lost}
    require_lost(seen, (node for node in absent_nodes(seen) if ids & {node.line.id, node.line.primary}))
    surveyed = {node.line.id: node for node in seen.nodes}
    for node in seen.nodes:  # Another node may know of a replica that the one that was asked has missed.
        for line in (line for line in node.view or () if line.primary in ids):
            replica = surveyed.get(line.id)
            if replica is None or (replica.failure is None and replica.has_copy):
                raise Unchanged(
                    f"{node.address} counts {line.address} as a replica of a lost primary", hint="see check"
                )
    if lost and has_lost_most_voters(seen):
        raise Unchanged("most voters do not answer", for_lost_node(seen, lost[0]))
    return lost


async def forget_shards(primaries: Sequence[NodeReport], seen: Survey, access: Access) -> Survey:
    """Remove these primaries and their lost replicas, which leaves their slots unassigned. Returns the cluster after
    it."""
    ids = {node.line.id for node in primaries}
    for node in [*(node for node in absent_nodes(seen) if node.line.primary in ids), *primaries]:
        await remove_from_cluster(seen, node, access)
        seen = await survey(seen.asked, access)
    return seen


def takers_among(primaries: Sequence[NodeReport]) -> list[NodeReport]:
    """The primaries that get empty slots. Raises Failure if there is none."""
    able = [node for node in primaries if not node.write_refusal]
    if not able:
        raise Unchanged("no primary that accepts writes can take the slots: see check, or add a node")
    return [node for node in able if node.line.slots] or [node for node in able if not node.is_witness] or able


async def require_no_other_keys(seen: Survey, slots: Sequence[int], access: Access) -> None:
    """Raises Failure if a running node has keys of these unassigned slots, which a new owner would hide."""

    async def filled_slots(node: NodeReport) -> set[int]:
        async with connect(node.address, access) as client:
            counts = await keys_by_slot(client, slots)
        return {slot for slot in slots if counts.get(slot, 1)}  # A node that is loading may have any.

    running = [node for node in seen.nodes if node.own is not None and (node.keys or node.phase is Phase.LOADING)]
    found = all_or_first_failure(await each(running, filled_slots))
    filled = {node.line.id: held for node, held in zip(running, found, strict=True)}
    heads = {node.line.id for node in primaries_of(seen)}
    for node in running:
        head = node.line.primary or node.line.id
        if hidden := filled[node.line.id] - (filled.get(head, set()) if head in heads else set()):
            takeover = takeover_by([node])
            raise Unchanged(
                f"{node.address} has keys of the unassigned slots {show_ranges(to_ranges(hidden)):.100}, which no "
                "primary of its shard has",
                "--give-up-lost-slots gives them up" + f". To keep them, run this first: {takeover}" * bool(takeover),
            )
    for one, other in combinations((node for node in running if node.line.id in heads), 2):
        if shared := filled[one.line.id] & filled[other.line.id]:
            claim = redis_cli_command(one.address, "CLUSTER", "ADDSLOTS", str(min(shared)))
            raise Unchanged(
                f"{one.address} and {other.address} both have keys of the unassigned slots "
                f"{show_ranges(to_ranges(shared)):.100}",
                "--give-up-lost-slots chooses the node with more keys. To choose yourself, assign each slot on the "
                f"node that has the right keys, for example: {claim}",
            )


async def assign(mover: Mover, slots: Sequence[int], primaries: Sequence[NodeReport]) -> None:
    """Give each unassigned slot to the primary with most of its keys, and spread the empty ones in ranges."""
    owners: dict[int, NodeReport] = {}
    most = dict.fromkeys(slots, 0)
    for node in primaries:
        for slot, count in (await keys_by_slot(mover.client(node), slots)).items():
            if count > most[slot]:
                most[slot], owners[slot] = count, node
    if empty := [slot for slot in slots if slot not in owners]:
        owners |= spread(empty, takers_among(primaries))
    for node in primaries:
        client, own = mover.client(node), {slot for slot, owner in owners.items() if owner is node}
        if not own:
            continue
        ranges = chain.from_iterable(line.slots for line in await read_view(client))
        # The node may not know that their last owner has dropped them.
        if stale := own.intersection(slot for first, last in ranges for slot in range(first, last + 1)):
            await client.ask("CLUSTER", "DELSLOTSRANGE", *chain(*to_ranges(stale)))
        await client.ask("CLUSTER", "ADDSLOTSRANGE", *chain(*to_ranges(own)))
        await client.call("CLUSTER", "BUMPEPOCH")
        await mover.await_agreement(dict.fromkeys(own, node.line.id))
