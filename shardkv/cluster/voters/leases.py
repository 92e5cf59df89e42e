"""Grants and renews write leases in a cluster with a voter list. A primary serves only while most voters back it.

A primary asks for a lease every quarter of a node timeout, and asks itself too if it is a voter. A grant lasts one node
timeout. The primary counts that from when it asked, and the voter from when it answered, so the voter's promise never
ends before the primary's lease. A voter keeps these rules:

1. It backs one node of a shard at a time (``promises.py``). It backs another only when the last grant has ended, or
   when the node that held it has stepped down. So two nodes never accept writes for a slot, however they were promoted.
2. Before it answers, it writes to disk which node it backs. After a restart it assumes that this node's lease has just
   been renewed.
3. It backs only the shard's leader (``leaders.py``), and not if it has voted in a later election (``ballots.py``). So a
   replaced primary never serves again.
4. It does not vote in an automatic failover against a primary that it backs (``election.py``). Nor does it back a
   primary while its vote against that primary still counts. So a primary stops accepting writes before its replica
   stops receiving them.

The winner of a manual failover has its votes as a first lease, for up to ``STILL_PAUSED``. A voter honours that when it
votes again (``election.py``). With more than three voters, one that misses the next election can back the winner of
CLUSTER FAILOVER FORCE during that time. This is the one exception to the first rule.
"""

from typing import TYPE_CHECKING

from ..bus.messages import LeaseGrant, LeaseRequest, Pong
from ..retries import next_attempt, on_beat
from ..timing import DRIFT, LEASE_MAX, RENEWAL
from ..topology.leaders import claims_released_slots
from ..topology.nodes import Node, NodeId
from .ballots import open_vote
from .records import Holder

if TYPE_CHECKING:
    from ..core import Core
    from ..peers import Peer

_NEVER = float("inf")


# The primary --------------------------------------------------------------------------------------------------------


def renew_lease(core: Core) -> None:
    """Ask the voters for a lease if that is due."""
    leases, view = core.as_primary.leases, core.view
    if not view.voter_list.ids or not core.needs_lease or core.comparison.pending:
        leases.since = leases.due = _NEVER
        leases.held.clear()
        return
    if leases.since == _NEVER:
        leases.since = leases.due = core.now
    if core.now < leases.due:
        return
    leases.asked_at = core.now
    _back_myself(core)
    request = LeaseRequest(core.header, core.now, core.settings.node_timeout)
    # The SyncRequest of a leader asks for the lease too.
    is_leader = core.as_primary.leadership.recorded and core.now < granted_by_voters_until(core)
    for voter in () if is_leader else view.voter_list.ids:
        core.send_to(voter, request)
    leases.due = next_attempt(core, leases.since)
    _await_renewal(core)


def renew_lease_now(core: Core) -> None:
    """Have the next ``renew_lease`` ask the voters, however recently it has."""
    core.as_primary.leases.due = core.now


def repeat_lease_request(core: Core, voter: Peer) -> None:
    """Ask a voter again on a new link, because the last request may have been lost with the old one."""
    if core.as_primary.leases.since < _NEVER and voter.id in core.view.voter_list.ids:
        core.send_to(voter.id, LeaseRequest(core.header, core.now, core.settings.node_timeout))


def _await_renewal(core: Core) -> None:
    """A primary that has a lease asks only at the regular interval, however late the answers are."""
    if core.now < granted_by_voters_until(core):
        core.as_primary.leases.due = on_beat(
            core, core.as_primary.leases.asked_at + core.settings.node_timeout * RENEWAL
        )


def end_of_lease(core: Core, asked_at: float) -> float:
    """Return until when this node may rely on a lease that it has asked for at this time."""
    return asked_at + core.settings.node_timeout * (1 - DRIFT)


def _back_myself(core: Core) -> None:
    me = core.view.me
    if core.view.votes(me) and _grant(core, me, core.settings.node_timeout):
        core.as_primary.leases.held[me.id] = end_of_lease(core, core.now)
        _check_health(core)


def receive_lease_grant(core: Core, voter: Peer, grant: LeaseGrant) -> None:
    """Count a voter's grant."""
    if core.as_primary.leases.since <= grant.sent <= core.now:
        count_grant(core, voter.id, grant.sent + grant.seconds * (1 - DRIFT))


def count_grant(core: Core, voter: NodeId, until: float) -> None:
    """A voter has promised to back this primary until that time."""
    leases = core.as_primary.leases
    if leases.since == _NEVER:
        return
    leases.held[voter] = max(leases.held.get(voter, 0.0), until)
    if core.view.myself not in leases.held:
        _back_myself(core)  # the grant may be from its predecessor, which has stepped down then
    _check_health(core)
    _await_renewal(core)


def _check_health(core: Core) -> None:
    if core.view.state != "ok":
        core.health.assess_at(core.now)


def granted_by_voters_until(core: Core) -> float:
    """Until when a majority of the present voters backs this primary."""
    held, view = core.as_primary.leases.held, core.view
    ends = sorted((held.get(voter, 0.0) for voter in view.voter_list.ids), reverse=True)
    return ends[view.quorum - 1]


# The voter ----------------------------------------------------------------------------------------------------------


def receive_lease_request(core: Core, primary: Peer, request: LeaseRequest, link: int) -> None:
    """Back a primary if the rules allow it. Its header, or a later one, has been applied to the view."""
    node = core.view.nodes[primary.id]
    if not 0 < request.seconds <= LEASE_MAX or _voted_against(core, primary):
        return
    if claims_released_slots(core, request.header):
        return
    if node.shard_id == request.header.shard_id and _grant(core, node, request.seconds):
        core.send(link, LeaseGrant(core.header, request.sent, request.seconds))
    elif epoch := open_vote(core, node.shard_id):
        core.send_to(node.id, Pong(core.header, open_vote=epoch))


def _voted_against(core: Core, primary: Peer) -> bool:
    return core.now < primary.vote.opposed_until


def _grant(core: Core, primary: Node, seconds: float) -> bool:
    """Record a lease for this node, unless another one is backed or may have replaced it."""
    shard = primary.shard_id
    if _is_outdated(core, primary) or core.promises.reason_to_refuse(shard, primary.id, core.now):
        return False
    if (holder := Holder(primary.id, core.view.elected_in(shard))) != core.view.holders.get(shard):
        core.set_view(core.view.but(holders={**core.view.holders, shard: holder}))
    core.back(shard, primary.id, seconds)
    return True


def _is_outdated(core: Core, primary: Node) -> bool:
    return primary.is_replica or core.view.is_replaced(primary) or bool(open_vote(core, primary.shard_id))
