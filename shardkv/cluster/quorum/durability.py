"""Quorum durability: no acknowledged write is lost and no read is stale. This module is the part that every
node runs for all shards; ``leading.py`` is the primary's part.

Each shard has an *in-sync set*: the copies that have every acknowledged write. The *acceptors* record the latest set
of each shard in their nodes.conf. They are the voters, or else all nodes (``voters/acceptors.py``).

1. Replies wait for the set. The primary sends a reply, also to a read, once every copy in the set has acknowledged all
   writes that the reply could reveal. For a read of named keys those are the writes up to the last one that changed
   these keys; for any other reply with data, all that preceded it (``state/replication/held_replies.py``). A write
   counts as acknowledged as soon as any reply has waited for it.
2. The set changes by majority. The primary proposes a new set to the acceptors; it takes effect once most have
   recorded it. To add a copy, the primary first starts waiting for it, and proposes it only once it has every
   acknowledged write. To remove a copy, it keeps waiting for it until the change takes effect. Which
   copies it adds and removes does not matter to the proof (``selection.py``).
3. The leader comes from the set. The elected primary asks the acceptors to accept it as the shard's leader. A node
   refuses a copy that is not in the latest set it knows; once it accepts, it rejects changes from earlier leaders.
4. A restart creates a new copy. A node that restarts or replaces its data must be added to the set again, and offers
   itself only once its disk would restore it. If no copy of the set is left, the best of all their disks stands for
   them (``failover/comparison.py``). A member whose AOF is whole need not see the other disks (``restores_member``).
5. The leader holds a lease. A node that records a set promises to accept no other leader for one node timeout
   (``promises.py``). The leader counts from when it sent the request, minus 5 % for clock drift, and only sends replies
   to requests that it had received before the lease ended. A renewal in the same term also covers the time since the
   last lease, because no other node can have led meanwhile (``replies.py``).

The proof assumes the following:

- An acceptor never loses a record while it keeps its ID. A reset or an empty disk keeps the records or gives it a new
  ID (``membership/identity.py``). An older disk breaks this, and ``membership/rollbacks.py`` notices only some.
- Without a voter list, no nodes join while others are cut off. Those would count a majority of fewer nodes.
- The clocks' rates differ by less than 5 %, and no clock stands still with its host.
- No operator forces a leader with TAKEOVER, forces voters, or gives up a member (``membership/given_up.py``).
- If all members restart, the disk of at least one has every acknowledged write. ``appendfsync always`` ensures that.
- An AOF that counts as whole has every write that its copy has acknowledged (``persist/aof/whole.py``).

No write is lost: one majority recorded the set under which a write was acknowledged, and another accepted the next
leader, so some node did both. The latest set it knew was that set (rule 1) or a later one (2); in both, every copy has
the write. That node accepted the leader in one of two ways (``is_fit``):

- The leader was in that set (3) with the same copy (4), so it has the write.
- The leader sent that whole set back, which says that it has compared disks for this very set. The acceptor trusts it.
  The leader has then heard each member's position after its restart, and none was later than its own. One of those
  disks has the write. A position in the same term is a prefix of the same leader's stream, and the leader of a later
  term had the write by induction. So a position that is no earlier has the write too. Or else the leader has restored
  a member from a whole AOF, and so has the write as that member did.

A primary may also lead only to add a replica with a better disk to the set (``_sponsored`` in ``leading.py``). It then
is a member that may lack writes. That is safe because its comparison stays pending, so that it serves neither clients
nor replicas, and because a restart ends its copy. Its AOF does not restore a member, because it writes nothing in that
term.

No read is stale, because the node in both majorities waited for the old lease to expire before it accepted the new
leader (5). ``tests/model/quorum.pml`` has these rules without ``_sponsored``. "The cluster's safety rules" in
docs/architecture.md lists the rules around them, and which of those have a model.

A failover does not change the acceptors. In Paxos terms, a *ballot* is an epoch and its leader. A ``SyncRequest`` with
number 0 asks for a promise to reject lower ballots. The accepted value is the in-sync set that the leader records
afterwards. What must survive a change of ballot is a property rather than a value: every member of the newest set has
every acknowledged write. So a leader need not learn the previous set, but must have been in it.

The primary is chosen separately, by the usual election (``election.py``), in which only in-sync copies get votes.
A primary that may not lead serves neither clients nor replicas, and asks an eligible copy to take over.
"""

from typing import TYPE_CHECKING

from ..bus.messages import SyncAck, SyncRequest
from ..bus.validation import valid_id
from ..busy import is_busy
from ..timing import LEASE_MAX
from ..topology.leaders import claims_released_slots, has_successor
from .in_sync import Copy, InSync
from .state import Standbys

