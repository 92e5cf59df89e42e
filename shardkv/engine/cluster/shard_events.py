"""Keyspace events, messages of shard channels and invalidations from all shards, for the clients of one node.

The node is an ordinary subscriber and tracking client of the other primaries, on behalf of its own clients, and passes
on what it hears. Nothing is sent for which nobody listens. If it may have missed an invalidation, after a failover or
a migration, its clients drop their caches. The reply to a write waits for what the write has caused (``catch_up``).
"""

import re
from collections.abc import Iterable, Sequence
from itertools import product
from typing import TYPE_CHECKING, Final

from hiredis import Reader

from ...keyspace.slots import key_slot
from ...pubsub.channels import ChannelKind, own_names
from ...pubsub.tracking import Tracking
from ...resp.encoder import encode
from ...resp.replies import Push
from .transactions.host import Host, Waits
from .transactions.messages import DONE, LATER, Adjust, Answer, Interest, Listen, Mark, Message, Track, Words

if TYPE_CHECKING:
    from ...cluster.topology.nodes import NodeId
    from ...state.session import Session

#: A connection cannot track both keys and prefixes, so there are two.
_EVENTS: Final = "events"
_BROADCAST: Final = "broadcast"
#: The kinds of interest: a channel, a pattern, a prefix of tracked keys, that single keys are tracked, a shard channel.
_CHANNEL, _PATTERN, _PREFIX, _KEYS, _SHARD = range(5)
_CHANNEL_KINDS: Final = {_CHANNEL: ChannelKind.EXACT, _PATTERN: ChannelKind.PATTERN, _SHARD: ChannelKind.SHARD}
_EVENT_KINDS: Final = {_CHANNEL, _PATTERN}
#: The kinds that each connection carries.
_KINDS: Final = {_EVENTS: {*_CHANNEL_KINDS, _KEYS}, _BROADCAST: {_PREFIX}}
_EVENT_CHANNELS: Final = (b"__key", b"__subkey")
#: Stands for a pattern that also matches other channels, whose messages reach every node anyway.
_ALL_EVENTS: Final = b"__*key*@*"
_WILDCARD: Final = re.compile(rb"[*?[\\]")
#: Milliseconds between two checks for interests that have ended.
_REVIEW_MS: Final = 1000


def _pattern_for(pattern: bytes) -> bytes | None:
    """What to subscribe to at other nodes for a client's pattern; None if it matches no event."""
    literal = _WILDCARD.split(pattern, maxsplit=1)[0]
    if literal.startswith(_EVENT_CHANNELS):
        return pattern
    return _ALL_EVENTS if literal != pattern and any(name.startswith(literal) for name in _EVENT_CHANNELS) else None


def interests_of(name: str, words: Words) -> set[Interest]:
    """What a subscription or CLIENT TRACKING needs from other nodes."""
    if name == "subscribe":
        return {(_CHANNEL, channel) for channel in words[1:] if channel.startswith(_EVENT_CHANNELS)}
    if name == "psubscribe":
        return {(_PATTERN, pattern) for pattern in map(_pattern_for, words[1:]) if pattern is not None}
    if name == "ssubscribe":
        return {(_SHARD, channel) for channel in words[1:]}
    options = [word.upper() for word in words]
    if name != "client|tracking" or options[2] != b"ON" or b"BCAST" not in options:
        return set()
    prefixes = [words[at + 1] for at in range(3, len(words) - 1) if options[at] == b"PREFIX"]
    return {(_PREFIX, prefix) for prefix in prefixes or (b"",)}


