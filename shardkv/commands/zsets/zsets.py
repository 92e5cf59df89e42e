"""Sorted set commands on single members. Ranges, pops and unions have files of their own."""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from ...declaration.flags import CHANGE, READ, Flags, KeyUse
from ...declaration.grammar import block, double, flag, integer, key, maybe, one_of, pattern, value
from ...declaration.spec import command
from ...errors import OutOfRange, ReplyError, SyntaxFault
from ...resp.numbers import INT64_MAX, format_double, parse_float, parse_signed_count
from ...resp.replies import NO_REPLY, NullArray, Pairs
from ...state.context import Context
from ...state.random_replies import draw_many, is_many
from ...values.random_picks import distinct_indexes
from ...values.zsets import ZSetValue
from ..keys.element_scan import scan_options, scan_page
from ..keys.scan import parse_cursor
from ..server.digest import ZERO, digests, mix, xor

REMOVE: Final = KeyUse.RW | KeyUse.DELETE
_LOG: Final = "O(log(N)) for N members"

_NX, _XX, _GT, _LT, _CH, _INCR = 1, 2, 4, 8, 16, 32
_OPTIONS: Final = {b"NX": _NX, b"XX": _XX, b"GT": _GT, b"LT": _LT, b"CH": _CH, b"INCR": _INCR}


def removed(ctx: Context, name: bytes, held: ZSetValue, event: str, count: int) -> None:
    """Touch a sorted set that members were taken from; an empty one is deleted."""
    ctx.touch(name, event, count)
    if not len(held):
        ctx.db.remove(name)
        ctx.touch(name, "del", 0)


#: Larger scores enter a digest in their shortest round-trip form.
_WHOLE_IN_DIGEST: Final = float(2**53)


@digests(ZSetValue, 3)
def _digest(digest: bytes, held: ZSetValue) -> bytes:
    for member, score in held.items():
        digest = xor(digest, mix(mix(ZERO, member), format_double(score, _WHOLE_IN_DIGEST)))
    return digest


# ---- adding


@command(
    "ZADD",
    key("key", KeyUse.RW | KeyUse.UPDATE),
    maybe(one_of("condition", flag("NX"), flag("XX"))),
    maybe(one_of("comparison", flag("GT"), flag("LT"))),
    maybe(flag("CH", "change")),
    maybe(flag("INCR", "increment")),
    block("data", double("score"), value("member"), many=True),
    flags=Flags.WRITE | Flags.DENYOOM | Flags.FAST,
    group="sorted-set",
    since="1.2.0",
    complexity="O(log(N)) for each member added to N members",
    history={
        "2.4.0": "Accepts multiple `member` arguments.",
        "3.0.2": "Added the `XX`, `NX`, `CH` and `INCR` options.",
        "6.2.0": "Added the `GT` and `LT` options.",
    },
    raw=True,  # the options end where the first score begins
)
def zadd(ctx: Context, words: list[bytes]) -> Any:
    """Adds members to a sorted set or updates their scores. Creates the key if it does not exist."""
    options = 0
    at, end = 2, len(words)
    while at < end:
        option = _OPTIONS.get(words[at].upper())
        if option is None:
            break
        options |= option
        at += 1
    if at == end or (end - at) % 2:
        raise SyntaxFault
    if options & _NX and options & _XX:
        raise ReplyError("ERR XX and NX options at the same time are not compatible")
    if (options & (_NX | _GT | _LT)).bit_count() > 1:
        raise ReplyError("ERR GT, LT, and/or NX options at the same time are not compatible")
    if options & _INCR and end - at > 2:
        raise ReplyError("ERR INCR option supports a single increment-element pair")
    scores = list(map(parse_float, words[at::2]))
    if options & _INCR:
        return _increment(ctx, words[1], scores[0], words[at + 1], options)
    return _add(ctx, words[1], scores, words[at + 1 :: 2], options)


