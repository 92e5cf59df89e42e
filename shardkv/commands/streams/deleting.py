"""XDELEX and XACKDEL: deleting entries with regard to the groups that refer to them."""

from typing import Final

from ...declaration.flags import Flags, KeyUse
from ...declaration.grammar import Arg, block, integer, key, value
from ...declaration.spec import command
from ...errors import ReplyError, SyntaxFault
from ...resp.numbers import parse_int_or
from ...state.context import Context
from ...values.streams.references import References, delete_entry
from .ids import count_changes, find_stream, parse_id, read_stream
from .trimming import CHOICES, REFERENCES

#: ``IDS numids id [id ...]``
IDS: Final[Arg] = block("ids", integer("numids"), value("id", many=True), token="IDS")
_NO_SUCH, _DELETED, _STAYS = -1, 1, 2


def _read(words: list[bytes], at: int) -> tuple[References, list[bytes]]:
    """Parse the reference policy and the IDs. Raises ReplyError."""
    references: References | None = None
    ids: list[bytes] = []
    end = len(words)
    while at < end:
        token = words[at].upper()
        if token in CHOICES and references is None:
            references = CHOICES[token]
            at += 1
        elif token == b"IDS" and at + 1 < end:
            count = parse_int_or(words[at + 1], "ERR Number of IDs must be a positive integer", 1)
            at += 2 + count
            if at > end:
                raise ReplyError("ERR The `numids` parameter must match the number of arguments")
            ids = words[at - count : at]
        else:
            raise SyntaxFault
    if not ids:
        raise SyntaxFault
    return references or References.KEEPREF, ids


def _report(deleted: bool | None) -> int:
    return _STAYS if deleted is None else _DELETED if deleted else _NO_SUCH


@command(
    "XDELEX",
    key("key", KeyUse.RW | KeyUse.DELETE),
    REFERENCES,
    IDS,
    flags=Flags.WRITE | Flags.FAST,
    group="stream",
    since="8.2.0",
    complexity="O(1) for each ID",
    raw=True,  # options may come before or after the IDs
)
def xdelex(ctx: Context, words: list[bytes]) -> list[int]:
    """Deletes entries by ID. DELREF also removes consumer groups' references to them; ACKED deletes only unreferenced
    entries. Returns for each ID: 1 deleted, 2 still referenced, -1 no such entry.
    """
    name = words[1]
    held = find_stream(ctx, name)
    references, given = _read(words, 2)
    if held is None:
        return [_NO_SUCH] * len(given)
    ids = [parse_id(word) for word in given]
    replies = [_report(delete_entry(held, id, references)) for id in ids]
    deleted = replies.count(_DELETED)
    if deleted:
        ctx.touch(name, "xdel", deleted)
    elif references is References.DELREF:
        count_changes(ctx, name)  # an already deleted entry may still have had references
    return replies


@command(
    "XACKDEL",
    key("key", KeyUse.RW | KeyUse.UPDATE | KeyUse.DELETE),
    value("group"),
    REFERENCES,
    IDS,
    flags=Flags.WRITE | Flags.FAST,
    group="stream",
    since="8.2.0",
    complexity="O(1) for each ID",
    raw=True,  # as XDELEX
)
def xackdel(ctx: Context, words: list[bytes]) -> list[int]:
    """Acknowledges entries in a consumer group and deletes them as XDELEX does. Returns for each id: 1 acknowledged and
    deleted, 2 acknowledged but still referenced by other groups, -1 not pending in the group.
    """
    name = words[1]
    held = read_stream(ctx, name)
    references, given = _read(words, 3)
    group = None if held is None else held.groups.get(words[2])
    if held is None or group is None:
        return [_NO_SUCH] * len(given)
    ids = [parse_id(word) for word in given]
    replies = []
    deleted = 0
    for id in ids:
        if not group.forget(id):
            replies.append(_NO_SUCH)
            continue
        count_changes(ctx, name)
        gone = delete_entry(held, id, references)
        deleted += bool(gone)
        replies.append(_STAYS if gone is None else _DELETED)
    if deleted:
        ctx.touch(name, "xdel", 0)
    return replies
