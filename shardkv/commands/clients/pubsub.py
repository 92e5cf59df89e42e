"""Pub/Sub commands for channels, patterns and shard channels (which belong to a hash slot)."""

from collections.abc import Iterable
from typing import Final

from ...declaration.flags import AtIndex, Flags, KeySpec, KeyUse, Range
from ...declaration.grammar import maybe, pattern, value
from ...declaration.reach import Reach
from ...declaration.spec import command, container
from ...errors import ReplyError, WrongSubcommand
from ...pubsub.channels import ChannelKind, own_names
from ...resp.encoder import encode
from ...resp.replies import NO_REPLY, Encoded, Push, Reply
from ...state.context import Context
from ...state.late_modules import orders
from ...state.ports import CONGESTED, ClusterPort
from ...state.session import NAME_BYTES, Session
from ...values.globs import glob

_LISTEN: Final = Flags.PUBSUB | Flags.NOSCRIPT | Flags.LOADING | Flags.STALE
_PUBLISH: Final = Flags.PUBSUB | Flags.LOADING | Flags.STALE | Flags.FAST | Flags.MAY_REPLICATE
_ASK: Final = Flags.PUBSUB | Flags.LOADING | Flags.STALE

# A shard channel is not a key, but requests are routed by its slot.
_SHARD_CHANNEL: Final = (KeySpec(KeyUse.NOT_KEY, AtIndex(1), Range(0)),)
_SHARD_CHANNELS: Final = (KeySpec(KeyUse.NOT_KEY, AtIndex(1), Range(-1)),)


# ---- subscribing


def _left(session: Session, kind: ChannelKind) -> int:
    """The subscription count in a confirmation. Shard channels are counted separately."""
    if kind is ChannelKind.SHARD:
        return len(session.shard_channels)
    return len(session.channels) + len(session.patterns)


def _confirm(ctx: Context, frames: Iterable[bytes]) -> Reply:
    """Reply with one frame per name. Like all pushes, these are sent even if replies are off."""
    session = ctx.session
    session.refresh()
    ctx.clients.limits.weigh(session)
    if ctx.inside and not session.reply_off and not session.reply_skip:
        return Encoded(b"".join(frames))  # in its place among the replies of the transaction
    session.out.extend(frames)
    return NO_REPLY


def _subscribe(ctx: Context, names: Iterable[bytes], kind: ChannelKind) -> Reply:
    session = ctx.session
    verb = b"%bsubscribe" % kind.value.encode()
    frames = []
    for name in names:
        if ctx.observers.messages.channels.subscribe(session, name, kind):
            session.subscribed_bytes += NAME_BYTES + len(name)
        frames.append(encode(Push([verb, name, _left(session, kind)]), session.resp3))
    return _confirm(ctx, frames)


def _unsubscribe(ctx: Context, names: Iterable[bytes], kind: ChannelKind) -> Reply:
    """Without names, remove all subscriptions of this kind. A client that has none gets a nil name."""
    session = ctx.session
    verb = b"%bunsubscribe" % kind.value.encode()
    frames = []
    for name in names or list(own_names(session, kind)) or (None,):
        if name is not None and ctx.observers.messages.channels.unsubscribe(session, name, kind):
            session.subscribed_bytes -= NAME_BYTES + len(name)
        frames.append(encode(Push([verb, name, _left(session, kind)]), session.resp3))
    return _confirm(ctx, frames)


@command(
    "SUBSCRIBE",
    value("channel", many=True),
    flags=_LISTEN | Flags.DENYOOM,
    group="pubsub",
    reach=Reach.SUBSCRIPTION,
    since="2.0.0",
    complexity="O(N) where N is the number of channels to subscribe to",
)
def subscribe(ctx: Context, *channels: bytes) -> Reply:
    """Subscribes to channels."""
    return _subscribe(ctx, channels, ChannelKind.EXACT)


