"""XACK and XPENDING."""

from typing import Any, Final

from ...declaration.flags import READ, Flags, KeyUse
from ...declaration.grammar import block, integer, key, maybe, value
from ...declaration.spec import command
from ...errors import SyntaxFault
from ...resp.numbers import parse_int
from ...resp.replies import NullArray
from ...state.context import Context
from ...values.streams.groups import NO_CONSUMER, Group
from ...values.streams.ids import format_id
from .ids import count_changes, group_of, parse_end, parse_id, parse_start, read_stream

_UPDATE: Final = key("key", KeyUse.RW | KeyUse.UPDATE)


@command(
    "XACK",
    _UPDATE,
    value("group"),
    value("id", many=True),
    flags=Flags.WRITE | Flags.FAST,
    group="stream",
    since="5.0.0",
    complexity="O(1) for each ID",
)
def xack(ctx: Context, name: bytes, group_name: bytes, *words: bytes) -> int:
    """Acknowledges entries, removing them from a group's pending entries list. Returns how many were pending."""
    held = read_stream(ctx, name)
    group = None if held is None else held.groups.get(group_name)
    if group is None:
        return 0
    count = sum(map(group.forget, [parse_id(word) for word in words]))
    count_changes(ctx, name, count)
    return count


# ---- XPENDING


@command(
    "XPENDING",
    key("key", READ),
    value("group"),
    maybe(
        block(
            "filters",
            maybe(integer("min-idle-time", token="IDLE")),
            value("start"),
            value("end"),
            integer("count"),
            maybe(value("consumer")),
        )
    ),
    flags=Flags.READONLY,
    group="stream",
    since="5.0.0",
    complexity=("O(N) for N entries returned, or scanned with IDLE; the summary is O(C) for C consumers"),
    history={"6.2.0": "Added the `IDLE` option and exclusive range intervals."},
    tips=("nondeterministic_output",),
    raw=True,  # two forms, distinguished by the number of arguments
)
def xpending(ctx: Context, words: list[bytes]) -> list[Any]:
    """Returns the pending entries list (PEL) of a consumer group: a summary, or the entries between two IDs."""
    size = len(words)
    if size == 3:
        return _summary(group_of(ctx, words[1], words[2])[1])
    if not 6 <= size <= 9:
        raise SyntaxFault
    at = 3
    least_idle = 0
    if words[3].upper() == b"IDLE":
        least_idle = parse_int(words[4])
        if size < 8:
            raise SyntaxFault
        at = 5
    count = max(0, parse_int(words[at + 2]))
    start = parse_start(words[at])
    end = parse_end(words[at + 1])
    _, group = group_of(ctx, words[1], words[2])
    consumer = None
    if at + 3 < size:
        consumer = group.consumers.get(words[at + 3])
        if consumer is None:
            return []
    found: list[Any] = []
    for id in group.pending_ids(start, end, consumer):
        if len(found) == count:
            break
        delivery = group.pending[id]
        if delivery.is_idle(least_idle, ctx.now):
            idle = -1 if delivery.owner is NO_CONSUMER else max(0, ctx.now - delivery.time)
            found.append([format_id(id), delivery.owner.name, idle, delivery.count])
    return found


def _summary(group: Group) -> list[Any]:
    """XPENDING's summary: the number of pending entries, the first and last ID, and the count per consumer."""
    if not group.pending:
        return [0, None, None, NullArray]
    owners = [[consumer.name, b"%d" % len(consumer.ids)] for consumer in group.sorted_consumers() if consumer.ids]
    return [len(group.pending), format_id(group.ids[0]), format_id(group.ids[-1]), owners]
