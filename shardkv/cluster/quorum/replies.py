"""Tells the engine what replies must wait for, and for how long clients wait before they are refused.

Whether a reply may be sent follows from the rules of ``durability.py`` alone. The times here only decide between
waiting and an error, in four cases:

- A new primary holds replies until a majority has recorded its first set. If too many nodes are failing for that, as
  they may be after a TAKEOVER, it refuses at once.
- A leader whose lease has run out refuses at once, because it has been asking in vain. But if it has stood still, or a
  peer is busy, it first takes the time to ask. Meanwhile it postpones writes and holds the replies to reads.
- A leader that knows no other node has a lease without an end. When it meets other nodes, it waits for their lease
  for one node timeout.
- A leader that lacks replicas postpones writes while they reconnect. After that it refuses writes, and the reads that
  would reveal a write that a member of the set may lack.
"""

from __future__ import annotations

from dataclasses import replace
from math import inf
from typing import TYPE_CHECKING

from ..nodes import FAILING, HANDSHAKE
from ..phases import Phase
from ..retries import RENEWAL
from .in_sync import AwaitCopies, Copy
from .leading import GATHERING, awaits_replicas, leads_until
from .selection import usable

if TYPE_CHECKING:
    from ..core import Core

_GRACE = 1.0
"""Before a majority has agreed, a new primary accepts commands for this many seconds and holds their replies. It
refuses later commands."""
_PATIENCE = 2
"""Those replies wait for this many more node timeouts. By then the former leader's lease has ended."""
STALL_SECONDS = 0.2
"""A node with quorum durability reports ``Progress`` ten times a second, so after a gap of this length it has stood
still."""
TOO_FEW_REPLICAS = "it has fewer in-sync replicas than min-replicas-to-write"


def allow_time_to_ask(core: Core) -> None:
    """After a delay, give a serving leader as much time to renew its lease as it has otherwise. Called after every
    event, before the cluster's state is assessed."""
    replies = core.replies
    if core.now > replies.last_event + STALL_SECONDS:
        replies.delayed_at = core.now
    replies.last_event = core.now
    if core.settings.quorum and core.leadership.recorded and core.view.state == "ok" and not replies.order.refuses_all:
        replies.asking_until = replies.delayed_at + core.settings.node_timeout * (1 - RENEWAL)
    elif replies.asking_until:
        replies.asking_until = 0.0
        core.health.assess_at(core.now)


def await_copies(core: Core) -> None:
    """Tell the engine what replies must wait for, or why it must refuse. Called after every event."""
    replies, last = core.replies, core.replies.order
    if core.settings.quorum and core.view.me.owns_slots:
        is_new_term = replies.term != core.leadership.term
        if is_new_term:
            _begin_term(core)
        _send(core, _decide(core, last.serial + is_new_term))
    elif replies.term is not None:
        replies.term, replies.lacking_since, replies.due = None, inf, inf
        waited = last.copies != () or last.until < inf
        _send(core, AwaitCopies((), last.serial, inf, abandon=waited and not core.view.me.owns_slots))


def _begin_term(core: Core) -> None:
    """Restart the clocks, because this node has become the primary, or has begun or ceased to lead."""
    replies = core.replies
    if replies.term is None or awaits_replicas(core):
        grace = _GRACE + GATHERING * awaits_replicas(core) if _may_reach_majority(core) else 0.0
        replies.refuse_at = core.now + grace
        replies.patient_until = core.now + _GRACE + _PATIENCE * core.settings.node_timeout
    replies.term = core.leadership.term
    replies.lacking_since = core.now if replies.term else inf


def _may_reach_majority(core: Core) -> bool:
    reachable = sum(not node.flags & (FAILING | HANDSHAKE) for node in core.view.nodes.values())
    return reachable >= core.view.majority_of_nodes


def _awaited_copies(core: Core) -> tuple[Copy, ...] | None:
    """Return the replicas of every set that a majority may have recorded, and those that are about to join."""
    lead = core.leadership
    if not lead.recorded:
        return None
    return tuple(sorted(copy for copy in {*lead.recorded, *lead.asked, *lead.joining} if copy.node != core.view.myself))


def _decide(core: Core, serial: int) -> AwaitCopies:
    replies, (phase, reason), needed = core.replies, core.standing, core.settings.min_replicas
    copies, until = _awaited_copies(core), leads_until(core)
    if copies is not None and core.now < until:
        replies.refuse_at, replies.patient_until = until, 0.0
    elif replies.refuse_at == inf:
        replies.refuse_at = core.now + core.settings.node_timeout
    awaited = copies or ()
    missing = len(awaited) - sum(state.copy in awaited for state in usable(core, awaited))
    lacks = len(awaited) - missing < needed
    if not lacks:
        replies.lacking_since = inf
    elif missing:
        replies.lacking_since = min(replies.lacking_since, core.now)
    refuse_at, gathered_at = max(replies.refuse_at, replies.asking_until), replies.lacking_since + GATHERING
    replies.due = min(
        moment
        for moment in (until, refuse_at, replies.patient_until, gathered_at, inf)
        if moment > core.now or moment == inf
    )

    # Without this, the replies that wait would be sent although too few replicas have their writes.
    too_few = len(awaited) < needed <= len(replies.order.copies or ())
    if reason and (core.now >= refuse_at or phase in (Phase.LOADING, Phase.COMPARING)):
        # Only a node that is about to lead keeps replies through a refusal. One that compares may lack writes.
        waits = core.now < replies.patient_until and phase in (Phase.AWAITING_LEASE, Phase.AWAITING_LEADERSHIP)
        return AwaitCopies(copies, serial, until, reason, abandon=too_few or not waits, missing=missing)
    # A new leader that has kept its failed predecessor in the set has nobody to wait for.
    if lacks and missing and (core.now >= gathered_at or _have_all_failed(core)):
        return AwaitCopies(copies, serial, until, TOO_FEW_REPLICAS, abandon=True, missing=missing, allows_reads=True)
    gathering = lacks if copies is None else core.now >= until or core.now < gathered_at < inf
    return AwaitCopies(copies, serial, until, abandon=too_few, gathering=gathering, missing=missing)


def _have_all_failed(core: Core) -> bool:
    return all(node.failing for node in core.view.shard_mates)


def _send(core: Core, order: AwaitCopies) -> None:
    """Pass an order to the engine, unless the engine has it already."""
    last = core.replies.order
    if order != last:
        core.replies.order = replace(order, serial=order.serial + (order.copies != last.copies))
        core.out.append(core.replies.order)
