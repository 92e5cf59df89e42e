"""The cluster machine's mutable state, shared by its modules, and basic operations on it.

The rules are in other modules, which ``machine.py`` lists. Such a module keeps its state in a record here, whose class
is in a file ``state.py``. Only that module assigns the record's fields. Other modules read the record, and call its
methods to ask for a change. ``tests/repository/test_cluster_state.py`` checks that.

The records that end with a role, a copy or the node's ID are grouped in ``lifetimes.py``. ``set_view`` sees each change
of role and ID, and ``record_progress`` each new copy, so these two replace the groups.

One module also writes each part of a ``Peer``, and the view, which is immutable and which only ``set_view``
replaces. All modules add to ``out``, the effects that the current event has had so far.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import lru_cache
from heapq import heappush
from math import ceil
from typing import TYPE_CHECKING
from zlib import crc32

from .bus.messages import (
    DISCOVERED,
    STOPPING,
    UNCONFIRMED,
    UNSETTLED,
    Header,
    Message,
    Pong,
    Publish,
    PublishBatch,
    PublishShard,
)
from .effects import Connect, Disconnect, Effect, Follow, Level, Log, Send
from .events import Progress, is_outbound
from .failover.position import Position
from .failover.state import Comparison, Election, ManualFailover, Resignation, Votes, Watch
from .leases.promises import Promises
from .lifetimes import AsCopy, AsId, AsPrimary, AsReplica
from .migration.slot_state import SlotState
from .migration.state import Doubts, Fence, Losses, Strays, Succession
from .peers import Failure, Peer, Pings
from .phases import IS_LOADING, Phase, Standing
from .quorum.state import Recording, Replies
from .state import BusState, GossipRate, Health, Search
from .timing import RECHECK, RECONNECTING, SLOW_ANSWER
from .topology.nodes import FAIL, HANDSHAKE, MYSELF, PFAIL, Node, NodeId, pack_bitmap
from .topology.summary import Summary
from .topology.view import ClusterView
from .voters.records import VOTERS
from .voters.state import Leases

if TYPE_CHECKING:
    from random import Random

    from .settings import Settings

_OPEN_SLOTS_TOLD = 256
"""The most migrating or importing slots that a header lists. Manual resharding does not open more at once."""


@dataclass(slots=True)
class _LastHeader:
    """The header that a node has built last, and what it was built from."""

    header: Header | None = None
    key: tuple[object, ...] = ()
    slots: int = 0
    packed_slots: bytes = pack_bitmap(0)


class Core:
    """The machine's whole state. ``now`` is the time of the current event, ``out`` its effects so far."""

    def __init__(self, view: ClusterView, settings: Settings, rng: Random, now: float) -> None:
        self.view = view.but(newborn=False)
        self.settings = settings
        self.rng = rng
        self.now = now
        self.started = now
        self.process = rng.getrandbits(62) + 1
        self.out: list[Effect] = []
        # What the node has reported
        self.data = Progress(0)
        self.position = Position(loading=True)
        self.discovered = False
        self.is_stopping = False
        # Who may serve
        self.left_shard_at = float("-inf")
        """When this node last changed its shard. An answer to a request up to then is about the former shard."""
        self.standing = Standing(Phase.LOADING, IS_LOADING)
        self.was_confirmed = False
        """Whether this node was confirmed after the last event (``confirmation.py``)."""
        self.has_certain_claims = False
        """Whether it also had its in-sync set, if it needs one. Its headers say so."""
        self.health = Health(now, newborn=view.newborn)
        has_replicas = view.me.is_primary and bool(view.assigned and view.shard_mates)
        self.as_replica = AsReplica(Watch(now))
        self.as_primary = AsPrimary(Leases(was_needed=view.me.owns_slots or has_replicas))
        self.as_copy = AsCopy()
        self.as_id = AsId(Votes(closed_epoch=view.last_vote_epoch))
        # These records outlive a role: a failover spans two, and what this node has promised others stays valid.
        self.election = Election()
        self.manual = ManualFailover()
        self.resignation = Resignation()
        must_compare = has_replicas and not view.newborn
        self.comparison = Comparison(now, pending=must_compare, is_alone=not view.shard_mates)
        self.promises = Promises(view, now, view.longest_lease_ms / 1000 or settings.node_timeout)
        self.voters_change_until = now
        """Until this time another node may be in the middle of a change of voters."""
        self.replies = Replies()
        self.recording = Recording(view.in_sync)
        # Slots that move
        self.succession = Succession()
        self.fence = Fence()
        self.doubts = Doubts()
        self.accepted: dict[int, int] = {}
        """The offers that this process has numbered and not taken. Each has its slots, or 0 if it is void."""
        self.strays = Strays(view.strays)
        self.losses = Losses()
        # Peers and links
        self.peers: dict[NodeId, Peer] = {}
        self.bus = BusState(Summary(view), GossipRate(now), Search(now), next_random_ping=now)
        self.adopt_due = now
        """When this replica next looks for a primary without replicas."""
        self.news_due = float("inf")
        """When this node next broadcasts its configuration."""
        self.stalled_until = float("-inf")
        """When this node last found that it had stood still."""
        self.lateness = 0.0
        """By how many seconds this node's timers have recently been late (``stalls.py``)."""
        self._last_header = _LastHeader()
        for node in view.nodes.values():
            if node.id != view.myself:
                self._add_peers(node)

    def set_view(self, view: ClusterView, *, is_reset: bool = False) -> None:
        """Replace the view, after checking that the new one may follow the old one."""
        assert not (view.me.is_replica and view.me.slots), "a replica owns slots"
        if not is_reset:
            view.check_follows(self.view)
        before, self.view = self.view.me, view
        if view.me is before:
            return
        if view.me.shard_id != before.shard_id:
            self.left_shard_at = self.now
        if view.myself != before.id:
            self.as_id = AsId()
        if (view.me.primary, view.me.is_replica) != (before.primary, before.is_replica):
            self._begin_role(has_stepped_down=before.is_primary)

    def _begin_role(self, *, has_stepped_down: bool) -> None:
        """Drop all that belongs to the node's former role, or was meant for its former primary."""
        # The next check of the primary stays when it is, because it is timed by the pings.
        self.as_replica = AsReplica(self.as_replica.watch)
        self.election.start_over()
        if self.manual.pausing_for is None:  # A primary that hands over stays paused until its successor has won.
            self.manual.forget(self.election)
        if has_stepped_down:
            # The leadership ends itself, because the acceptors must be told of that (``leading.py``).
            self.as_primary = AsPrimary(leadership=self.as_primary.leadership)

    @property
    def relies_on_voters(self) -> bool:
        """Whether the voters alone are the acceptors, and watch all nodes on behalf of the others."""
        return self.view.voter_list.acceptors == VOTERS

    @property
    def needs_lease(self) -> bool:
        """Whether this node is a primary that has slots, or that a replica could replace. It still counts as one while
        it is about to take slots, because a replica may have replaced it and declined them."""
        view, me = self.view, self.view.me
        if me.slots or me.is_replica:
            return bool(me.slots)
        is_about_to_take = self.as_primary.leases.was_needed and self.succession.taking
        return bool((view.shard_mates and view.assigned) or is_about_to_take)

    @property
    def replicated_state(self) -> SlotState | None:
        """The last slot state of this primary that its replicas are known to have."""
        is_alone = self.replies.order.copies == () and not self.view.shard_mates
        return self.succession.state if is_alone else self.data.replicated

    @property
    def is_unsettled(self) -> bool:
        """Whether a successor of this primary might claim slots that it does not claim (``succession.py``)."""
        me, state = self.view.me, self.succession.state
        stated = self.fence.offered | (0 if state is None else state.slots)
        return me.is_primary and (self.succession.unsettled or stated | me.slots != me.slots)

    # The node table -------------------------------------------------------------------------------------------------

    def admit(self, nodes: list[Node]) -> None:
        """Add nodes to the view and schedule an immediate check of each."""
        self.set_view(self.view.with_nodes(nodes))
        for node in nodes:
            self._add_peers(node)

    def _add_peers(self, node: Node) -> None:
        # pong_received starts at now, so the time before a node was known does not count as silence.
        pings = Pings(is_meeting=node.id in self.view.meeting, pong_received=self.now)
        peer = self.peers[node.id] = Peer(node.id, self.now, pings, Failure(failed_at=self.now))
        self.bus.ids.append(node.id)
        if node.flags & PFAIL:
            self.add_suspect(node.id)
        self.schedule_check(peer, self.now)

    def remove_nodes(self, gone: list[NodeId]) -> None:
        """Remove nodes from the view, with their links and the failure reports they made."""
        for node in gone:
            peer = self.peers.pop(node)
            for link in (peer.links.outbound, peer.links.inbound):
                if link is not None:
                    self.cut(link)
            self.drop_suspect(node)
        self.bus.ids = list(self.peers)
        self.bus.deck.clear()
        for peer in self.peers.values():
            peer.failure.drop_reports_of(gone)
        self.set_view(self.view.without(gone))

    def add_suspect(self, node: NodeId) -> None:
        """A node has got the flag PFAIL, so gossip must mention it."""
        self.bus.suspects[node] = None

    def drop_suspect(self, node: NodeId) -> None:
        """A node no longer has the flag PFAIL."""
        self.bus.suspects.pop(node, None)

    def recognise(self, temporary_id: NodeId, node: Node) -> Peer:
        """Replace a handshake node's temporary id with its real one."""
        peer = self.peers.pop(temporary_id)
        peer.id = node.id
        self.peers[node.id] = peer
        self.bus.ids = list(self.peers)
        self.bus.deck.clear()
        if peer.links.outbound is not None:
            self.bus.links[peer.links.outbound] = node.id
        self.set_view(self.view.rename(temporary_id, node))
        self.schedule_check(peer, self.now)
        return peer

    def deal(self, count: int) -> list[NodeId]:
        """The next ``count`` nodes of a shuffled list. Cheaper than sampling, and every node is picked in turn."""
        if len(self.bus.deck) < count:
            random = self.rng.random
            # Sorting by random keys shuffles at a third of the cost of Random.shuffle.
            self.bus.deck = sorted(self.bus.ids, key=lambda _: random())
        dealt = self.bus.deck[-count:] if count else []
        del self.bus.deck[len(self.bus.deck) - count :]
        return dealt

    def handshake_at(self, ip: str, bus_port: int) -> NodeId | None:
        """The node in handshake at this address, if any."""
        for node in self.view.nodes.values():
            if node.flags & HANDSHAKE and node.ip == ip and node.bus_port == bus_port:
                return node.id
        return None

    def new_id(self) -> NodeId:
        """A new random id of 40 hexadecimal digits."""
        return f"{self.rng.getrandbits(160):040x}"

    # Links ----------------------------------------------------------------------------------------------------------

    def schedule_check(self, peer: Peer, when: float) -> None:
        """Schedule a check of the peer by ``links.tend`` at this time."""
        peer.links.check_at = when
        self.bus.entries_made += 1
        heappush(self.bus.agenda, (when, self.bus.entries_made, peer.id))

    def watch_peer(self, peer: Peer) -> None:
        """Ping a peer regularly for a while, whether or not this node always does."""
        if self.now >= peer.links.watched_until:
            self.schedule_check(peer, self.now)
        peer.links.watched_until = self.now + self.settings.node_timeout * RECONNECTING

    def dial(self, peer: Peer) -> None:
        """Request a link to a peer that has none."""
        there = self.view.nodes[peer.id].location
        peer.links.outbound = self.dial_at(there.ip, there.bus_port, peer.id)
        peer.links.is_up, peer.links.is_accepted, peer.links.dialled_at = False, False, self.now
        self.bus.links[peer.links.outbound] = peer.id

    def dial_at(self, ip: str, bus_port: int, node: NodeId = "") -> int:
        """Request a link to an address and return the link's number."""
        self.bus.links_made += 1
        self.out.append(Connect(self.bus.links_made, node, ip, bus_port))
        return self.bus.links_made

    def adopt(self, peer: Peer, link: int) -> None:
        """Assign an established outbound link to the peer that answered on it."""
        if peer.links.outbound is not None:
            self.cut(peer.links.outbound)
        peer.links.outbound, peer.links.is_up, peer.links.dialled_at = link, True, self.now
        self.bus.links[link] = peer.id

    def cut(self, link: int) -> None:
        """Close a link. An outbound link is reconnected at the peer's next check."""
        self.out.append(Disconnect(link))
        self.lose(link)

    def add_inbound(self, peer: Peer, link: int) -> None:
        """Record the link on which a peer sends its requests."""
        peer.links.inbound = link
        self.bus.inbound[link] = peer.id
        if peer.links.is_up:
            return
        if peer.links.outbound is not None and self.now >= peer.links.dialled_at + SLOW_ANSWER + self.lateness:
            self.cut(peer.links.outbound)  # The peer runs, so this dial has gone to a process that is no more.
        peer.links.allow_redial(self.now)
        self.schedule_check(peer, self.now)
        self.watch_peer(peer)

    def lose(self, link: int) -> None:
        """Record that a link has closed."""
        if not is_outbound(link):
            speaker = self.peers.get(self.bus.inbound.pop(link, ""))
            if speaker is not None and speaker.links.inbound == link:
                speaker.links.inbound = None
            return
        peer = self.peers.get(self.bus.links.pop(link, ""))
        if peer is None or peer.links.outbound != link:
            return
        was_up = peer.links.is_up
        peer.links.silent_links += peer.links.is_accepted
        peer.links.outbound, peer.links.is_up, peer.links.is_accepted = None, False, False
        peer.links.redials = 0 if was_up else peer.links.redials + 1
        peer.links.redial_at = self.now + min(RECHECK * 2 ** min(peer.links.redials, 10), SLOW_ANSWER)
        if not self.now < peer.links.check_at < peer.links.redial_at:
            # Keep an earlier check if there is one: a failed connect must not delay PFAIL.
            self.schedule_check(peer, peer.links.redial_at)

    def send(self, link: int, message: Message) -> None:
        """Queue a message on a link and count it."""
        self.bus.sent[type(message)] += 1
        if type(message) is PublishBatch:
            self.bus.sent[PublishShard if message.sharded else Publish] += len(message.messages)
        self.out.append(Send(link, message))

    def send_to(self, node: NodeId, message: Message) -> None:
        """Send to a node if it is connected and not in handshake."""
        peer = self.peers.get(node)
        if (
            peer is not None
            and peer.links.outbound is not None
            and peer.links.is_up
            and not self.view.nodes[node].flags & HANDSHAKE
        ):
            self.send(peer.links.outbound, message)

    def broadcast(self, message: Message) -> None:
        """Send to every connected node that is not in handshake."""
        for node in self.peers:
            self.send_to(node, message)

    # Logging, role and header ---------------------------------------------------------------------------------------

    def log(self, level: Level, text: str) -> None:
        """Log a line."""
        self.out.append(Log(level, text))

    def back(self, shard: str, primary: NodeId, seconds: float) -> None:
        """Promise a primary a lease. This node will not help to replace it, so it no longer counts it as failed."""
        self.promises.give(shard, primary, self.view.elected_in(shard), self.now, seconds)
        if ceil(1000 * seconds) != self.view.longest_lease_ms != (longest := self.promises.longest_ms(self.now)):
            self.set_view(self.view.but(longest_lease_ms=longest))
        if seconds and (node := self.view.nodes[primary]).failing:
            self.log("notice", f"Clear FAIL state for node {primary} ({node.human_nodename}): it has a lease again.")
            self.set_view(self.view.flag(primary, off=FAIL))

    def record_progress(self, data: Progress, *, is_from_other_shard: bool) -> Progress:
        """Record and return the state of this node's data. Those of another shard have no offset in this one."""
        if is_from_other_shard:
            data = replace(data, offset=0, silence=None, position=Position(loading=data.loading))
        if self.data.copy_id not in ("", data.copy_id):
            self.as_copy = AsCopy()
        self.data = data
        self.position = data.position or Position(0, data.offset, data.loading, data.silence is not None)
        return data

    def follow(self, primary: NodeId | None) -> None:
        """Become a replica of a node, or a primary without slots."""
        peer, former = self.peers.get(primary or ""), self.view.me.primary
        current_at = peer.arrivals.last if peer is not None and self._has_data_of(peer) else None
        if primary is None:
            self.set_view(self.view.promote(self.view.myself))
        else:
            if self.view.nodes[primary].shard_id != self.view.me.shard_id:
                self.record_progress(self.data, is_from_other_shard=True)
            self.set_view(self.view.follow(self.view.myself, primary))
        if primary == former:  # The operator may have repeated CLUSTER REPLICATE to start over.
            self._begin_role(has_stepped_down=False)
        self.promises.take_back_all(self.view.myself)
        if current_at is not None:
            self.as_replica.staleness.keep_copy(self.data.copy_id, current_at)
        self.out.append(Follow(primary))
        # Gossip does not carry a replica's primary, so in a large cluster the change would spread slowly.
        self.broadcast(Pong(self.header))

    def repeat_follow(self, node: NodeId) -> None:
        """Repeat ``Follow`` if the node is this replica's primary. A fetch from another replica is not interrupted,
        because it ends with a ``Follow`` anyway."""
        if node == self.view.me.primary and not self.as_replica.tail.sibling:
            self.out.append(Follow(node))

    def _has_data_of(self, peer: Peer) -> bool:
        """Whether this node has a complete copy of a peer's shard, with the offset that the peer announced last."""
        me, data = self.view.me, self.data
        is_complete = bool(data.copy_id and data.offset) and (me.is_primary or self.as_replica.staleness.whole)
        return is_complete and self.view.nodes[peer.id].shard_id == me.shard_id and peer.announced.offset == data.offset

    @property
    def header(self) -> Header:
        """The header of this node's messages. The object is reused until a field changes."""
        view, me, speaks_for = self.view, self.view.me, self.view.my_shard_primary
        mflags = DISCOVERED * self.discovered | UNSETTLED * self.is_unsettled | self.manual.flags
        mflags |= UNCONFIRMED * (me.is_primary and not self.has_certain_claims) | STOPPING * self.is_stopping
        key = (
            me,
            speaks_for,
            view.current_epoch,
            view.state,
            view.migrating,
            view.importing,
            view.strays,
            view.offers,
            view.voter_list,
            view.given_up,
            self.data.offset,
            self.data.keys,
            leader := view.leaders.get(me.shard_id),
            mflags,
            self.manual.requested_until,
            self.fence.offset,
            self.position,
            self.settings,
            summary := self.bus.summary.of(view),
        )
        last = self._last_header
        if last.header is None or key != last.key:
            if last.slots != speaks_for.slots:
                last.slots, last.packed_slots = speaks_for.slots, pack_bitmap(speaks_for.slots)
            last.key = key
            strays = view.offered_slots | view.strays & ~me.slots if me.is_primary else 0
            last.header = Header(
                sender=me.id,
                current_epoch=view.current_epoch,
                config_epoch=speaks_for.config_epoch,
                slots=last.packed_slots,
                primary=me.primary,
                offset=self.data.offset,
                ip=self.settings.announce_ip,
                port=me.port,
                tls_port=me.tls_port,
                bus_port=me.bus_port,
                flags=me.flags & ~MYSELF,
                mflags=mflags,
                ok=view.state == "ok",
                shard_id=me.shard_id,
                hostname=me.hostname,
                human_nodename=me.human_nodename,
                keys=self.data.keys,
                migrating=_told(view.migrating) if me.is_primary else (),
                importing=_told(view.importing) if me.is_primary else (),
                zone=me.zone,
                strays=pack_bitmap(strays) if strays else b"",
                voters=view.voter_list,
                endpoint_port=me.endpoint_port,
                relay_key=self.settings.relay_key if me.endpoint_port else b"",
                position=self.position,
                shared=self.settings.shared_digest,
                takes_secret=self.settings.has_secret,
                replica_port=me.replica_port,
                metrics_port=me.metrics_port,
                process=self.process,
                hint=self.settings.last_hint,
                summary=summary,
                leader=leader,
                fence=self.fence.offset,
                given_up=_checksum(view.given_up),
                requested_until=self.manual.requested_until,
                wish=self.settings.wish,
                has_quorum=self.settings.quorum,
            )
        return last.header


@lru_cache(maxsize=4)
def _checksum(ids: frozenset[NodeId]) -> int:
    return crc32("".join(sorted(ids)).encode())


def _told(moves: Mapping[int, NodeId]) -> tuple[tuple[int, NodeId], ...]:
    return tuple(moves.items())[:_OPEN_SLOTS_TOLD] if moves else ()
