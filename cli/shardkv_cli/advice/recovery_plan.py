"""Decides whether a cluster may give up its lost hosts, and from which copy each shard continues. No I/O."""

from collections.abc import Collection, Iterator
from dataclasses import dataclass

from shardkv.cluster.phases import Phase

from ..exits import Unchanged
from ..slots import show_ranges
from ..survey.copies import heirs_of, is_ahead, running_replicas
from ..survey.reports import AnsweringNode, NodeReport, Survey, voters_of
from ..survey.verdicts import has_shown_life, require_lost, why_not_lost
from .remedies import absent_nodes, host_name


@dataclass(frozen=True, slots=True)
class ShardPlan:
    """A shard's present primary, and the copy from which it continues. That is None if no copy is left."""

    primary: NodeReport
    best: AnsweringNode | None

    @property
    def may_lose_writes(self) -> bool:
        """A primary that has kept running has all writes, unless the lost nodes have replaced it unnoticed."""
        return self.best is not self.primary or self.primary.is_unconfirmed or not self.primary.phase

    def __str__(self) -> str:
        slots = f"Slots {show_ranges(self.primary.line.slots)}"
        if self.best is None:
            return f"{slots} have no copy left. All their keys are lost, and the other shards get these slots."
        risk = "Any write that only the lost nodes have is lost." if self.may_lose_writes else "No write is lost."
        if self.best is self.primary and self.best.phase is Phase.COMPARING and not _tells_last_write(self.best):
            return f"{slots} continue from {self.best.address}, or from a replica if that has more writes. {risk}"
        return f"{slots} continue from {self.best.address} ({self.best.keys} keys). {risk}"


def plan_shards(seen: Survey) -> list[ShardPlan]:
    """The plan for each shard that has slots."""
    return [ShardPlan(node, _best_copy(seen, node)) for node in seen.nodes if node.line.slots]


def next_takeover(seen: Survey) -> NodeReport | None:
    """The next replica that must become a primary. If no shard has a copy left, that is any replica of a lost primary,
    because some node has to take the slots."""
    shards = plan_shards(seen)
    if any(shard.best for shard in shards):
        return next((shard.best for shard in shards if shard.best not in (None, shard.primary)), None)
    return next((replica for shard in shards for replica in running_replicas(seen, shard.primary)), None)


def _best_copy(seen: Survey, primary: NodeReport) -> AnsweringNode | None:
    """A restarted primary that cannot tell its last write stays for now. It compares its data with the replicas' by
    itself once the lost nodes are forgotten."""
    heir = next(iter(heirs_of(seen, primary)), None)
    if primary.failure is not None:
        return heir
    may_lack_writes = primary.phase is Phase.COMPARING and _tells_last_write(primary)
    return heir if heir and may_lack_writes and is_ahead(heir, primary) else primary


def _tells_last_write(node: AnsweringNode) -> bool:
    return node.last_write is not None and bool(node.last_write.offset or not node.keys)


def require_named(seen: Survey, hosts: Collection[str]) -> None:
    """Raises Failure unless these are the hosts of the nodes that do not answer."""
    lost = absent_nodes(seen)
    require_lost(seen, filter(has_shown_life, lost))  # For the other nodes it is enough to wait.
    if not lost:
        raise Unchanged("all nodes of the cluster answer, so no host is given up")
    silent = set(map(host_name, lost))
    if others := ", ".join(sorted(silent.difference(hosts))):
        raise Unchanged(f"nodes of {others} do not answer: start them, or name them with --give-up")
    if healthy := ", ".join(sorted({node.host for node in seen.nodes}.intersection(hosts) - silent)):
        raise Unchanged(f"all nodes of {healthy} answer, so they are not given up")


def obstacles(seen: Survey) -> Iterator[str]:
    """Why the best copies cannot be chosen yet."""
    survivors = [node for node in seen.nodes if node.failure is None]
    voters = [node for node in voters_of(seen) if node.failure is None]
    yield from filter(None, (why_not_lost(seen, node) for node in absent_nodes(seen)))
    for node in survivors:
        if node.nodes_conf_error:
            yield f"{node.address} cannot write its nodes.conf: {node.nodes_conf_error}"
        if node.phase is Phase.LOADING:
            yield f"{node.address} is loading its data"
        if node.own is not None and (node.own.primary, node.own.slots) != (node.line.primary, node.line.slots):
            yield f"{node.address} and {seen.asked} disagree about its role or its slots"
        for voter in voters:
            if any(line.id == node.line.id and not line.connected for line in voter.view or ()):
                yield f"{voter.address} has no link to {node.address}"
