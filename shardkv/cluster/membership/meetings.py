"""Carries a CLUSTER MEET through the ban that follows CLUSTER FORGET.

A ban spreads by gossip, so a node that was let in during its ban would soon be forgotten again. A MEET therefore waits:

- A node that bans an ID ignores its MEET, and does not finish a handshake with it. That handshake lasts for as long as
  it gets answers, unless the banned node sends a MEET of its own.
- The banned node learns of its ban from the answer. It repeats its MEET when no node reports a ban any more.
  nodes.conf records the wait, so it outlasts a restart.

A MEET must not undo a later command. So once it is answered, the node only pings, and repeats the MEET if the answer
shows that it is still unknown. It stops when it is known, when a new ban begins, or when the other node was reset.
"""

from typing import TYPE_CHECKING

from ..bus.messages import Header, Pong
from ..liveness.gossip import LONGEST_BAN, is_banned, lift_ban, ping
from ..peers import Peer
from ..timing import SLOW_ANSWER
from ..topology.nodes import NodeId
from .identity import knows_a_member

if TYPE_CHECKING:
    from ..core import Core


def must_wait(core: Core, node: NodeId) -> bool:
    """Whether a MEET with an unknown node has to wait for its ban. A ban that no other node can share ends here."""
    if is_banned(core, node) and not knows_a_member(core.view):
        lift_ban(core, node)
    return is_banned(core, node)


def prolong_handshake(core: Core, handshake: Peer, header: Header) -> None:
    """A node that must wait for its ban has answered a handshake."""
    if not handshake.pings.put_off_at:
        core.log("notice", f"CLUSTER MEET waits until the ban of the forgotten node {header.sender} has ended.")
    handshake.pings.put_off(core.now)
    handshake.pings.record_meet_answer(header.shard_id)


def receive_answer(core: Core, peer: Peer, pong: Pong) -> None:
    """Record whether a peer bans this node, and take the next step of a MEET with it."""
    view, pings = core.view, peer.pings
    for node, seconds in pong.forgotten:
        if node == view.myself and seconds > 0:
            pings.record_ban(core.now + min(seconds, LONGEST_BAN) + SLOW_ANSWER)
    if not pings.is_meeting:
        return
    is_waiting = peer.id in view.meeting
    if any(core.now < each.pings.banned_until for each in core.peers.values()):
        if pings.met_in_shard is not None:  # This ban is from a later CLUSTER FORGET.
            pings.end_meeting()
        elif not is_waiting:
            core.log("notice", "This node was forgotten, so CLUSTER MEET waits until its ban has ended.")
            core.set_view(view.but(meeting=view.meeting | {peer.id}))
            core.schedule_check(peer, core.now)
        return
    if is_waiting:
        core.set_view(view.but(meeting=view.meeting - {peer.id}))
    if pong.recognised or pings.shows_reset(pong):
        pings.end_meeting()
    elif pings.met_in_shard is None and not is_waiting:
        pings.record_meet_answer(pong.header.shard_id)
    else:
        pings.start_meeting()
        if peer.links.is_up:
            ping(core, peer)
