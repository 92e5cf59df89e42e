"""Set commands on one set, and SMOVE. Those that combine sets are in ``algebra``."""

from collections.abc import Iterable
from typing import Any, Final

from ...declaration.flags import READ, Flags, KeyUse
from ...declaration.grammar import integer, key, maybe, pattern, value
from ...declaration.spec import command
from ...errors import SyntaxFault
from ...resp.numbers import parse_signed_count
from ...resp.replies import NO_REPLY, SetReply
from ...state.context import Context
from ...state.random_replies import draw_many, is_many
from ...values.sets import SetValue
from ...values.timed_sets import TimedSet
from ..hashes.expired_fields import draw_unexpired, forget_if_empty, is_due, without_expired
from ..keys.element_scan import scan_options, scan_page
from ..keys.popping import count_of
from ..keys.scan import parse_cursor
from ..server.digest import digests, xor
from .lookup import expiry_of, find_set, make_timed, peek_set, read_set

_READS: Final = Flags.READONLY | Flags.FAST
_READ_KEY: Final = key("key", READ)
_RANDOM: Final = ("nondeterministic_output",)

#: If less than 1/_MOVE of the members remain, SPOP builds a new set instead of removing the others.
_MOVE: Final = 5
#: Members named in one propagated SREM.
_BATCH: Final = 1024


# ---- writing


@command(
    "SADD",
    key("key", KeyUse.RW | KeyUse.INSERT),
    value("member", many=True),
    flags=Flags.WRITE | Flags.DENYOOM | Flags.FAST,
    group="set",
    since="1.0.0",
    complexity="O(N) for N members that are added",
    history={"2.4.0": "Accepts multiple `member` arguments."},
)
def sadd(ctx: Context, name: bytes, *members: bytes) -> int:
    """Adds members to a set and returns how many are new. Creates the key if it does not exist."""
    held = find_set(ctx, name, members)
    limits = ctx.config
    if held is None:
        held = SetValue.of(members, limits)
        ctx.create(name, held)
        count = len(held)
    elif len(members) == 1:
        count = int(held.add(members[0], limits))
    else:
        held.expect(len(members), limits)
        count = sum(held.add(member, limits) for member in members)
    if count:
        ctx.touch(name, "sadd", count)
    return count


@command(
    "SREM",
    key("key", KeyUse.RW | KeyUse.DELETE),
    value("member", many=True),
    flags=Flags.WRITE | Flags.FAST,
    group="set",
    since="1.0.0",
    complexity="O(N) for N members that are removed",
    history={"2.4.0": "Accepts multiple `member` arguments."},
)
def srem(ctx: Context, name: bytes, *members: bytes) -> int:
    """Removes members from a set and returns how many were removed. An empty set is deleted."""
    held = find_set(ctx, name, members)
    if held is None:
        return 0
    count = sum(map(held.remove, members))
    if count:
        ctx.touch(name, "srem", count)
        forget_if_empty(ctx, name, held)
    return count


@command(
    "SMOVE",
    key("source", KeyUse.RW | KeyUse.ACCESS | KeyUse.DELETE),
    key("destination", KeyUse.RW | KeyUse.INSERT),
    value("member"),
    flags=Flags.WRITE | Flags.FAST,
    group="set",
    since="1.0.0",
)
def smove(ctx: Context, source: bytes, destination: bytes, member: bytes) -> int:
    """Moves a member from one set to another, with its expiry time."""
    if ctx.peek(source) is None:
        ctx.lookup_any(destination)
        return 0  # whatever the destination holds
    held = find_set(ctx, source, (member,))
    target = find_set(ctx, destination, (member,))
    if held is None or member not in held:
        return 0
    if source == destination:
        return 1
    at = expiry_of(held, member)
    held.remove(member)
    ctx.touch(source, "srem")
    forget_if_empty(ctx, source, held)
    if target is None:
        ctx.create(destination, target := SetValue.of((member,), ctx.config))
    elif not target.add(member, ctx.config) and expiry_of(target, member) == at:
        return 1
    if at is not None:
        make_timed(ctx, destination, target).expire_at(member, at)
        ctx.db.note_fields(destination, at)
    elif type(target) is TimedSet:
        target.persist(member)
    ctx.touch(destination, "sadd")
    return 1


@command(
    "SPOP",
    key("key", KeyUse.RW | KeyUse.ACCESS | KeyUse.DELETE),
    maybe(integer("count")),
    flags=Flags.WRITE | Flags.FAST,
    group="set",
    since="1.0.0",
    complexity="O(N) for N members that are removed",
    history={"3.2.0": "Added the `count` argument."},
    tips=_RANDOM,
    raw=True,  # the common form needs no parser
)
def spop(ctx: Context, words: list[bytes]) -> Any:
    """Removes and returns random members of a set. An empty set is deleted."""
    name = words[1]
    if len(words) > 2:
        if len(words) > 3:
            raise SyntaxFault
        return SetReply(_pop_many(ctx, name, words[2]))
    held = ctx.lookup_write(name, SetValue)
    if held is None:
        return None
    if type(held) is TimedSet and is_due(ctx, held):
        return next(iter(_pop_unexpired(ctx, name, held, 1)), None)
    member = held.pop(ctx.rng)
    ctx.touch(name, "spop")
    forget_if_empty(ctx, name, held)
    ctx.replicate(b"SREM", name, member)
    return member


