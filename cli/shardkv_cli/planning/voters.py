"""Chooses the voters of a running cluster. No I/O."""

from ..survey.reports import NodeReport, Survey
from ..survey.verdicts import was_reset
from .plan import choose_voters


def running(seen: Survey) -> list[NodeReport]:
    """The nodes that can be given a vote: voters first, and spares last."""
    nodes = [node for node in seen.nodes if node.failure is None and node.line.joined and not was_reset(seen, node)]
    return sorted(nodes, key=lambda node: (not node.votes, not (node.line.slots or node.line.primary)))


def best_voters(seen: Survey) -> list[NodeReport]:
    """One running node of each host, with as few changes as possible."""
    return choose_voters(running(seen))
