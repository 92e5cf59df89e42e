"""Turns the findings of ``check`` into what clients notice, its causes, and a next step for each cause. No I/O.

Trouble of one host shows as many findings on all nodes. ``host_causes.py`` recognizes such trouble, and the findings
that follow from it get no advice of their own. Other problems are one cause if they have the same remedy.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import islice
from typing import Final

from shardkv.cluster.phases import Phase

from ..slots import SLOTS
from ..survey.reports import NodeReport, Survey
from ..survey.verdicts import without_reset_nodes
from .findings import Advice, Cause, Finding
from .host_causes import cut_off_nodes, host_causes
from .outdated_nodes import UPGRADE, refused_nodes
from .remedies import remedy
from .risks import KINDS
from .stale_nodes import stale_nodes

#: The warnings about the layout, which mean little while hosts are missing or changing.
_LAYOUT: Final = KINDS - {"ineligible"} | {
    "no-replica",
    "no-majority",
    "uneven-replicas",
    "uneven-primaries",
    "missing-replicas",
    "host-change",
    "single-copy",
}
#: The findings that a cause lists. It counts further ones.
_LISTED: Final = 3


def diagnose(seen: Survey, findings: Sequence[Finding]) -> tuple[list[str], list[Finding]]:
    """Return the lines of the diagnosis, which are none for a healthy cluster, and the warnings that it leaves open."""
    majority = _as_most_voters_see_it(seen)
    causes = _outdated_causes(seen, findings) or _stale_causes(seen, findings) or host_causes(majority, findings)
    explained = {finding for cause in causes for finding in cause.symptoms}
    rest = [finding for finding in findings if finding not in explained and not (causes and finding.kind in _LAYOUT)]
    causes += _by_remedy(seen, [finding for finding in rest if finding.serious])
    lines = [_what_clients_notice(majority)] if causes else []
    for cause in causes:
        lines += [*_labelled("Cause:", cause.lines), *_labelled("Next:", cause.advice)]
    return lines, [finding for finding in rest if not finding.serious]


def _outdated_causes(seen: Survey, findings: Sequence[Finding]) -> list[Cause]:
    refused = refused_nodes(seen)
    return [Cause(_listed(refused), UPGRADE.lines, findings)] if refused else []


def _stale_causes(seen: Survey, findings: Sequence[Finding]) -> list[Cause]:
    problems = [finding for finding in findings if finding.serious]
    return [Cause([f"{finding.text}."], advice.lines, problems) for finding, advice in islice(stale_nodes(seen), 1)]


def _labelled(label: str, lines: Sequence[str]) -> Iterator[str]:
    return (f"{'' if number else label:7}{line}" for number, line in enumerate(lines))


def _as_most_voters_see_it(seen: Survey) -> Survey:
    """The node that was asked may be cut off, and then knows nothing of the latest failovers."""
    cut_off = cut_off_nodes(seen)
    contact = next((node for node in without_reset_nodes(seen).nodes if node.view and node not in cut_off), None)
    if contact is None or not cut_off:
        return seen
    lines = {line.id: line for line in contact.view or ()}
    return Survey(contact.address, tuple(replace(node, line=lines.get(node.line.id, node.line)) for node in seen.nodes))


def _what_clients_notice(seen: Survey) -> str:
    owners = [node for node in seen.nodes if node.line.slots]
    troubles = [_trouble_of(node) for node in owners]
    sentences = [f"{troubles.count(text)} of {len(owners)} shards {text}." for text in dict.fromkeys(troubles) if text]
    if (unowned := SLOTS - sum((node.own or node.line).slot_count for node in owners)) > 0:
        sentences.append(f"{unowned} slots have no owner.")
    return " ".join(sentences) or f"{len(owners)} of {len(owners)} shards serve requests."


def is_serving(primary: NodeReport) -> bool:
    """Whether a primary answers reads."""
    if primary.failure is not None:
        return False
    is_waiting = primary.phase not in (None, Phase.SERVING, Phase.RESIGNING) or primary.durability == "refusing"
    return primary.cluster_state == "ok" and not is_waiting


def _trouble_of(primary: NodeReport) -> str:
    if primary.failure is not None and not primary.line.is_missed:
        return "cannot be asked"
    if primary.failure is not None or not is_serving(primary):
        return "refuse requests"
    if primary.write_refusal:
        return "refuse writes"
    return "refuse some of their slots" if primary.doubts else ""


def _by_remedy(seen: Survey, problems: Sequence[Finding]) -> Iterator[Cause]:
    groups: dict[Advice, list[Finding]] = {}
    uncovered = next((finding for finding in problems if finding.kind == "uncovered"), None)
    for finding in problems:
        root = uncovered if uncovered and finding.kind == "disagreement" else finding
        groups.setdefault(remedy(root, seen), []).append(finding)
    for advice, group in groups.items():
        yield Cause(_listed(group), advice.lines, group)


def _listed(findings: Sequence[Finding]) -> list[str]:
    more = [f"and {len(findings) - _LISTED} more"] * (len(findings) > _LISTED)
    return [*(finding.text for finding in findings[:_LISTED]), *more]
