"""CLUSTERSCAN: iterates over the keys of all nodes.

The cursor is ``fingerprint-{tag}-position``. Clients route it like a key, by the hash tag of the next slot. If the
fingerprint is not this server's, the position is ignored and the slot is scanned from its start. At the start of a slot
the fingerprint is 0.
"""

import re
from dataclasses import dataclass
from typing import Any, Final

from ...declaration.flags import AtIndex, Flags, KeySpec, KeyUse, Range
from ...declaration.grammar import integer, maybe, pattern, value
from ...declaration.spec import command
from ...errors import ReplyError, SyntaxFault
from ...keyspace.slot_tags import tag_of_slot
from ...keyspace.slots import SLOT_COUNT, key_slot
from ...resp.numbers import parse_int
from ...state.context import Context
from ...state.late_modules import orders
from ...utf8 import to_text
from ..keys.scan import DEFAULT_COUNT, shown
from ..keys.sort import pattern_slot
from .cluster import cluster_port

#: Positions within a slot are the same on every node.
_FINGERPRINT: Final = b"shardkv"
_CURSOR: Final = re.compile(rb"([^-]*)-[^-]*-[ \t\n\v\f\r]*\+?([0-9]{1,20})")
_PLACES: Final = 1 << 64
_DONE: Final = b"0"


@dataclass(slots=True)
class _Options:
    text: bytes | None = None
    count: int = DEFAULT_COUNT
    kind: str | None = None
    slot: int | None = None


@command(
    "CLUSTERSCAN",
    value("cursor"),
    maybe(pattern("pattern", token="MATCH")),
    maybe(integer("count", token="COUNT")),
    maybe(value("type", token="TYPE")),
    maybe(integer("slot", token="SLOT")),
    flags=Flags.READONLY | Flags.ROAMING,
    group="cluster",
    since="9.1.0",
    complexity="O(N) for N keys returned",
    acl=("keyspace",),
    keys=[KeySpec(KeyUse.NOT_KEY, AtIndex(1), Range(0))],  # routed like a key
    tips=("nondeterministic_output", "request_policy:special", "response_policy:special"),
    raw=True,  # options are validated in order, the cursor last
)
def clusterscan(ctx: Context, words: list[bytes]) -> list[Any]:
    """Iterates over the keys of the cluster, from node to node, with a cursor."""
    cluster_port(ctx)
    cursor, options = words[1], _read(ctx, words)
    only = None if options.text is None else pattern_slot(options.text)
    if cursor == _DONE:
        first = next((slot for slot in (options.slot, only) if slot is not None), 0)
        return [_DONE if _slots_differ(options.slot, only) else _before(first), []]
    found = _CURSOR.fullmatch(cursor)
    if found is None or int(found[2]) >= _PLACES:
        raise ReplyError("ERR Invalid cursor")
    slot = key_slot(cursor)
    if _slots_differ(options.slot, slot):
        raise ReplyError("ERR Cursor slot mismatch with SLOT argument")
    if only is not None and only != slot:
        return [_before(only) if only > slot and options.slot is None else _DONE, []]
    alone = options.slot is not None or only is not None
    end = slot + 1 if alone else _end_of_range(ctx, slot)
    place = int(found[2]) if found[1] == _FINGERPRINT else 0
    after, names = ctx.db.scan(place << 14 | slot, options.count, end)
    if after:
        slot, place = after % SLOT_COUNT, after >> 14
        following = b"%b-{%b}-%d" % (_FINGERPRINT, tag_of_slot(slot), place) if place else _before(slot)
    else:
        following = _DONE if alone or end == SLOT_COUNT else _before(end)
    return [following, shown(ctx, names, options.text, options.kind)]


def _slots_differ(one: int | None, other: int | None) -> bool:
    """Whether both slots are given and differ."""
    return one is not None and other is not None and one != other


def _before(slot: int) -> bytes:
    """The cursor at the start of a slot."""
    return b"0-{%b}-0" % tag_of_slot(slot)


def _end_of_range(ctx: Context, slot: int) -> int:
    """The first slot after this node's contiguous range that starts at ``slot``."""
    view = cluster_port(ctx).view
    owner = view.owner_of(slot)
    if owner is None or owner.id != view.my_shard_primary.id:
        return slot + 1  # it is only being imported
    beyond: int = ~(owner.slots >> slot)
    end = slot + (beyond & -beyond).bit_length() - 1
    if ctx.session.knows_cluster:
        return min((open_slot for open_slot in view.migrating if slot < open_slot < end), default=end)
    return end


def _read(ctx: Context, words: list[bytes]) -> _Options:
    options = _Options()
    for at in range(2, len(words), 2):
        token = words[at].upper()
        if at + 1 == len(words):
            raise SyntaxFault
        word = words[at + 1]
        if token == b"MATCH":
            options.text = word
        elif token == b"COUNT":
            options.count = parse_int(word)
            if options.count < 1:
                raise SyntaxFault
        elif token == b"TYPE":
            options.kind = to_text(word)
            if not ctx.modules.has_type(options.kind.lower()):
                raise ReplyError(f"ERR unknown type name '{options.kind}'")
            options.kind = options.kind.lower()
        elif token == b"SLOT":
            if options.slot is not None:
                raise ReplyError("ERR SLOT option can only be specified once")
            options.slot = orders.slot_number(word)
        else:
            raise SyntaxFault
    return options
