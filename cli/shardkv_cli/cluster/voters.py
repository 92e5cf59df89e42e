"""Changes the voters of a running cluster."""

from collections.abc import Sequence

from ..access import Access
from ..address import Address
from ..client import Client, connect, each
from ..exits import Failure
from ..planning.placement import overlap
from ..planning.plan import FEWEST_VOTERS
from ..planning.voters import running
from ..shell_commands import admin_command
from ..survey.asking import read_view, read_voters
from ..survey.reports import NodeReport, Survey
from ..survey.verdicts import was_reset
from ..waiting import until, within

#: Seconds for each voter that joins or leaves. While a node is down, such a step takes a node timeout.
STEP_SECONDS = 60.0


async def knows_voters(client: Client) -> bool:
    """Whether a node can have a voter list."""
    reply = await client.call("COMMAND", "INFO", "cluster|setvoters")
    return isinstance(reply, list) and any(reply)


async def set_voters(places: Sequence[Address], ids: Sequence[str], access: Access, *, force: bool = False) -> None:
    """Have the first of these running nodes change the voters, and wait until all go by them. Raises Failure."""

    async def voters_at(place: Address) -> frozenset[str]:
        async with connect(place, access) as client:
            return await read_voters(client)

    async with connect(places[0], access) as client:
        await client.ask("CLUSTER", "SETVOTERS", *(["FORCE"] if force else []), *ids)
    known: frozenset[str] | None = None
    agree = False

    async def has_advanced() -> bool:
        nonlocal known, agree
        answers, before = await each(places, voters_at), known
        agree = answers == [frozenset(ids)] * len(places)
        known = answers[0] if isinstance(answers[0], frozenset) else known
        return agree or known != before

    while not agree:
        if not await within(STEP_SECONDS, has_advanced):
            raise Failure(
                f"the nodes have not agreed on the new voters; the log of {places[0]} says why. To finish, run "
                + admin_command("voters", places[0], *(each[:8] for each in ids))
            )


def voters_without(seen: Survey, leaving: NodeReport) -> list[NodeReport]:
    """The voters after one has left. Another node gets its vote, if possible on a host and in a zone without one."""
    kept = [node for node in seen.nodes if node.votes and node.line.id != leaving.line.id]
    others = [node for node in running(seen) if not node.votes]
    kept += sorted(others, key=lambda node: overlap(node, kept))[:1]
    if len(kept) < FEWEST_VOTERS:  # two voters would stop when either fails
        return sorted(kept, key=lambda node: (node.failure is not None, not node.line.slots))[:1]
    return kept


async def change_voters(seen: Survey, voters: Sequence[NodeReport], access: Access, *, force: bool = False) -> None:
    """Make these nodes the voters. Raises Failure."""
    places = [node.address for node in running(seen)]
    away = {node.line.id for node in seen.nodes if node.votes and was_reset(seen, node)}

    async def are_missed() -> bool:
        async with connect(places[0], access) as client:
            return all(line.is_failing for line in await read_view(client) if line.id in away)

    if away:
        # The votes end one by one, those of failing nodes first. Any other order could leave no majority.
        await until("the nodes miss a voter that was reset", are_missed)
    await set_voters(places, [node.line.id for node in voters], access, force=force)
