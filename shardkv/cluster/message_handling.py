"""Processes an incoming message: the sender's identity, address, role, epochs, slots and gossip.

The order matters and is Redis's: epochs first, so that claims are judged by them; then identity and address; then the
role; then claims; gossip last. Pings and meets are answered on the link they came on, even for unknown nodes, but an
unknown node can only change state with ``Meet``.
"""

from dataclasses import replace
from typing import TYPE_CHECKING

from .bus.headers import says_the_same
from .bus.messages import (
    DISCOVERED,
    RESIGNING,
    STOPPING,
    UNCONFIRMED,
    Alert,
    AuthAck,
    AuthRequest,
    Duplicate,
    Fail,
    GivenUp,
    Header,
    LeaseGrant,
    LeaseRequest,
    Meet,
    MfStart,
    OfferOutcome,
    OffsetReply,
    OffsetRequest,
    Ping,
    Pong,
    Publish,
    PublishBatch,
    Published,
    PublishPart,
    PublishShard,
    StepAside,
    SyncAck,
    SyncRequest,
    Update,
    VotersAck,
    VotersRequest,
    WithdrawOffer,
)
from .bus.validation import valid_address, valid_header
from .busy import learn_chain
from .clients.publishing import confirm_receipt, receive_publish, receive_publish_part, send_waiting
from .clients.replica_reads import receive_offset_reply, receive_offset_request
from .events import Received, is_outbound
from .failover.election import receive_open_vote, receive_vote, receive_vote_request
from .failover.manual_failover import receive_mfstart, receive_paused, receive_step_aside
from .failover.primary_watch import primary_answered, receive_alert
from .failover.resignation import receive_leave, receive_resignation
from .leases.confirmation import is_confirmed
from .liveness.addresses import learn_own_address, receive_wrong_answer, relocate, update_address, update_from_pong
from .liveness.failure_detection import receive_fail, trust, trust_elected
from .liveness.gossip import absorb, apply_forgotten, compose, forgotten, ping
from .liveness.watching import compare_with_voter
from .membership.clones import receive_duplicate
from .membership.discovery import found
from .membership.given_up import compare_given_up, keep_out, receive_given_up
from .membership.identity import check_own_records, is_away, resume_voting
from .membership.meetings import must_wait, prolong_handshake, receive_answer
from .membership.other_clusters import is_of_another_cluster
from .membership.rollbacks import check_for_rollback
from .migration.handover import receive_outcome
from .migration.slot_claims import learn_current_epoch, receive_slot_claims, receive_update, settle_collision
from .migration.strays import receive_strays
from .migration.succession import learn_moves
from .migration.taking import receive_withdrawal
from .peers import Peer
from .quorum.durability import receive_sync_request
from .quorum.leading import receive_sync_ack, repeat_sync_request, tell_of_last_set
from .timing import SLOW_ANSWER
from .topology.leaders import has_left, later_leader, learn_leader, receive_correction
from .topology.nodes import FAILING, HANDSHAKE, MASTER, NOFAILOVER, SLAVE, Node
from .voters.ballots import open_vote
from .voters.changes import adopt_list, receive_voters_ack, receive_voters_request
from .voters.following import is_foreign
from .voters.leases import receive_lease_grant, receive_lease_request, repeat_lease_request
from .voters.unlisted import distrusts

if TYPE_CHECKING:
    from .core import Core