class ShardEvents:
    """Both sides: what this node asks of others, and what they ask of it."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._ctx = host.ctx
        self._messages = host.ctx.observers.messages
        self.covered: set[Interest] = set()  #: the other nodes have been told of these
        self._wanted: set[Interest] = set()
        self._kinds: set[int] = set()  #: of the wanted interests
        #: for each connection, the kinds of which it has all wanted interests; None if it has to be told anew
        self._told: dict[tuple[NodeId, str], set[int] | None] = {}
        self._extending: list[set[Interest]] = []  #: those of the requests that wait in ``extend``
        self._recent: set[Interest] = set()  #: and of those that have since the last review: they may not have run yet
        self._review_at = 0
        self._is_replica = False

    @property
    def active(self) -> bool:
        """Whether this node listens to others."""
        return bool(self._wanted or self._told)

    # ---- for other nodes

    def listen(self, session: Session | None, message: Listen) -> Answer:
        """Replace what a connection listens to."""
        interests = message.interests
        assert session is not None
        if interests and self._is_replica:
            return LATER
        messages, channels = self._messages, self._messages.channels
        for kind, channel_kind in _CHANNEL_KINDS.items():
            names = dict.fromkeys(name for each, name in interests if each == kind)
            for name in [name for name in own_names(session, channel_kind) if name not in names]:
                channels.unsubscribe(session, name, channel_kind)
            for name in names:
                channels.subscribe(session, name, channel_kind)
        prefixes: list[bytes] = []
        for prefix in sorted(name for kind, name in interests if kind == _PREFIX):
            if not prefixes or not prefix.startswith(prefixes[-1]):
                prefixes.append(prefix)
        if all(kind != _KEYS for kind, _ in interests):
            messages.end_round()
            messages.tracking.disconnect(session.id)
            tracking = Tracking(broadcast=True)
            session.tracking = messages.tracking.turn_on(session.id, tracking, prefixes) if prefixes else None
        session.refresh()
        messages.configure()
        return DONE

    def adjust(self, session: Session | None, message: Adjust) -> Answer:
        """Add channels and patterns to those of a connection, or remove them."""
        assert session is not None
        if self._is_replica:
            return LATER
        change = self._messages.channels.subscribe if message.adds else self._messages.channels.unsubscribe
        for kind, name in message.interests:
            if kind in _CHANNEL_KINDS:
                change(session, name, _CHANNEL_KINDS[kind])
        session.refresh()
        return DONE

    def on_view_change(self) -> None:
        """A replica would repeat the messages of its primary, so it disconnects the nodes that listen to it."""
        assert self._ctx.sharding.cluster is not None
        is_replica = self._ctx.sharding.cluster.view.me.is_replica
        demoted, self._is_replica = is_replica and not self._is_replica, is_replica
        self._choose_events()
        for session in list(self._ctx.clients.sessions.values()) if demoted else ():
            if session.shares_link and session.subscribed:
                self.listen(session, Listen([]))
                session.close_after_reply = True
                session.refresh()
                self._ctx.world.wake(session)

    def track(self, session: Session | None, message: Track) -> Answer:
        """Send a connection the next invalidation of these keys."""
        assert session is not None
        if session.tracking is None:
            session.tracking = self._messages.tracking.turn_on(session.id, Tracking(), ())
            session.refresh()
            self._messages.configure()
        self._messages.remember(session, message.keys)
        return DONE

    # ---- for this node's clients

    def _others(self) -> list[NodeId]:
        view = self._host.view
        return [node.id for node in view.nodes.values() if node.slots and node.id != view.myself and not node.failing]

    def extend(self, interests: set[Interest]) -> Waits[None]:
        """Tell the other shards of new interests, before the request that has them runs."""
        self._wanted |= interests
        self._kinds.update(kind for kind, _ in interests)
        self._extending.append(interests)
        self._tell_change(interests, adds=True)
        for on in _KINDS:  # an answer on a connection follows those to its earlier messages
            yield from self._host.ask([(node, Mark()) for node, used in self._told if used == on], on)
        self.covered |= interests
        self._recent |= interests
        self._extending.remove(interests)

    def track_for(self, keys: Iterable[bytes]) -> Waits[list[bytes]]:
        """Have the owners of keys track them, before a client reads them. Returns those for which that has failed."""
        view = self._host.view
        groups: dict[NodeId | None, Words] = {}
        for key in keys:
            groups.setdefault(view.owners[key_slot(key)], []).append(key)
        groups.pop(view.my_shard_primary.id, None)
        self._wanted.add((_KEYS, b""))
        self._kinds.add(_KEYS)
        answers = yield from self._host.ask([(node, Track(own)) for node, own in groups.items()], _EVENTS)
        return [key for own, answer in zip(groups.values(), answers, strict=True) if answer != DONE for key in own]

    @property
    def hears_events(self) -> bool:
        """Whether a client listens to keyspace events or shard channels, whose order it can see."""
        return not self._kinds.isdisjoint(_CHANNEL_KINDS)

    def catch_up(self, slots: Iterable[int]) -> Waits[None]:
        """Wait until what the owners of these slots have sent so far is passed on."""
        owners = {self._host.view.owners[slot] for slot in slots}
        nodes = [node for node in self._others() if node in owners]
        for on, kinds in _KINDS.items():
            if self._kinds & kinds:  # an answer follows the earlier pushes of its connection
                yield from self._host.ask([(node, Mark()) for node in nodes], on)

    def _kinds_for(self, node: NodeId, on: str) -> set[int]:
        """A replica needs only events from its primary: its own would differ, and none would say "expired"."""
        kinds = self._kinds & _KINDS[on]
        return kinds & _EVENT_KINDS if node == self._host.view.me.primary else kinds

    def _choose_events(self) -> None:
        self._messages.leave_events_to_primary(self._is_replica and bool(self._kinds & _EVENT_KINDS))

    def _tell_change(self, changed: set[Interest], *, adds: bool) -> None:
        """Subscriptions change one by one, since there may be many. Prefixes may overlap, and are all sent again."""
        for (node, on), kinds in list(self._told.items()):
            own = sorted(each for each in changed if each[0] in (kinds or ()) and each[0] != _KEYS)
            if own and on == _BROADCAST:
                self._told[node, on] = None
            elif own:
                self._tell(node, on, Adjust(own, adds))
        self._tell_all()

    def _tell_all(self) -> None:
        self._choose_events()
        for on, node in product(_KINDS, self._others()):
            if self._told.get((node, on), set()) != (kinds := self._kinds_for(node, on)):
                self._told[node, on] = kinds
                self._tell(node, on, Listen(sorted(each for each in self._wanted if each[0] in kinds)))
                if not kinds:
                    del self._told[node, on]

    def _tell(self, node: NodeId, on: str, message: Message) -> None:
        def answered(answer: Answer) -> None:
            if answer != DONE and (node, on) in self._told:
                self._told[node, on] = None

        self._host.tell(node, message, answered, on)

    def sweep(self) -> None:
        """Drop the interests that no client has any more, and tell the nodes that do not know the others."""
        now = self._ctx.time.now
        if not self.active:
            return
        if not now < self._review_at <= now + _REVIEW_MS:
            self._review_at = now + _REVIEW_MS
            ended = self._wanted.difference(self._interests(), self._recent, *self._extending)
            self._recent.clear()
            self._wanted -= ended
            self.covered -= ended
            self._kinds = {kind for kind, _ in self._wanted}
            self._tell_change(ended, adds=False)
        self._tell_all()

    def _interests(self) -> set[Interest]:
        found: set[Interest] = set()
        for session in self._clients():
            if session.subscribed:
                found |= interests_of("subscribe", [b"", *session.channels])
                found |= interests_of("psubscribe", [b"", *session.patterns])
                found |= interests_of("ssubscribe", [b"", *session.shard_channels])
            if (tracking := session.tracking) is not None:
                found |= {(_PREFIX, prefix) for prefix in tracking.prefixes} if tracking.broadcast else {(_KEYS, b"")}
        return found

    def _clients(self) -> list[Session]:
        return [session for session in self._ctx.clients.sessions.values() if not session.knows_cluster]

    def start_over(self) -> None:
        """Slots have other owners."""
        others = self._others()
        self._told = {place: told for place, told in self._told.items() if place[0] in others}
        self._drop_caches()
        self._tell_all()

    def on_connection_lost(self, node: NodeId, on: str) -> None:
        """A connection has closed, and its subscriptions with it."""
        if (node, on) in self._told or node in self._others():
            self._drop_caches()
        self._told.pop((node, on), None)

    def _drop_caches(self) -> None:
        if self._kinds & {_PREFIX, _KEYS}:
            self._ctx.client = None
            for session in self._clients():
                if session.tracking is not None:
                    self._messages.invalidate_all(session)

    def on_push(self, node: NodeId, data: bytes) -> None:
        """Pass a message of another node on to the clients that it is for."""
        reader, messages = Reader(), self._messages
        reader.feed(data)
        self._ctx.client = None
        match list(reader.gets()):
            case [b"invalidate", None]:
                self._drop_caches()
            case [b"invalidate", keys]:
                self._host.refresh_role()
                for key in keys:
                    if self._host.view.owners[key_slot(key)] == node:  # otherwise that node has only passed it on
                        messages.changed(key, written=False)
            case [b"message" | b"smessage" as kind, channel, payload]:
                channel_kind = ChannelKind.EXACT if kind == b"message" else ChannelKind.SHARD
                self._deliver(messages.channels.listeners(channel, channel_kind), (kind, channel, payload))
            case [b"pmessage", asked, channel, payload] if channel.startswith(_EVENT_CHANNELS):
                for pattern, sessions in messages.channels.matching(channel):
                    if _pattern_for(pattern) == asked:
                        self._deliver(sessions, (b"pmessage", pattern, channel, payload))

    def _deliver(self, sessions: Iterable[Session], items: Sequence[bytes]) -> None:
        for session in sessions:
            if not session.knows_cluster and session.hears_all_shards and session.may_hear(items[-2], items[-1]):
                self._messages.push(session, encode(Push(items), session.resp3))
