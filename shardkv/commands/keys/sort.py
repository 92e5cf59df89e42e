"""SORT: orders a list, set or sorted set numerically, alphabetically or by the values of other keys."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from itertools import repeat
from operator import contains
from typing import Any, Final

from ...declaration.flags import READ, AtIndex, Flags, KeySpec, KeyUse, Range, Unknown
from ...declaration.grammar import Arg, block, flag, integer, key, maybe, one_of, pattern
from ...declaration.spec import command
from ...errors import NotAFloat, ReplyError, SyntaxFault, WrongType
from ...keyspace.slots import key_slot
from ...resp.numbers import INT64_MAX, parse_int
from ...state.context import STRING_TYPES, Context
from ...values.hashes import HashValue
from ...values.lists import ListValue
from ...values.sets import SetValue
from ...values.strings import string_bytes
from ...values.timed_sets import TimedSet
from ...values.weights import parse_weights, sort_by_weight
from ...values.zsets import ZSetValue
from ..hashes.expired_fields import without_expired
from ..lists.lists import fill_of
from .bless import repeat_blessing

Sortable = ListValue | SetValue | ZSetValue

#: The most elements in one replicated RPUSH.
_PUSHED_AT_ONCE: Final = 1024
#: Maps an element to the value that a pattern refers to, or None.
type Lookup = Callable[[bytes], bytes | None]

#: The number of arguments of each option that has any.
_SKIPPED: Final = {b"LIMIT": 2, b"GET": 1, b"BY": 1, b"STORE": 1}


@dataclass(slots=True)
class _Options:
    """The parsed options."""

    by: bytes | None = None
    gets: list[bytes] = field(default_factory=list)
    start: int = 0
    count: int = -1
    descending: bool = False
    alpha: bool = False
    target: bytes | None = None
    unsorted: bool = False  #: BY without a wildcard: do not sort


def _options(ctx: Context, words: list[bytes], *, may_store: bool) -> _Options:
    """Parse the options after the key. Raises ReplyError."""
    options = _Options()
    at, end = 2, len(words)
    permitted = False  # the check reads all words, so it is made once
    while at < end:
        word = words[at].upper()
        left = end - at - 1
        if word in (b"ASC", b"DESC"):
            options.descending = word == b"DESC"
        elif word == b"ALPHA":
            options.alpha = True
        elif word == b"LIMIT" and left >= 2:
            options.start, options.count = parse_int(words[at + 1]), parse_int(words[at + 2])
            at += 2
        elif word == b"STORE" and left and may_store:
            at += 1
            options.target = words[at]
        elif word == b"BY" and left:
            at += 1
            options.by = words[at]
            if b"*" not in words[at]:
                options.unsorted = True  # a later BY does not undo this
            else:
                _refuse_other_slots(ctx, "BY", words[at])
                permitted = permitted or _require_all_keys(ctx, "BY")
        elif word == b"GET" and left:
            at += 1
            options.gets.append(words[at])
            if words[at] != b"#":
                _refuse_other_slots(ctx, "GET", words[at])
            permitted = permitted or _require_all_keys(ctx, "GET")
        else:
            raise SyntaxFault
        at += 1
    return options


def _refuse_other_slots(ctx: Context, option: str, template: bytes) -> None:
    """In cluster mode, every key that a pattern can form must be in the sorted key's slot, unless a transaction
    across shards has brought them here."""
    in_one_slot = not (ctx.sharding.stands_alone(ctx.session) or ctx.sharding.locks.stepping or ctx.applying_stream)
    if in_one_slot and pattern_slot(template) != key_slot(ctx.words[1]):
        raise ReplyError(
            f"ERR {option} option of SORT denied in Cluster mode "
            "when keys formed by the pattern may be in different slots."
        )


def _require_all_keys(ctx: Context, option: str) -> bool:
    """A pattern can refer to any key, so it requires read access to all keys. Raises ReplyError, or is True."""
    if not ctx.clients.access.reads_every_key(ctx.session, ctx.command, ctx.words):
        raise ReplyError(f"ERR {option} option of SORT denied due to insufficient ACL permissions.")
    return True


def pattern_slot(template: bytes) -> int | None:
    """The slot of every key that a pattern can become, or None if there may be several."""
    opened = -1
    for place, byte in enumerate(template):
        if byte in b"*?[\\":
            return None
        if byte == 0x7B and opened < 0:
            opened = place
        elif byte == 0x7D and opened >= 0:
            if place > opened + 1:
                break
            opened = len(template)  # an empty tag disables hash tags for the key
    return key_slot(template)


# ---- pattern lookups


def _lookup(ctx: Context, template: bytes) -> Lookup:
    """Build the lookup for ``template``: the element replaces ``*``, and ``->`` selects a hash field."""
    if template == b"#":
        return lambda element: element
    before, star, behind = template.partition(b"*")
    if not star:
        return lambda element: None
    behind, arrow, wanted = behind.partition(b"->")
    if not wanted:
        return lambda element: _string_at(ctx, before + element + behind + arrow)
    return lambda element: _field_at(ctx, before + element + behind, wanted)


def pattern_keys(words: list[bytes], elements: Sequence[bytes]) -> list[bytes]:
    """The keys that the patterns of a request form for these elements."""
    names: list[bytes] = []
    at = 2
    while at < len(words) - 1:
        word = words[at].upper()
        if word in (b"BY", b"GET") and b"*" in words[at + 1]:
            before, _, behind = words[at + 1].partition(b"*")
            name, _, wanted = behind.partition(b"->")
            names += [before + element + (name if wanted else behind) for element in elements]
        at += 1 + _SKIPPED.get(word, 0)
    return names


def _string_at(ctx: Context, name: bytes) -> bytes | None:
    held: Any = ctx.lookup_read(name)
    return string_bytes(held) if type(held) in STRING_TYPES else None


def _field_at(ctx: Context, name: bytes, wanted: bytes) -> bytes | None:
    held = ctx.lookup_read(name)
    if type(held) is not HashValue:
        return None
    live = without_expired(ctx, name, held, (wanted,))
    return None if live is None else live.get(wanted)


# ---- sorting


def _collated(text: bytes) -> bytes:
    """The sort key without STORE: the C string, which ends at the first zero byte."""
    return text.partition(b"\0")[0]


def _put_in_order(ctx: Context, elements: list[bytes], options: _Options) -> None:
    """Sort the elements in place as the options ask. Raises ReplyError if a weight is not a number."""
    lookup = None if options.by is None else _lookup(ctx, options.by)
    if not options.alpha:
        try:
            weights = parse_weights(elements if lookup is None else map(lookup, elements))
        except NotAFloat:
            raise ReplyError("ERR One or more scores can't be converted into double") from None
        sort_by_weight(elements, weights)
        if options.descending:
            elements.reverse()
        return
    # A stored result must not depend on the locale.
    collate: Callable[[bytes], Any] = (ctx.keys.collation or _collated) if options.target is None else bytes
    if lookup is None:
        is_bytewise = ctx.keys.collation is None and not any(map(contains, elements, repeat(0)))
        elements.sort(key=None if is_bytewise else collate, reverse=options.descending)
    else:  # An element whose key is missing sorts first.
        elements.sort(
            key=lambda element: () if (text := lookup(element)) is None else (collate(text),),
            reverse=options.descending,
        )


def _window(options: _Options, size: int) -> tuple[int, int]:
    """The half-open range that LIMIT selects out of ``size`` elements."""
    start = max(options.start, 0)
    return start, size if options.count < 0 else min(start + options.count, size)


def _chosen(ctx: Context, held: Sortable, options: _Options) -> list[bytes]:
    """The elements that are asked for, in their order."""
    size = len(held)
    start, end = _window(options, size)
    if start >= end:
        end = start = 0
    if options.unsorted and not isinstance(held, SetValue):
        low, high = (size - end, size - start) if options.descending else (start, end)
        found = _slice(held, low, high)
        return found[::-1] if options.descending else found
    elements = _slice(held, 0, size) if not isinstance(held, SetValue) else list(held)
    if options.unsorted and (options.target is not None or ctx.scripts.running is not None):
        # Set order is not deterministic, so sort for replicas and scripts.
        options = _Options(alpha=True, descending=options.descending, target=options.target)
    if not options.unsorted:
        _put_in_order(ctx, elements, options)
    return elements if end - start == size else elements[start:end]


def _slice(held: ListValue | ZSetValue, start: int, end: int) -> list[bytes]:
    if isinstance(held, ListValue):
        return held.slice(start, end)
    return [member for _, member in held.entries(start, end)]


def _sort(ctx: Context, words: list[bytes], *, may_store: bool) -> Any:
    options = _options(ctx, words, may_store=may_store)
    held = ctx.lookup_read(words[1])
    if type(held) is TimedSet:
        held = without_expired(ctx, words[1], held, None)
    if held is None:
        held = ListValue()
    elif not isinstance(held, Sortable):
        raise WrongType
    if isinstance(held, ZSetValue):
        held.expect(INT64_MAX, 0, ctx.config)  # Redis converts a listpack here; OBJECT ENCODING shows it
        ctx.db.put(words[1], held)
    found = _chosen(ctx, held, options)
    if options.gets:
        lookups = [_lookup(ctx, template) for template in options.gets]
        values = [lookup(element) for element in found for lookup in lookups]
        if options.target is None:
            return values
        found = [value or b"" for value in values]
    if options.target is None:
        return found
    if not found:
        ctx.drop(options.target)
        return 0
    ctx.supersede(options.target, ListValue.of(found, fill_of(ctx)), "sortstore", len(found))
    if isinstance(held, SetValue) and options.alpha and options.by is not None:
        # Members of equal weight stay in the order of the set, which is another one on each node.
        ctx.replicate(b"DEL", options.target)
        for start in range(0, len(found), _PUSHED_AT_ONCE):
            ctx.replicate(b"RPUSH", options.target, *found[start : start + _PUSHED_AT_ONCE])
        repeat_blessing(ctx, options.target)
    return len(found)


def _sort_keys(words: list[bytes]) -> list[int]:
    """The source key and the last STORE key. Keys formed by patterns are not known in advance."""
    stored: list[int] = []
    at = 2
    while at < len(words):
        word = words[at].upper()
        if word == b"STORE" and at + 1 < len(words):
            stored = [at + 1]
        at += 1 + _SKIPPED.get(word, 0)
    return [1, *stored]


_BY_AND_GET: Final[tuple[Arg, ...]] = (
    maybe(pattern(token="BY")),
    maybe(block("limit", integer("offset"), integer("count"), token="LIMIT")),
    maybe(pattern(token="GET", many=True, each_token=True)),
    maybe(one_of("order", flag("ASC"), flag("DESC"))),
    maybe(flag("ALPHA", "sorting")),
)
_READ_KEYS: Final = (KeySpec(READ, AtIndex(1), Range()), KeySpec(READ, Unknown(), Unknown()))
_ACL: Final = ("set", "sortedset", "list", "dangerous")
_COST: Final = "O(N+M*log(M)) for N elements, of which M are returned"


@command(
    "SORT",
    key("key", READ),
    *_BY_AND_GET,
    maybe(key("destination", KeyUse.OW | KeyUse.UPDATE, token="STORE")),
    flags=Flags.WRITE | Flags.DENYOOM,
    group="generic",
    since="1.0.0",
    complexity=_COST,
    keys=(*_READ_KEYS, KeySpec(KeyUse.OW | KeyUse.UPDATE, Unknown(), Unknown())),
    find_keys=_sort_keys,
    acl=_ACL,
    drop_acl=("keyspace",),
    raw=True,  # options that may be repeated, in any order
)
def sort(ctx: Context, words: list[bytes]) -> Any:
    """Sorts the elements of a list, a set or a sorted set, and returns them or stores them in a list."""
    return _sort(ctx, words, may_store=True)


@command(
    "SORT_RO",
    key("key", READ),
    *_BY_AND_GET,
    flags=Flags.READONLY,
    group="generic",
    since="7.0.0",
    complexity=_COST,
    keys=_READ_KEYS,
    find_keys=lambda words: [1],
    acl=_ACL,
    drop_acl=("keyspace",),
    raw=True,  # options that may be repeated, in any order
)
def sort_ro(ctx: Context, words: list[bytes]) -> Any:
    """Returns the sorted elements of a list, a set or a sorted set."""
    return _sort(ctx, words, may_store=False)