if TYPE_CHECKING:
    from ..core import Core
    from ..peers import Peer
    from ..topology.nodes import Node, NodeId
    from ..topology.view import ClusterView


def guarding_set(core: Core) -> InSync | None:
    """The record of this node's shard, if that has an in-sync set and this node has quorum durability."""
    noted = core.view.in_sync.get(core.view.me.shard_id) if core.settings.quorum else None
    return noted if noted is not None and noted.copies else None


def is_member(core: Core) -> bool:
    """Whether this node's present copy is in its shard's in-sync set, or the shard has none."""
    noted = core.view.in_sync.get(core.view.me.shard_id)
    return noted is None or not noted.copies or Copy(core.view.myself, core.data.copy_id) in noted.copies


def restores_member(core: Core) -> bool:
    """Whether this node has restarted with every write that its copy in the in-sync set has acknowledged."""
    noted = guarding_set(core)
    if noted is None or not _has_term_of(core, noted):
        return False
    return any(Copy(core.view.myself, copy_id) in noted.copies for copy_id in core.data.earlier_copies)


def _has_term_of(core: Core, noted: InSync) -> bool:
    """A leader begins its term with a write, unless it leads only to admit a better copy."""
    return core.position.term >= noted.since[0]


def standbys(core: Core) -> tuple[Copy, ...]:
    """On a replica: the copies that its leader leaves out of the set only for their speed."""
    is_current = core.now < core.as_replica.standbys.until or is_busy(core, core.view.me.primary or "")
    return core.as_replica.standbys.copies if is_current else ()


def is_standby(core: Core) -> bool:
    """Whether this replica is one of them. It is healthy, and is admitted as soon as its shard needs it."""
    return Copy(core.view.myself, core.data.copy_id) in standbys(core) and not is_member(core)


def may_stand(core: Core) -> bool:
    """Whether this copy may replace a primary: it is a member, or the best that remains of the set."""
    if is_member(core):
        return True
    return core.now < core.election.called_until and core.view.in_sync[core.view.me.shard_id].names(core.view.myself)


def may_be_forced(core: Core) -> bool:
    """Whether CLUSTER FAILOVER FORCE can promote this replica. One that has restarted may have missed a change of
    the set, so most voters must have answered it. It would also wait for any member that has reported more data
    (``failover/comparison.py``)."""
    if may_stand(core):
        return True
    view, noted = core.view, core.view.in_sync[core.view.me.shard_id]
    heard = {view.myself, *(core.comparison.copy_ids if core.comparison.version == noted.since else ())}
    if sum(view.votes(node) for node in view.nodes.values() if node.id in heard) < view.quorum:
        return False
    reported = (core.peers[node.id].announced.position for node in view.shard_mates if noted.names(node.id))
    return restores_member(core) and not any(each and each.is_ahead_of(core.position) for each in reported)


def reason_to_refuse(core: Core, candidate: Node) -> str:
    """Why a replica could not lead its shard and so should not be elected; empty if no reason is known."""
    primary = core.view.nodes.get(candidate.primary or "", candidate)
    noted = core.view.in_sync.get(primary.shard_id)
    if noted is None or not noted.copies or noted.names(candidate.id):
        return ""
    return f"its copy is not in sync as of epoch {noted.since[0]}, change {noted.since[2]}"


def evidence(core: Core) -> SyncRequest | None:
    """A request that carries the shard's in-sync set to nodes that may have missed it. Their replies identify their
    copies."""
    noted = core.view.in_sync.get(core.view.me.shard_id)
    if noted is None or noted.as_noted is None:
        return None
    return SyncRequest(core.header, 0, 0, (), core.now, 0.0, known=noted.as_noted)


def receive_sync_request(core: Core, leader: Peer, request: SyncRequest, link: int) -> None:
    """Handle a primary's request to lead its shard, to record an in-sync set, or to identify this node's copy."""
    shard = request.header.shard_id
    if request.known is not None:
        learn(core, shard, request.known)
    is_outdated = has_successor(core, request.header) or claims_released_slots(core, request.header)
    agreed = _sound(request) and not is_outdated and _note(core, shard, leader.id, request)
    if agreed and request.number and leader.id == core.view.me.primary:
        core.as_replica.standbys = Standbys(request.standby, core.now + request.lease)
    if core.view.is_acceptor or shard == core.view.me.shard_id or not request.term:
        _answer(core, link, request, agreed=agreed)


