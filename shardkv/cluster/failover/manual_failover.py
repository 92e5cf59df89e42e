"""Manual failover, which a restarted primary may also ask for (``comparison.py``).

CLUSTER FAILOVER loses no writes. The replica asks its primary to pause client writes (``MfStart``), and the primary
reports its final offset in a ping (``PAUSED``). On reaching that offset the replica starts an election, and gets votes
although its primary is up (``FORCEACK``). FORCE skips the primary; TAKEOVER also skips the election.
"""

from dataclasses import replace
from typing import TYPE_CHECKING

from shardkv.errors import ReplyError
from shardkv.resp.replies import OK, Reply

from ..bus.messages import PAUSED, Header, MfStart, Ping, StepAside
from ..effects import PauseWrites
from ..migration.slot_claims import announce, bump_without_consensus
from ..orders import Failover
from ..peers import Peer
from ..quorum.durability import evidence, guarding_set, is_member, may_be_forced, restores_member
from ..quorum.leading import take_over
from ..quorum.selection import usable
from ..timing import ELECTION_ROUND, INSIST, PAUSE_LIFE, SILENCE, STILL_PAUSED
from ..topology.nodes import FAIL, NOFAILOVER, NodeId
from ..voters.changes import drop_lost_voters
from ..voters.following import allow_force
from .copies import is_shard_empty, why_no_copy
from .election import become_primary

if TYPE_CHECKING:
    from ..core import Core


def fail_over(core: Core, order: Failover) -> Reply:
    """CLUSTER FAILOVER. Raises ``ReplyError``."""
    me = core.view.me
    if not me.is_replica:
        raise ReplyError("ERR You should send CLUSTER FAILOVER to a replica")
    primary = core.view.nodes.get(me.primary or "")
    if primary is None:
        raise ReplyError("ERR I'm a replica but my master is unknown to me")
    link = core.peers[primary.id].links.outbound
    if (primary.flags & FAIL or link is None) and not order.force and not order.takeover:
        raise ReplyError("ERR Master is down or failed, please use CLUSTER FAILOVER FORCE")
    has_keys_to_lose = primary.id not in core.view.given_up and not is_shard_empty(core)
    if order.takeover and has_keys_to_lose and (reason := why_no_copy(core)):
        raise ReplyError(
            f"ERR This replica would erase all keys of its shard, because {reason}. If no other copy is left, use "
            "shardkv-admin recover, or send CLUSTER GIVEUP for its primary first"
        )
    if order.force and not order.takeover and not may_be_forced(core):
        raise ReplyError(
            "ERR This replica is not in the in-sync set, so it may lack acknowledged writes. Start its primary, or "
            "promote a replica of the set. If this one has only restarted, try again once the voters find its primary "
            "failed. CLUSTER FAILOVER TAKEOVER promotes it in any case, and loses those writes"
        )
    reset_manual_failover(core)
    core.manual.until = core.now + core.settings.manual_failover_timeout
    if order.takeover:
        core.log("notice", "Taking over the master (user request).")
        drop_lost_voters(core)
        allow_force(core)
        bump_without_consensus(core)
        epoch = core.view.me.config_epoch or core.view.current_epoch
        reset_manual_failover(core)
        become_primary(core, epoch)
        take_over(core)
    elif order.force:
        core.log("notice", "Forced failover user request accepted.")
        if restores_member(core):
            core.election.call(core.manual.until)
        _start_election(core)
    else:
        assert link is not None
        core.log("notice", "Manual failover user request accepted.")
        _request_pause(core, primary.id)
    return OK


def _request_pause(core: Core, primary: NodeId) -> None:
    """Ask the primary to pause writes. Repeated until it reports its offset, since messages may be lost."""
    core.manual.insist_at = core.now + INSIST
    link = core.peers[primary].links.outbound
    if link is not None and core.manual.until is not None:
        core.send(link, MfStart(core.header, core.now, core.manual.until))


def reset_manual_failover(core: Core) -> None:
    """Reset the manual failover state, on either side."""
    if core.manual.pausing_for is not None:
        core.out.append(PauseWrites(0.0))
    core.manual.forget(core.election)


def time_out(core: Core) -> None:
    """Abort a manual failover that has timed out. Called before every event, so that a stalled process does not act on
    an expired failover."""
    if core.manual.until is not None and core.now >= core.manual.until:
        core.log("warning", "Manual failover timed out.")
        reset_manual_failover(core)


def tend_manual(core: Core) -> None:
    """Advance a manual failover."""
    me = core.view.me
    if core.manual.pausing_for is not None and not me.is_primary:
        reset_manual_failover(core)  # the failover succeeded: another node is the primary
    if core.manual.pausing_for is not None and _has_lost_successor(core):
        core.log("warning", f"Manual failover aborted: replica {core.manual.pausing_for} does not answer.")
        reset_manual_failover(core)
        announce(core)  # The replica gives up when it sees that the pause has ended.
    if core.manual.until is None:
        return
    if me.is_replica and core.manual.is_final(core.data.offset):
        if not core.manual.ordered:
            core.log("notice", "All master replication stream processed, manual failover can start.")
        _start_election(core)
    elif _unanswered(core) and me.primary in core.peers:
        _request_pause(core, me.primary)