def handle_message(core: Core, event: Received) -> None:
    """Process one message."""
    link, message = event.link, event.message
    header = message.header
    if is_outbound(link) and link not in core.bus.links and not found(core, event):
        return  # the link was closed meanwhile, or leads to a node that is not missing
    peer = core.peers.get(header.sender)
    known = peer is not None or header.sender == core.view.myself
    checked = None if peer is None else peer.arrivals.applied_header
    if not (min(header.offset, header.keys) >= 0 if says_the_same(header, checked) else valid_header(header)):
        core.log("warning", f"Invalid bus message from {event.peer_ip}, closing the link")
        core.cut(link)
        return
    core.bus.received[type(message)] += 1
    if type(message) is PublishBatch:
        core.bus.received[PublishShard if message.sharded else Publish] += len(message.messages)
    if isinstance(message, Duplicate):
        receive_duplicate(core, message)
        return
    if core.view.given_up and keep_out(core, event):
        return
    if isinstance(message, GivenUp):
        receive_given_up(core, message, link)
        return
    if peer is not None:
        check_for_rollback(core, peer, header)
        if not peer.is_rolled_back:
            _note_sender(core, peer, link, header)
        elif not isinstance(message, Published):
            return
    elif isinstance(message, Ping):
        check_own_records(core, header)
        if is_away(core.view):
            return
    if isinstance(message, Ping | Meet | Pong):
        _receive_ping(core, event, message, known)
    elif peer is None:
        return  # other messages are only accepted from known nodes
    elif isinstance(message, Publish | PublishShard | PublishBatch):
        receive_publish(core, message)
        confirm_receipt(core, peer, link)
    elif isinstance(message, Fail):
        receive_fail(core, header.sender, message.node)
    elif isinstance(message, Update):
        receive_update(core, message)
    elif isinstance(message, AuthRequest):
        _learn(core, peer, header, link)
        receive_vote_request(core, peer, message, link)
    elif isinstance(message, AuthAck):
        receive_vote(core, peer, message)
    elif isinstance(message, LeaseRequest):
        _learn(core, peer, header, link)
        receive_lease_request(core, peer, message, link)
    elif isinstance(message, LeaseGrant):
        receive_lease_grant(core, peer, message)
    elif isinstance(message, VotersRequest):
        receive_voters_request(core, peer, message, link)
    elif isinstance(message, VotersAck):
        receive_voters_ack(core, peer, message)
    elif isinstance(message, SyncRequest):
        if message.number:
            _learn(core, peer, header, link)
        receive_sync_request(core, peer, message, link)
    elif isinstance(message, SyncAck):
        receive_sync_ack(core, peer, message)
    elif isinstance(message, OffsetRequest):
        receive_offset_request(core, message, link)
    elif isinstance(message, OffsetReply):
        receive_offset_reply(core, peer, message)
    elif isinstance(message, WithdrawOffer | OfferOutcome):
        _learn(core, peer, header, link)
        _receive_about_offer(core, message, link)
    elif isinstance(message, MfStart):
        receive_mfstart(core, peer, message)
    elif isinstance(message, Alert):
        receive_alert(core, peer)
    elif isinstance(message, StepAside):
        receive_step_aside(core, peer.id, message)
    elif isinstance(message, PublishPart):
        receive_publish_part(core, peer, message)
        confirm_receipt(core, peer, link)


def _receive_about_offer(core: Core, message: WithdrawOffer | OfferOutcome, link: int) -> None:
    sender, receiver = message.between or (message.header.sender, core.view.myself)
    if receiver != core.view.myself:
        core.send_to(receiver, replace(message, header=core.header))
    elif sender in core.peers and isinstance(message, WithdrawOffer):
        receive_withdrawal(core, core.peers[sender], message, link)
    elif sender in core.peers and isinstance(message, OfferOutcome):
        receive_outcome(core, core.peers[sender], message)


