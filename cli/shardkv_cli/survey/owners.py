"""Finds the primaries that own slots, for the commands that read or write keys and need no other node."""

from dataclasses import replace

from ..access import Access
from ..address import Address
from ..client import connect, each
from ..exits import Failure, Unchanged
from ..slots import SLOTS, show_ranges, to_ranges
from .asking import read_view
from .reports import AnsweringNode, Survey, in_order, slots_of
from .view import NodeLine


async def members_of(address: Address, access: Access) -> tuple[NodeLine, ...]:
    """The nodes that one node knows. Its own line has the address at which it was reached. Raises Failure."""
    async with connect(address, access) as client:
        lines = await read_view(client)
        return tuple(
            replace(line, host=client.ip, port=address.port) if line.myself else line for line in lines if line.joined
        )


async def survey_owners(address: Address, access: Access) -> Survey:
    """The primaries with slots, each with its own line and view. Raises Failure unless every slot has one owner that
    answers, and no slot is open."""

    async def ask(line: NodeLine) -> AnsweringNode:
        view = await members_of(line.address, access)
        return AnsweringNode(next((own for own in view if own.myself), line), line.address, view)

    lines = [line for line in await members_of(address, access) if line.slots]
    owners, problems = [], []
    for line, node in zip(lines, await each(lines, ask), strict=True):
        if isinstance(node, Failure):
            problems.append(f"slots {show_ranges(line.slots)} are unavailable, because {node.message}")
        elif node.line.slots != line.slots:
            problems.append(f"{address} and {node.address} disagree about the slots of {node.address}")
        elif opened := to_ranges(slot for slot, _ in (*node.line.migrating, *node.line.importing)):
            problems.append(f"slots {show_ranges(opened)} are open for a migration on {node.address}")
        else:
            owners.append(node)
    if not problems and (uncovered := set(range(SLOTS)).difference(*map(slots_of, owners))):
        problems.append(f"slots {show_ranges(to_ranges(uncovered))} are not covered")
    if problems:
        raise Unchanged(f"the cluster is not healthy: {'; '.join(problems)}", hint="see check and fix")
    return Survey(address, tuple(in_order(owners)))
