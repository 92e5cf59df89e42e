"""Tells the engine what replies must wait for, and for how long clients wait before they are refused.

Whether a reply may be sent follows from the rules of ``durability.py`` alone. The times here only decide between
waiting and an error, in four cases:

- A new primary holds replies until a majority has recorded its first set. If too many nodes are failing for that, as
  they may be after a TAKEOVER, it refuses at once.
- A primary whose lease has run out refuses at once, because it has been asking in vain. But if it has stood still, or a
  voter is busy, it first takes the time to ask. Meanwhile it holds the replies that it has made, and postpones all
  reads and writes, so that no further slow request comes before the renewal. Only this case also applies without
  quorum durability.
- A leader that knows no other node has a lease without an end. When it meets other nodes, it waits for their lease
  for one node timeout.
- A leader that lacks replicas postpones writes while they reconnect. After that it refuses writes, and the reads that
  would reveal a write that a member of the set may lack.
"""

from dataclasses import replace
from math import inf
from typing import TYPE_CHECKING, NamedTuple

from ..leases.write_lease import granted_by_majority_until
from ..phases import Phase, Reason, ReasonCode
from ..timing import FIRST_REPLY, FIRST_SET, GATHERING, RENEWAL, SLOW_ANSWER
from ..voters.acceptors import is_majority_reachable
from .in_sync import AwaitCopies, Copy
from .leading import awaits_replicas, cannot_change_set
from .lease import granted_by_acceptors_until
from .selection import usable

if TYPE_CHECKING:
    from ..core import Core


TOO_FEW_REPLICAS = Reason("it has fewer in-sync replicas than min-replicas-to-write", ReasonCode.TOO_FEW_REPLICAS)


def allow_time_to_ask(core: Core) -> None:
    """After a delay, give a serving primary as much time to renew its lease as it has otherwise. Called after every
    event, before the cluster's state is assessed."""
    replies = core.replies
    until = replies.delayed_at + core.settings.node_timeout * (1 - RENEWAL)
    if core.now < until and core.view.state == "ok" and not replies.order.refuses_all and _may_renew_late(core):
        replies.asking_until = until
    elif replies.asking_until:
        replies.asking_until = 0.0
        core.health.assess_at(core.now)


def _may_renew_late(core: Core) -> bool:
    """Whether a new lease would show that no other node has served since the last."""
    if core.settings.quorum:
        return bool(core.as_primary.leadership.recorded)
    if core.standing.phase in (Phase.FOLLOWING, Phase.CAMPAIGNING):
        return False  # Even if it has just been elected, it has no lease to renew.
    return core.needs_lease


def await_copies(core: Core) -> None:
    """Tell the engine what replies must wait for, or why it must refuse."""
    replies, last = core.replies, core.replies.order
    if core.settings.quorum and core.needs_lease:
        is_new_term = replies.term != core.as_primary.leadership.term
        if is_new_term:
            _begin_term(core)
        _send(core, _decide(core, last.serial + is_new_term))
    elif replies.term is not None:
        replies.term, replies.lacking_since, replies.due = None, inf, inf
        waited = last.copies != () or last.until < inf
        _send(core, AwaitCopies((), last.serial, inf, abandon=waited and not core.needs_lease))
    elif replies.asking_until or replies.due < inf or last.renewing or last.lacks_lease or core.view.state != "ok":
        _send(core, _decide_without_quorum(core, last))


def _decide_without_quorum(core: Core, last: AwaitCopies) -> AwaitCopies:
    """A primary without replicas cannot be replaced, so an operator can still flush it while it has no lease."""
    view, replies = core.view, core.replies
    until = granted_by_majority_until(core) if replies.asking_until else inf
    replies.due = until if core.now < until < replies.asking_until else inf
    if core.needs_lease and view.state == "ok" and until <= core.now < replies.asking_until:
        return AwaitCopies((), last.serial, until, gathering=True, renewing=True, rests_on_disk=False)
    is_backed = core.needs_lease and core.health.backed and core.now < until
    lacks_lease = core.needs_lease and not is_backed and bool(view.shard_mates)
    abandon = last.renewing and not is_backed
    return AwaitCopies((), last.serial, inf, abandon=abandon, lacks_lease=lacks_lease, rests_on_disk=False)


def _begin_term(core: Core) -> None:
    """Restart the clocks, because this node has become the primary, or has begun or ceased to lead."""
    replies = core.replies
    if replies.term is None or awaits_replicas(core):
        planned = replies.handed_over_at + min(FIRST_SET, core.settings.node_timeout) - core.now
        grace = max(SLOW_ANSWER, planned) + GATHERING * awaits_replicas(core)
        replies.refuse_at = core.now + (grace if is_majority_reachable(core.view) else 0.0)
        replies.patient_until = core.now + SLOW_ANSWER + FIRST_REPLY * core.settings.node_timeout
    replies.term = core.as_primary.leadership.term
    replies.lacking_since = core.now if replies.term else inf