def _note_sender(core: Core, peer: Peer, link: int, header: Header) -> None:
    silence, peer.arrivals.last = core.now - peer.arrivals.last, core.now
    if link == peer.links.outbound:
        peer.arrivals.last_on_outbound = core.now
        needs_pong = core.view.nodes[peer.id].flags & FAILING or core.now < peer.links.watched_until
        # Only pings and pongs spread news, so another answer replaces them only if neither side has any.
        has_news = not says_the_same(header, peer.arrivals.known_header) or header.summary != core.bus.summary.of(
            core.view
        )
        if core.relies_on_voters and not (needs_pong or has_news):
            peer.pings.postpone(core.now)
    _record_announced(core, peer, header)
    if peer.id in core.view.voter_list.ids:
        compare_with_voter(core, peer)
    learn_chain(peer, header.hint)
    if peer.id == core.view.me.primary:
        if not header.ok and silence < core.settings.node_timeout:
            core.as_replica.staleness.discount(core.now, silence)
        core.as_replica.staleness.record_primary_offset(core.now, header.offset, core.data.offset)
        receive_paused(core, header)
        if header.mflags & RESIGNING:
            receive_resignation(core, peer)
    elif header.mflags & RESIGNING and header.primary is not None:
        receive_leave(core, peer)
    if not is_outbound(link) and peer.links.inbound != link:
        core.add_inbound(peer, link)
    _learn_epoch_and_voters(core, header)
    if header.primary is not None:
        elected_in = header.config_epoch if header.leader is None else header.leader.epoch
        core.promises.take_back(header.shard_id, peer.id, elected_in)


def _learn_epoch_and_voters(core: Core, header: Header) -> None:
    learn_current_epoch(core, header)
    if is_foreign(core.view, header.voters):
        return
    if core.view.voters_before_reset.ids:
        resume_voting(core, header)
    if header.voters > core.view.voter_list:
        adopt_list(core, header.voters)


def _record_announced(core: Core, peer: Peer, header: Header) -> None:
    """Record what a header says about its sender. The answer to a handshake must leave none of this unknown."""
    announced = peer.announced
    announced.summary, announced.relay_key = header.summary, header.relay_key
    announced.offset, announced.keys, announced.position = header.offset, header.keys, header.position
    announced.is_in_shard = header.shard_id == core.view.me.shard_id or header.primary == core.view.myself
    announced.my_config_epoch = header.config_epoch if header.primary == core.view.myself else 0
    announced.discovered, announced.is_stopping = bool(header.mflags & DISCOVERED), bool(header.mflags & STOPPING)
    announced.takes_secret, announced.wish, announced.has_quorum = header.takes_secret, header.wish, header.has_quorum


def _receive_ping(core: Core, event: Received, message: Ping | Meet | Pong, known: bool) -> None:
    link, header = event.link, message.header
    if not isinstance(message, Pong):
        # Besides MEET, a known node's first ping counts: this host's address may have changed while it was down.
        friend = header.sender in core.peers
        if isinstance(message, Meet) or not core.view.me.ip or (friend and not core.bus.address_confirmed):
            learn_own_address(core, event.local_ip)
        if isinstance(message, Meet) and not known:
            if not must_wait(core, header.sender):
                _greet(core, event, message)
            elif (handshake := core.handshake_at(header.ip or event.peer_ip, header.bus_port)) is not None:
                core.remove_nodes([handshake])  # The banned node carries the MEET on.
        news = () if isinstance(message, Ping) and message.briefly else compose(core, header.sender)
        leader, vote = later_leader(core, header), open_vote(core, header.shard_id)
        verdict = distrusts(core, header), None if leader is None else (header.shard_id, leader), vote
        core.send(link, Pong(core.header, news, forgotten(core), known, core.now, *verdict))
    if is_outbound(link) and not _identify(core, event, message):
        return
    peer = core.peers.get(header.sender)
    if peer is None:
        return
    if isinstance(message, Ping):
        if not is_outbound(link):
            update_address(core, peer, event, header)
        if (
            peer.links.is_up
            and core.view.nodes[peer.id].flags & FAILING
            and core.now >= peer.pings.last_sent + SLOW_ANSWER
        ):
            ping(core, peer)
    elif isinstance(message, Pong) and is_outbound(link):
        _answered(core, peer, message)
        update_from_pong(core, peer, header)
    if header is not peer.arrivals.known_header or core.view.identity is not peer.arrivals.known_in:
        _learn(core, peer, header, link)
    absorb(core, core.view.nodes[peer.id], message.gossip)
    if isinstance(message, Pong):
        receive_open_vote(core, message.open_vote)
        if is_outbound(link):
            receive_correction(core, core.view.nodes[peer.id], message)
    compare_given_up(core, header, link)
    if message.forgotten:
        apply_forgotten(core, message.forgotten)