@command(
    "PSUBSCRIBE",
    pattern("pattern", many=True),
    flags=_LISTEN | Flags.DENYOOM,
    group="pubsub",
    reach=Reach.SUBSCRIPTION,
    since="2.0.0",
    complexity="O(N) where N is the number of patterns to subscribe to",
)
def psubscribe(ctx: Context, *patterns: bytes) -> Reply:
    """Subscribes to the channels whose names match patterns."""
    return _subscribe(ctx, patterns, ChannelKind.PATTERN)


@command(
    "SSUBSCRIBE",
    value("shardchannel", many=True),
    flags=_LISTEN | Flags.DENYOOM,
    group="pubsub",
    reach=Reach.SUBSCRIPTION,
    since="7.0.0",
    complexity="O(N) where N is the number of shard channels to subscribe to",
    keys=_SHARD_CHANNELS,
)
def ssubscribe(ctx: Context, *channels: bytes) -> Reply:
    """Subscribes to shard channels."""
    if ctx.inside:
        # Unlike SUBSCRIBE: the channel's slot may have moved by the time the transaction runs.
        raise ReplyError("ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client")
    return _subscribe(ctx, channels, ChannelKind.SHARD)


@command(
    "UNSUBSCRIBE",
    maybe(value("channel", many=True)),
    flags=_LISTEN,
    group="pubsub",
    reach=Reach.CONNECTION,
    since="2.0.0",
    complexity="O(N) where N is the number of channels to unsubscribe from",
)
def unsubscribe(ctx: Context, *channels: bytes) -> Reply:
    """Unsubscribes from channels, or from all of them."""
    return _unsubscribe(ctx, channels, ChannelKind.EXACT)


@command(
    "PUNSUBSCRIBE",
    maybe(pattern("pattern", many=True)),
    flags=_LISTEN,
    group="pubsub",
    reach=Reach.CONNECTION,
    since="2.0.0",
    complexity="O(N) where N is the number of patterns to unsubscribe from",
)
def punsubscribe(ctx: Context, *patterns: bytes) -> Reply:
    """Unsubscribes from patterns, or from all of them."""
    return _unsubscribe(ctx, patterns, ChannelKind.PATTERN)


@command(
    "SUNSUBSCRIBE",
    maybe(value("shardchannel", many=True)),
    flags=_LISTEN,
    group="pubsub",
    reach=Reach.SUBSCRIPTION,
    since="7.0.0",
    complexity="O(N) where N is the number of shard channels to unsubscribe from",
    keys=_SHARD_CHANNELS,
)
def sunsubscribe(ctx: Context, *channels: bytes) -> Reply:
    """Unsubscribes from shard channels, or from all of them."""
    return _unsubscribe(ctx, channels, ChannelKind.SHARD)


# ---- publishing


def _wait_for_bus(ctx: Context, port: ClusterPort, count: int, *, sharded: bool) -> Reply:
    """Slow a publisher down by delaying its reply. Its message is already on the way."""
    session = ctx.session
    pending: Reply = ctx.block((), None, lambda ctx: None, count, done=True)
    blocked = session.blocked

    def send_reply() -> None:
        if session.blocked is blocked is not None:
            ctx.observers.waiting.end(session, count)

    port.when_uncongested(send_reply, sharded=sharded)
    return pending


def _publish(ctx: Context, channel: bytes, message: bytes, *, sharded: bool) -> Reply:
    count = ctx.observers.messages.publish(channel, message, sharded=sharded)
    one_server = ctx.session.mode.hides_cluster and ctx.sharding.stands_alone(ctx.session)
    if ctx.sharding.cluster is not None and not one_server and not ctx.applying_stream:
        if ctx.sharding.cluster.order(orders.SendPublish(channel, message, sharded)) is CONGESTED and not ctx.inside:
            return _wait_for_bus(ctx, ctx.sharding.cluster, count, sharded=sharded)
    else:
        ctx.replication.propagation.add_message(ctx.db, ctx.words)
    return count


