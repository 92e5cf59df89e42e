"""Failure detection (PFAIL, FAIL, recovery) and the cluster state.

PFAIL is a local suspicion: a ping went unanswered and nothing else arrived for longer than the node timeout. Gossip
spreads it. When a majority of the voters shares a node's suspicion, that node sets FAIL and broadcasts it; receivers
accept it unchecked. Failed voters count towards the total, so two sides of a partition cannot both have a majority.

A node that cannot reach most listed voters may be the one that is cut off. Its suspicions count again only when it has
had the time to reconnect. Otherwise the end of a partition would replace healthy primaries.
"""

from typing import TYPE_CHECKING

from ..bus.messages import Fail
from ..clients.publishing import drop_waiting
from ..leases.confirmation import doubt_about_id
from ..leases.write_lease import accepts_requests_until
from ..peers import Peer
from ..quorum.durability import guarding_set
from ..retries import next_renewal
from ..timing import ELECTION_ROUND, RECHECK, RECONNECTING, REPORT_LIFE, SCAN_PAUSE, SHORTEST_PAUSE
from ..topology.nodes import ALL_SLOTS, FAIL, FAILING, NOFAILOVER, PFAIL, Node, NodeId

if TYPE_CHECKING:
    from ..core import Core


def reports(core: Core, peer: Peer) -> int:
    """The number of failure reports for a node, after dropping expired ones."""
    horizon = core.now - REPORT_LIFE * core.settings.node_timeout
    received = peer.failure.reports
    while received and next(iter(received.values())) < horizon:  # oldest first
        del received[next(iter(received))]
    return len(received)


def suspect(core: Core, peer: Peer) -> None:
    """Mark a node PFAIL, or FAIL if that completes a majority."""
    core.set_view(core.view.flag(peer.id, on=PFAIL))
    core.add_suspect(peer.id)
    peer.failure.suspected_at = core.now
    drop_waiting(core, peer)
    core.log("verbose", f"*** NODE {peer.id} possibly failing")
    mark_failed_if_agreed(core, peer)


def is_lost_alone(core: Core, node: Node) -> bool:
    """Whether this node has suspected another for so long that most voters would have agreed, if they had lost it
    too."""
    peer = core.peers.get(node.id)
    if peer is None or not node.flags & PFAIL:
        return False
    return core.now >= peer.failure.suspected_at + core.settings.node_timeout + core.lateness


def trust(core: Core, peer: Peer) -> None:
    """A node answered: clear PFAIL, and FAIL too if that is safe."""
    flags = core.view.nodes[peer.id].flags
    if flags & PFAIL:
        core.set_view(core.view.flag(peer.id, off=PFAIL))
        core.drop_suspect(peer.id)
    elif flags & FAIL:
        clear_fail_if_safe(core, peer)


def trust_elected(core: Core, peer: Peer) -> None:
    """Clear FAIL from a node that has just been elected, or has taken slots. That has happened after it
    failed, and keeping FAIL would trigger another failover at once."""
    if core.view.nodes[peer.id].flags & FAILING:
        core.log("notice", f"Clear FAIL state for node {peer.id}: it has taken over slots.")
        core.set_view(core.view.flag(peer.id, off=FAILING))
        core.drop_suspect(peer.id)


def mark_failed_if_agreed(core: Core, peer: Peer) -> None:
    """Mark a PFAIL node FAIL and broadcast that, if a majority agrees. If the voters watch all nodes, only they
    broadcast it, because the others may get their reports long after the node has returned."""
    node = core.view.nodes[peer.id]
    if not node.flags & PFAIL or node.flags & FAIL or core.now < core.health.silent_until:
        return
    if reports(core, peer) + core.view.votes(core.view.me) < core.view.quorum:
        return
    core.log("notice", f"Marking node {node.id} ({node.human_nodename}) as failing (quorum reached).")
    mark_failed(core, peer)
    if core.view.is_acceptor:
        core.broadcast(Fail(core.header, node.id))


def mark_failed(core: Core, peer: Peer) -> None:
    """Set FAIL in place of PFAIL."""
    core.set_view(core.view.flag(peer.id, on=FAIL, off=PFAIL))
    core.drop_suspect(peer.id)
    peer.failure.failed_at = core.now
    drop_waiting(core, peer)


def clear_fail_if_safe(core: Core, peer: Peer) -> None:
    """Clear FAIL from a node that is reachable again.

    A node without slots is cleared at once. One with slots may be about to lose them in a failover, so it is cleared
    only if it still owns them after two node timeouts.
    """
    node = core.view.nodes[peer.id]
    named = f"{node.id} ({node.human_nodename})"
    if node.is_replica or not node.slots:
        what = "replica" if node.is_replica else "master without slots"
        core.log("notice", f"Clear FAIL state for node {named}:{what} is reachable again.")
    elif core.now - peer.failure.failed_at > REPORT_LIFE * core.settings.node_timeout:
        core.log(
            "notice",
            f"Clear FAIL state for node {named}: is reachable again and nobody is serving its slots after some time.",
        )
    else:
        return
    core.set_view(core.view.flag(node.id, off=FAIL))