def _answered(core: Core, peer: Peer, pong: Pong) -> None:
    peer.pings.record_pong(pong, core.now)
    receive_answer(core, peer, pong)
    peer.links.reset_backoff()
    if peer.id == core.view.me.primary:
        primary_answered(core, peer)
    if peer.arrivals.answered_on != peer.links.outbound:
        peer.arrivals.answered_on = peer.links.outbound
        peer.processes.accept(pong.header.process)
        repeat_lease_request(core, peer)
        repeat_sync_request(core, peer)
        tell_of_last_set(core, peer)
        core.repeat_follow(peer.id)
        send_waiting(core, peer)
    if core.view.nodes[peer.id].flags & FAILING:
        trust(core, peer)


def _learn(core: Core, peer: Peer, header: Header, link: int) -> None:
    """Apply a header's role, names and slots, and cache it once it changes nothing."""
    if core.view.identity is peer.arrivals.known_in and says_the_same(header, peer.arrivals.known_header):
        peer.arrivals.known_header = peer.arrivals.applied_header = header
        return
    if _is_older(header, peer.arrivals.applied_header) or _precedes_election(core, header):
        return
    peer.arrivals.applied_header = header
    if header.fence or not header.mflags & UNCONFIRMED:
        peer.announced.fence = header.fence
    view = core.view
    if header.primary is not None:  # A former primary's slots pass to its successor, and do not become free.
        learn_leader(core, header.shard_id, header.leader)
    _learn_role(core, peer, header)
    _learn_names(core, core.view.nodes[peer.id], header)
    _learn_leader(core, peer, header, link)
    are_resolved = receive_slot_claims(core, peer.id, header, link)
    learn_moves(core, core.view.nodes[peer.id], header)
    receive_strays(core, core.view.nodes[peer.id], header)
    settle_collision(core, peer.id, header.config_epoch)
    # A primary leaves some of this for when it is confirmed.
    is_done = are_resolved and core.view is view and (view.me.is_replica or is_confirmed(core))
    if is_done and core.view.nodes[peer.id].primary == header.primary:
        peer.arrivals.known_header, peer.arrivals.known_in = header, view.identity


def _learn_leader(core: Core, peer: Peer, header: Header, link: int) -> None:
    before = core.view.leader_of(header.shard_id)
    learn_leader(core, header.shard_id or peer.id, header.leader)
    leader = core.view.leader_of(header.shard_id)
    if leader is not None and leader.id == peer.id and (before is None or before.id != peer.id):
        trust_elected(core, peer)
    if not is_outbound(link) and has_left(core, core.view.nodes[peer.id]) and peer.links.is_up:
        ping(core, peer)  # Its answer says whether the shard has a later leader.


def _precedes_election(core: Core, header: Header) -> bool:
    """Whether a shard's leader has sent this header while it was still a replica."""
    leader = later_leader(core, header) if header.primary and header.leader else None
    return leader is not None and leader.node == header.sender


def _is_older(header: Header, other: Header | None) -> bool:
    """Whether the same process has sent ``header`` in an earlier epoch than ``other``.

    Messages keep their order only within one link. After a partition, TCP can still deliver what a former primary
    wrote to a link that it has replaced since.
    """
    return other is not None and header.process == other.process and header.current_epoch < other.current_epoch


# Identity -----------------------------------------------------------------------------------------------------------


def _greet(core: Core, event: Received, meet: Meet) -> None:
    """Handle MEET from an unknown node. If that seems to be of another cluster, only its answer to a ping decides."""
    is_welcome = not is_of_another_cluster(core, meet)
    _connect_back(core, event, meet.header, meets=is_welcome)
    if is_welcome:
        absorb(core, None, meet.gossip)


