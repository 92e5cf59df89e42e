"""Builds the keeper's model of the cluster from a survey, including any reasons not to change it."""

from collections.abc import Collection, Iterator
from dataclasses import replace

from ..address import Address
from ..advice.examination import examine
from ..advice.findings import Finding
from ..advice.risks import KINDS
from ..survey.reports import NodeReport, Survey, slots_of
from ..survey.verdicts import Verdict, has_failed, verdict_on, was_reset
from .model import ClusterModel, Member

#: Findings of ``check`` that are no reason to wait: too few replicas or shards is what a keeper is for.
HARMLESS = frozenset(
    {"no-replica", "no-majority", "refuses-writes", "certificate-expiry", "uneven-replicas", "uneven-primaries", *KINDS}
)


class Silence:
    """Tracks since when each node has been unresponsive. The clock is an argument."""

    def __init__(self, patience: float) -> None:
        self._patience = patience
        self._since: dict[str, float] = {}

    def failed(self, seen: Survey, now: float) -> frozenset[str]:
        """The ids of nodes that have failed, and have not answered as members for longer than the limit."""
        silent = [node for node in seen.nodes if verdict_on(seen, node) is not Verdict.ANSWERS]
        self._since = {node.line.id: self._since.get(node.line.id, now) for node in silent}
        late = (node for node in silent if now - self._since[node.line.id] >= self._patience)
        return frozenset(node.line.id for node in late if has_failed(seen, node))


def is_inside(place: Address, seen: Survey) -> bool:
    """Whether the node at ``place``, whose own view is ``seen``, is a member. A node that left has no peers; one that
    was forgotten while it was down still considers itself a member."""
    own = next((node.line.id for node in seen.nodes if node.address == place), None)
    owners = [node for node in seen.nodes if node.line.slots and verdict_on(seen, node) is Verdict.ANSWERS]
    return len(seen.nodes) > 1 and all(any(line.id == own for line in owner.view or ()) for owner in owners)


def model_of(seen: Survey, lost: Collection[str] = (), strangers: Collection[Address] = ()) -> ClusterModel:
    """The cluster; ``lost`` are ids of nodes that no step waits for, ``strangers`` those that should belong to it."""
    return ClusterModel(
        tuple(_member(seen, node, node.line.id in lost) for node in seen.nodes),
        doubts=tuple(finding.text for finding in reasons_to_wait(seen, lost)),
        strangers=tuple(sorted(strangers)),
        wanted_replicas=seen.wanted_replicas,
    )


def with_returning(model: ClusterModel, seen: Survey, postponed: Collection[Address] = ()) -> ClusterModel:
    """The model in which the keeper brings back the nodes that are gone because they were reset. One that still has
    slots must be replaced by a failover first."""
    reset = {node.line.id for node in seen.nodes if was_reset(seen, node) and node.address not in postponed}
    gone = {member.id for member in model.members if member.gone and not member.slots}
    return replace(model, returning=frozenset(reset & gone))


def _member(seen: Survey, node: NodeReport, gone: bool) -> Member:
    slots, electable = frozenset(slots_of(node)), "nofailover" not in node.line.flags
    member = Member(node.line.id, node.address, node.line.primary, slots, gone, node.votes, node.zone)
    return replace(member, electable=electable, may_run=verdict_on(seen, node) is Verdict.MAY_RUN)


def reasons_to_wait(seen: Survey, lost: Collection[str]) -> Iterator[Finding]:
    """The findings of ``check`` that make a step unsafe, if the nodes with the ids ``lost`` are gone for good."""
    # A node that has joined since never hears of a lost one, and may have taken its address.
    seen = _without(seen, {node.line.id for node in seen.nodes if node.line.id in lost and not node.line.slots})
    gone = {str(node.address) for node in seen.nodes if node.line.id in lost}
    # Waiting does not help a primary that refuses writes until it is given a replica.
    alone = {str(owner.address) for owner, *replicas in seen.live_shards() if len(replicas) < owner.min_replicas}
    for finding in examine(seen):
        excused = gone | alone if finding.kind in ("not-ready", "durability") else gone
        if finding.kind not in HARMLESS and not (finding.nodes and excused.issuperset(finding.nodes)):
            yield finding


def _without(seen: Survey, ids: Collection[str]) -> Survey:
    def cleaned(node: NodeReport) -> NodeReport:
        if node.failure is not None:
            return node
        return replace(node, view=tuple(line for line in node.view if line.id not in ids))

    return Survey(seen.asked, tuple(cleaned(node) for node in seen.nodes if node.line.id not in ids))