def _answer(core: Core, link: int, request: SyncRequest, *, agreed: bool) -> None:
    """Send the ``SyncAck``. A change of the set that is not on disk yet is confirmed later, but its lease at once."""
    shard, number = request.header.shard_id, request.number
    if agreed and core.view.is_acceptor and not is_recorded(core, shard, (request.term, request.header.sender, number)):
        core.recording.owed[shard], number = (link, request), 1
    known = None if agreed else core.view.in_sync.get(shard)
    numbers = (request.term, number, request.sent)
    core.send(link, SyncAck(core.header, *numbers, agreed, core.data.copy_id, known))


def is_recorded(core: Core, shard: str, version: tuple[int, str, int]) -> bool:
    """Whether this node may rely on a version of a set that is in its view. It may always rely on a leader's first set,
    because all effects wait until that is on disk (``ClusterView.promises_beyond``)."""
    stored = core.recording.stored.get(shard)
    return version[2] <= 1 or (stored is not None and stored.since >= version)


def has_stored(core: Core, records: tuple[tuple[str, InSync], ...]) -> bool:
    """Whether this node has these records of shards on its disk, or later ones."""
    stored = core.recording.stored
    return all(shard in stored and stored[shard].joined(noted) == stored[shard] for shard, noted in records)


def promise_against(core: Core, shard: str, leader: NodeId) -> str:
    """Return the promise that keeps this acceptor from accepting a leader, in words, or an empty string."""
    return core.promises.reason_to_refuse(shard, leader, core.now) if core.view.is_acceptor else ""


def receive_stored(core: Core, view: ClusterView) -> None:
    """Confirm the changes of in-sync sets that have reached the disk."""
    recording = core.recording
    recording.stored = view.in_sync
    for shard, (link, request) in list(recording.owed.items()):
        if is_recorded(core, shard, (request.term, request.header.sender, request.number)):
            del recording.owed[shard]
            _answer(core, link, request, agreed=True)


def _sound(request: SyncRequest) -> bool:
    return (
        0 < request.term <= request.header.current_epoch
        and request.number >= 0
        and 0 <= request.lease <= LEASE_MAX
        and valid_id(request.header.shard_id)
        and all(valid_id(copy.node) and valid_id(copy.copy_id) for copy in request.copies)
    )


def _note(core: Core, shard: str, leader: NodeId, request: SyncRequest) -> bool:
    """Record the request if it is acceptable, and return whether it was."""
    ballot = (request.term, leader)
    noted = core.view.in_sync.get(shard) or InSync(*ballot)
    if request.number:
        since = (*ballot, request.number)
        if ballot < noted.ballot or since < noted.since or promise_against(core, shard, leader):
            return False
        core.set_view(core.view.noting(shard, InSync(*ballot, request.copies, since)))
        if core.view.is_acceptor:
            core.back(shard, leader, request.lease)
        return True
    if request.forced and ballot >= noted.ballot:
        yield_to_takeover(core, shard, leader)
    reason = _refusal(core, shard, noted, leader, request)
    if reason:
        core.log("verbose", f"{leader} may not lead its shard in epoch {request.term}: {reason}")
        return False
    core.set_view(core.view.noting(shard, noted.led_by(*ballot)))
    return True


def yield_to_takeover(core: Core, shard: str, leader: NodeId) -> None:
    """Unless an operator has chosen the voters, TAKEOVER works at once, as in Redis Cluster. If the former leader still
    runs, it can answer stale reads until its lease ends."""
    if core.view.voter_list.follows:
        core.promises.break_for(shard, leader)


def _refusal(core: Core, shard: str, noted: InSync, leader: NodeId, request: SyncRequest) -> str:
    if (request.term, leader) < noted.ballot:
        return f"{noted.leader} has been the leader since epoch {noted.term}"
    if not noted.copies:
        return ""
    if not (is_fit(noted, leader, request.copies) or request.forced):
        return f"its copy is not in sync as of epoch {noted.since[0]}, change {noted.since[2]}"
    return promise_against(core, shard, leader)


def is_fit(noted: InSync, leader: NodeId, shown: tuple[Copy, ...]) -> bool:
    """Whether a node may lead after this set. It shows its own copy, or the whole set once it has compared disks."""
    return shown == noted.copies or any(copy in noted.copies for copy in shown if copy.node == leader)


def learn(core: Core, shard: str, known: InSync) -> None:
    """Merge another node's in-sync record for a shard."""
    ids = (shard, known.leader, known.since[1] or known.leader, *(node for copy in known.copies for node in copy))
    if known.term > 0 and known.since[0] >= 0 and known.since[2] >= 0 and all(map(valid_id, ids)):
        mine = core.view.in_sync.get(shard)
        core.set_view(core.view.noting(shard, known if mine is None else mine.joined(known)))
