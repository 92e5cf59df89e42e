"""``shardkv-admin recover``: lets a cluster continue without hosts that are lost for good.

1. The remaining nodes ignore the lost ones from now on, in case those return.
2. The best remaining copy of each shard becomes its primary, without an election.
3. The remaining nodes get the votes.
4. All nodes forget the lost ones, so that no primary waits for them.

Each step depends only on the cluster's state, so an interrupted run can be repeated. No option is changed.
"""

from collections.abc import Callable, Collection
from dataclasses import replace
from typing import Any

import click

from ..access import Access, wait_option
from ..address import Address, address_word
from ..advice.diagnosis import diagnose, is_serving
from ..advice.examination import examine, single_copies
from ..advice.recovery_plan import next_takeover, obstacles, plan_shards, require_named
from ..advice.remedies import absent_nodes, has_lost_most_voters
from ..client import Refused
from ..cluster.change_options import UNSAFE, changing_options, look, names_of, primaries_of
from ..cluster.migration.mover import Mover
from ..cluster.voters import change_voters
from ..confirmation import confirmed
from ..exits import Failure, Resumable, Unchanged, run
from ..planning.plan import FEWEST_VOTERS
from ..planning.voters import best_voters
from ..render import errors_as_json, finish, print_lines, show
from ..server_texts import Error, says
from ..survey.asking import survey
from ..survey.copies import heirs_of
from ..survey.reports import Survey, slots_of
from ..waiting import PATIENCE, TimedOut, until
from .failover import promote_replica
from .lost_slots import assign
from .members import forget_everywhere, give_up_everywhere, move_replicas, reassign_replicas


class Recovery:
    """Gives up the silent nodes of ``hosts``. Each wait may take ``wait`` seconds. All methods raise Failure."""

    def __init__(self, address: Address, hosts: Collection[str], access: Access, wait: float) -> None:
        self._address, self._access, self._wait = address, access, wait
        self._hosts = {name for host in hosts for name in names_of(host)}

    async def look(self) -> Survey:
        """Wait until the remaining nodes have loaded their data, agree, and have lost the named hosts too."""

        def obstacle(seen: Survey) -> str:
            require_named(seen, self._hosts)
            return next(obstacles(seen), "")

        return await self._survey_without(obstacle)

    async def carry_out(self, planned: Survey) -> Survey:
        """Take all steps, and return the cluster once every shard answers reads."""
        seen = await self.look()
        if _losses(seen) != _losses(planned):
            raise Unchanged("a node has returned or failed since the plan was made")
        try:
            return await self._take_steps(seen)
        except Failure as failure:
            raise Resumable(f"{failure.after_changes} (the recovery has begun: check says how to go on)") from None

    async def _take_steps(self, seen: Survey) -> Survey:
        await give_up_everywhere(seen, absent_nodes(seen), self._access)
        while heir := next_takeover(seen):
            try:
                await promote_replica(heir, self._access, "TAKEOVER")
            except Refused as refused:
                if not says(refused.reply, Error.NOT_A_REPLICA):  # Otherwise it has just been elected.
                    raise
            seen = await self.look()
        if any(node.votes for node in absent_nodes(seen)) or 0 < sum(node.votes for node in seen.nodes) < FEWEST_VOTERS:
            await change_voters(seen, best_voters(seen), self._access, force=has_lost_most_voters(seen))
            seen = await self.look()
        orphaned = [slot for node in absent_nodes(seen) for slot in slots_of(node)]
        for node in sorted(absent_nodes(seen), key=lambda node: node.line.is_primary):
            if not (node.line.slots and heirs_of(seen, node)):  # A copy that has just returned keeps its data.
                await move_replicas(reassign_replicas(seen, node), self._access)
            await forget_everywhere(seen, node.line.id, self._access)
        if orphaned:
            seen = await survey(self._address, self._access)
            takers = [replace(node, good_replicas=None) for node in primaries_of(seen)]  # Their replicas come later.
            async with Mover(seen.nodes, self._access) as mover:
                await assign(mover, orphaned, takers)
        return await self._survey_without(_unfinished)

    async def _survey_without(self, obstacle: Callable[[Survey], str]) -> Survey:
        seen, reason = Survey(self._address, ()), ""

        async def is_clear() -> bool:
            nonlocal seen, reason
            seen = await look(self._address, self._access, sound=False)
            reason = obstacle(seen)
            return not reason

        try:
            await until("the nodes are ready", is_clear, self._wait)
        except TimedOut:
            raise Unchanged(f"after {self._wait:g} s, {reason}") from None
        return seen


