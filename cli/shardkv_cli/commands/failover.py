"""``shardkv-admin failover``: promotes one replica, or as many as it takes to spread the primaries over the hosts."""

from contextlib import suppress
from functools import partial
from typing import Final

import click

from ..access import Access
from ..address import Address, address_word
from ..advice.risks import electable_shards, failover_obstacle
from ..client import Closed, NoAnswer, connect
from ..cluster.change_options import changing_options, find, if_unfinished, look
from ..confirmation import confirmed
from ..exits import Failure, Resumable, Unchanged, run
from ..planning.placement import spreading_failovers
from ..render import errors_as_json, finish, print_lines
from ..survey.asking import read_view, survey
from ..survey.copies import heirs_of
from ..survey.reports import NodeReport, Survey
from ..waiting import until, within
from .members import all_nodes_see

#: Seconds that ``failover`` waits for a replica to get its link, or to join the in-sync set.
CATCH_UP_SECONDS: Final = 10.0
_RISKS: Final = {
    "FORCE": "This loses the writes that the replica has not received. Without durability quorum, they may have been "
    "acknowledged.",
    "TAKEOVER": "This loses the acknowledged writes that the replica has not received, even with durability quorum, "
    "and those that the old primary still accepts.",
}


async def best_replica(seen: Survey, primary: NodeReport, access: Access) -> NodeReport:
    """The reachable replica of a primary that can take over, with the most writes. Raises Failure if there is
    none."""
    if not (found := heirs_of(seen, primary)):
        raise Unchanged(f"{primary.address} has no replica that can be reached and has its data")
    return min(found, key=lambda node: failover_obstacle(seen, node, force=True) is not None)


async def require_electable(seen: Survey, replica: NodeReport, access: Access, *, force: bool) -> None:
    """Raises Failure if a failover to this replica would only pause the writes and time out."""
    obstacle = failover_obstacle(seen, replica, force=force)

    async def is_decided() -> bool:
        nonlocal obstacle
        now = await survey(seen.asked, access)
        obstacle = failover_obstacle(now, find(now, replica.line.id), force=force)
        return obstacle is None or not obstacle.passing

    if obstacle is not None and obstacle.passing:
        await within(CATCH_UP_SECONDS, is_decided)
    if obstacle is not None:
        raise Unchanged(f"{replica.address} cannot take over: {obstacle.text}")


async def promote_replica(successor: NodeReport, access: Access, *words: str) -> None:
    """Have a replica take its primary's place; ``words`` as for CLUSTER FAILOVER. Raises Failure.

    With quorum durability, a new primary holds its first replies, and drops them if no majority answers. So a missing
    reply does not mean that the failover has failed.
    """

    async def is_primary() -> bool:
        with suppress(Closed, NoAnswer):
            async with connect(successor.address, access) as client:
                return any(line.myself and line.is_primary for line in await read_view(client))
        return False

    async with connect(successor.address, access) as client:
        with suppress(Closed, NoAnswer):
            await client.ask("CLUSTER", "FAILOVER", *words)
    await until(f"{successor.address} is a primary (its log says why it is not)", is_primary)


def spread_primaries(address: Address, access: Access, *, yes: bool, dry_run: bool, as_json: bool) -> None:
    """Carry out ``failover --spread``. Raises Failure."""
    pairs = spreading_failovers(electable_shards(run(lambda: look(address, access))))
    ids = [replica.line.id for replica, _ in pairs]
    if not pairs:
        finish("failover", "unchanged", as_json, "No failover would spread the primaries more evenly.", nodes=ids)
        return
    if not as_json or not (yes or dry_run):
        print_lines(as_json, *(f"{new.address} takes the place of {old.address}." for new, old in pairs))
    if dry_run:
        finish("failover", "planned", as_json, "Nothing was changed (--dry-run).", nodes=ids)
        return
    confirmed("Continue? No write is lost.", yes=yes)

    async def hand_over(new: str, old: str) -> None:
        seen = await survey(address, access)
        await require_electable(seen, find(seen, new), access, force=False)
        await promote_replica(find(seen, new), access)
        await until("all nodes see the new primary", lambda: all_nodes_see(seen, access, old, new))

    for done, (replica, primary) in enumerate(pairs):
        try:
            run(partial(hand_over, replica.line.id, primary.line.id))
        except Failure as failure:
            advice = f"{done} of {len(pairs)} failovers are done: run the same command again"
            raise Resumable(f"{failure.after_changes} ({advice})") from None
    finish("failover", "done", as_json, f"Done: {len(pairs)} failover(s).", nodes=ids)


@click.command("failover")
@click.argument("address", type=address_word, metavar="HOST:PORT")
@click.argument("node", metavar="NODE", required=False)
@click.option("--force", is_flag=True, help="Do not coordinate with the primary, which may be down. Can lose writes.")
@click.option("--takeover", is_flag=True, help="Also skip the election. Can lose writes, even with durability quorum.")
@click.option("--spread", is_flag=True, help="Spread the primaries evenly over the hosts, by planned failovers.")
@changing_options
def failover(
    address: Address,
    node: str | None,
    force: bool,
    takeover: bool,
    yes: bool,
    dry_run: bool,
    access: Access,
    as_json: bool,
    spread: bool = False,
) -> None:
    """Promote a replica in place of its primary.

    A planned failover loses no write. With --force or --takeover, the writes that the replica lacks are lost.

    NODE is the replica, or the primary whose best replica is to take over; the node at HOST:PORT if left out. A
    replica that could not be elected is refused with the reason, before any write is paused.
    """
    if spread and (node or force or takeover):
        raise click.UsageError("--spread chooses the replicas itself, and takes no NODE, --force or --takeover")
    words = ["TAKEOVER"] if takeover else ["FORCE"] if force else []
    risk = "".join(f" {_RISKS[word]}" for word in words)
    with errors_as_json(as_json, command="failover", result="failed"):
        if spread:
            spread_primaries(address, access, yes=yes, dry_run=dry_run, as_json=as_json)
            return
        seen = run(lambda: look(address, access, sound=False))
        named = find(seen, node or str(address))
        successor = run(lambda: best_replica(seen, named, access)) if named.line.is_primary else named
        old = next((head for head in seen.nodes if head.line.id == successor.line.primary), None)
        line = f"{successor.address} takes the place of {old.address if old is not None else 'its primary'}"
        # Whether any other takeover would erase keys is the node's decision.
        if successor.failure is None and (
            (force and not successor.has_copy) or (takeover and successor.has_data_of_another_shard)
        ):
            reason = successor.no_copy_because or "it still has the data of another shard"
            raise Unchanged(f"{successor.address} cannot take over: {reason}", hint="see check")
        if not takeover:
            run(lambda: require_electable(seen, successor, access, force=force))
        if dry_run:
            finish("failover", "planned", as_json, f"Planned: {line}.{risk}", node=successor.line.id)
            return
        confirmed(f"{line}.{risk} Continue?", yes=yes)
        with if_unfinished("a failover happens whole or not at all: status shows which node is the primary"):
            run(lambda: promote_replica(successor, access, *words))
    finish("failover", "done", as_json, f"Done: {line}.", node=successor.line.id)
