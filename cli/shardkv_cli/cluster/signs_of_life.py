"""Tells a node that may be lost from one that only this tool cannot ask. No I/O.

A node that runs can acknowledge writes. If the cluster gave it up, it could have two primaries for one slot.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from ..exits import Unchanged
from .risks import voters_of
from .survey import NodeReport, SignOfLife, Survey

_STEPS: Final = {
    SignOfLife.ERROR_REPLY: "correct this user's password or permissions there, or what else the error names.",
    SignOfLife.BUSY_SCRIPT: "wait for the script there, or send that node SCRIPT KILL (FUNCTION KILL for a function).",
    SignOfLife.EXPIRED_CERTIFICATE: "renew the certificate's files there, and restart those nodes.",
    SignOfLife.TLS_FAILURE: "correct the certificates there, or the TLS options of this tool.",
    SignOfLife.CONNECTION: "something accepts connections there. If a node hangs, stop it and start it again.",
    None: "check the network from here.",
}


def suspects(observer: NodeReport, node: NodeReport) -> bool:
    """Whether a running node has heard nothing from another for a node timeout."""
    return any(line.id == node.line.id and {"fail", "fail?"} & set(line.flags) for line in observer.view or ())


def has_lost_files(node: NodeReport) -> bool:
    """Whether a new node has taken its address."""
    return node.former_address is not None or "noaddr" in node.line.flags


def may_run(seen: Survey, node: NodeReport) -> bool:
    """Whether a node that could not be asked has shown a sign of life to this tool, or to a voter."""
    if node.failure is None or has_lost_files(node):
        return False
    return not node.is_silent or any(_hears(voter, node) for voter in voters_of(seen))


def _hears(observer: NodeReport, node: NodeReport) -> bool:
    is_linked = any(line.id == node.line.id and line.connected for line in observer.view or ())
    return is_linked and not suspects(observer, node)


def how_to_reach(node: NodeReport) -> str:
    """The next step for a node that may run, but could not be asked."""
    return f"{_STEPS[node.sign_of_life]} Then check again."


def require_silent(nodes: Iterable[NodeReport]) -> None:
    """Raises Failure if one of these nodes, which are to be given up, has shown this tool a sign of life."""
    for node in nodes:
        if node.sign_of_life is not None:
            raise Unchanged(
                f"a node that runs is not given up: {node.failure}", "Do what check says, or stop that node first"
            )
