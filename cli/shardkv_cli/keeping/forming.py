"""Forms a cluster from several hosts' nodes, once enough have joined."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, zip_longest
from typing import Final

import trio

from ..access import Access
from ..cluster.check import disagreements
from ..cluster.create import POLL_SECONDS, by_view, design_for, send, until
from ..cluster.plan import FEWEST_PRIMARIES, Member, choose_voters
from ..cluster.survey import NodeReport, Survey
from ..cluster.voters import set_voters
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
    members = list(evenly(there))
    voters = choose_voters(members, lambda member: member.host) if shape.shards < FEWEST_PRIMARIES else []
    design = design_for(members[: shape.working], shape.replicas, [v for v in voters if v in members[shape.working :]])
    # SET-CONFIG-EPOCH only works on lone nodes.
    slots = [step for step in design.claims() if "ADDSLOTSRANGE" in step.words]
    await send("Slots", slots, access, QUIET)
    await send("Replicas attached", design.attachments(), access, QUIET)
    if design.voters:
        await until("Nodes that agree", design.members, access, patience, QUIET, is_up)
        await set_voters([member.address for member in members], [voter.id for voter in design.voters], access)


is_up: Final = by_view(lambda _, state: None if state == "ok" else f"reports the cluster's state as {state}")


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
