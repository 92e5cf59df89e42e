"""The size of an intersection, union or difference of sets, without its members."""

from collections.abc import Iterator
from itertools import chain, islice
from typing import Final

from ...declaration.flags import READ, Flags
from ...declaration.grammar import flag, integer, key, maybe
from ...declaration.spec import command
from ...errors import ReplyError, SyntaxFault
from ...resp.numbers import INT64_MAX, parse_int_or
from ...state.context import Context
from ...values import hyperloglog
from ...values.sets import SetValue
from .algebra import difference, intersection
from .lookup import read_set

_KEYS: Final = (integer("numkeys"), key("key", READ, many=True))
_LIMIT: Final = maybe(integer("limit", token="LIMIT"))
#: Members that are counted between two checks of the limit.
_BATCH: Final = 4096


def _read(ctx: Context, words: list[bytes], *, estimates: bool = False) -> tuple[list[SetValue | None], int, bool]:
    """The sets, LIMIT (0: none), and whether APPROX was given. Raises ReplyError."""
    count = parse_int_or(words[1], "ERR numkeys should be greater than 0", 1)
    if count > len(words) - 2:
        raise ReplyError("ERR Number of keys can't be greater than number of args")
    limit, approximate = 0, False
    rest = iter(words[2 + count :])
    for token in map(bytes.upper, rest):
        if token == b"APPROX" and estimates:
            approximate = True
        elif token == b"LIMIT" and (word := next(rest, None)) is not None:
            limit = parse_int_or(word, "ERR LIMIT can't be negative", 0)
        else:
            raise SyntaxFault
    return [read_set(ctx, name) for name in words[2 : 2 + count]], limit, approximate


@command(
    "SINTERCARD",
    *_KEYS,
    _LIMIT,
    flags=Flags.READONLY,
    group="set",
    since="7.0.0",
    complexity="O(N*M) for N members of the smallest of M sets",
    raw=True,  # the number of keys is checked before the options
)
def sintercard(ctx: Context, words: list[bytes]) -> int:
    """Returns the size of the intersection of sets, optionally up to a limit."""
    sets, limit, _ = _read(ctx, words)
    return len(intersection(sets, limit))


@command(
    "SDIFFCARD",
    *_KEYS,
    _LIMIT,
    flags=Flags.READONLY,
    group="set",
    since="8.10.0",
    complexity="O(N) for N members of all sets",
    raw=True,
)
def sdiffcard(ctx: Context, words: list[bytes]) -> int:
    """Returns how many members of the first set are in none of the others, optionally up to a limit."""
    sets, limit, _ = _read(ctx, words)
    if not limit or sets[0] is None:
        return len(difference(sets))
    probes = [other.probe() for other in sets[1:] if other is not None]
    return sum(islice((1 for member in sets[0] if not any(member in probe for probe in probes)), limit))


@command(
    "SUNIONCARD",
    *_KEYS,
    maybe(flag("APPROX")),
    _LIMIT,
    flags=Flags.READONLY,
    group="set",
    since="8.10.0",
    complexity="O(N) for N members of all sets",
    raw=True,
)
def sunioncard(ctx: Context, words: list[bytes]) -> int:
    """Returns the size of the union of sets, optionally up to a limit. APPROX estimates it in constant memory,
    with a standard error of 0.81%."""
    sets, limit, approximate = _read(ctx, words, estimates=True)
    present = [held for held in sets if held is not None]
    if any(0 < limit <= len(held) for held in present):
        return limit
    count = _estimate if approximate and sum(map(len, present)) > _BATCH else _count
    limit = limit or INT64_MAX
    return min(count(chain.from_iterable(present), limit), limit)


def _count(members: Iterator[bytes], limit: int) -> int:
    seen: set[bytes] = set()
    while len(seen) < limit and (batch := list(islice(members, _BATCH))):
        seen.update(batch)
    return len(seen)


def _estimate(members: Iterator[bytes], limit: int) -> int:
    sketch = hyperloglog.new_sketch()
    hyperloglog.become_dense(sketch)
    estimate = 0
    while estimate < limit and (batch := list(islice(members, _BATCH))):
        hyperloglog.add(sketch, batch, 0)
        estimate = hyperloglog.cardinality(hyperloglog.registers_of(sketch))
    return estimate
