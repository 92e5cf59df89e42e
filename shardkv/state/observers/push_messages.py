"""Push messages: pub/sub, keyspace events and invalidations of client-side caches.

A message is appended to the client's output at once. The client whose command is running gets it after the reply
instead, so that it never appears inside the reply of a transaction. Nothing that is deferred is dropped: if no reply
follows, as after an eviction between two commands, it is sent at the end of the round at the latest.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from itertools import filterfalse
from operator import attrgetter
from typing import TYPE_CHECKING, Final, NamedTuple

from ...declaration.flags import Flags
from ...extensions import SharedField
from ...pubsub.channels import ChannelKind, Channels
from ...pubsub.field_events import field_messages
from ...pubsub.notify import PUBLISHED_AS, Wanted, event_channel, key_channel, wanted
from ...pubsub.sentinel_channels import SENTINEL_CHANNELS
from ...pubsub.tracking import InvalidationTable
from ...resp.encoder import encode
from ...resp.replies import Push
from ..call import Call
from ..clients.sessions import Sessions
from ..session import NAME_BYTES, DelayedInvalidations, Session
from .interests import Interest, Interests

if TYPE_CHECKING:
    from ...config import Config
    from ...declaration.spec import Command
    from ..world import World

#: On a RESP2 connection with subscriptions an invalidation looks like a message of this channel.
INVALIDATE_CHANNEL: Final = b"__redis__:invalidate"
_is_node: Final = attrgetter("shares_link")
_hears_all_shards: Final = attrgetter("hears_all_shards")


def _may_ask_sentinel(session: Session) -> bool:
    return not session.mode.hides_cluster


class _Deferred(NamedTuple):
    """What a blocked client gets after its reply, in this order."""

    messages: list[bytes]
    invalidations: list[bytes]


class Messages:
    """The channels and the tracking table of one engine."""

    __slots__ = (
        "_call",
        "_config",
        "_interests",
        "_invalid",
        "_late",
        "_leaves_events",
        "_outer",
        "_round_open",
        "_served",
        "_sessions",
        "_world",
        "channels",
        "held",
        "is_sentinel",
        "tracking",
        "wanted",
    )

    def __init__(self, config: Config, world: World, call: Call, sessions: Sessions, interests: Interests) -> None:
        self._config = config
        self._world = world
        self._call = call
        self._sessions = sessions
        self._interests = interests
        self.channels: SharedField[Channels[Session]] = Channels()
        self.tracking: SharedField[InvalidationTable] = InvalidationTable()
        self.wanted: SharedField[Wanted | None] = None
        self.is_sentinel = False  #: the node's own ports answer Sentinel clients
        #: the running client, if messages are deferred until after its reply
        self.held: SharedField[Session | None] = None
        self._late: list[bytes] = []
        self._invalid: list[bytes] = []  #: invalidations come last
        self._outer: Session | None = None  #: the client whose command unblocked the one being served
        #: deferred messages and invalidations of the client being served
        self._served: _Deferred | None = None
        self._leaves_events = False  #: see ``leave_events_to_primary``
        self._round_open: SharedField[bool] = False  #: changed keys are to be broadcast at the end of the round

    def configure(self) -> None:
        """Call after ``notify-keyspace-events`` or a client's tracking has changed."""
        self.wanted = wanted(self._config.notify_keyspace_events)
        self._interests.declare(Interest.MESSAGES, bool(self.tracking) or self.wanted is not None)
        in_python = self.wanted is not None and (self.wanted.detailed or self._leaves_events)
        self._interests.declare(Interest.DETAILS, in_python)

    def leave_events_to_primary(self, on: bool) -> None:
        """On a replica: publish no keyspace events to the clients that hear those of the primary."""
        if on != self._leaves_events:
            self._leaves_events = on
            self.configure()

    def disconnect(self, session: Session) -> None:
        """Remove a client's subscriptions and tracking."""
        self.channels.forget(session)
        session.subscribed_bytes = 0
        self.tracking.disconnect(session.id)
        session.tracking = None
        self.configure()
        if self._round_open:
            self._wake_broadcast_client()

    # ---- channels

    def publish(self, channel: bytes, payload: bytes, *, sharded: bool = False) -> int:
        """Send a message to the subscribers on this node; how many there were."""
        channels = self.channels
        if sharded:
            return self._spread(channels.listeners(channel, ChannelKind.SHARD), (b"smessage", channel, payload))
        if self.is_sentinel and channel in SENTINEL_CHANNELS:
            return self._publish(channel, payload, _may_ask_sentinel)
        # Other nodes listen here for events. A published message reaches them by the bus.
        return self._publish(channel, payload, _is_node if channel.startswith(b"__") else None)

    def _publish(self, channel: bytes, payload: bytes, skipped: Callable[[Session], bool] | None) -> int:
        count = self._spread(
            self.channels.listeners(channel, ChannelKind.EXACT), (b"message", channel, payload), skipped
        )
        for pattern, subscribers in self.channels.matching(channel):
            count += self._spread(subscribers, (b"pmessage", pattern, channel, payload), skipped)
        return count

    def deliver(self, channel: bytes, payload: bytes, sharded: bool) -> None:
        """Deliver a message published on another node."""
        self._call.client = None
        self.publish(channel, payload, sharded=sharded)

    def announce(self, channel: bytes, payload: Callable[[Session], bytes]) -> None:
        """Publish on one of Sentinel's channels, at the node's own ports. The text depends on the subscriber."""
        for session in filter(_may_ask_sentinel, self.channels.listeners(channel, ChannelKind.EXACT)):
            self._spread([session], (b"message", channel, payload(session)))
        for pattern, subscribers in self.channels.matching(channel):
            for session in filter(_may_ask_sentinel, subscribers):
                self._spread([session], (b"pmessage", pattern, channel, payload(session)))

    def _spread(
        self, sessions: Sequence[Session], items: Sequence[bytes], skipped: Callable[[Session], bool] | None = None
    ) -> int:
        if skipped is not None:
            sessions = [*filterfalse(skipped, sessions)]
        if items[-2].startswith(b"__"):
            sessions = [session for session in sessions if session.may_hear(items[-2], items[-1])]
        forms: dict[bool, bytes] = {}
        for session in sessions:
            data = forms.get(session.resp3)
            if data is None:
                data = forms[session.resp3] = encode(Push(items), session.resp3)
            self._send(session, data)
        return len(sessions)

    def end_shards(self, serves: Callable[[bytes], bool]) -> None:
        """Unsubscribe clients from the shard channels that this node no longer serves, unless they hear all shards."""
        for session, channel, left in self.channels.drop_shards(lambda name: not serves(name), _hears_all_shards):
            session.refresh()
            session.subscribed_bytes -= NAME_BYTES + len(channel)
            self._send(session, encode(Push([b"sunsubscribe", channel, left]), session.resp3))

    def notice(self, database: int, key: bytes, event: str) -> None:
        """Publish a keyspace event, if its class is enabled."""
        asked = self.wanted
        if asked is None or not self.channels or not asked.includes(event):
            return
        event = PUBLISHED_AS.get(event, event)
        if asked.by_key:
            self._publish_event(key_channel(database, key), event.encode())
        if asked.by_event:
            self._publish_event(event_channel(database, event), key)

    def notice_fields(self, database: int, key: bytes, event: str, fields: Sequence[bytes]) -> None:
        """Publish the hash fields that an event concerns, if that is enabled."""
        if self.wanted is not None and event in self.wanted.events and self.channels:
            for message in field_messages(self._config.notify_keyspace_events, database, key, event.encode(), fields):
                self._publish_event(*message)

    def _publish_event(self, channel: bytes, payload: bytes) -> None:
        self._publish(channel, payload, _hears_all_shards if self._leaves_events else None)

    # ---- caches

    def remember(self, session: Session, keys: Iterable[bytes]) -> None:
        """A tracked client has read these keys."""
        if session.tracking is None or not session.tracking.remembers:
            return
        self.tracking.remember(session.id, keys)
        self.bound_tracking()

    def bound_tracking(self) -> None:
        """Invalidate the oldest tracked keys beyond ``tracking-table-max-keys``."""
        for key, clients in self.tracking.overflow(self._config.tracking_table_max_keys):
            for client in clients:
                self._invalidate(client, [key])

    def remember_read(self, session: Session, command: Command, words: list[bytes]) -> None:
        """Track the keys of a read-only request. Scripts are tracked command by command."""
        if session.tracking is not None and command.flags & Flags.READONLY and command.group != "scripting":
            self.remember(session, [words[position] for position in command.key_positions(words)])

    def changed(self, key: bytes, *, written: bool = True, evicted: bool = False) -> None:
        """Invalidate a key. ``written`` is False for expiration and eviction. An evicted key has nothing to do with the
        running command, so its client is told in spite of NOLOOP."""
        running = 0 if evicted or self._call.client is None else self._call.client.id
        clients, first = self.tracking.changed(key, running if written else 0, running)
        for client in clients:
            self._invalidate(client, [key])
        if first and not self._round_open:
            self._round_open = True
            self._wake_broadcast_client()

    def flushed(self) -> None:
        """Invalidate all keys."""
        for client in self.tracking.flushed():
            self._invalidate(client, None)

    def invalidate_all(self, session: Session) -> None:
        """Make one tracking client drop its cache."""
        self._invalidate(session.id, None)

    def replied_in_slices(self, session: Session, delayed: DelayedInvalidations) -> None:
        """Send the invalidations that have waited for a reply, which may show the keys as they were before."""
        if session.tracking is None:
            return
        if delayed.all_keys:
            self._invalidate(session.id, None)
        elif keys := [key for key, changed in delayed.keys.items() if changed]:
            self._invalidate(session.id, keys)

    def end_round(self) -> None:
        """Send what is still deferred, and the collected invalidations of the clients in broadcast mode. Each hears
        only of the keys that its user may read."""
        self.flush_deferred()
        if self._round_open:
            self._round_open = False
            self._call.client = None
            shared, data = None, b""  # the clients of a prefix get the same list of keys
            for client, keys in self.tracking.broadcasts():
                session = self._sessions[client]
                user = session.user
                if user is not None and not user.unrestricted and not (keys := user.readable(keys)):
                    continue
                if not session.resp3 or session.blocked is not None or self.tracking.clients[client].redirect:
                    self._invalidate(client, keys)
                    continue
                if keys is not shared:
                    shared, data = keys, encode(Push([b"invalidate", keys]), True)
                self._send(session, data, last=True)

    def _wake_broadcast_client(self) -> None:
        """Wake a broadcast client, so that the node calls ``end_round``."""
        client = self.tracking.awaiting
        if client is None:
            self._round_open = False
        else:
            self._world.wake(self._sessions[client])

    def _invalidate(self, client: int, keys: list[bytes] | None) -> None:
        """Send an invalidation of these keys (None: all) to a client or its redirection target."""
        sessions = self._sessions
        tracking = self.tracking.clients[client]
        session = target = sessions[client]
        if session.blocked is not None and (delayed := session.blocked.invalidations) is not None:
            if keys is None:
                delayed.all_keys = True
                return
            delayed.keys |= {key: True for key in keys if key in delayed.keys}
            if not (keys := [key for key in keys if key not in delayed.keys]):
                return
        if tracking.redirect:
            found = sessions.get(tracking.redirect)
            if found is None:
                tracking.broken = True
                if session.resp3:
                    self._send(session, encode(Push([b"tracking-redir-broken", tracking.redirect]), True), last=True)
                return
            target = found
        if target.resp3:
            self._send(target, encode(Push([b"invalidate", keys]), True), last=True)
        elif tracking.redirect and target.subscribed:
            self._send(target, encode(Push([b"message", INVALIDATE_CHANNEL, keys]), False), last=True)
        # Any other RESP2 connection would mistake the message for a reply.

    # ---- sending

    def push(self, session: Session, data: bytes) -> None:
        """Send an encoded push message."""
        self._send(session, data)

    def _send(self, session: Session, data: bytes, *, last: bool = False) -> None:
        if session.close_after_reply:
            return
        served = self._served
        if served is not None and session is self._call.client:
            (served.invalidations if last else served.messages).append(data)
            return
        if session is not (self._call.client if served is None else self._outer):
            session.out.append(data)
            self._world.wake(session)
            return
        if self.held is not session:
            self.flush_deferred()
            self.held = session
            self._world.wake(session)
        (self._invalid if last else self._late).append(data)

    def begin_serving(self, session: Session) -> None:
        """Defer messages to a blocked client while its command is retried."""
        self._outer, self._call.client = self._call.client, session
        self._served = _Deferred([], [])

    def end_serving(self) -> None:
        """Send the messages deferred since ``begin_serving``."""
        assert self._served is not None
        assert self._call.client is not None
        self._call.client.out += self._served.messages
        self._call.client.out += self._served.invalidations
        self._call.client, self._outer, self._served = self._outer, None, None

    @contextmanager
    def set_aside(self) -> Iterator[None]:
        """Keep the messages of a busy script's client deferred while other clients are served."""
        kept = self.held, self._late, self._invalid
        self.held, self._late, self._invalid = None, [], []
        try:
            yield
        finally:
            self.flush_deferred()
            self.held, self._late, self._invalid = kept
            if self.held is not None:
                self._world.wake(self.held)

    def flush_deferred(self) -> None:
        """Send the deferred messages now, before the reply."""
        if self.held is not None:
            self.replied()

    def replied(self) -> None:
        """Send the messages that were deferred until after the reply."""
        session, self.held = self.held, None
        if session is not None:
            session.out.extend(self._late)
            session.out.extend(self._invalid)
            self._late.clear()
            self._invalid.clear()