def _unanswered(core: Core) -> bool:
    return core.manual.target is None and not core.manual.ordered and core.now >= core.manual.insist_at


def _start_election(core: Core) -> None:
    core.manual.ordered = True


# The primary's side -------------------------------------------------------------------------------------------------


def receive_mfstart(core: Core, replica: Peer, request: MfStart) -> None:
    """Pause writes until the replica's failover has timed out. Another CLUSTER FAILOVER prolongs the pause."""
    if not core.view.me.is_primary or core.view.nodes[replica.id].primary != core.view.myself:
        return
    manual, timeout = core.manual, core.settings.manual_failover_timeout
    if manual.pausing_for != replica.id:
        if _has_successor(core):
            return
        reset_manual_failover(core)
        manual.pausing_for, manual.pausing_since = replica.id, core.now
        manual.successor_process = replica.processes.original
        core.log("warning", f"Manual failover requested by replica {replica.id}.")
    seconds = min(request.until - request.sent, timeout)
    manual.requested_until = request.until
    manual.until = max(manual.until or 0.0, core.now + seconds + ELECTION_ROUND)
    # The first Progress without a transfer under way has the final offset, and sets PAUSED.
    core.out.append(PauseWrites(PAUSE_LIFE * timeout))
    send_paused_offset(core)


def _has_successor(core: Core) -> bool:
    """Whether a replica has already begun to take over because this primary has asked it to."""
    first = core.peers.get(core.manual.pausing_for or "")
    asking = core.now < core.resignation.asked_at + core.settings.manual_failover_timeout
    return asking and first is not None and first.links.is_up


def _has_lost_successor(core: Core) -> bool:
    """Whether this primary should resume its writes early. That is safe only with an in-sync set, because the replica
    may still be elected."""
    noted, peer, timeout = guarding_set(core), core.peers.get(core.manual.pausing_for or ""), core.settings.node_timeout
    if noted is None or peer is None or core.now < core.manual.pausing_since + timeout:
        return False
    follows = any(state.copy.node == peer.id for state in usable(core, noted.copies))
    return (
        not follows
        or peer.processes.original != core.manual.successor_process
        or core.now >= peer.arrivals.last_on_outbound + timeout
    )


def confirm_pause(core: Core) -> None:
    """Writes have stopped, so this primary's offset is final."""
    core.manual.paused = True
    send_paused_offset(core)


def send_paused_offset(core: Core) -> None:
    """Send the final offset to the waiting replica."""
    peer = core.peers.get(core.manual.pausing_for or "")
    if core.manual.paused and peer is not None and peer.links.outbound is not None and peer.links.is_up:
        core.send(peer.links.outbound, Ping(core.header))


def receive_paused(core: Core, header: Header) -> None:
    """Record the primary's final offset if the header has the PAUSED flag, or give up if the primary has resumed its
    writes (``_has_lost_successor``). After a late win, the other copies would be ahead and need a full sync."""
    if core.manual.until is None or (core.manual.ordered and core.manual.target is None):
        return  # With FORCE the pause is another replica's, and may end at any moment.
    if not header.mflags & PAUSED:
        # Soon after the offset, a header without the flag may be an older one that came by the other link.
        target, is_late = core.manual.target, core.now >= core.manual.target_at + core.settings.node_timeout * SILENCE
        if target is not None and (is_late or header.offset > target) and guarding_set(core) is not None:
            core.log("warning", "Manual failover aborted: the primary has resumed its writes.")
            reset_manual_failover(core)
        return
    if header.requested_until != core.manual.until:
        return  # That pause is for another failover, and the primary may have written since.
    core.manual.paused_until = min(core.manual.until, core.now + STILL_PAUSED)
    if core.manual.target is None:
        core.manual.target, core.manual.target_at = header.offset, core.now
        core.log("warning", f"Received replication offset for paused master manual failover: {header.offset}")


# At the primary's request -------------------------------------------------------------------------------------------


def receive_step_aside(core: Core, sender: NodeId, request: StepAside) -> None:
    """Take over from a primary that has less data than this replica or no replicas, for as long as it keeps asking."""
    primary, successor = request.between or (sender, core.view.myself)
    if successor != core.view.myself:
        if sender == primary and (proof := evidence(core)) is not None:
            core.send_to(successor, proof)  # It may not know that it is in the set.
            core.send_to(successor, replace(request, header=core.header))
        return
    if core.view.me.primary != primary or (request.unfollowed and (core.data.disk_fault or not is_member(core))):
        return
    seconds = core.settings.manual_failover_timeout
    if request.unfollowed:  # That primary accepts writes again as soon as a replica follows it.
        seconds = min(seconds, max(core.settings.node_timeout * SILENCE, 2 * INSIST))
    core.election.call(core.now + seconds)
    if core.view.me.flags & NOFAILOVER:
        return
    if not core.manual.ordered:
        reason = "has no replica that can follow it" if request.unfollowed else "restarted with less data than I have"
        core.log("warning", f"Primary {primary} {reason if sender == primary else 'cannot reach me'}: taking over.")
        core.manual.step_aside_at = core.now
    core.manual.until = core.election.called_until
    _start_election(core)