def _pop_many(ctx: Context, name: bytes, word: bytes) -> list[bytes]:
    count = count_of(word)
    held = ctx.lookup_write(name, SetValue)
    if held is None or not count:
        return []
    if type(held) is TimedSet and is_due(ctx, held):
        return _pop_unexpired(ctx, name, held, count)
    left = len(held) - count
    if left <= 0:
        members = list(held)
        ctx.touch(name, "spop", len(members))
        ctx.db.remove(name)
        ctx.touch(name, "del", 0)
        ctx.replicate(b"DEL", name)
        return members
    if left * _MOVE > count or type(held) is TimedSet:
        members = held.sample(ctx.rng, count)
        for member in members:
            held.remove(member)
    else:
        members = _keep_few(ctx, name, held, left)
    _report_popped(ctx, name, members)
    return members


def _pop_unexpired(ctx: Context, name: bytes, held: TimedSet, count: int) -> list[bytes]:
    members = list(filter(held.remove, draw_unexpired(ctx, name, held, count, different=True)))
    if members:
        _report_popped(ctx, name, members)
        forget_if_empty(ctx, name, held)
    return members


def _report_popped(ctx: Context, name: bytes, members: list[bytes]) -> None:
    ctx.touch(name, "spop", len(members))
    for start in range(0, len(members), _BATCH):
        ctx.replicate(b"SREM", name, *members[start : start + _BATCH])


def _keep_few(ctx: Context, name: bytes, held: SetValue, left: int) -> list[bytes]:
    """Replace the set with ``left`` random members of it, and return the rest."""
    kept = dict.fromkeys(held.sample(ctx.rng, left))
    members = [member for member in held if member not in kept]
    make = SetValue.collected if held.encoding == "intset" else SetValue.packed
    ctx.db.put(name, make(kept, ctx.config))
    return members


# ---- reading


@command("SCARD", key("key", KeyUse.RO), flags=_READS, group="set", since="1.0.0")
def scard(ctx: Context, name: bytes) -> int:
    """Returns the number of members in a set (its cardinality)."""
    held = peek_set(ctx, name)
    return 0 if held is None else len(held)


@command("SISMEMBER", key("key", KeyUse.RO), value("member"), flags=_READS, group="set", since="1.0.0")
def sismember(ctx: Context, name: bytes, member: bytes) -> int:
    """Returns whether an element is a member of a set."""
    held = read_set(ctx, name, (member,))
    return int(held is not None and member in held)


@command(
    "SMISMEMBER",
    _READ_KEY,
    value("member", many=True),
    flags=_READS,
    group="set",
    since="6.2.0",
    complexity="O(N) for N members checked",
)
def smismember(ctx: Context, name: bytes, *members: bytes) -> list[int]:
    """Returns for several elements whether they are members of a set."""
    held = read_set(ctx, name, members)
    if held is None:
        return [0] * len(members)
    return [int(member in held) for member in members]


@command(
    "SMEMBERS",
    _READ_KEY,
    flags=Flags.READONLY,
    group="set",
    since="1.0.0",
    complexity="O(N) for N members of the set",
    tips=("nondeterministic_output_order",),
)
def smembers(ctx: Context, name: bytes) -> SetReply:
    """Returns all members of a set."""
    held = read_set(ctx, name)
    return SetReply([] if held is None else list(held))


@command(
    "SRANDMEMBER",
    _READ_KEY,
    maybe(integer("count")),
    flags=Flags.READONLY,
    group="set",
    since="1.0.0",
    complexity="O(N) for N members that are returned",
    history={"2.6.0": "Added the optional `count` argument."},
    tips=_RANDOM,
    raw=True,  # the common form needs no parser
)
def srandmember(ctx: Context, words: list[bytes]) -> Any:
    """Returns distinct random members of a set. A negative count allows repeats and returns exactly that many."""
    rng = ctx.rng
    if len(words) == 2:
        held = peek_set(ctx, words[1])
        if type(held) is TimedSet and is_due(ctx, held):
            return next(iter(draw_unexpired(ctx, words[1], held, 1, different=True)), None)
        return None if held is None else held.pick(rng)
    if len(words) > 3:
        raise SyntaxFault
    count = parse_signed_count(words[2])
    held = peek_set(ctx, words[1])
    if count and type(held) is TimedSet and is_due(ctx, held):
        if abs(count) < len(held):
            return draw_unexpired(ctx, words[1], held, abs(count), different=count > 0)
        held = without_expired(ctx, words[1], held, None)
    if held is None or not count:
        return []
    if is_many(-count, len(held)):
        return draw_many(ctx, -count, list(held))
    if count < 0:
        return [held.pick(rng) for _ in range(-count)] if ctx.admits(-count) else NO_REPLY
    if count >= len(held):
        return list(held)
    return held.sample(rng, count)


@command(
    "SSCAN",
    _READ_KEY,
    value("cursor"),
    maybe(pattern("pattern", token="MATCH")),
    maybe(integer("count", token="COUNT")),
    flags=Flags.READONLY,
    group="set",
    since="2.8.0",
    complexity="O(1) for every call, O(N) for a full iteration over N members",
    tips=_RANDOM,
    raw=True,  # the cursor is validated before the key, the options after it
)
def sscan(ctx: Context, words: list[bytes]) -> list[Any]:
    """Iterates over the members of a set with a cursor."""
    cursor = parse_cursor(words[2])
    held = peek_set(ctx, words[1])
    if held is None:
        return [b"0", []]
    options = scan_options(words)
    matches = options.matches

    def select(found: Iterable[bytes]) -> Iterable[bytes]:
        if type(held) is TimedSet and is_due(ctx, held):
            found = [member for member in found if not is_due(ctx, held, member)]
        return filter(matches, found) if matches else found

    return scan_page(held.scan, cursor, options.count, select)


@digests(SetValue, 2)
@digests(TimedSet, 2)
def _digest(digest: bytes, held: SetValue) -> bytes:
    for member in held:
        digest = xor(digest, member if expiry_of(held, member) is None else member + b"!!sexpire!!")
    return digest
