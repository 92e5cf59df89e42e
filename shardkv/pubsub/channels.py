"""The subscription table: channels, patterns and shard channels (which belong to a hash slot).

Each subscriber also holds its own subscriptions in three ordered sets. Only this module changes either side. Everything
is kept in subscription order, so that delivery order is deterministic.
"""

from collections.abc import Callable, Hashable, Iterator
from enum import Enum
from itertools import filterfalse
from typing import Protocol

from ..extensions import SharedField
from ..values.globs import Matcher, glob


class Subscriber(Hashable, Protocol):
    """A subscriber: three ordered sets of names, changed only by ``Channels``."""

    @property
    def channels(self) -> dict[bytes, None]:
        """Names of channels."""

    @property
    def patterns(self) -> dict[bytes, None]:
        """Patterns of channels."""

    @property
    def shard_channels(self) -> dict[bytes, None]:
        """Names of shard channels."""

    @property
    def subscribed_as(self) -> dict[tuple[ChannelKind, bytes], bytes]:
        """The users who have made some of these subscriptions."""


class ChannelKind(Enum):
    """The kind of subscription. Its value is the prefix of the command and confirmation names."""

    EXACT = ""
    PATTERN = "p"
    SHARD = "s"


class Channels[S: Subscriber]:
    """All subscriptions of one node. An exact name costs O(1) to look up, patterns O(number of patterns)."""

    __slots__ = ("_matchers", "_subscribers", "by_pattern", "exact", "subscribed")

    def __init__(self) -> None:
        self._subscribers: dict[ChannelKind, dict[bytes, dict[S, None]]] = {kind: {} for kind in ChannelKind}
        #: subscribers by channel name
        self.exact: SharedField[dict[bytes, dict[S, None]]] = self._subscribers[ChannelKind.EXACT]
        self.by_pattern: SharedField[dict[bytes, dict[S, None]]] = self._subscribers[ChannelKind.PATTERN]
        self._matchers: SharedField[dict[bytes, Matcher]] = {}
        self.subscribed: set[S] = set()  #: those with any subscription

    # ---- changing

    def subscribe(self, subscriber: S, name: bytes, kind: ChannelKind = ChannelKind.EXACT) -> bool:
        """Add a subscription; False if it already existed."""
        own = own_names(subscriber, kind)
        if name in own:
            return False
        own[name] = None
        self.subscribed.add(subscriber)
        held = self._subscribers[kind]
        if kind is ChannelKind.PATTERN and name not in held:
            self._matchers[name] = glob(name)
        held.setdefault(name, {})[subscriber] = None
        return True

    def unsubscribe(self, subscriber: S, name: bytes, kind: ChannelKind = ChannelKind.EXACT) -> bool:
        """Remove a subscription; False if there was none."""
        own = own_names(subscriber, kind)
        if name not in own:
            return False
        del own[name]
        self._remove(subscriber, name, kind)
        if not (subscriber.channels or subscriber.patterns or subscriber.shard_channels):
            self.subscribed.discard(subscriber)
        return True

    def forget(self, subscriber: S) -> None:
        """Remove all subscriptions of a subscriber."""
        for kind in ChannelKind:
            own = own_names(subscriber, kind)
            for name in own:
                self._remove(subscriber, name, kind)
            own.clear()
        self.subscribed.discard(subscriber)

    def drop_shards(
        self, gone: Callable[[bytes], bool], stays: Callable[[S], bool] = lambda subscriber: False
    ) -> list[tuple[S, bytes, int]]:
        """Remove subscriptions to shard channels that this node no longer serves, except those of subscribers that
        stay. Returns the subscriber, channel and remaining count for each.
        """
        held = self._subscribers[ChannelKind.SHARD]
        dropped = []
        for name in [name for name in held if gone(name)]:
            for subscriber in filterfalse(stays, self.listeners(name, ChannelKind.SHARD)):
                self.unsubscribe(subscriber, name, ChannelKind.SHARD)
                dropped.append((subscriber, name, len(subscriber.shard_channels)))
        return dropped

    def _remove(self, subscriber: S, name: bytes, kind: ChannelKind) -> None:
        if subscriber.subscribed_as:
            subscriber.subscribed_as.pop((kind, name), None)
        held = self._subscribers[kind]
        subscribers = held[name]
        del subscribers[subscriber]
        if not subscribers:
            del held[name]
            if kind is ChannelKind.PATTERN:
                del self._matchers[name]

    # ---- checking

    def __bool__(self) -> bool:
        """Whether any channel or pattern has subscribers."""
        return bool(self.exact or self._matchers)

    def listeners(self, name: bytes, kind: ChannelKind) -> list[S]:
        """A copy of this name's subscriber list, safe to iterate during delivery."""
        return list(self._subscribers[kind].get(name, ()))

    def matching(self, channel: bytes) -> Iterator[tuple[bytes, list[S]]]:
        """Each pattern that matches a channel, with its subscribers."""
        if self._matchers:
            for pattern in [pattern for pattern, matches in self._matchers.items() if matches(channel)]:
                yield pattern, list(self.by_pattern[pattern])

    def count(self, name: bytes, kind: ChannelKind = ChannelKind.EXACT) -> int:
        """The number of subscribers of exactly this name."""
        return len(self._subscribers[kind].get(name, ()))

    def names(self, kind: ChannelKind = ChannelKind.EXACT) -> list[bytes]:
        """All names or patterns that have subscribers."""
        return list(self._subscribers[kind])

    def total(self, kind: ChannelKind = ChannelKind.EXACT) -> int:
        """How many different names or patterns are subscribed to."""
        return len(self._subscribers[kind])

    def check(self, subscribers: list[S]) -> None:
        """Assert that both sides agree. ``subscribers``: all subscribers."""
        for kind, held in self._subscribers.items():
            assert all(held.values()), "a name without subscribers is kept"
            pairs = {(subscriber, name) for name, several in held.items() for subscriber in several}
            assert pairs == {(subscriber, name) for subscriber in subscribers for name in own_names(subscriber, kind)}
        assert self.subscribed == {each for each in subscribers if any(own_names(each, kind) for kind in ChannelKind)}
        assert self._matchers.keys() == self._subscribers[ChannelKind.PATTERN].keys()


def own_names(subscriber: Subscriber, kind: ChannelKind) -> dict[bytes, None]:
    """The subscriber's own set for one kind of subscription."""
    if kind is ChannelKind.EXACT:
        return subscriber.channels
    return subscriber.patterns if kind is ChannelKind.PATTERN else subscriber.shard_channels
