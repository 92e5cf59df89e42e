"""Decides whether a node may act for its shard. One ladder of conditions says so, for its clients and for its data.

A primary that has restarted, has lost its lease or has just been elected may be out of date without knowing it. It is
*confirmed* once no other node can have replaced it. Until then it asks for no offer's outcome, deletes no slot's keys,
and gives no replica a full sync. It raises its config epoch or takes a slot only by an operator's command. Its headers
have the flag UNCONFIRMED, so other shards give up nothing on its word either.

Serving clients needs the same conditions (``serving.py``). Only the last two steps are judged differently for that.
A primary keeps its clients waiting while it renews its lease, and it serves only once it has an in-sync set.
"""

from typing import TYPE_CHECKING

from ..phases import IS_LOADING, JUST_STARTED, NO_REASON, Phase, Reason, ReasonCode, Standing
from ..quorum.leading import awaits_replicas, has_leadership
from ..quorum.lease import granted_by_acceptors_until
from ..quorum.replies import TOO_FEW_REPLICAS
from .write_lease import granted_by_majority_until

if TYPE_CHECKING:
    from ..core import Core

GIVEN_UP = Reason("the cluster has given this node up", ReasonCode.GIVEN_UP)
NO_LEASE = Reason("most voters have not confirmed that it is the primary", ReasonCode.NO_LEASE)
NO_LEADERSHIP = Reason("no majority of nodes agrees which copies are in sync", ReasonCode.NO_LEADERSHIP)
_REPLACED = Reason("another node leads its shard", ReasonCode.REPLACED)
_FOLLOWING = Standing(Phase.FOLLOWING, _REPLACED)


def obstacle_to_acting(core: Core, now: float, *, for_clients: bool) -> Standing | None:
    """Return the first condition that this node fails, with the phase in which it waits for it, or None."""
    view = core.view
    if core.data.loading:
        return Standing(Phase.LOADING, IS_LOADING)
    if (barred := doubt_about_id(core)) is not None:
        return barred
    if view.me.is_replica:
        return _FOLLOWING
    if view.is_replaced(view.me):
        return Standing(Phase.AWAITING_LEASE, _REPLACED)
    if not core.needs_lease:
        return None
    if core.comparison.pending:
        return Standing(Phase.COMPARING, core.comparison.reason or JUST_STARTED)
    if not (_keeps_clients(core) if for_clients else now < granted_by_majority_until(core)):
        return Standing(Phase.AWAITING_LEASE, NO_LEASE)
    reason = _why_no_set(core) if for_clients else _why_no_leadership(core, now)
    return Standing(Phase.AWAITING_LEADERSHIP, reason) if reason else None


def doubt_about_id(core: Core) -> Standing | None:
    """Return why this node's ID may no longer count in its cluster, or None. It then counts no voter as reachable."""
    if core.view.is_given_up:
        return Standing(Phase.GIVEN_UP, GIVEN_UP)
    return Standing(Phase.AWAITING_LEASE, NO_LEASE) if core.as_id.may_lack_records else None


def _keeps_clients(core: Core) -> bool:
    return core.view.state == "ok" or core.health.backed


def _why_no_set(core: Core) -> Reason:
    if awaits_replicas(core):
        return TOO_FEW_REPLICAS
    return NO_LEADERSHIP if core.settings.quorum and not has_leadership(core) else NO_REASON


def _why_no_leadership(core: Core, now: float) -> Reason:
    """A new leader needs its replicas for its first in-sync set, so it is confirmed before it has recorded one."""
    lead = core.as_primary.leadership
    is_missing = core.settings.quorum and not (now < granted_by_acceptors_until(core) if lead.recorded else lead.term)
    return NO_LEADERSHIP if is_missing else NO_REASON


def why_unconfirmed(core: Core, now: float) -> Reason:
    """Return why this node may not decide for its shard now, or an empty string if it may."""
    obstacle = obstacle_to_acting(core, now, for_clients=False)
    return NO_REASON if obstacle is None else obstacle.reason


def is_confirmed(core: Core) -> bool:
    """Whether this node may decide for its shard now."""
    return not why_unconfirmed(core, core.now)