@command(
    "PUBLISH",
    value("channel"),
    value("message"),
    flags=_PUBLISH,
    group="pubsub",
    reach=Reach.MESSAGE,
    since="2.0.0",
    complexity="O(N+M) where N is the number of subscribers of the channel and M is the number of subscribed patterns",
)
def publish(ctx: Context, channel: bytes, message: bytes) -> Reply:
    """Publishes a message to a channel; returns how many subscribers of this node received it."""
    return _publish(ctx, channel, message, sharded=False)


@command(
    "SPUBLISH",
    value("shardchannel"),
    value("message"),
    flags=_PUBLISH,
    group="pubsub",
    since="7.0.0",
    complexity="O(N) where N is the number of subscribers of the shard channel",
    keys=_SHARD_CHANNEL,
)
def spublish(ctx: Context, channel: bytes, message: bytes) -> Reply:
    """Publishes a message to a shard channel; returns how many subscribers of this node received it."""
    return _publish(ctx, channel, message, sharded=True)


# ---- introspection

container(
    "PUBSUB",
    group="pubsub",
    since="2.8.0",
    doc="A container for Pub/Sub introspection commands.",
)


def _channels(ctx: Context, words: list[bytes], kind: ChannelKind) -> list[bytes]:
    if len(words) > 3:
        raise WrongSubcommand("PUBSUB", words[1])
    names = ctx.observers.messages.channels.names(kind)
    return names if len(words) == 2 else list(filter(glob(words[2]), names))


def _counts(ctx: Context, names: Iterable[bytes], kind: ChannelKind) -> list[bytes | int]:
    channels = ctx.observers.messages.channels
    reply: list[bytes | int] = []
    for name in names:
        reply += (name, channels.count(name, kind))
    return reply


@command(
    "PUBSUB CHANNELS",
    maybe(pattern("pattern")),
    flags=_ASK,
    group="pubsub",
    since="2.8.0",
    complexity="O(N) where N is the number of channels with subscribers",
    raw=True,  # extra arguments have their own error
)
def pubsub_channels(ctx: Context, words: list[bytes]) -> list[bytes]:
    """Returns the channels that have subscribers, all or those that match a pattern."""
    return _channels(ctx, words, ChannelKind.EXACT)


@command(
    "PUBSUB SHARDCHANNELS",
    maybe(pattern("pattern")),
    flags=_ASK,
    group="pubsub",
    since="7.0.0",
    complexity="O(N) where N is the number of shard channels with subscribers",
    raw=True,  # as for PUBSUB CHANNELS
)
def pubsub_shardchannels(ctx: Context, words: list[bytes]) -> list[bytes]:
    """Returns the shard channels that have subscribers, all or those that match a pattern."""
    return _channels(ctx, words, ChannelKind.SHARD)


@command(
    "PUBSUB NUMSUB",
    maybe(value("channel", many=True)),
    flags=_ASK,
    group="pubsub",
    since="2.8.0",
    complexity="O(N) where N is the number of channels asked for",
)
def pubsub_numsub(ctx: Context, *channels: bytes) -> list[bytes | int]:
    """Returns the number of subscribers of each channel, not counting patterns."""
    return _counts(ctx, channels, ChannelKind.EXACT)


@command(
    "PUBSUB SHARDNUMSUB",
    maybe(value("shardchannel", many=True)),
    flags=_ASK,
    group="pubsub",
    since="7.0.0",
    complexity="O(N) where N is the number of shard channels asked for",
)
def pubsub_shardnumsub(ctx: Context, *channels: bytes) -> list[bytes | int]:
    """Returns the number of subscribers of each shard channel."""
    return _counts(ctx, channels, ChannelKind.SHARD)


@command("PUBSUB NUMPAT", flags=_ASK, group="pubsub", since="2.8.0")
def pubsub_numpat(ctx: Context) -> int:
    """Returns how many different patterns are subscribed to."""
    return ctx.observers.messages.channels.total(ChannelKind.PATTERN)
