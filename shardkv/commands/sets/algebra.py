"""Set intersection, union and difference, returned or stored."""

from collections.abc import Callable, Iterable, Sequence
from itertools import chain, filterfalse
from typing import Final

from ...declaration.flags import READ, Flags, KeyUse
from ...declaration.grammar import key
from ...declaration.spec import command
from ...resp.replies import SetReply
from ...state.context import Context
from ...values.sets import SetValue
from ...values.timed_sets import TimedSet
from .lookup import read_set

_KEYS: Final = key("key", READ, many=True)
_DESTINATION: Final = key("destination", KeyUse.OW | KeyUse.UPDATE)
_STORES: Final = Flags.WRITE | Flags.DENYOOM
_ANY_ORDER: Final = ("nondeterministic_output_order",)
_MEETS: Final = "O(N*M) for N members of the smallest of M sets"
_ALL: Final = "O(N) for N members of all sets"


def _operands(ctx: Context, names: Sequence[bytes]) -> list[SetValue | None]:
    """The sets, with None for missing keys. Raises WrongType."""
    return [read_set(ctx, name) for name in names]


# ---- the algebra


def intersection(sets: Sequence[SetValue | None], limit: int = 0) -> list[bytes]:
    """The members that all sets have, at most ``limit`` unless that is 0."""
    present = [held for held in sets if held is not None]
    if len(present) < len(sets):
        return []
    first, *others = sorted(present, key=len)
    if limit:
        return _first_common(first, others, limit)
    probes = [other.probe() for other in others]
    if len(probes) == 1:
        probe = probes[0]
        return [member for member in first if member in probe]
    return [member for member in first if all(member in probe for probe in probes)]


def _first_common(first: SetValue, others: Sequence[SetValue], limit: int) -> list[bytes]:
    probes = [other.probe() for other in others]
    found: list[bytes] = []
    for member in first:
        if all(member in probe for probe in probes):
            found.append(member)
            if len(found) == limit:
                break
    return found


def union(sets: Sequence[SetValue | None]) -> list[bytes]:
    """The members that any set has, each once."""
    present = [held for held in sets if held is not None]
    if not present:
        return []
    first, *others = present
    # The first set can itself tell which members are new, so only those need a table.
    new = list(dict.fromkeys(filterfalse(first.probe().__contains__, chain.from_iterable(others))))
    return [*first, *new]


def difference(sets: Sequence[SetValue | None]) -> list[bytes]:
    """The members of the first set that no other has."""
    first = sets[0]
    if first is None:
        return []
    others = [held for held in sets[1:] if held is not None]
    if len(first) * len(others) // 2 <= len(first) + sum(map(len, others)):
        members: Iterable[bytes] = first
        for other in others:
            members = list(filterfalse(other.probe().__contains__, members))
        return list(members)
    left = dict.fromkeys(first)
    for other in others:
        for member in other:
            left.pop(member, None)
        if not left:
            break
    return list(left)


# ---- as a reply


@command("SINTER", _KEYS, flags=Flags.READONLY, group="set", since="1.0.0", complexity=_MEETS, tips=_ANY_ORDER)
def sinter(ctx: Context, *names: bytes) -> SetReply:
    """Returns the intersection of sets."""
    return SetReply(intersection(_operands(ctx, names)))


@command("SUNION", _KEYS, flags=Flags.READONLY, group="set", since="1.0.0", complexity=_ALL, tips=_ANY_ORDER)
def sunion(ctx: Context, *names: bytes) -> SetReply:
    """Returns the union of sets."""
    return SetReply(union(_operands(ctx, names)))


@command("SDIFF", _KEYS, flags=Flags.READONLY, group="set", since="1.0.0", complexity=_ALL, tips=_ANY_ORDER)
def sdiff(ctx: Context, *names: bytes) -> SetReply:
    """Returns the difference of sets: the members of the first that no other has."""
    return SetReply(difference(_operands(ctx, names)))


# ---- stored


def _with_times(
    ctx: Context, result: SetValue, sources: Sequence[SetValue | None], choose: Callable[[int, int], int]
) -> SetValue | None:
    """The result with the expiry times that its members have in the sources; None if it is empty."""
    times: dict[bytes, int] = {}
    for source in sources:
        if type(source) is TimedSet:
            for member in min(result, source, key=len):
                if (at := source.expiry(member)) is not None and member in result:
                    times[member] = choose(at, times.get(member, at))
    if times:
        result = TimedSet.replacing(result, ctx.config)
        result.set_expiries(times)
    return result or None


def _store(ctx: Context, destination: bytes, result: SetValue | None, event: str) -> int:
    """Store a result, or delete the key if the result is empty."""
    if result is None:
        ctx.drop(destination)
        return 0
    ctx.store(destination, result)
    ctx.touch(destination, event)
    return len(result)


@command(
    "SINTERSTORE",
    _DESTINATION,
    _KEYS,
    flags=_STORES,
    group="set",
    since="1.0.0",
    complexity=_MEETS,
)
def sinterstore(ctx: Context, destination: bytes, *names: bytes) -> int:
    """Stores the intersection of sets under a key and returns its size."""
    sets = _operands(ctx, names)
    found = SetValue.compact(intersection(sets), ctx.config)
    return _store(ctx, destination, _with_times(ctx, found, sets, min), "sinterstore")


@command("SUNIONSTORE", _DESTINATION, _KEYS, flags=_STORES, group="set", since="1.0.0", complexity=_ALL)
def sunionstore(ctx: Context, destination: bytes, *names: bytes) -> int:
    """Stores the union of sets under a key and returns its size."""
    sets = _operands(ctx, names)
    found = SetValue.collected(chain.from_iterable(filter(None, sets)), ctx.config)
    return _store(ctx, destination, _with_times(ctx, found, sets, max), "sunionstore")


@command("SDIFFSTORE", _DESTINATION, _KEYS, flags=_STORES, group="set", since="1.0.0", complexity=_ALL)
def sdiffstore(ctx: Context, destination: bytes, *names: bytes) -> int:
    """Stores the difference of sets under a key and returns its size."""
    sets = _operands(ctx, names)
    found = SetValue.collected(difference(sets), ctx.config)
    return _store(ctx, destination, _with_times(ctx, found, sets[:1], min), "sdiffstore")
