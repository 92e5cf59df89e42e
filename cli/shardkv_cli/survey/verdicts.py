"""Gives each node of a survey one verdict, which all commands use. No I/O.

A node that runs can acknowledge writes. If the cluster gave it up, it could have two primaries for one slot. So a node
is *lost* only if it shows this tool no sign of life, and every running voter has stopped hearing it. Only a lost node
may be given up. A node that has merely failed can be replaced, because that takes nothing from it.

A node that *was reset* answers under its ID, but has left. It counts as failed, and CLUSTER MEET brings it back.
"""

from collections.abc import Iterable
from enum import Enum, auto
from typing import Final

from ..exits import Unchanged
from .reports import NodeReport, SignOfLife, Survey, voters_of


class Verdict(Enum):
    """What is known about a node now."""

    ANSWERS = auto()
    RESET = auto()  #: it answers under its ID, but knows neither a slot nor another node
    MAY_RUN = auto()  #: this tool cannot ask it, but nothing proves that it has stopped
    LOST = auto()
    REINSTALLED = auto()  #: it is lost, and a node without its files has its address

    @property
    def is_lost(self) -> bool:
        """Whether such a node may be given up."""
        return self in (Verdict.LOST, Verdict.REINSTALLED)


_STEPS: Final = {
    SignOfLife.ERROR_REPLY: "correct this user's password or permissions there, or what else the error names.",
    SignOfLife.BUSY_SCRIPT: "wait for the script there, or send that node SCRIPT KILL (FUNCTION KILL for a function).",
    SignOfLife.EXPIRED_CERTIFICATE: "renew the certificate's files there, and restart those nodes.",
    SignOfLife.TLS_FAILURE: "correct the certificates there, or the TLS options of this tool.",
    SignOfLife.CONNECTION: "something accepts connections there. If a node hangs, stop it and start it again.",
    SignOfLife.WRONG_ADDRESS: "correct that host name, or wait until the name servers have its new address.",
    None: "start what is down, or check the network from here. The voters miss a node only after one node timeout.",
}


def verdict_on(seen: Survey, node: NodeReport) -> Verdict:
    """The verdict on a node of this survey."""
    if node.failure is None:
        view = node.view or ()
        return Verdict.RESET if len(seen.nodes) > 1 and len(view) == 1 and not view[0].slots else Verdict.ANSWERS
    if has_shown_life(node) or _who_may_hear(seen, node):
        return Verdict.MAY_RUN
    # A node that has lost its address to another one, and whose last address nobody remembers, cannot be asked again.
    is_nowhere = "noaddr" in node.line.flags and node.former_address is None
    return Verdict.REINSTALLED if node.is_address_taken or is_nowhere else Verdict.LOST


def was_reset(seen: Survey, node: NodeReport) -> bool:
    """Whether the cluster still lists a node that CLUSTER RESET SOFT has taken out of it."""
    return verdict_on(seen, node) is Verdict.RESET


def without_reset_nodes(seen: Survey) -> Survey:
    """The survey without the nodes that were reset, which can neither introduce a node nor learn of one."""
    return Survey(seen.asked, tuple(node for node in seen.nodes if not was_reset(seen, node)))


def has_shown_life(node: NodeReport) -> bool:
    """Whether this tool itself has a reason to think that a node runs, although it could not ask it."""
    return node.failure is not None and node.sign_of_life is not None


def has_failed(seen: Survey, node: NodeReport) -> bool:
    """Whether a node does not answer as a member, and the cluster goes on without it. It may still run."""
    is_out = verdict_on(seen, node) in (Verdict.RESET, Verdict.REINSTALLED)
    return is_out or (node.failure is not None and "fail" in node.line.flags)


def suspects(observer: NodeReport, node: NodeReport) -> bool:
    """Whether a running node misses another."""
    return any(line.is_missed for line in observer.view or () if line.id == node.line.id)


def _who_may_hear(seen: Survey, node: NodeReport) -> str:
    """The address of a node that may still hear this one, or an empty string."""
    if voters := [voter for voter in voters_of(seen) if any(line.id == node.line.id for line in voter.view or ())]:
        return next((str(voter.address) for voter in voters if not suspects(voter, node)), "")
    # The other nodes do not watch all nodes, so the word of one is enough.
    is_missed = not node.line.connected or any(suspects(other, node) for other in seen.nodes)
    return "" if is_missed else str(seen.asked)


def how_to_reach(node: NodeReport) -> str:
    """The next step for a node that may run."""
    return f"{_STEPS[None if node.failure is None else node.sign_of_life]} Then check again."


def why_not_lost(seen: Survey, node: NodeReport) -> str:
    """Why a node must not be given up now, or an empty string if it may be."""
    if verdict_on(seen, node).is_lost:
        return ""
    if node.failure is None or has_shown_life(node):
        return f"a node that runs is not given up until it is stopped: {node.failure or f'{node.address} answers'}"
    name = f"node {node.line.id[:8]}{f' of {node.host}' if node.host else ''}"
    return f"{_who_may_hear(seen, node)} does not count {name} as failed"


def require_lost(seen: Survey, nodes: Iterable[NodeReport]) -> None:
    """Raises Failure unless all of these nodes may be given up."""
    for node in sorted(nodes, key=has_shown_life, reverse=True):
        if reason := why_not_lost(seen, node):
            stop, wait = (
                "Do what check says, or stop that node first",
                "If it has just failed, wait for one node timeout",
            )
            raise Unchanged(reason, stop if has_shown_life(node) else wait)
