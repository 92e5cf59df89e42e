"""``shardkv-admin join``: the nodes of one shard form their cluster themselves, and replace one that lost its disk.

It runs beside each node. Every round reads the nodes' state and takes one step, so it may be killed at any moment. Only
the first peer begins a cluster, and only if all peers answer and none knows of any slots; so a node with an empty disk
never begins a second one. Nothing is forced: without most voters it waits for the operator.

It removes a member that has failed, without the verdict that this member is lost. It gives up no data by that: the
primary serves, and every peer has copied its data. The operator has also left that member out of the peers.
"""

from collections.abc import Sequence

import click

from ..access import Access, access_options, json_option, wait_option
from ..address import Address, address_word
from ..client import all_or_first_failure, connect, each
from ..cluster.change_options import look
from ..cluster.forming import examine_one, form
from ..cluster.voters import change_voters
from ..exits import Failure, run
from ..planning.plan import FEWEST_VOTERS, MOST_VOTERS, ClusterPlan, arrange
from ..render import Progress, errors_as_json, finish, show
from ..survey.asking import read_view
from ..survey.reports import NodeReport, Survey
from ..survey.verdicts import has_failed, was_reset
from ..survey.view import NodeLine
from ..waiting import PATIENCE, remaining
from .members import attach, join, remove_from_cluster, without_ban

_PAUSES = (0.5, 0.5)

View = tuple[NodeLine, ...]


def _id_in(view: View) -> str:
    return next(line.id for line in view if line.myself)


async def advance(node: Address, peers: Sequence[Address], access: Access) -> str:
    """Take the next step, and say what it was; empty if none is left. Raises Failure with what it has to wait for."""

    async def view_at(place: Address) -> View:
        async with connect(place, access) as client:
            return await read_view(client)

    own = await view_at(node)
    views = await each(peers, view_at)
    known = {peer: view for peer, view in zip(peers, views, strict=True) if not isinstance(view, Failure)}
    if any(line.slots for line in own):
        # A new node never hears of its failed predecessor, so the member that knows most nodes is asked.
        ours = {node: own} | {peer: view for peer, view in known.items() if _id_in(own) in {line.id for line in view}}
        seen = await look(max(ours, key=lambda place: len(ours[place])), access, sound=False)
        return await _settle(seen, _id_in(own), views, access)
    if _id_in(own) not in map(_id_in, known.values()):
        raise Failure("this node is not one of the peers that answer, so nothing was changed")
    for peer, view in known.items():
        if any(line.slots for line in view):
            seen = await look(peer, access, sound=False)
            # The primary may be waiting for the vote of a node that was reset.
            is_missed = any(was_reset(seen, each) for each in seen.nodes if each.line.id == _id_in(own))
            primary = _serving_primary(seen, may_lack_votes=is_missed)
            await join(seen, await without_ban(seen, node, await examine_one(node, access), access), primary, access)
            return f"joined as a replica of {primary.address}"
    if _ids_of(views, _id_in(own))[0] != _id_in(own):
        raise Failure(f"{peers[0]} has not begun the cluster")
    alone = ClusterPlan(arrange([await examine_one(node, access)], 1, 0), met=True)
    await form(alone, access, PATIENCE, Progress(quiet=True))
    return "began a new cluster, since all peers are empty"


def _ids_of(views: Sequence[View | Failure], own: str) -> list[str]:
    """The ids of all peers. Raises Failure if one is silent, or if names lead to the wrong nodes, as stale DNS can."""
    ids = [_id_in(view) for view in all_or_first_failure(views)]
    if own not in ids or len(set(ids)) < len(ids):
        raise Failure("the peers must be different nodes, and this node must be one of them")
    return ids


def _serving_primary(seen: Survey, *, may_lack_votes: bool = False) -> NodeReport:
    """The shard's primary. Raises Failure while there is none that serves."""
    owners = [node for node in seen.nodes if node.line.slots]
    if len(owners) != 1:
        raise Failure(f"the cluster of {seen.asked} has {len(owners)} shards, and join is for one; use add-node")
    [owner] = owners
    if owner.failure is not None or was_reset(seen, owner) or (owner.cluster_state != "ok" and not may_lack_votes):
        raise Failure(
            "no primary serves yet (only if most voters are lost for good: run failover --takeover on a surviving "
            "replica, or voters --auto --force on a surviving primary)"
        )
    return owner


async def _settle(seen: Survey, own: str, views: Sequence[View | Failure], access: Access) -> str:
    """The next step of a member: to become a replica, to replace its predecessor, to get a vote."""
    members = {node.line.id: node for node in seen.nodes}
    me, votes = members.get(own), sum(node.votes for node in seen.nodes)
    if me is None:
        raise Failure(f"{seen.asked} has forgotten this node")
    is_settled = me.votes and votes >= FEWEST_VOTERS
    if is_settled and (len(members) == len(views) or any(isinstance(view, Failure) for view in views)):
        return ""
    primary = _serving_primary(seen)
    if me.line.is_primary and not me.line.slots and not me.votes:
        await attach(seen, me, primary, access)
        return f"became a replica of {primary.address}"
    ids = _ids_of(views, own)
    present = {node.line.id: node for node in seen.answering if not was_reset(seen, node)}
    if not all(peer in present and present[peer].linked for peer in ids):
        raise Failure("not all peers have joined and copied the data")
    for node in seen.nodes:
        if node.line.id not in ids and node.line.id not in present:
            if not has_failed(seen, node):
                raise Failure(f"{node.address} is no peer and does not answer, but is not marked as failed")
            await remove_from_cluster(seen, node, access)
            return f"removed the lost node {node.line.id}"
    if is_settled:
        return ""
    if not votes and own != ids[0]:
        raise Failure("the first peer has not set the voters")
    await change_voters(seen, [members[peer] for peer in ids], access)
    return "made the peers the voters"


async def converge(node: Address, peers: Sequence[Address], access: Access, wait: float) -> None:
    """Take steps until none is left, and report them on stderr. Raises Failure after ``wait`` seconds."""
    last = ""

    async def step() -> str:
        nonlocal last
        try:
            news = await advance(node, peers, access)
        except Failure as failure:
            news = f"waiting: {failure.message}"
        if news and news != last:
            show(last := news, err=True)
        return news

    if news := await remaining(step, wait, _PAUSES):
        raise Failure(f"{node} has not joined after {wait:g} s; {news}. The same command goes on from here")


@click.command("join")
@click.argument("node", type=address_word, metavar="HOST:PORT")
@click.argument("peers", type=address_word, nargs=-1, required=True, metavar="PEER...")
@access_options
@wait_option(600.0, "How long to wait for the node and its peers.")
@json_option
def join_command(node: Address, peers: tuple[Address, ...], access: Access, wait: float, as_json: bool) -> None:
    """Make the node at HOST:PORT a voting member of a cluster of one shard, without asking. For start-up scripts.

    Run it beside each node, with the same three or five PEERs (HOST:PORT, the node among them). If all are empty, they
    form a cluster. An empty node joins an existing one as a replica, and gets the vote of a failed member that is no
    longer a peer; that member is removed. A node that is a member already is left as it is.
    """
    if len(peers) not in (FEWEST_VOTERS, MOST_VOTERS):
        raise click.UsageError(f"give {FEWEST_VOTERS} or {MOST_VOTERS} peers, the node among them, not {len(peers)}")
    with errors_as_json(as_json, command="join", result="failed"):
        run(lambda: converge(node, peers, access, wait))
    finish("join", "done", as_json, f"{node} is a member, and votes.")
