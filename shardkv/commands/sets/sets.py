"""Set commands on one set, and SMOVE. Those that combine sets are in ``algebra``."""

from __future__ import annotations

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
from ..keys.element_scan import scan_options, scan_page
from ..keys.popping import count_of
from ..keys.scan import parse_cursor
from ..server.digest import digests, xor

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
    held = ctx.lookup_write(name, SetValue)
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
    held = ctx.lookup_write(name, SetValue)
    if held is None:
        return 0
    count = sum(map(held.remove, members))
    if count:
        ctx.touch(name, "srem", count)
        _forget_if_empty(ctx, name, held)
    return count


def _forget_if_empty(ctx: Context, name: bytes, held: SetValue) -> None:
    if not len(held):
        ctx.db.remove(name)
        ctx.touch(name, "del", 0)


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
    """Moves a member from one set to another."""
    if ctx.peek(source) is None:
        return 0  # whatever the destination holds
    held = ctx.lookup_write(source, SetValue)
    target = ctx.lookup_write(destination, SetValue)
    assert held is not None
    if held is target:
        return int(member in held)
    if not held.remove(member):
        return 0
    ctx.touch(source, "srem")
    _forget_if_empty(ctx, source, held)
    if target is None:
        ctx.create(destination, SetValue.of((member,), ctx.config))
    elif not target.add(member, ctx.config):
        return 1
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
    member = held.pop(ctx.rng)
    ctx.touch(name, "spop")
    _forget_if_empty(ctx, name, held)
    ctx.replicate(b"SREM", name, member)
    return member


def _pop_many(ctx: Context, name: bytes, word: bytes) -> list[bytes]:
    count = count_of(word)
    held = ctx.lookup_write(name, SetValue)
    if held is None or not count:
        return []
    left = len(held) - count
    if left <= 0:
        members = list(held)
        ctx.touch(name, "spop", len(members))
        ctx.db.remove(name)
        ctx.touch(name, "del", 0)
        ctx.replicate(b"DEL", name)
        return members
    if left * _MOVE > count:
        members = held.sample(ctx.rng, count)
        for member in members:
            held.remove(member)
    else:
        members = _keep_few(ctx, name, held, left)
    ctx.touch(name, "spop", count)
    for start in range(0, count, _BATCH):
        ctx.replicate(b"SREM", name, *members[start : start + _BATCH])
    return members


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
    held = ctx.read(name, SetValue)
    return 0 if held is None else len(held)


@command("SISMEMBER", key("key", KeyUse.RO), value("member"), flags=_READS, group="set", since="1.0.0")
def sismember(ctx: Context, name: bytes, member: bytes) -> int:
    """Returns whether an element is a member of a set."""
    held = ctx.read(name, SetValue)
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
    held = ctx.read(name, SetValue)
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
    held = ctx.read(name, SetValue)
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
        held = ctx.read(words[1], SetValue)
        return None if held is None else held.pick(rng)
    if len(words) > 3:
        raise SyntaxFault
    count = parse_signed_count(words[2])
    held = ctx.read(words[1], SetValue)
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
    held = ctx.read(words[1], SetValue)
    if held is None:
        return [b"0", []]
    options = scan_options(words)
    matches = options.matches
    return scan_page(held.scan, cursor, options.count, lambda found: filter(matches, found) if matches else found)


@digests(SetValue, 2)
def _digest(digest: bytes, held: SetValue) -> bytes:
    for member in held:
        digest = xor(digest, member)
    return digest
