"""ZMOVE, BZMOVE and ZMOVEMEMBER: move members between sorted sets.

They are replicated as ZREM and ZADD, which replicas of every version understand.
"""

from collections.abc import Callable, Iterator
from functools import partial
from typing import Any, Final

from ...declaration.flags import Flags, KeyUse
from ...declaration.grammar import block, flag, integer, key, maybe, one_of, value
from ...declaration.reach import Reach
from ...declaration.spec import command
from ...errors import SyntaxFault
from ...resp.numbers import format_double
from ...resp.replies import NullArray
from ...state.context import Context
from ...values.zsets import Entry, ZSetValue
from ..hashes.field_options import read_fields
from ..keys.blocking import deadline_of, now_or_later
from ..keys.popping import COUNT, TAKE, TIMEOUT, at_least_one
from .bounds import score_range
from .pops import end_of_set
from .zsets import removed

#: Chooses the entries to move, from the source and the destination.
type Choose = Callable[[ZSetValue, ZSetValue | None], list[Entry]]

_KEYS: Final = (key("source", TAKE), key("destination", KeyUse.RW | KeyUse.UPDATE))
_WRITES: Final = Flags.WRITE | Flags.DENYOOM
#: Members named in one propagated request.
_BATCH: Final = 1024

_command: Final = partial(
    command, group="sorted-set", reach=Reach.MOVE, since="8.12.0", complexity="O(M*log(N)) for M of N members", raw=True
)


def _move(ctx: Context, words: list[bytes], choose: Choose, event: str) -> list[Any] | None:
    """Move members, and return each with its score; None if there are none. Raises WrongType."""
    source, destination = words[1:3]
    held = ctx.lookup_write(source, ZSetValue)
    if held is None or source == destination:
        return None
    entries = choose(held, ctx.lookup_write(destination, ZSetValue))
    if not entries:
        return None
    for _, member in entries:
        held.remove(member)
    removed(ctx, source, held, event, len(entries))
    target = ctx.write(destination, ZSetValue, ZSetValue)
    changed = [(score, member) for score, member in entries if target.score(member) != score]
    for score, member in changed:
        target.add(member, score, ctx.config)
    if changed:
        ctx.touch(destination, "zadd", len(changed))
    for start in range(0, len(entries), _BATCH):
        batch = entries[start : start + _BATCH]
        ctx.replicate(b"ZREM", source, *(member for _, member in batch))
        ctx.replicate(b"ZADD", destination, *(word for score, name in batch for word in (format_double(score), name)))
    return [[member, score] for score, member in entries]


def _count_in(options: list[bytes]) -> int | None:
    if options and (len(options) != 2 or options[0].upper() != b"COUNT"):
        raise SyntaxFault
    return at_least_one(options[1], "count") if options else None


def _from_end(end: bytes, options: list[bytes]) -> tuple[Choose, str]:
    """How MIN or MAX chooses, and its event. Raises ReplyError."""
    if end.upper() not in (b"MIN", b"MAX"):
        raise SyntaxFault
    count = _count_in(options) or 1
    if end.upper() == b"MIN":
        return lambda held, _: held.entries(0, min(count, len(held))), "zpopmin"
    return lambda held, _: held.entries(max(0, len(held) - count), len(held))[::-1], "zpopmax"


@_command(
    "ZMOVE",
    *_KEYS,
    one_of("where", flag("MIN"), flag("MAX"), block("range", value("min"), value("max"), token="BYSCORE")),
    COUNT,
    flags=_WRITES,
)
def zmove(ctx: Context, words: list[bytes]) -> Any:
    """Moves the members with the lowest or highest scores, or those in a range of scores, to another sorted set."""
    if words[3].upper() != b"BYSCORE" or len(words) < 6:
        return _move(ctx, words, *_from_end(words[3], words[4:])) or NullArray
    scores, count = score_range(words[4], words[5]), _count_in(words[6:])

    def choose(held: ZSetValue, _: ZSetValue | None) -> list[Entry]:
        start, end = scores.span(held)
        return held.entries(start, min(end, start + (count or end))) if start < end else []

    return _move(ctx, words, choose, "zrem") or NullArray


@_command("BZMOVE", *_KEYS, end_of_set(), TIMEOUT, COUNT, flags=_WRITES | Flags.BLOCKING)
def bzmove(ctx: Context, words: list[bytes]) -> Any:
    """Moves the members with the lowest or highest scores to another sorted set. Blocks until there is one."""
    choose, event = _from_end(words[3], words[5:])
    deadline = deadline_of(ctx, words[4])
    if words[1] == words[2]:
        return _move(ctx, words, choose, event) or NullArray
    return now_or_later(ctx, words[1:2], ZSetValue, deadline, lambda ctx: _move(ctx, words, choose, event))


@_command(
    "ZMOVEMEMBER",
    *_KEYS,
    maybe(one_of("condition", flag("NX"), flag("XX"))),
    block("members", integer("num-members"), value("member", many=True), token="MEMBERS"),
    flags=_WRITES,
)
def zmovemember(ctx: Context, words: list[bytes]) -> Any:
    """Moves members to another sorted set: with NX only those that it lacks, with XX only those that it has."""
    conditions: set[bytes] = set()

    def take_condition(token: bytes, rest: Iterator[bytes]) -> bool:
        conditions.add(token)
        if len(conditions) > 1 or token not in (b"NX", b"XX"):
            raise SyntaxFault
        return True

    bad_count = "ERR num-members should be greater than 0"
    members = read_fields(words[3:], take_condition, too_short=SyntaxFault, bad_count=bad_count, keyword=b"MEMBERS")

    def choose(held: ZSetValue, target: ZSetValue | None) -> list[Entry]:
        def is_allowed(member: bytes) -> bool:
            return (b"XX" if target is None or target.score(member) is None else b"NX") not in conditions

        allowed = filter(is_allowed, dict.fromkeys(members))
        return [(score, member) for member in allowed if (score := held.score(member)) is not None]

    return _move(ctx, words, choose, "zrem") or NullArray