def _add(ctx: Context, name: bytes, scores: list[float], members: list[bytes], options: int) -> int:
    config = ctx.config
    if options & _XX:
        found = ctx.lookup_write(name, ZSetValue)
        if found is None:
            return 0
        held = found
    else:
        held = ctx.write(name, ZSetValue, ZSetValue)
    held.expect(len(members), len(members[0]), config)
    added = updated = 0
    for member, score in zip(members, scores, strict=True):
        old = held.score(member)
        if old is None:
            if not options & _XX:
                held.add(member, score, config)
                added += 1
        elif old != score and not _kept(options, old, score):
            held.add(member, score, config)
            updated += 1
    if added or updated:
        ctx.touch(name, "zadd", added + updated)
    return added + updated if options & _CH else added


def _kept(options: int, old: float, score: float) -> bool:
    """Whether the conditions keep the old score."""
    return bool(options) and bool(options & _NX or (options & _GT and score <= old) or (options & _LT and score >= old))


def _increment(ctx: Context, name: bytes, by: float, member: bytes, options: int) -> float | None:
    """Add to a member's score; the new score, or None where a condition forbids it."""
    held = ctx.lookup_write(name, ZSetValue)
    old = None if held is None else held.score(member)
    score = by
    if old is None:
        if options & _XX:
            return None
    else:
        if options & _NX:
            return None
        score = old + by
        if score != score:
            raise ReplyError("ERR resulting score is not a number (NaN)")
        if _kept(options, old, score):
            return None
    if held is None:
        held = ctx.write(name, ZSetValue, ZSetValue)
    held.expect(1, len(member), ctx.config)
    if old != score:
        held.add(member, score, ctx.config)
        ctx.touch(name, "zincr")
    return score


@command(
    "ZINCRBY",
    key("key", CHANGE),
    double("increment"),
    value("member"),
    flags=Flags.WRITE | Flags.DENYOOM | Flags.FAST,
    group="sorted-set",
    since="1.2.0",
    complexity=_LOG,
)
def zincrby(ctx: Context, name: bytes, by: float, member: bytes) -> float | None:
    """Increments the score of a member of a sorted set and returns the new score."""
    return _increment(ctx, name, by, member, 0)


@command(
    "ZREM",
    key("key", REMOVE),
    value("member", many=True),
    flags=Flags.WRITE | Flags.FAST,
    group="sorted-set",
    since="1.2.0",
    complexity="O(M*log(N)) for M of N members",
    history={"2.4.0": "Accepts multiple `member` arguments."},
)
def zrem(ctx: Context, name: bytes, *members: bytes) -> int:
    """Removes members from a sorted set and returns how many existed."""
    held = ctx.lookup_write(name, ZSetValue)
    if held is None:
        return 0
    gone = sum(map(held.remove, members))
    if gone:
        removed(ctx, name, held, "zrem", gone)
    return gone


# ---- reading


@command("ZCARD", key("key", KeyUse.RO), flags=Flags.READONLY | Flags.FAST, group="sorted-set", since="1.2.0")
def zcard(ctx: Context, name: bytes) -> int:
    """Returns the number of members in a sorted set (its cardinality)."""
    held = ctx.read(name, ZSetValue)
    return 0 if held is None else len(held)


@command(
    "ZSCORE",
    key("key", READ),
    value("member"),
    flags=Flags.READONLY | Flags.FAST,
    group="sorted-set",
    since="1.2.0",
)
def zscore(ctx: Context, name: bytes, member: bytes) -> float | None:
    """Returns the score of a member of a sorted set."""
    held = ctx.read(name, ZSetValue)
    return None if held is None else held.score(member)


@command(
    "ZMSCORE",
    key("key", READ),
    value("member", many=True),
    flags=Flags.READONLY | Flags.FAST,
    group="sorted-set",
    since="6.2.0",
    complexity="O(N) for N members requested",
)
def zmscore(ctx: Context, name: bytes, *members: bytes) -> list[float | None]:
    """Returns the scores of several members."""
    held = ctx.read(name, ZSetValue)
    return [None] * len(members) if held is None else list(map(held.score, members))


def _rank(ctx: Context, words: list[bytes], *, reverse: bool) -> Any:
    with_score = len(words) == 4
    if len(words) > 4:
        raise ctx.command.arity_error()
    if with_score and words[3].upper() != b"WITHSCORE":
        raise SyntaxFault
    held = ctx.read(words[1], ZSetValue)
    rank = None if held is None else held.rank(words[2])
    if held is None or rank is None:
        return NullArray if with_score else None
    if reverse:
        rank = len(held) - 1 - rank
    return [rank, held.score(words[2])] if with_score else rank