def _awaited_copies(core: Core) -> tuple[Copy, ...] | None:
    """Return the replicas of every set that a majority may have recorded, and those that are about to join."""
    lead = core.as_primary.leadership
    if not lead.recorded:
        return None
    return tuple(sorted(copy for copy in {*lead.recorded, *lead.asked, *lead.joining} if copy.node != core.view.myself))


def _decide(core: Core, serial: int) -> AwaitCopies:
    """Return the order of a primary with quorum durability. It refuses all requests, refuses writes, or serves."""
    copies, until = _awaited_copies(core), granted_by_acceptors_until(core)
    count = _count_replicas(core, copies or ())
    _set_clocks(core, count, has_lease=copies is not None and core.now < until, until=until)
    order = AwaitCopies(copies, serial, until, abandon=count.has_shrunk_too_far, missing=count.missing)
    if _refuses_all(core):
        order = replace(order, refusal=core.standing.reason, abandon=order.abandon or not _is_about_to_lead(core))
        return replace(order, allows_stale_reads=_lacks_only_a_majority(core))
    if count.is_short and count.missing and _has_waited_for_replicas(core):
        return replace(order, refusal=TOO_FEW_REPLICAS, abandon=True, allows_reads=True)
    if copies is None:
        return replace(order, gathering=count.is_short)
    renewing = core.now >= until
    return replace(order, gathering=renewing or core.now < _gathered_at(core) < inf, renewing=renewing)


class _ReplicaCount(NamedTuple):
    """The awaited replicas, measured against ``min-replicas-to-write``."""

    missing: int  #: how many of them do not answer
    is_short: bool  #: too few of them answer
    #: The last order had enough of them, and this one has not. The replies that wait must not be sent then, because
    #: too few replicas have their writes.
    has_shrunk_too_far: bool


def _count_replicas(core: Core, awaited: tuple[Copy, ...]) -> _ReplicaCount:
    needed, answering = core.settings.min_replicas, sum(state.copy in awaited for state in usable(core, awaited))
    has_shrunk_too_far = len(awaited) < needed <= len(core.replies.order.copies or ())
    return _ReplicaCount(len(awaited) - answering, answering < needed, has_shrunk_too_far)


def _set_clocks(core: Core, count: _ReplicaCount, *, has_lease: bool, until: float) -> None:
    """Start or stop the waits for a lease and for replicas, and note when the next of all waits ends."""
    replies = core.replies
    if has_lease:
        replies.refuse_at, replies.patient_until = until, 0.0
    elif replies.refuse_at == inf:
        replies.refuse_at = core.now + core.settings.node_timeout
    if not count.is_short:
        replies.lacking_since = inf
    elif count.missing or count.has_shrunk_too_far:
        replies.lacking_since = min(replies.lacking_since, core.now)
    ends = until, _refuses_at(core), replies.patient_until, _gathered_at(core)
    replies.due = min((moment for moment in ends if moment > core.now), default=inf)


def _refuses_at(core: Core) -> float:
    """When a primary without a lease has had its time to ask for one."""
    return max(core.replies.refuse_at, core.replies.asking_until)


def _gathered_at(core: Core) -> float:
    """When the missing replicas have had their time to reconnect."""
    return core.replies.lacking_since + GATHERING


def _refuses_all(core: Core) -> bool:
    """Whether this primary has a reason not to serve, and waiting is over or of no use."""
    phase, reason = core.standing
    return bool(reason) and (
        core.now >= _refuses_at(core) or cannot_change_set(core) or phase in (Phase.LOADING, Phase.COMPARING)
    )


def _lacks_only_a_majority(core: Core) -> bool:
    """A primary that has recorded no set does not know which of its writes a successor would have."""
    knows_its_writes = bool(core.as_primary.leadership.recorded) or not core.view.shard_mates
    return knows_its_writes and core.standing.reason.code in (ReasonCode.NO_LEASE, ReasonCode.NO_LEADERSHIP)


def _is_about_to_lead(core: Core) -> bool:
    """Only such a node keeps its replies through a refusal. One that compares its data may lack writes."""
    is_waiting = core.standing.phase in (Phase.AWAITING_LEASE, Phase.AWAITING_LEADERSHIP)
    return is_waiting and core.now < core.replies.patient_until


def _has_waited_for_replicas(core: Core) -> bool:
    """A new leader that has kept its failed predecessor in the set has nobody to wait for."""
    return core.now >= _gathered_at(core) or all(node.failing for node in core.view.shard_mates)


def _send(core: Core, order: AwaitCopies) -> None:
    """Pass an order to the engine, unless the engine has it already."""
    last = core.replies.order
    if order != last:
        core.replies.order = replace(order, serial=order.serial + (order.copies != last.copies))
        core.out.append(core.replies.order)
