"""Which copy of a shard has the most writes, and which copy must not be given up. No I/O."""

from collections.abc import Sequence
from functools import cmp_to_key

from shardkv.cluster.failover.position import Position
from shardkv.cluster.phases import Phase

from ..shell_commands import takeover_command
from ..slots import SLOTS
from .reports import AnsweringNode, NodeReport, Survey, address_of
from .verdicts import has_shown_life


def running_replicas(seen: Survey, primary: NodeReport) -> list[AnsweringNode]:
    """The replicas of a primary that answer."""
    return [node for node in seen.nodes if node.line.primary == primary.line.id and node.failure is None]


def heirs_of(seen: Survey, primary: NodeReport) -> list[AnsweringNode]:
    """The replicas of a primary that answer and have a copy of its shard, the best successor first."""
    return heirs_among(running_replicas(seen, primary))


def heirs_among(replicas: Sequence[NodeReport]) -> list[AnsweringNode]:
    """Those running replicas of one primary that have a copy of its shard, the best successor first."""
    return _best_first([node for node in replicas if node.failure is None and node.has_copy])


def takeover_by(replicas: Sequence[NodeReport]) -> str:
    """The command with which the best of these replicas takes over; empty if none of them has a copy."""
    return next((takeover_command(heir.address) for heir in heirs_among(replicas)), "")


def _best_first(copies: Sequence[AnsweringNode]) -> list[AnsweringNode]:
    """Sort running nodes of one shard by their last write, as the nodes do when they compare their data.

    A node that does not tell its last write, such as one of Redis, is judged by its replication offset.
    """
    if any(node.last_write is None for node in copies):
        return sorted(copies, key=lambda node: (node.outside_set, -(node.offset or 0)))
    members_first = sorted(copies, key=lambda node: (node.outside_set, not node.keys))
    return sorted(members_first, key=cmp_to_key(_order))


def _order(one: AnsweringNode, other: AnsweringNode) -> int:
    return is_ahead(other, one) - is_ahead(one, other)


def is_ahead(one: AnsweringNode, other: AnsweringNode) -> bool:
    """Whether a node has reported a later write than another node of its shard."""
    return (one.last_write or Position()).is_ahead_of(other.last_write or Position())


def why_irreplaceable(seen: Survey, node: NodeReport) -> str:
    """Why a node without slots may have the only copy of an acknowledged write; empty if its primary has them all."""
    risk = f"{address_of(node)} may have the only copy of acknowledged writes"
    for other in seen.answering:
        if other.phase is Phase.COMPARING and node.line.id in other.not_ready_nodes:
            return f"{risk}, and {other.address} waits for them"
    primary = seen.primary_of(node)
    if primary is None or not primary.line.slots or not _may_have_copy(node):
        return ""
    if primary.failure is not None:
        return f"{risk}, because its primary does not answer"
    if primary.phase in (Phase.LOADING, Phase.COMPARING) or (
        primary.is_unconfirmed and node.failure is None and not node.linked
    ):
        return f"{risk}, because its primary {primary.address} is not confirmed"
    return ""


def _may_have_copy(node: NodeReport) -> bool:
    if node.failure is not None:
        return has_shown_life(node)
    return node.has_copy and bool(
        node.keys or node.phase is Phase.LOADING or (node.last_write and node.last_write.offset)
    )


def has_all_writes(seen: Survey) -> bool:
    """Whether each slot has a primary that answers and is confirmed, so that no copy outside the cluster is needed."""
    owners = [node for node in seen.nodes if node.failure is None and node.phase is not Phase.LOADING]
    return sum(node.line.slot_count for node in owners if not node.is_unconfirmed) >= SLOTS