_WITHSCORE: Final = {"7.2.0": "Added the optional `WITHSCORE` argument."}


@command(
    "ZRANK",
    key("key", READ),
    value("member"),
    maybe(flag("WITHSCORE")),
    flags=Flags.READONLY | Flags.FAST,
    group="sorted-set",
    since="2.0.0",
    complexity=_LOG,
    history=_WITHSCORE,
    raw=True,  # extra arguments get the arity error
)
def zrank(ctx: Context, words: list[bytes]) -> Any:
    """Returns the rank of a member of a sorted set, the lowest score first, from 0."""
    return _rank(ctx, words, reverse=False)


@command(
    "ZREVRANK",
    key("key", READ),
    value("member"),
    maybe(flag("WITHSCORE")),
    flags=Flags.READONLY | Flags.FAST,
    group="sorted-set",
    since="2.0.0",
    complexity=_LOG,
    history=_WITHSCORE,
    raw=True,  # extra arguments get the arity error
)
def zrevrank(ctx: Context, words: list[bytes]) -> Any:
    """Returns the rank of a member of a sorted set, the highest score first, from 0."""
    return _rank(ctx, words, reverse=True)


@command(
    "ZRANDMEMBER",
    key("key", READ),
    maybe(block("options", integer("count"), maybe(flag("WITHSCORES")))),
    flags=Flags.READONLY,
    group="sorted-set",
    since="6.2.0",
    complexity="O(N) for N members returned",
    tips=("nondeterministic_output",),
    raw=True,  # the count has its own errors
)
def zrandmember(ctx: Context, words: list[bytes]) -> Any:
    """Returns distinct random members of a sorted set. A negative count allows repeats."""
    if len(words) == 2:
        one = ctx.read(words[1], ZSetValue)
        return None if one is None else one.choose(ctx.rng)[1]
    count = parse_signed_count(words[2])
    with_scores = len(words) > 3
    if len(words) > 4 or (with_scores and words[3].upper() != b"WITHSCORES"):
        raise SyntaxFault
    if with_scores and abs(count) > INT64_MAX // 2:
        raise OutOfRange
    held = ctx.read(words[1], ZSetValue)
    if held is None or not count:
        return []
    rng = ctx.rng
    if is_many(-count, len(held)):
        members = list(held.items()) if with_scores else [member for member, _ in held.items()]
        return draw_many(ctx, -count, members, pairs=with_scores)
    if count < 0 and not ctx.admits(-count):
        return NO_REPLY
    if count < 0:
        entries = [held.choose(rng) for _ in range(-count)]
    elif count >= len(held):
        entries = held.entries(0, len(held))[::-1]  # all of them come in Redis's order
    else:
        entries = list(map(held.entry, distinct_indexes(len(held), rng, count)))
    if with_scores:
        return Pairs([(member, score) for score, member in entries])
    return [member for _, member in entries]


@command(
    "ZSCAN",
    key("key", READ),
    value("cursor"),
    maybe(pattern("pattern", token="MATCH")),
    maybe(integer("count", token="COUNT")),
    flags=Flags.READONLY,
    group="sorted-set",
    since="2.8.0",
    complexity="O(1) for every call, O(N) for a full iteration over N members",
    tips=("nondeterministic_output",),
    raw=True,  # the cursor is validated first, and the options only if there is a key
)
def zscan(ctx: Context, words: list[bytes]) -> list[Any]:
    """Iterates over the members and scores of a sorted set with a cursor."""
    cursor = parse_cursor(words[2])
    held = ctx.read(words[1], ZSetValue)
    if held is None:
        return [b"0", []]
    options = scan_options(words)
    matches = options.matches
    # As in Redis, the skiplist encoding returns scores with 17 digits.
    shown = b"%.17g".__mod__ if held.encoding == "skiplist" else format_double

    def select(found: Mapping[bytes, float]) -> Iterator[bytes]:
        for member, score in found.items():
            if matches is None or matches(member):
                yield member
                yield shown(score)

    return scan_page(held.scan, cursor, options.count, select)
