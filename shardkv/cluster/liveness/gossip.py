"""Gossip: random pings, and building and processing gossip sections.

A packet covers a random tenth of the nodes (at least three) and every PFAIL node. Failure reports therefore reach a
majority within a node timeout at any cluster size. Its times are converted to this node's clock, by an offset that each
pong of the sender renews.
"""

from collections.abc import Iterable
from typing import TYPE_CHECKING

from ..bus.messages import GossipEntry, Meet, Ping, Pong
from ..bus.validation import valid_entry, valid_id
from ..peers import Peer
from ..timing import GOSSIP_PINGS, HOUSEKEEPING, QUICK_ANSWER, REPORT_LIFE, SLOW_ANSWER
from ..topology.nodes import FAILING, HANDSHAKE, MASTER, MYSELF, NOADDR, PFAIL, SLAVE, UNKNOWN_YET, Node, NodeId
from ..topology.summary import differing_groups, group_of
from ..voters.following import allow_force
from .addresses import relocate
from .failure_detection import receive_fail_report

if TYPE_CHECKING:
    from ..core import Core

_SILENT = PFAIL | UNKNOWN_YET
LONGEST_BAN = 3600.0
"""A node takes over no longer ban from another, in seconds."""


def ping(core: Core, peer: Peer) -> None:
    """Ping a connected peer. If an older ping is unanswered, the timeout still counts from that one."""
    assert peer.links.outbound is not None
    meets = peer.pings.is_meeting and peer.pings.met_in_shard is None and peer.id not in core.view.meeting
    kind = Meet if meets else Ping
    core.send(peer.links.outbound, kind(core.header, compose(core, peer.id), forgotten(core)))
    peer.pings.last_gossip = core.now
    peer.pings.record_ping(core.now)


def may_gossip(core: Core) -> bool:
    """Whether the next ping may carry gossip; only the first few per second do. Otherwise a node that joins a thousand
    others would spend seconds exchanging the same entries with each."""
    if core.now >= core.bus.gossip_rate.since + HOUSEKEEPING:
        core.bus.gossip_rate.since, core.bus.gossip_rate.pings = core.now, 0
    core.bus.gossip_rate.pings += 1
    return core.bus.gossip_rate.pings <= GOSSIP_PINGS


def has_news_for(core: Core, peer: Peer) -> bool:
    """Whether a regular ping needs gossip. A replica that has lost its primary needs to hear whether others have."""
    if (
        not core.relies_on_voters
        or core.bus.suspects
        or core.now < core.bus.gossip_rate.needed_until
        or core.as_replica.watch.alerted
    ):
        return True
    return peer.announced.summary != core.bus.summary.of(core.view) and not core.bus.pacing.waiting


def report_suspicion(core: Core, node: Node) -> None:
    """As a voter, tell the listed voters and the node's replicas at once that it is suspected."""
    view = core.view
    core.bus.gossip_rate.needed_until = core.now + (1 + REPORT_LIFE) * core.settings.node_timeout
    if view.votes(view.me) and core.now >= core.health.silent_until:
        news = Pong(core.header, (_entry(view.nodes[node.id], core.peers[node.id]),))
        replicas = [replica.id for replica in view.replicas_of(node.id)]
        for receiver in dict.fromkeys((*replicas, *view.voter_list.ids)):
            core.send_to(receiver, news)


def ping_random_peer(core: Core) -> None:
    """Of five random nodes, ping the one with the oldest pong that may lack news."""
    oldest: Peer | None = None
    for _ in range(5 if core.bus.ids else 0):
        peer = core.peers[core.bus.ids[int(core.rng.random() * len(core.bus.ids))]]
        if not peer.links.is_up or peer.pings.unanswered_since or core.view.nodes[peer.id].flags & HANDSHAKE:
            continue
        if has_news_for(core, peer) and (oldest is None or peer.pings.pong_received < oldest.pings.pong_received):
            oldest = peer
    if oldest is not None:
        ping(core, oldest)


