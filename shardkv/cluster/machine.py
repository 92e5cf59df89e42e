"""One node's cluster state machine. It uses no socket, clock, file or task; the caller provides them.

Theory of operation
-------------------
The machine is an ordinary object. Events go into ``handle`` with the time at which they happened (seconds since the
Unix epoch, from a clock that never jumps back); it returns effects, which the caller performs in the order given
(``effects.py`` says how). When nothing happens until ``deadline`` the caller passes ``Tick()``; the first one, due at
once, starts the node: it yields ``Persist``, ``Route``, a ``Follow`` for a replica, and a ``Connect`` for every node in
the table.

There are three kinds of state:

- ``view``: this node's immutable view of the cluster (``view.py``). ``Persist(view)`` precedes all other effects of the
  event that changed it, so a crash cannot lose a commitment made on the bus. The effect states whether the change
  contains one (``ClusterView.promises_beyond``).
- ``peers``: each node's link and when it was last heard from (``peers.py``). Not persisted.
- ``settings``: replaced by ``Reconfigured``.

Links. As in Redis, two connections join each pair of nodes. A node sends its requests (PING, MEET and all broadcasts)
on its outbound link, and replies return on the same link. The machine numbers outbound links, the bus inbound ones
(negative). A node met by address has a temporary id and the HANDSHAKE flag until it replies on the outbound link with
its real id.

The rules share one ``Core``. Each of these may import only those below it, which pyproject.toml enforces:

- ``message_handling``, ``serving``, ``routine``: incoming messages, who may serve, and the events that change nothing
- ``admin``: CLUSTER commands
- ``failover``: elections, manual failovers, and which copy wins after a restart
- ``membership``: who may join and when, whose ID is out of date, and rediscovery after all addresses have changed
- ``migration``: which shard owns each slot, and slots that move
- ``liveness``: when to connect, whom to ping, PFAIL and FAIL
- ``clients``: redirections, published messages and replica reads
- ``voters``, ``leases``, ``quorum``: who counts for a majority, until when a primary may act, and the in-sync set
- ``topology``, ``bus``: the view with each shard's leader, and the messages
- ``timing``: the times that all of them use

Failure model: messages may be lost, duplicated or delayed, links may break, and nodes may restart with their
nodes.conf. Effects must be performed in order, the clocks' rates must differ by less than 5 %, and a node's disk must
not go back to an earlier state. ``membership`` limits the harm of a disk that does.
"""

from dataclasses import replace
from functools import reduce
from operator import attrgetter, or_
from typing import TYPE_CHECKING

from shardkv.errors import ReplyError
from shardkv.resp.replies import Reply

from .admin.administration import known, perform
from .bus.messages import COUNTER_NAMES, Header, Ping, Pong
from .busy import is_busy, receive_hint
from .clients.publishing import count_dropped
from .clients.replica_reads import ask_offset, lag_deadline, readable_until
from .core import Core
from .effects import Answer, Effect, Follow, Persist, Route
from .events import (
    Dropped,
    Emptied,
    Event,
    Hinted,
    Inherited,
    KeysLeft,
    LinkAccepted,
    LinkLost,
    LinkUp,
    Ordered,
    Progress,
    Received,
    Reconfigured,
    Resolved,
    Stored,
    Strayed,
    Tick,
)
from .failover.copies import (
    are_of_another_shard,
    is_surplus,
    may_ask_for_sync,
    tend_readable_slots,
    why_give_no_sync,
    why_keep_copy,
    why_no_copy,
)
from .failover.manual_failover import confirm_pause, reset_manual_failover, time_out
from .failover.position import Position
from .leases.confirmation import why_unconfirmed
from .leases.write_lease import accepts_requests_until
from .liveness.failure_detection import is_lost_alone, reports
from .liveness.links import deadline, link_lost, link_up, postpone_checks, tend
from .liveness.stalls import discount_stall, is_short_of_cpu
from .membership.admission import admit_link, admit_message, forget_proof
from .membership.clones import admit_process
from .membership.discovery import ask, greet, lose, search
from .membership.replica_migration import adopt
from .message_handling import handle_message
from .migration.handover import inherit_offers, stage_of, tend_offers
from .migration.losses import follow_successor, keep
from .migration.offers import Offer, Stage
from .migration.slot_claims import announce
from .migration.slot_state import SlotState
from .migration.strays import tend_strays
from .migration.succession import receive_slot_state, tend_succession
from .peers import Liveness
from .phases import Standing
from .quorum.agreement import NoQuorum, why_no_quorum
from .quorum.durability import is_member, is_standby, may_be_forced, receive_stored
from .quorum.leading import admits, ask_anew, stop_leading
from .routine import is_at_rest, is_routine
from .serving import advance
from .settings import Settings
from .timing import RECHECK, SLOWEST_PROGRESS
from .topology.nodes import NOADDR, NOFAILOVER, PFAIL, NodeId
from .topology.view import ClusterView
from .voters.changes import change_voters, confirm_list, switch_acceptors
from .voters.following import follow_primaries, is_about_to_leave
from .voters.leases import renew_lease_now

