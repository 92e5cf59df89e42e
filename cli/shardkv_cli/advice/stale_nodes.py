"""Recognizes running nodes whose files are out of date, and says what to do about them. No I/O.

What such a node says about the cluster is out of date too. So ``check`` gives no other advice until it is dealt with.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from ..shell_commands import admin_command
from ..survey.copies import takeover_by
from ..survey.reports import NodeReport, Survey
from ..survey.verdicts import was_reset
from .findings import Advice, Finding

_FOR_LONE_PRIMARY: Final = Advice(
    "Do not let them meet, because each side may have writes that the other lacks. If the primary has started from an "
    "older copy of its disk, stop it for good, and check again. Treat it as lost then, and never start it from that "
    "disk. If you have removed the replicas on purpose, stop those."
)


def stale_nodes(seen: Survey) -> Iterator[tuple[Finding, Advice]]:
    """Yield each problem with its remedy, the most urgent first."""
    if given_up := tuple(str(node.address) for node in seen.nodes if _is_given_up(seen, node)):
        text = f"the cluster has given up {', '.join(given_up)}, and has continued without their data"
        yield Finding("given-up", text, given_up), _for_given_up(seen)
    running = [node for node in seen.nodes if node.own is not None]
    members = {node.line.id for node in seen.nodes}
    for node in running:
        followers = [each for each in running if each.own and each.own.primary == node.line.id]
        is_alone = node.line.slots and members.intersection(line.id for line in node.view) == {node.line.id}
        if any(each.has_rolled_back_primary for each in followers):
            text = f"{node.address} has forgotten that it is a primary, because its disk is an older one"
            yield Finding("rolled-back", text, (str(node.address),)), _for_rolled_back(seen, node, followers)
        elif is_alone and any(each.keys and not each.refuses_full_sync for each in followers):
            cause = "got CLUSTER RESET, and " if was_reset(seen, node) else ""
            text = f"{node.address} {cause}knows no other node, although it has replicas with keys"
            yield Finding("lone-primary", text, (str(node.address),)), _FOR_LONE_PRIMARY
    for node in running:
        place = (str(node.address),)
        if node.refuses_full_sync and not node.has_rolled_back_primary:
            text = f"{node.address} refuses a full sync, because its primary's data are older or of another shard"
            yield Finding("refuses-sync", text, place), _for_refused_sync(node)
        elif node.is_replaced and not node.line.slots and (shards := seen.live_shards()):
            command = admin_command("replicate", seen.asked, node.address, min(shards, key=len)[0].address)
            text = f"{node.address} was replaced as a primary, and its successor has left the shard"
            yield Finding("replaced", text, place), Advice("Its keys are out of date. Make it a replica", command)


def _is_given_up(seen: Survey, node: NodeReport) -> bool:
    """The node itself may not know it yet, or may run a version that cannot."""
    return node.failure is None and any(node.line.id in other.given_up for other in seen.answering)


def _for_given_up(seen: Survey) -> Advice:
    members = (node.address for node in seen.nodes if node.failure is None and not _is_given_up(seen, node))
    return Advice(
        "Stop those nodes, and move their directories away. With empty ones they can join as new nodes. Then ask a "
        "node that remains",
        admin_command("check", next(members, "REMAINING_HOST:PORT")),
    )


def _for_rolled_back(seen: Survey, primary: NodeReport, replicas: Sequence[NodeReport]) -> Advice:
    if takeover := takeover_by(replicas):
        return Advice(
            "Unless a replica takes over within a few node timeouts, start all nodes that are down, and check again. "
            f"Then stop {primary.address}, or it may serve its old keys, and start it again after this command. That "
            "continues from the best replica, and loses the writes that it lacks",
            takeover,
        )
    others = (shard[0].address for shard in seen.live_shards() if shard[0] is not primary)
    moves = (admin_command("replicate", seen.asked, replicas[0].address, other) for other in others)
    return Advice(
        "No running replica has a copy of its shard. Start all nodes that are down, and check again. If there are "
        f"none, {primary.address} has the only copy. The cluster listens to it again once it has no replica, so take "
        "each one away",
        next(moves, admin_command("remove-node", seen.asked, replicas[0].address)),
    )


def _for_refused_sync(node: NodeReport) -> Advice:
    return Advice(
        "Each of the two may have writes that the other lacks. To continue from the replica, use failover --takeover. "
        "To continue from the primary, and lose the replica's writes",
        admin_command("resync", node.address),
    )
