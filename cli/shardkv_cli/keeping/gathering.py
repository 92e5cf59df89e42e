"""``up --hosts``: waits until enough hosts have joined, and forms the cluster from their nodes."""

from ..access import Access
from ..advice.examination import disagreements
from ..client import all_or_first_failure, connect, each
from ..cluster.forming import form
from ..cluster.voters import knows_voters
from ..exits import Failure
from ..planning.plan import ClusterPlan, Member, arrange, by_turns
from ..render import Progress
from ..survey.reports import AnsweringNode, NodeReport, Survey
from ..waiting import remaining
from .home import Shape
from .keeper import Keeper


async def gather(keeper: Keeper, shape: Shape, patience: float, access: Access) -> None:
    """Give the nodes of all hosts their slots and roles, once they are there. Raises Failure if after ``patience``
    seconds there are too few."""
    await keeper.bring_in()
    there: list[AnsweringNode] = []
    is_formed = False

    async def lack() -> str:
        nonlocal there, is_formed
        seen = await keeper.look()
        there, is_formed = seen.answering, any(node.line.slots for node in seen.nodes)
        hosts = {node.address.host for node in there}
        are_enough = len(hosts) >= shape.hosts and len(there) >= shape.working
        if is_formed or (are_enough and all_nodes_met(seen)):
            return ""
        return (
            f"{'not all nodes know each other' if are_enough else 'too few hosts'}: after {patience:g} s there are "
            f"{len(there)} of {shape.working} nodes on {len(hosts)} of {shape.hosts} hosts"
        )

    if trouble := await remaining(lack, patience):
        raise Failure(trouble)
    if is_formed:
        return
    in_order = sorted(there, key=lambda node: node.address)

    async def as_member(node: NodeReport) -> Member:
        async with connect(node.address, access) as client:
            return Member(node.line.id, node.address, node.line.bus_port, node.zone, await knows_voters(client))

    members = by_turns(all_or_first_failure(await each(in_order, as_member)), lambda member: member.host)
    working, spares = members[: shape.working], tuple(members[shape.working :])
    design = ClusterPlan(arrange(working, shape.shards, shape.replicas), spares=spares, met=True)
    await form(design, access, patience, Progress(quiet=True))


def all_nodes_met(seen: Survey) -> bool:
    """Whether every node knows all the others."""
    return all(node.failure is None for node in seen.nodes) and not any(disagreements(seen))