if TYPE_CHECKING:
    from random import Random


_UNSTORED = attrgetter("state", "doubted", "overdue", "strays", "unreadable")
"""The parts of a view that can change its routes without changing nodes.conf."""


def end_copy(core: Core) -> None:
    """The node's data have a new copy ID. No vote, request to take over or leadership was meant for them."""
    core.election.start_over()
    reset_manual_failover(core)
    stop_leading(core)


class ClusterMachine:
    """One node's part in the cluster. ``handle`` turns an event into effects, and ``deadline`` says when the next
    ``Tick`` is due."""

    def __init__(self, view: ClusterView, settings: Settings, rng: Random, now: float) -> None:
        """``view`` comes from nodes.conf or ``ClusterView.alone``, with this node's own ports already set in it."""
        # PFAIL flags and the cluster state do not carry over from the previous process.
        nodes = {n.id: replace(n, flags=n.flags & ~PFAIL) if n.flags & PFAIL else n for n in view.nodes.values()}
        self._core = Core(view.but(nodes=nodes, state="fail").with_first_leaders(), settings, rng, now)
        inherit_offers(self._core, view.offers)
        self._started = False
        self._deadline = self._advanced_at = now
        self.is_at_rest = False
        """Whether this node is healthy, and takes part in no failover, migration or change of voters."""
        self.events = 0
        """How many events the machine has handled. Nothing that it tells changes between two of them."""
        self.advances = 0
        """How many of them were more than routine (``routine.py``)."""
        self._own_ports = (view.me.port, view.me.tls_port, view.me.bus_port)
        self._announce_self()

    @property
    def view(self) -> ClusterView:
        """This node's current view of the cluster."""
        return self._core.view

    @property
    def settings(self) -> Settings:
        """The options in force."""
        return self._core.settings

    @property
    def deadline(self) -> float:
        """When the next ``Tick`` is due. A time in the past means at once."""
        return self._deadline

    def _next_deadline(self) -> float:
        core = self._core
        due = min(
            deadline(core),
            core.health.due,
            core.news_due,
            core.bus.search.due,
            core.as_primary.leadership.due,
            core.as_primary.leases.due,
            core.as_id.following.due,
        )
        if core.as_id.change is not None:
            due = min(due, core.as_id.change.due)
        due = min(due, core.doubts.due, core.comparison.due, core.replies.due, core.election.due)
        if core.view.me.is_replica:
            due = min(due, core.as_replica.watch.due, lag_deadline(core))
        return due if core.manual.until is None else min(due, core.manual.until)

    @property
    def standing(self) -> Standing:
        """This node's phase, and why it may not answer clients."""
        return self._core.standing

    @property
    def discovered(self) -> bool:
        """Whether a Sentinel client has asked this node for an address."""
        return self._core.discovered

    @property
    def has_sentinel_clients(self) -> bool:
        """Whether a Sentinel client has asked any node of the cluster for an address."""
        return self._core.discovered or any(peer.announced.discovered for peer in self._core.peers.values())

    @property
    def failover_pending(self) -> bool:
        """Whether ``Progress`` is needed promptly: a manual failover is waiting for this replica to catch up or for
        this primary's final offset, or this primary for its replicas in a handover of slots, or this candidate for the
        last writes."""
        core = self._core
        return bool(self.awaits_replicated_state or core.as_replica.tail.sibling) or (
            core.manual.until is not None and not core.manual.paused
        )

    @property
    def awaits_replicated_state(self) -> bool:
        """Whether a handover of slots waits until the replicas have this primary's slot state."""
        core = self._core
        is_releasing = core.fence.offered & ~core.view.me.slots and core.was_confirmed
        return bool(core.succession.taking or is_releasing) or Stage.RECORDING in map(self.stage_of, core.view.offers)

    def stage_of(self, offer: Offer) -> Stage:
        """Return how far an offer of this node has come."""
        return stage_of(self._core, offer)

    @property
    def slot_state(self) -> SlotState | None:
        """The slot state that this primary must write to its replication stream and its AOF before any further reply or
        write."""
        return self._core.succession.state if self._core.view.me.is_primary else None

    @property
    def taking(self) -> int:
        """The slots that this node will own as soon as its replicas know of it."""
        return reduce(or_, self._core.succession.taking.values(), 0)

    @property
    def position(self) -> Position:
        """The last write of its shard that this node has."""
        return self._core.position

    @property
    def is_in_sync(self) -> bool:
        """Whether this copy is in its shard's in-sync set, or the shard has none."""
        return is_member(self._core)

    @property
    def is_standby(self) -> bool:
        """Whether this replica is outside that set only because another replica is faster."""
        return is_standby(self._core)

    @property
    def why_no_quorum(self) -> NoQuorum | None:
        """Why this node should have ``durability local``, unless it was given another (``agreement.py``)."""
        return why_no_quorum(self._core)

    @property
    def is_leaving_voters(self) -> bool:
        """Whether this node has lost its slots, and is about to lose its vote too (``following.py``)."""
        return is_about_to_leave(self._core)

    @property
    def may_be_forced(self) -> bool:
        """Whether that set lets CLUSTER FAILOVER FORCE promote this replica."""
        return may_be_forced(self._core)

    @property
    def is_admitting(self) -> bool:
        """Whether ``Progress`` is needed promptly, because this primary waits for a replica in order to admit it."""
        return bool(self._core.as_primary.leadership.joining)

    @property
    def copies_in_sync(self) -> int:
        """The size of the in-sync set that a majority has recorded for this leader; 0 if there is none."""
        return len(self._core.as_primary.leadership.recorded or ())

    @property
    def steady(self) -> bool:
        """Whether ``Progress`` may come two seconds late. No guarantee may depend on it, and no failover may be
        imminent."""
        core, settings = self._core, self._core.settings
        if settings.replica_max_lag or settings.node_timeout < SLOWEST_PROGRESS:
            return False
        if not self.is_at_rest:
            return False
        if core.view.me.is_replica:
            return not (core.as_replica.watch.alerted or core.losses.successor) and is_member(core) and not self._lags()
        return not core.losses.successor and not any(
            state.late or state.copy not in (core.as_primary.leadership.recorded or ()) for state in core.data.copies
        )

    @property
    def lateness(self) -> float:
        """By how many seconds this node's timers have recently been late (``stalls.py``)."""
        return self._core.lateness

    def _lags(self) -> bool:
        return self.offset_of(self.view.me.primary or "") > self._core.data.offset

    def is_behind(self, header: Header) -> bool:
        """Whether a header comes from this replica's primary, and has an offset beyond the last ``Progress``. The
        caller should then report a new ``Progress`` first, or the replica would count as stale."""
        return header.offset > self._core.data.offset and header.sender == self._core.view.me.primary

    def why_give_no_sync(self, now: float, *, replaces_data: bool) -> str:
        """Return the error with which this node refuses a replica now, or an empty string (``copies.py``)."""
        return why_give_no_sync(self._core, now, replaces_data=replaces_data)

    def why_unconfirmed(self, now: float) -> str:
        """Return why no node may give up data on this one's word now, or an empty string (``confirmation.py``)."""
        return why_unconfirmed(self._core, now)

    def is_surplus(self, state: SlotState | None) -> bool:
        """See ``copies.is_surplus``."""
        return is_surplus(self.view, state)

    def why_keep_copy(self, source: SlotState | None) -> str:
        """Return why this node must not load a snapshot with this slot state, or an empty string (``copies.py``)."""
        return why_keep_copy(self._core, source)

    @property
    def has_data_of_another_shard(self) -> bool:
        """Whether this is a replica that has changed its shard, and has not had a full sync since."""
        return self.view.me.is_replica and are_of_another_shard(self._core, self._core.data)

    @property
    def why_no_copy(self) -> str:
        """Why this is a replica without a whole copy of its shard, or an empty string (``copies.py``)."""
        return why_no_copy(self._core) if self.view.me.is_replica else ""

    @property
    def has_rolled_back_primary(self) -> bool:
        """Whether this replica's primary has forgotten that it leads (``rollbacks.py``)."""
        primary = self._core.peers.get(self.view.me.primary or "")
        return primary is not None and primary.is_rolled_back

    @property
    def may_ask_for_sync(self) -> bool:
        """Whether this replica may connect to its primary's address (``copies.py``)."""
        return may_ask_for_sync(self._core)

    @property
    def serves_until(self) -> float:
        """The time until which this node may serve. For a primary that concerns its slots, and for a replica reads."""
        core = self._core
        return accepts_requests_until(core) if core.needs_lease else readable_until(core)

    @property
    def inherited_strays(self) -> int:
        """The stray slots whose keys were copied or loaded. They are hidden, and stay until ``DropSlots``."""
        return self._core.strays.inherited

    @property
    def leftover_strays(self) -> int:
        """The inherited stray slots that the primary no longer lists. The caller reports those that are empty with
        ``Emptied``."""
        return self._core.strays.inherited & ~self._core.as_replica.primarys_strays

    def handle(self, event: Event, now: float) -> list[Effect]:
        """Process an event that happened at ``now`` and return its effects, in order."""
        core = self._core
        expected, core.now = max(self._deadline, core.now), max(now, core.now)
        discount_stall(core, expected)
        before, reported = core.view, core.data
        starting = not self._started
        self._started = True
        self.events += 1
        time_out(core)
        if isinstance(event, Received):
            if admit_message(core, event) and admit_process(core, event):
                handle_message(core, event)
        elif isinstance(event, Tick):
            tend(core)
            search(core)
            switch_acceptors(core)
        elif isinstance(event, LinkAccepted):
            if event.link in core.bus.links:
                core.peers[core.bus.links[event.link]].links.mark_accepted()
        elif isinstance(event, LinkUp):
            if event.link not in core.bus.links:
                greet(core, event.link)
            elif admit_link(core, peer := core.peers[core.bus.links[event.link]], event):
                link_up(core, peer)
        elif isinstance(event, LinkLost):
            if event.link in core.bus.links:
                forget_proof(core.peers[core.bus.links[event.link]])
            link_lost(core, event.link)
            lose(core, event.link)
        elif isinstance(event, Dropped):
            count_dropped(core, event.count)
        elif isinstance(event, Resolved):
            ask(core, event.places)
        elif isinstance(event, Ordered):
            core.out.append(Answer(event.ticket, self._perform_order(event)))
        elif isinstance(event, Progress):
            self._progress(event)
        elif isinstance(event, Stored):
            receive_stored(core, event.view)
        elif isinstance(event, Hinted):
            receive_hint(core, event)
        elif isinstance(event, Inherited):
            receive_slot_state(core, event.state)
        elif isinstance(event, Strayed):
            core.set_view(core.view.but(strays=event.slots))
        elif isinstance(event, Emptied):
            core.strays.emptied(event.slots)
        elif isinstance(event, KeysLeft):
            keep(core, event.slots)
        elif isinstance(event, Reconfigured):
            self._reconfigure(event.settings)
        if type(event) is Received and self.is_at_rest and core.relies_on_voters and core.view.me.slots:
            postpone_checks(core)  # Each request for the lease has a check, in case it is not answered.
        is_on_time = core.now < max(self._deadline, self._advanced_at) + RECHECK and core.now > core.stalled_until
        if is_on_time and self.is_at_rest and core.view is before and is_routine(core, event, reported):
            self._deadline = self._next_deadline()
            effects, core.out = core.out, []
            return effects
        self.advances, self._advanced_at = self.advances + 1, core.now
        if core.as_id.change is not None:
            change_voters(core)
        if core.as_id.unconfirmed is not None:
            confirm_list(core)
        if core.view.me.is_replica:
            ask_offset(core)
            adopt(core)
        advance(core)
        if core.now >= core.news_due:
            announce(core)
        if core.view.offers or core.doubts.by_offer:
            tend_offers(core)
        tend_succession(core, before)
        tend_strays(core, before)
        tend_readable_slots(core)
        follow_primaries(core)
        self._deadline, self.is_at_rest = self._next_deadline(), is_at_rest(core)
        return self._effects(before, starting)

    def _reconfigure(self, settings: Settings) -> None:
        core = self._core
        before, core.settings, me = core.settings, settings, core.view.me
        self._announce_self()
        if (me.location, me.hostname, me.flags) != (core.view.me.location, core.view.me.hostname, core.view.me.flags):
            core.broadcast(Ping(core.header, briefly=True))  # Nodes take an address only from a ping or its answer.
        has_new_ports = (before.endpoint_port, before.replica_port) != (settings.endpoint_port, settings.replica_port)
        has_new_ports |= before.metrics_port != settings.metrics_port
        has_new_hints = 0 < before.hint_chains < settings.hint_chains  # A slow request may precede the next message.
        if has_new_ports or has_new_hints or before.wish is not settings.wish:
            announce(core)
        if before.node_timeout != settings.node_timeout:  # The next renewals and pings were timed by the old one.
            renew_lease_now(core)
            ask_anew(core)
            for peer in core.peers.values():
                core.schedule_check(peer, core.now)
        core.health.assess_at(core.now)
        core.bus.search.check_at(core.now)

    def _progress(self, event: Progress) -> None:
        core = self._core
        if core.data.copy_id not in ("", event.copy_id):
            end_copy(core)
        was_readable = (core.position.loading, bool(core.data.offset))
        is_foreign = core.view.me.is_replica and are_of_another_shard(core, event)
        event = core.record_progress(event, is_from_other_shard=is_foreign)
        if core.view.me.is_replica:
            core.as_replica.staleness.record_progress(core.now, event)
            core.as_replica.lag.reached(event.offset, linked=event.linked)
            if (core.position.loading, bool(event.offset)) != was_readable:
                core.broadcast(Pong(core.header))  # all nodes tell clients which replicas they can read from
        elif (
            core.manual.pausing_for is not None and not event.transferring and not admits(core, core.manual.pausing_for)
        ):
            confirm_pause(core)
        if core.losses.successor is not None:
            follow_successor(core)

    def _perform_order(self, event: Ordered) -> Reply:
        try:
            return perform(self._core, event.order)
        except ReplyError as refusal:
            return refusal

    def _effects(self, before: ClusterView, starting: bool) -> list[Effect]:
        core = self._core
        effects, core.out = core.out, []
        view = core.view
        if not starting and view is before:
            return effects
        first: list[Effect] = []
        if starting or view.differs_durably(before):
            awaited = starting or view.promises_beyond(before)
            reported = view.in_sync != before.in_sync or view.voter_list != before.voter_list
            first = [Persist(view, awaited, view.opens_beyond(before), reported, view.is_acceptor), Route(view)]
        elif _UNSTORED(view) != _UNSTORED(before):
            first = [Route(view)]
        if starting and view.me.primary is not None:
            first.append(Follow(view.me.primary))
        return first + effects

    def _announce_self(self) -> None:
        """Apply the announce settings to this node's own entry."""
        core, me, settings = self._core, self._core.view.me, self._core.settings
        port, tls_port, bus_port = self._own_ports
        core.set_view(
            core.view.amend(
                me.id,
                ip=settings.announce_ip or me.ip,
                port=settings.announce_port or port,
                tls_port=settings.announce_tls_port or tls_port,
                bus_port=settings.announce_bus_port or bus_port,
                hostname=settings.announce_hostname,
                human_nodename=settings.announce_human_nodename,
                zone=settings.zone,
                endpoint_port=settings.endpoint_port,
                replica_port=settings.replica_port,
                metrics_port=settings.metrics_port,
                shard_id=me.shard_id or me.id,
                flags=me.flags & ~NOFAILOVER | (NOFAILOVER if settings.no_failover else 0),
            )
        )

    # Introspection --------------------------------------------------------------------------------------------------

    def liveness(self) -> dict[NodeId, Liveness]:
        """When each node was last heard from, by id, including this node."""
        core = self._core
        own = Liveness(
            offset=core.data.offset, keys=core.data.keys, loading=core.position.loading, stopping=core.is_stopping
        )
        seen = {self.view.myself: own}
        for peer in core.peers.values():
            up = peer.links.outbound is not None and not core.view.nodes[peer.id].flags & NOADDR
            loading = peer.announced.position is not None and peer.announced.position.loading
            seen[peer.id] = Liveness(
                peer.pings.unanswered_since,
                peer.pings.pong_received,
                peer.announced.offset,
                up,
                peer.announced.keys,
                loading,
                peer.announced.is_stopping,
            )
        return seen

    def failure_reports(self, node: NodeId) -> int:
        """CLUSTER COUNT-FAILURE-REPORTS. Raises ``ReplyError`` for an unknown node."""
        known(self._core, node, f"ERR Unknown node {node}")
        peer = self._core.peers.get(node)
        return 0 if peer is None else reports(self._core, peer)

    def has_lost_alone(self, node: NodeId) -> bool:
        """Whether this node cannot reach another, although most voters can."""
        return node in self.view.nodes and is_lost_alone(self._core, self.view.nodes[node])

    def offset_of(self, node: NodeId) -> int:
        """The replication offset that another node has last told; 0 if there is none."""
        peer = self._core.peers.get(node)
        return 0 if peer is None else peer.announced.offset

    def silence_of(self, node: NodeId) -> float:
        """Return how many seconds before the last event another node was last heard on the bus."""
        peer = self._core.peers.get(node)
        return float("inf") if peer is None else self._core.now - peer.arrivals.last

    def excuses_silence(self, node: NodeId, now: float) -> bool:
        """Whether a silent link to a node may be healthy, because that node is busy or this one is short of CPU."""
        return is_busy(self._core, node, now) or is_short_of_cpu(self._core)

    def takes_hints(self, node: NodeId) -> bool:
        """Whether another node's release knows busy hints."""
        peer = self._core.peers.get(node)
        return peer is not None and peer.hints.announced is not None

    def relay_key(self, node: NodeId) -> bytes | None:
        """The key for greetings to a node: empty if it has no endpoint port, None if it has not been heard."""
        peer = self._core.peers.get(node)
        return None if peer is None else peer.announced.relay_key

    def shares_secret(self, node: NodeId) -> bool:
        """Whether this node logs in to another by the cluster's secret."""
        peer = self._core.peers.get(node)
        return self._core.settings.has_secret and (peer is None or peer.announced.takes_secret)

    def speaker(self, link: int) -> NodeId | None:
        """The node at the other end of a link, for CLUSTER LINKS; None while unknown."""
        return self._core.bus.links.get(link) or self._core.bus.inbound.get(link)

    def messages_sent(self) -> dict[str, int]:
        """How many messages of each kind were sent, by the names of CLUSTER INFO."""
        return {name: self._core.bus.sent[kind] for kind, name in COUNTER_NAMES.items()}

    @property
    def dropped_messages(self) -> int:
        """How often a published message was not sent to a node."""
        return self._core.bus.dropped_messages

    def messages_received(self) -> dict[str, int]:
        """How many messages of each kind came in."""
        return {name: self._core.bus.received[kind] for kind, name in COUNTER_NAMES.items()}