def _losses(seen: Survey) -> set[str]:
    return {node.line.id for node in absent_nodes(seen)}


def _unfinished(seen: Survey) -> str:
    """What the cluster still lacks. A replica that needs a full sync may take longer."""
    for node in seen.nodes:
        if node.line.slots and not is_serving(node):
            why = node.not_ready if node.failure is None else node.failure
            return f"{node.address} does not serve: {why or node.state}"
    return next(
        (each.text for each in examine(seen) if each.kind in UNSAFE - {"open-slot"} | {"state", "unlinked"}), ""
    )


def _document(seen: Survey) -> dict[str, Any]:
    shards = [
        {
            "slots": [list(pair) for pair in shard.primary.line.slots],
            "continues_from": shard.best and str(shard.best.address),
            "may_lose_writes": shard.may_lose_writes,
        }
        for shard in plan_shards(seen)
    ]
    return {"lost": sorted(_losses(seen)), "plan": shards}


@click.command("recover")
@click.argument("address", type=address_word, metavar="HOST:PORT")
@click.option(
    "--give-up",
    "hosts",
    multiple=True,
    required=True,
    metavar="LOST_HOST",
    help="Give up the unreachable nodes of this host, and the writes that only they have. Repeat it for each host.",
)
@click.option("--give-up-lost-slots", is_flag=True, help="Also give up all keys of the shards that have no copy left.")
@wait_option(PATIENCE, "Timeout for the remaining nodes to load their data, to agree, and to serve.")
@changing_options
def recover(
    address: Address,
    hosts: tuple[str, ...],
    give_up_lost_slots: bool,
    wait: float,
    yes: bool,
    dry_run: bool,
    access: Access,
    as_json: bool,
) -> None:
    """Let the cluster of HOST:PORT continue without hosts that are lost for good, even if they were most of it.

    Each shard continues from its remaining copy with the most writes. The remaining nodes get the votes, and forget the
    lost ones. Options such as durability stay as they are. Afterwards, add-host restores the missing copies.

    Make sure that the lost hosts are stopped. If they are only cut off, the cluster splits in two.
    """
    recovery = Recovery(address, hosts, access, wait)
    with errors_as_json(as_json, command="recover", result="failed"):
        seen = run(recovery.look)
        shards = plan_shards(seen)
        if not give_up_lost_slots and (empty := [shard for shard in shards if shard.best is None]):
            raise Unchanged(f"{len(empty)} shard(s) have no copy left: --give-up-lost-slots gives up all their keys")
        if not as_json or not (yes or dry_run):
            warning = (
                f"{len(absent_nodes(seen))} node(s) of {' and '.join(hosts)} are forgotten. They must be stopped, and "
                "must never start again with their files, or the cluster can split."
            )
            print_lines(as_json, *map(str, shards), warning)
        if dry_run:
            finish("recover", "planned", as_json, "Nothing was changed (--dry-run).", **_document(seen))
            return
        confirmed("Continue?", yes=yes)
        after = run(lambda: recovery.carry_out(seen))
    lines, warnings = diagnose(after, [*examine(after), *single_copies(after)])
    show(*(f"Warning: {finding.text}" for finding in warnings), err=True)
    finish("recover", "done", as_json, "\n".join(["Done: every shard answers reads.", *lines]), **_document(seen))
