"""Decides whether a primary is *confirmed*, which means that no other node can have replaced it.

A primary that has restarted, has lost its lease or has just been elected may be out of date without knowing it. Until
it is confirmed, it asks for no offer's outcome, deletes no slot's keys, and gives no replica a full sync. It raises its
config epoch or takes a slot only by an operator's command. Its headers have the flag UNCONFIRMED, so other shards give
up nothing on its word either.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from ..phases import IS_LOADING, JUST_STARTED, NO_REASON, Reason, ReasonCode
from ..quorum.lease import leads_until
from .write_lease import leased_until

if TYPE_CHECKING:
    from ..core import Core

GIVEN_UP = Reason("the cluster has given this node up", ReasonCode.GIVEN_UP)
NO_LEASE = Reason("most voters have not confirmed that it is the primary", ReasonCode.NO_LEASE)
NO_LEADERSHIP = Reason("no majority of nodes agrees which copies are in sync", ReasonCode.NO_LEADERSHIP)
_REPLACED = Reason("another node leads its shard", ReasonCode.REPLACED)


def why_unconfirmed(core: Core, now: float) -> Reason:
    """Return why this node may not decide for its shard now, or an empty string if it may."""
    view, lead = core.view, core.leadership
    if view.is_given_up:
        return GIVEN_UP
    if view.me.is_replica or view.is_replaced(view.me):
        return _REPLACED
    if core.data.loading:
        return IS_LOADING
    if not core.needs_lease:
        return NO_REASON
    if core.comparison.pending:
        return core.comparison.reason or JUST_STARTED
    if now >= leased_until(core):
        return NO_LEASE
    # A new leader needs its replicas for its first in-sync set, so it is confirmed before it has recorded one.
    if core.settings.quorum and not (now < leads_until(core) if lead.recorded else lead.term):
        return NO_LEADERSHIP
    return NO_REASON


def is_confirmed(core: Core) -> bool:
    """Whether this node may decide for its shard now."""
    return not why_unconfirmed(core, core.now)
