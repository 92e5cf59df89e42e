"""Finds the nodes whose release is too old for this one (``shardkv/releases.py``). No I/O.

A node that is refused looks like one behind a broken network. So while any is refused, that is the cause of all
problems.
"""

from collections.abc import Iterator
from typing import Final

from shardkv.releases import OLDEST_PEER, WAY_ON, is_outdated, refuses_outdated

from ..survey.reports import Survey
from .findings import Advice, Finding

UPGRADE: Final = Advice(f"{WAY_ON.capitalize()}. Nodes that keep no files would start empty, so take a backup first.")


def outdated_nodes(seen: Survey) -> Iterator[Finding]:
    """A finding for each outdated node. It is only a warning while no member refuses that node."""
    is_refused = any(refuses_outdated(node.version or "") for node in seen.answering)
    for node in seen.answering:
        if is_outdated(node.version or ""):
            text = f"{node.address} runs shardkv {node.version}, which the releases after {OLDEST_PEER} refuse"
            yield Finding("outdated", text if is_refused else f"{text}: {WAY_ON}", (str(node.address),), is_refused)


def refused_nodes(seen: Survey) -> list[Finding]:
    """The findings about the nodes that another member refuses."""
    return [finding for finding in outdated_nodes(seen) if finding.serious]
