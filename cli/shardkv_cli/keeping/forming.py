"""Forms a cluster from several hosts' nodes, once enough have joined."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, zip_longest
from typing import Final

import trio

from ..access import Access
from ..cluster.check import disagreements
from ..cluster.create import POLL_SECONDS, design_for, send
from ..cluster.plan import Member
from ..cluster.survey import NodeReport, Survey
from ..exits import Failure
from ..render import Progress
from .home import Shape
from .keeper import Keeper

QUIET: Final = Progress(quiet=True)


async def form(keeper: Keeper, shape: Shape, patience: float, access: Access) -> None:
    """Give the nodes of all hosts their slots and roles, once they are there. Raises Failure if after ``patience``
    seconds there are too few."""
    await keeper.bring_in()
    deadline = trio.current_time() + patience
    while True:
        seen = await keeper.look()
        if any(node.line.slots for node in seen.nodes):
            return  # the cluster has already been formed
        there = [node for node in seen.nodes if node.failure is None]
        hosts = {node.address.host for node in there}
        are_enough = len(hosts) >= shape.hosts and len(there) >= shape.working
        if are_enough and all_nodes_met(seen):
            break
        if trio.current_time() > deadline:
            trouble = "not all nodes know each other" if are_enough else "too few hosts"
            raise Failure(
                f"{trouble}: after {patience:g} s there are {len(there)} of {shape.working} nodes on {len(hosts)} "
                f"of {shape.hosts} hosts"
            )
        await trio.sleep(POLL_SECONDS)
    design = design_for(list(evenly(there))[: shape.working], shape.replicas)
    # SET-CONFIG-EPOCH only works on lone nodes.
    slots = [step for step in design.claims() if "ADDSLOTSRANGE" in step.words]
    await send("Slots", slots, access, QUIET)
    await send("Replicas attached", design.attachments(), access, QUIET)


def all_nodes_met(seen: Survey) -> bool:
    """Whether every node knows all the others."""
    return all(node.failure is None for node in seen.nodes) and not any(disagreements(seen))


def evenly(nodes: Sequence[NodeReport]) -> Iterator[Member]:
    """The future members, taken from each host in turn."""
    by_host: dict[str, list[Member]] = defaultdict(list)
    for node in sorted(nodes, key=lambda node: node.address):
        by_host[node.address.host].append(Member(node.line.id, node.address, node.line.bus_port))
    rounds: Iterable[tuple[Member | None, ...]] = zip_longest(*by_host.values())
    return (member for member in chain.from_iterable(rounds) if member is not None)
