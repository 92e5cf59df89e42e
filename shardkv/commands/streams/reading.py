"""XREAD and XREADGROUP: read entries after an ID from several streams, optionally blocking."""

from functools import partial
from itertools import islice
from typing import Any, Final

from ...cluster.proxy.waiting import stream_options
from ...declaration.flags import READ, AtKeyword, Flags, KeySpec, Range
from ...declaration.grammar import block, flag, integer, key, maybe, value
from ...declaration.spec import command
from ...errors import NotAnInteger, ReplyError, SyntaxFault, WrongType
from ...resp.numbers import INT64_MAX, parse_int, parse_int_or
from ...resp.replies import Named, NullArray
from ...state.context import Context
from ...values.streams import StreamValue
from ...values.streams.groups import Consumer, Group
from ...values.streams.ids import MAX_ID, format_id
from .claims import consumer_of, replicate_claim, replicate_position
from .idle_claims import claim_idle, next_look, parse_least_idle
from .ids import entry_replies, no_group, parse_id, propagate_only, read_stream
from .reply_limit import ReplyLimit

#: Special IDs.
_NEW: Final = MAX_ID  #: ``>``: entries not yet delivered to the group; Redis treats the maximum ID the same way
_LAST: Final = -1  #: ``+``: the last entry

_ONLY_FOR_GROUPS: Final = "ERR The {} option is only supported by XREADGROUP. You called XREAD instead."
_MEANINGLESS: Final = (
    "ERR The {0} ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by "
    "specifying a proper ID, or use the > ID to get new messages. The {0} ID would just return an empty result set."
)

_STREAMS: Final = block("streams", key("key", READ, many=True), value("id", many=True), token="STREAMS")
_COUNT: Final = maybe(integer("count", token="COUNT"))
_LIMITS: Final = (maybe(integer("maxcount", token="MAXCOUNT")), maybe(integer("maxsize", token="MAXSIZE")))
_BLOCK: Final = maybe(integer("milliseconds", token="BLOCK"))


class _Request:
    """A parsed XREAD or XREADGROUP request."""

    __slots__ = ("consumer", "count", "deadline", "group", "ids", "keys", "least_idle", "limit", "noack", "waits")

    def __init__(self, ctx: Context, words: list[bytes], *, grouped: bool, ids: list[int] | None = None) -> None:
        """``ids``: the positions, if they were resolved when the client blocked."""
        self.count: int | None = None  #: entries of each stream
        self.waits = self.noack = False
        self.deadline: int | None = None
        self.group: bytes | None = None
        self.consumer = b""
        self.least_idle: int | None = None  #: of the entries that are claimed
        self.limit = ReplyLimit()
        at = self._options(ctx, words, grouped)
        if self.count is not None and self.limit.count < self.count:
            raise ReplyError("ERR MAXCOUNT must be greater than or equal to COUNT")
        half = (len(words) - at) // 2
        self.keys = words[at : at + half]
        self.ids: list[int] = ids or []
        for name, word in () if ids else zip(self.keys, words[at + half :], strict=True):
            held = read_stream(ctx, name)
            if self.group is not None:
                _group_of(held, name, self.group)
            self.ids.append(_parse_position(held, word, grouped))

    def _options(self, ctx: Context, words: list[bytes], grouped: bool) -> int:
        """Parse the options before the keys, and return the index of the first key."""
        streams_at = 0
        at, end = 1, len(words)
        while at < end:
            token = words[at].upper()
            more = end - 1 - at
            if token == b"BLOCK" and more:
                self._wait_for(ctx, words[at + 1])
                at += 1
            elif token == b"COUNT" and more:
                count = parse_int(words[at + 1])
                self.count = count if count > 0 else None
                at += 1
            elif token == b"MAXCOUNT" and more:
                at += 1
                self.limit.count = parse_int_or(words[at], "ERR MAXCOUNT must be a positive integer", 1)
            elif token == b"MAXSIZE" and more:
                at += 1
                self.limit.size = parse_int_or(words[at], "ERR MAXSIZE must be a positive integer", 1)
            elif token == b"STREAMS" and more:
                streams_at = at + 1
                break
            elif token == b"GROUP" and more >= 2:
                if not grouped:
                    raise ReplyError(_ONLY_FOR_GROUPS.format("GROUP"))
                self.group, self.consumer = words[at + 1 : at + 3]
                at += 2
            elif token == b"NOACK":
                if not grouped:
                    raise ReplyError(_ONLY_FOR_GROUPS.format("NOACK"))
                self.noack = True
            elif token == b"CLAIM" and more:
                if not grouped:
                    raise ReplyError(_ONLY_FOR_GROUPS.format("CLAIM"))
                self.least_idle = parse_least_idle(words[at + 1])
                at += 1
            else:
                raise SyntaxFault
            at += 1
        if not streams_at:
            raise SyntaxFault
        if (end - streams_at) % 2:
            name, signs = ("xreadgroup", " or '>'") if grouped else ("xread", ", '+', or '$'")
            raise ReplyError(
                f"ERR Unbalanced '{name}' list of streams: for each stream key an ID{signs} must be specified."
            )
        if grouped and self.group is None:
            raise ReplyError("ERR Missing GROUP option for XREADGROUP")
        return streams_at

    def _wait_for(self, ctx: Context, word: bytes) -> None:
        try:
            milliseconds = parse_int(word)
        except NotAnInteger:
            raise ReplyError("ERR timeout is not an integer or out of range") from None
        if milliseconds < 0:
            raise ReplyError("ERR timeout is negative")
        if milliseconds > INT64_MAX - ctx.now:
            raise ReplyError("ERR timeout is out of range")
        self.waits = True
        self.deadline = ctx.now + milliseconds if milliseconds else None