def _subjects(core: Core, to: NodeId) -> Iterable[NodeId]:
    """Return the next few nodes of a shuffled list. With voters gossip is rare, so add the receiver's primary and some
    of the nodes about which the receiver disagrees, above all the voters."""
    peers = core.peers
    dealt = core.deal(min(max(3, (len(peers) + 1) // 10), len(peers)))
    if not core.relies_on_voters or to not in peers:
        return dealt
    groups = differing_groups(core.bus.summary.of(core.view), peers[to].announced.summary)
    disputed = [node for node in peers if group_of(node) in groups] if groups else []
    voters = (node for node in core.view.voter_list.ids if group_of(node) in groups)
    more = (core.view.nodes[to].primary or "", *voters, *core.rng.sample(disputed, min(len(disputed), len(dealt))))
    return dict.fromkeys((*dealt, *(node for node in more if node in peers)))


def compose(core: Core, to: NodeId) -> tuple[GossipEntry, ...]:
    """The gossip section for ``to``, which has some nodes and all PFAIL nodes."""
    nodes, peers = core.view.nodes, core.peers
    entries = []
    for about in _subjects(core, to):
        node, peer = nodes[about], peers[about]
        if (
            about != to
            and not node.flags & _SILENT
            and (peer.links.outbound is not None or node.slots or core.relies_on_voters)
        ):
            entry = peer.pings.entry
            if entry is None or peer.pings.entry_node is not node or entry.pong_received != _last_answer(peer):
                entry = _entry(node, peer)
            entries.append(entry)
    for about in core.bus.suspects if core.now >= core.health.silent_until else ():
        if about != to and not nodes[about].flags & HANDSHAKE:
            entries.append(_entry(nodes[about], peers[about]))
    return tuple(entries)


def _last_answer(peer: Peer) -> float:
    return peer.pings.pong_received if peer.pings.pong_received > peer.born else 0.0


def _entry(node: Node, peer: Peer) -> GossipEntry:
    peer.pings.entry_node = node
    peer.pings.entry = entry = GossipEntry(
        node.id, node.ip, node.port, node.tls_port, node.bus_port, node.flags & ~MYSELF, _last_answer(peer)
    )
    return entry


def _watches(core: Core, sender: Node, peer: Peer) -> bool:
    """With voters, only they and a node's shard watch it. An answer to another node does not show that it serves,
    because both may be on one host that is cut off."""
    view = core.view
    return not core.relies_on_voters or view.votes(sender) or sender.shard_id == view.nodes[peer.id].shard_id


def absorb(core: Core, sender: Node | None, entries: tuple[GossipEntry, ...]) -> None:
    """Process a gossip section. ``sender`` is None for an unknown node's MEET: its nodes are added, but its failure
    reports are ignored."""
    peers, myself, now = core.peers, core.view.myself, core.now
    offset = None if sender is None else peers[sender.id].pings.clock_offset
    votes = sender is not None and core.view.votes(sender)
    strangers: dict[NodeId, Node] = {}
    for entry in entries:
        peer = peers.get(entry.id)
        if peer is None:
            if entry.id != myself:
                _add_unknown(core, entry, strangers)
            continue
        failing = entry.flags & FAILING
        answered = 0.0 if offset is None or not entry.pong_received else entry.pong_received + offset
        if peer.pings.seen_alive < answered <= now and sender is not None and _watches(core, sender, peer):
            peer.pings.seen_alive = answered
        if (failing or peer.failure.reports) and votes and sender is not None and peer.id != sender.id:
            receive_fail_report(core, sender, peer, entry.flags)
        if failing:
            continue
        # Only its own answer clears a failure, so this must not put off the ping.
        is_doubted = peer.pings.unanswered_since or peer.failure.reports or core.view.nodes[entry.id].flags & FAILING
        if not is_doubted and not core.relies_on_voters and peer.pings.pong_received < answered <= now:
            peer.pings.pong_received = answered
        # A link on which the peer has never answered may lead to whoever has its old address, even to this node.
        if not peer.links.is_up or peer.arrivals.last_on_outbound < peer.links.dialled_at:
            node = core.view.nodes[entry.id]
            if (node.flags & (FAILING | NOADDR) or _moved(core, peer)) and not entry.flags & NOADDR:
                _relocate(core, node, peer, entry)
    if strangers:
        core.admit(list(strangers.values()))


def _add_unknown(core: Core, entry: GossipEntry, strangers: dict[NodeId, Node]) -> None:
    if entry.flags & UNKNOWN_YET or core.bus.forgotten.get(entry.id, 0.0) > core.now or not valid_entry(entry):
        return
    strangers[entry.id] = Node(
        entry.id,
        ip=entry.ip,
        port=entry.port,
        bus_port=entry.bus_port,
        tls_port=entry.tls_port,
        flags=SLAVE if entry.flags & SLAVE else MASTER,
        shard_id=entry.id,
    )


def _moved(core: Core, peer: Peer) -> bool:
    """Whether an unresponsive node may have a new address. Unless all addresses can change at once, it has more likely
    failed, which a majority will confirm."""
    is_unreachable = peer.links.outbound is None or core.now >= peer.links.dialled_at + QUICK_ANSWER
    return bool(core.settings.seeds) and is_unreachable


def _relocate(core: Core, node: Node, peer: Peer, entry: GossipEntry) -> None:
    """Adopt a different address from gossip for a node that peers can reach and this node cannot."""
    there = (entry.ip, entry.port, entry.tls_port, entry.bus_port)
    if there != (node.ip, node.port, node.tls_port, node.bus_port) and valid_entry(entry):
        relocate(core, peer, *there)


def forgotten(core: Core) -> tuple[tuple[NodeId, float], ...]:
    """The forgotten nodes and their remaining ban times, so that peers forget them too."""
    if not core.bus.forgotten:
        return ()
    core.bus.forgotten = {node: until for node, until in core.bus.forgotten.items() if is_banned(core, node)}
    return tuple((node, until - core.now) for node, until in core.bus.forgotten.items() if until > core.now)


def is_banned(core: Core, node: NodeId) -> bool:
    """Whether this node bans another, or did so a moment ago. Messages about that ban may then still be on the way."""
    return node in core.bus.forgotten and core.now < core.bus.forgotten[node] + SLOW_ANSWER


def apply_forgotten(core: Core, pairs: tuple[tuple[NodeId, float], ...]) -> None:
    """Forget the nodes that a peer has forgotten, except this node, its primary and chosen voters. The longest ban
    counts for all nodes, so that none lets a node in which another would make it forget again."""
    kept = (core.view.myself, core.view.me.primary, *core.view.voter_list.chosen_ids)
    for node, seconds in pairs:
        if node in kept or not valid_id(node) or not 0 < seconds <= LONGEST_BAN:
            continue
        if node in core.peers:
            core.log("notice", f"Forgetting node {node} as another node did")
            ban(core, node, seconds)
        elif core.now + seconds > core.bus.forgotten.get(node, core.now) + SLOW_ANSWER:  # Less may be the delay.
            core.bus.forgotten[node] = core.now + seconds


def ban(core: Core, node: NodeId, seconds: float) -> None:
    """Remove a node, and ignore gossip about it for so long."""
    core.bus.forgotten[node] = core.now + seconds
    core.remove_nodes([node])
    if node in core.view.voter_list.ids:
        allow_force(core)


def lift_ban(core: Core, node: NodeId) -> None:
    """Let a forgotten node join again."""
    del core.bus.forgotten[node]


def lift_bans(core: Core) -> None:
    """Let all forgotten nodes join again."""
    core.bus.forgotten.clear()