def receive_fail_report(core: Core, reporter: Node, peer: Peer, flags: int) -> None:
    """Add or remove a failure report, from the gossip of a voter."""
    if flags & FAILING:
        if peer.failure.reports.pop(reporter.id, None) is None:
            core.log("verbose", f"Node {reporter.id} reported node {peer.id} as not reachable.")
        peer.failure.reports[reporter.id] = core.now
        mark_failed_if_agreed(core, peer)
    elif peer.failure.reports.pop(reporter.id, None) is not None:
        core.log("verbose", f"Node {reporter.id} reported node {peer.id} is back online.")


def receive_fail(core: Core, reporter: NodeId, accused: NodeId) -> None:
    """Handle a FAIL message from a known node."""
    node = core.view.nodes.get(accused)
    if node is None or accused == core.view.myself or node.flags & FAIL:
        return
    core.log("notice", f"FAIL message received from {reporter} about {accused}")
    mark_failed(core, core.peers[accused])


def assess_if_due(core: Core) -> None:
    """Call ``assess`` when its time has come or the view has changed. Changes to this node count at once; those to
    others when the next scan is allowed."""
    health, view = core.health, core.view
    if view is not health.assessed:
        urgent = health.assessed is None or view.me is not health.assessed.me
        urgent = urgent or core.needs_lease != core.as_primary.leases.was_needed
        health.due = min(health.due, core.now if urgent else health.scan_paused_until)
    if core.now >= health.due:
        assess(core)
        health.assessed, health.scan_paused_until = core.view, core.now + len(core.peers) * SCAN_PAUSE


def assess(core: Core) -> None:
    """Decide whether this node may serve clients, and when to check again (``core.health.due``)."""
    view, settings, now = core.view, core.settings, core.now
    core.health.due, core.health.backed = float("inf"), False
    core.as_primary.leases.note_role(core.needs_lease, now + settings.node_timeout)
    if view.voter_list.ids and len(view.reachable_voters()) < view.quorum:
        core.health.silent_until = float("inf")
    else:
        core.health.silent_until = min(core.health.silent_until, now + RECONNECTING * settings.node_timeout)
    waiting_from_start = core.started + settings.writable_delay
    if core.health.newborn:
        if _in_minority(core):
            core.health.due = now + SHORTEST_PAUSE
            return
        core.health.newborn = False
    elif view.me.is_primary and view.state == "fail" and (now < waiting_from_start or core.comparison.pending):
        core.health.due = max(waiting_from_start, now + RECHECK)
        return
    if _in_minority(core):
        healthy = False
        # The minority state lasts until a view change or a deadline causes the next check.
        core.health.minority_until = float("inf")
    else:
        core.health.backed = True
        healthy = not settings.require_full_coverage or _covered(core) == ALL_SLOTS
        if core.health.minority_until > now:
            core.health.minority_until = now
    state = "ok" if healthy else "fail"
    if state == view.state:
        return
    # An answered ping does not say that this primary has not been replaced. A voter's grant does, and so does
    # leadership.
    unsure = view.me.owns_slots and not (view.voter_list.ids or guarding_set(core))
    if healthy and unsure and now < core.health.minority_until + settings.rejoin_delay:
        core.health.due = min(core.health.due, core.health.minority_until + settings.rejoin_delay)
        core.health.backed = False
        return
    core.log("warning", f"Cluster state changed: {state}")
    core.set_view(view.but(state="ok" if healthy else "fail"))


def _in_minority(core: Core) -> bool:
    """Whether most voters are unreachable or may consider this node failed. Schedules the next check."""
    view, now = core.view, core.now
    reachable = 0 if doubt_about_id(core) else len(view.reachable_voters())
    if not core.needs_lease:
        return reachable < view.quorum
    until = accepts_requests_until(core)
    # Each grant of a voter causes a check too, so a cluster with a list saves the frequent ones.
    next_check = next_renewal(core) if view.voter_list.ids else now + RECHECK
    core.health.due = until if now < until else next_check
    if now >= until and view.state == "ok" and view.voter_list.ids:
        core.log("warning", "This primary has no lease from a majority of the voters: refusing writes until it has.")
    elif now >= until and view.state == "ok":
        ages = [
            now - core.peers[node.id].pings.acked
            for node in view.nodes.values()
            if node.owns_slots and node.id in core.peers
        ]
        core.log(
            "warning",
            "No majority of primaries has answered within the node timeout (the last pings that they answered were "
            f"sent {', '.join(f'{age:.1f}' for age in sorted(ages))} s ago): refusing writes.",
        )
    return reachable < view.quorum or now >= until


def _covered(core: Core) -> int:
    """The slots whose owner is up, or has just failed and has an eligible replica. Schedules the next check."""
    covered = 0
    for node in core.view.nodes.values():
        if node.owns_slots and (not node.failing or _has_successor(core, node)):
            covered |= node.slots
    return covered


def _has_successor(core: Core, primary: Node) -> bool:
    """Whether a replica is about to replace this primary and the cluster has not been found down yet."""
    peer = core.peers.get(primary.id)
    if peer is None or core.view.state != "ok":
        return False
    until = peer.failure.failed_at + ELECTION_ROUND
    heirs = (node for node in core.view.replicas_of(primary.id) if not node.flags & (FAIL | NOFAILOVER))
    if core.now >= until or next(heirs, None) is None:
        return False
    core.health.due = min(core.health.due, until)
    return True