def _key_positions(words: list[bytes]) -> list[int]:
    """The keys of XREADGROUP. Its key spec would take a group or a consumer named STREAMS for the keyword."""
    first = stream_options(words).get(b"STREAMS", len(words))
    return list(range(first, first + (len(words) - first) // 2))


def _group_of(held: StreamValue | None, name: bytes, group_name: bytes) -> Group:
    group = None if held is None else held.groups.get(group_name)
    if group is None:
        raise no_group("No such key '{}' or consumer group '{}' in XREADGROUP with GROUP option", name, group_name)
    return group


def _parse_position(held: StreamValue | None, word: bytes, grouped: bool) -> int:
    """The id after which to read. Raises ReplyError."""
    if word in (b"$", b"+"):
        if grouped:
            raise ReplyError(_MEANINGLESS.format(word.decode()))
        if word == b"+":
            return _LAST
        return 0 if held is None else held.last_id
    if word == b">":
        if not grouped:
            raise ReplyError(
                "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option."
            )
        return _NEW
    return parse_id(word)


def _answer(found: list[tuple[bytes, list[Any]]]) -> Any:
    return Named(found) if found else None


# ---- XREAD


@command(
    "XREAD",
    _COUNT,
    *_LIMITS,
    _BLOCK,
    _STREAMS,
    flags=Flags.READONLY | Flags.BLOCKING,
    group="stream",
    since="5.0.0",
    keys=(KeySpec(READ, AtKeyword("STREAMS", 1), Range(-1, 1, 2)),),  # first half of the rest
    raw=True,  # the keys are checked while the ids are parsed
)
def xread(ctx: Context, words: list[bytes]) -> Any:
    """Returns the entries of one or more streams with IDs greater than those requested. With BLOCK, waits until there
    are some.
    """
    request = _Request(ctx, words, grouped=False)
    reply = _read(ctx, request, [read_stream(ctx, name) for name in request.keys])
    if reply is not None:
        return reply
    if not request.waits:
        return NullArray
    after = request.ids[0] if len(request.keys) == 1 and request.ids[0] != _LAST else None
    return ctx.block(request.keys, request.deadline, partial(_attempt_read, request), NullArray, after=after)


def _attempt_read(request: _Request, ctx: Context) -> Any:
    blocked = ctx.session.blocked
    assert blocked is not None
    if not isinstance(ctx.peek(blocked.woken_by), StreamValue):
        return None  # a key of another type does not wake the client, but fails a read that another key triggers
    streams: list[StreamValue | None] = []
    for held in map(ctx.peek, request.keys):
        if held is not None and not isinstance(held, StreamValue):
            raise WrongType
        streams.append(held)
    return _read(ctx, request, streams)


def read_again(ctx: Context) -> Any:
    """The attempt of an XREAD or XREADGROUP of one stream that the fast path has blocked."""
    blocked = ctx.session.blocked
    assert blocked is not None
    if blocked.after is None:
        return _attempt(ctx, _Request(ctx, blocked.words, grouped=True, ids=[_NEW]))
    return _attempt_read(_Request(ctx, blocked.words, grouped=False, ids=[blocked.after]), ctx)


def _read(ctx: Context, request: _Request, streams: list[StreamValue | None]) -> Any:
    """The reply, or None if there is nothing to read."""
    found: list[tuple[bytes, list[Any]]] = []
    for name, id, held in zip(request.keys, request.ids, streams, strict=True):
        if held is None or not held.length:
            continue
        start = held.top_id if id == _LAST else id + 1
        if start <= held.top_id and (entries := entry_replies(request.limit.take(held.range(start), request.count))):
            found.append((name, entries))
    return _answer(found)


# ---- XREADGROUP


@command(
    "XREADGROUP",
    block("group-block", value("group"), value("consumer"), token="GROUP"),
    _COUNT,
    *_LIMITS,
    _BLOCK,
    maybe(integer("min-idle-time", token="CLAIM")),
    maybe(flag("NOACK")),
    _STREAMS,
    flags=Flags.WRITE | Flags.BLOCKING,
    group="stream",
    since="5.0.0",
    complexity=("O(M) for M entries returned from each stream; each XADD then costs O(N) for N blocked readers"),
    keys=(KeySpec(READ, AtKeyword("STREAMS", 4), Range(-1, 1, 2)),),  # as XREAD, after GROUP's arguments
    find_keys=_key_positions,
    raw=True,  # as XREAD
)
def xreadgroup(ctx: Context, words: list[bytes]) -> Any:
    """Returns the entries of streams that a consumer group has not delivered yet, or a consumer's pending entries."""
    request = _Request(ctx, words, grouped=True)
    propagate_only(ctx)
    reply = _read_group(ctx, request)
    if reply is not None:
        return reply
    if not request.waits:
        return NullArray
    return ctx.block(
        request.keys,
        request.deadline,
        lambda ctx: _attempt(ctx, request),
        NullArray,
        again=_next_claim_check(ctx, request),
        group=request.group if len(request.keys) == 1 and request.least_idle is None else None,
    )


def _next_claim_check(ctx: Context, request: _Request) -> int | None:
    """When an entry may have become idle enough to be claimed, in Unix milliseconds; None without CLAIM."""
    assert request.group is not None
    if request.least_idle is None:
        return None
    streams = [ctx.peek(name) for name in request.keys]
    groups = [held.groups[request.group] for held in streams if isinstance(held, StreamValue)]
    return next_look(groups, request.least_idle, ctx.now)


def _enter(ctx: Context, request: _Request, name: bytes) -> tuple[StreamValue, Group, Consumer]:
    """The stream, the group and the consumer, which is created if needed."""
    assert request.group is not None
    held = ctx.peek(name)
    assert isinstance(held, StreamValue)
    group = held.groups[request.group]
    return held, group, consumer_of(ctx, name, request.group, group, request.consumer)


def _attempt(ctx: Context, request: _Request) -> Any:
    """Retry after a key changed or an entry may have become claimable. Raises ReplyError if a group was deleted."""
    assert request.group is not None
    ready = False
    for name in request.keys:
        held = ctx.peek(name)
        if held is not None and not isinstance(held, StreamValue):
            raise WrongType
        group = _group_of(held, name, request.group)
        ready = ready or (held is not None and held.top_id > group.last_id) or request.least_idle is not None
    if not ready:
        return None
    propagate_only(ctx)
    reply = _read_group(ctx, request)
    if reply is None and ctx.session.blocked is not None:
        ctx.session.blocked.again = _next_claim_check(ctx, request)
    return reply


def _read_group(ctx: Context, request: _Request) -> Any:
    """The reply, or None if nothing is new. Delivered entries become pending, and the groups advance."""
    assert request.group is not None
    found: list[tuple[bytes, list[Any]]] = []
    for name, id in zip(request.keys, request.ids, strict=True):
        held, group, consumer = _enter(ctx, request, name)
        if id != _NEW:
            history = _history(ctx, request, name, held, group, consumer, id)
            if history or request.limit.count:  # an empty list would mean that nothing is pending
                found.append((name, history))
            continue
        entries: list[Any] = []
        if request.least_idle is not None:
            entries = claim_idle(
                ctx, name, request.group, held, consumer, request.least_idle, request.count, request.limit
            )
        if held.top_id > group.last_id and len(entries) != request.count:
            entries += _deliver(ctx, request, name, held, group, consumer, len(entries))
        if entries:
            found.append((name, entries))
    return _answer(found)


def _history(
    ctx: Context, request: _Request, name: bytes, held: StreamValue, group: Group, consumer: Consumer, id: int
) -> list[Any]:
    """A consumer's pending entries after an ID. Entries that were deleted meanwhile are null."""
    assert request.group is not None
    ids = list(islice(group.pending_ids(id + 1, consumer=consumer), request.count or request.limit.count))
    entries = held.look_up(ids)
    ids = [id for id, _ in request.limit.take(((id, entries.get(id, [])) for id in ids), None)]
    for id in filter(entries.__contains__, ids):
        delivery = group.pending[id]
        delivery.time = ctx.now
        delivery.count_again()
        replicate_claim(ctx, name, request.group, group, format_id(id), delivery)
        ctx.dirty += 1
    return [[format_id(id), entries.get(id, NullArray)] for id in ids]


def _deliver(
    ctx: Context, request: _Request, name: bytes, held: StreamValue, group: Group, consumer: Consumer, claimed: int
) -> list[Any]:
    """Deliver new entries of the group, following the claimed ones in the reply."""
    assert request.group is not None
    replies: list[Any] = []
    most = None if request.count is None else request.count - claimed
    for id, entry in request.limit.take(held.range(group.last_id + 1), most):
        held.delivered(group, id)
        shown = format_id(id)
        if not request.noack:
            delivery = group.deliver(id, consumer, ctx.now)
            consumer.active = ctx.now
            replicate_claim(ctx, name, request.group, group, shown, delivery)
        replies.append([shown, entry] if request.least_idle is None else [shown, entry, 0, 0])
    if replies:
        # Propagated claims carry the last ID, but not entries-read.
        replicate_position(ctx, name, request.group, group)
        ctx.dirty += 1
    return replies
