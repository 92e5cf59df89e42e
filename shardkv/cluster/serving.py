"""Who may serve: the steps from a primary's silence to its successor's first reply, and a node's standing after them.

A primary answers for its slots only in ``Phase.SERVING``, which it reaches through the other phases in this order:

====================  =====================================================  ==========================
phase                 ends when                                              rules
====================  =====================================================  ==========================
FOLLOWING             most voters find its primary failed                    ``failover/primary_watch``
CAMPAIGNING           most voters have voted for it                          ``failover/election``
COMPARING             no other copy can have more; an in-sync copy skips it  ``failover/comparison``
AWAITING_LEASE        most voters back it, and so no other primary           ``voters/leases``
AWAITING_LEADERSHIP   most acceptors have recorded its in-sync set           ``quorum/leading``
====================  =====================================================  ==========================

A restarted primary begins with LOADING and COMPARING. It asks for the lease and for leadership at once, and falls back
to these phases when one of them runs out. Without ``durability quorum`` it needs no leadership.
A primary with replicas but without slots goes through the same phases, and ends in IDLE.
"""

from typing import TYPE_CHECKING

from .clients.front import front_of
from .failover.comparison import compare
from .failover.election import campaign, stand_again
from .failover.manual_failover import tend_manual
from .failover.primary_watch import watch
from .failover.resignation import resign_if_unable, resign_if_unfollowed
from .failover.tail import end_fetch_if_done
from .leases.confirmation import is_confirmed, obstacle_to_acting
from .liveness.failure_detection import assess_if_due, is_lost_alone
from .membership.identity import settle_own_records
from .migration.slot_claims import announce
from .phases import NO_REASON, Phase, Reason, ReasonCode, Standing
from .quorum.durability import is_member, is_standby
from .quorum.leading import lead_shard
from .quorum.replies import allow_time_to_ask, await_copies
from .topology.leaders import follow_leader
from .voters.leases import renew_lease

if TYPE_CHECKING:
    from .core import Core

_CLUSTER_DOWN = Reason("the cluster is down, as this node sees it", ReasonCode.CLUSTER_DOWN)
_OUTSIDE_SET = Reason("its copy is not in the in-sync set", ReasonCode.OUTSIDE_SET)
_NOT_JOINED = Reason("it has not joined a cluster with slots", ReasonCode.NOT_JOINED)


def advance(core: Core) -> None:
    """Take every step that is possible now. Called after each event that is more than routine (``routine.py``)."""
    if core.as_id.may_lack_records:
        settle_own_records(core)
    follow_leader(core)
    tend_manual(core)
    end_fetch_if_done(core)
    if core.view.me.is_replica:
        watch(core)
        campaign(core)
    compare(core)
    if core.view.me.is_primary:
        stand_again(core)
    renew_lease(core)
    allow_time_to_ask(core)
    assess_if_due(core)
    lead_shard(core)
    _enter(core, _standing(core))
    _note_confirmation(core)
    await_copies(core)
    resign_if_unable(core)
    resign_if_unfollowed(core)


def _standing(core: Core) -> Standing:
    """Return the node's phase, and the reason if it may not answer clients."""
    view = core.view
    obstacle = obstacle_to_acting(core, core.now, for_clients=True)
    if obstacle is not None and obstacle.phase is not Phase.FOLLOWING:
        return obstacle
    down = NO_REASON if view.state == "ok" else _CLUSTER_DOWN
    may_be_cut = not down and any(is_lost_alone(core, view.nodes[node]) for node in core.bus.suspects)
    cut = _cut_from_primary(core) if may_be_cut else NO_REASON
    if view.me.is_replica:
        candidacy = core.election.candidacy
        phase = Phase.CAMPAIGNING if candidacy is not None and candidacy.epoch else Phase.FOLLOWING
        outside = NO_REASON if is_member(core) or is_standby(core) else _OUTSIDE_SET
        return Standing(phase, down or cut or outside)
    if not core.needs_lease:
        return Standing(Phase.IDLE, down or cut if view.assigned else _NOT_JOINED)
    if core.manual.pausing_for is not None:
        return Standing(Phase.RESIGNING, down or cut)
    return Standing(Phase.SERVING if view.me.slots else Phase.IDLE, down or cut)


def _note_confirmation(core: Core) -> None:
    """Until a new leader has recorded a set, a copy of the old set may replace it that lacks its last slot state. So
    its claims become certain only then. For slots that it has taken, that is urgent news."""
    before, core.was_confirmed = core.has_certain_claims, is_confirmed(core)
    core.has_certain_claims = core.was_confirmed and not (
        core.as_primary.leadership.term and core.as_primary.leadership.recorded is None
    )
    if core.has_certain_claims and not before and core.view.taken:
        announce(core)


def _cut_from_primary(core: Core) -> Reason:
    """Return why this node cannot serve its clients, if it cannot reach its primary or the front although other nodes
    can."""
    view = core.view
    for node in (view.my_shard_primary, front_of(view) if core.settings.endpoint_port else None):
        if node is not None and is_lost_alone(core, node):
            text = f"it cannot reach the primary {node.address}, although other nodes can"
            return Reason(text, ReasonCode.CUT_OFF, (node.id,))
    return NO_REASON


def _enter(core: Core, standing: Standing) -> None:
    """Change ``core.standing``. No other function does."""
    before, core.standing = core.standing, standing
    if standing.phase is before.phase:
        return
    lead = core.as_primary.leadership
    if not core.needs_lease:
        core.promises.take_back_all(core.view.myself)
    # No other node compares, leads or holds leases.
    assert core.needs_lease or not (core.comparison.pending or lead.term or core.as_primary.leases.held)
    # With quorum durability, the copy that serves is in the set that a majority has recorded.
    if standing.phase is Phase.SERVING and core.settings.quorum:
        assert any(copy.node == core.view.myself for copy in lead.recorded or ())
    core.log("verbose", f"Phase: {standing.phase.value}" + (f" ({standing.reason})" if standing.reason else ""))