def _connect_back(core: Core, event: Received, header: Header, *, meets: bool) -> None:
    """Begin a handshake, with a temporary id until the node replies with its own."""
    ip = header.ip or event.peer_ip
    if not ip or core.handshake_at(ip, header.bus_port) is not None:
        return
    if not valid_address(ip, header.port, header.tls_port, header.bus_port):
        return
    temporary_id = core.new_id()
    node = Node(
        temporary_id, ip=ip, port=header.port, tls_port=header.tls_port, bus_port=header.bus_port, flags=HANDSHAKE
    )
    core.admit([node])
    if meets:  # Send MEET too, in case the peer's own handshake fails.
        core.peers[temporary_id].pings.start_meeting()


def _identify(core: Core, event: Received, message: Ping | Meet | Pong) -> bool:
    """Check that the expected node answered on an outbound link. Returns whether to process the message further."""
    link, header = event.link, message.header
    about = core.bus.links[link]
    node = core.view.nodes[about]
    if node.flags & HANDSHAKE:
        peer = core.peers.get(header.sender)
        was_reset = isinstance(message, Pong) and core.peers[about].pings.shows_reset(message)
        if peer is not None or header.sender == core.view.myself or was_reset:
            # The address belongs to a known node, to this one, or to one that was reset since the MEET.
            if peer is not None:
                relocate(core, peer, node.ip, node.port, node.tls_port, node.bus_port)
                if isinstance(message, Pong) and not message.recognised:  # It has forgotten this node.
                    peer.pings.start_meeting()
                    receive_answer(core, peer, message)
            core.remove_nodes([about])
            return False
        if must_wait(core, header.sender):
            prolong_handshake(core, core.peers[about], header)
            return False
        if is_of_another_cluster(core, message):
            core.log(
                "warning",
                f"CLUSTER MEET with {node.ip}:{node.port} is refused: that node belongs to another cluster, which has "
                "the same slots. To add it to this one, remove its keys and send it CLUSTER RESET first.",
            )
            core.remove_nodes([about])
            return False
        role = header.flags & (MASTER | SLAVE | NOFAILOVER)
        shard = header.shard_id or header.sender
        met = replace(node, id=header.sender, flags=role, shard_id=shard, config_epoch=0, tls_port=header.tls_port)
        peer = core.recognise(about, met)
        core.log("verbose", f"Handshake with node {header.sender} completed.")
        peer.arrivals.last = core.now
        _record_announced(core, peer, header)
        _learn_epoch_and_voters(core, header)  # Without voters, this node would dial all nodes of the gossip at once.
        return True
    if about != header.sender:
        receive_wrong_answer(core, core.peers[about], link, header.sender)
    elif node.last_location is not None:
        relocate(core, core.peers[about], *node.last_location)
    return link in core.bus.links


# Role ---------------------------------------------------------------------------------------------------------------


def _learn_role(core: Core, peer: Peer, header: Header) -> None:
    node = core.view.nodes[peer.id]
    if header.flags & MASTER:
        if node.is_replica:
            core.set_view(core.view.promote(peer.id))
    else:
        primary = header.primary if header.primary in core.view.nodes else None
        if node.is_primary or node.primary != primary:
            core.set_view(core.view.follow(peer.id, primary))
    no_failover = header.flags & NOFAILOVER
    if no_failover != core.view.nodes[peer.id].flags & NOFAILOVER:
        core.set_view(core.view.flag(peer.id, on=no_failover, off=NOFAILOVER))


def _learn_names(core: Core, node: Node, header: Header) -> None:
    shard = header.shard_id or node.shard_id
    announced = {
        "hostname": header.hostname,
        "human_nodename": header.human_nodename,
        "shard_id": shard,
        "zone": header.zone,
        "endpoint_port": header.endpoint_port,
        "replica_port": header.replica_port,
        "metrics_port": header.metrics_port,
    }
    known = node.hostname, node.human_nodename, node.shard_id, node.zone, node.endpoint_port, node.replica_port
    if (*known, node.metrics_port) != tuple(announced.values()):
        core.set_view(core.view.amend(node.id, **announced))
