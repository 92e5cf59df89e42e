"""Deleting entries of a stream with regard to the consumer groups that refer to them (Redis 8.2).

A group refers to an entry that is pending in it, or that it has not read yet.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from enum import Enum

from .stream_ids import MAX_ID
from .streams import StreamValue


class References(Enum):
    """What becomes of references to an entry that is to be deleted."""

    KEEPREF = "KEEPREF"  #: they are left dangling
    DELREF = "DELREF"  #: they are deleted too
    ACKED = "ACKED"  #: the entry stays as long as there is one


def is_referenced(stream: StreamValue, id: int) -> bool:
    """Whether any group refers to an entry."""
    return any(id > group.last_id or id in group.pending for group in stream.groups.values())


def delete_entry(stream: StreamValue, id: int, references: References) -> bool | None:
    """Delete an entry; False if there is none, None if it stays for the groups that refer to it."""
    if references is References.ACKED and is_referenced(stream, id):
        return None
    if references is References.DELREF:
        forget_everywhere(stream, (id,))
    return bool(stream.delete((id,)))


def forget_everywhere(stream: StreamValue, ids: Iterable[int]) -> None:
    """Remove entries from every group's pending list."""
    for group in stream.groups.values():
        for id in ids:
            group.forget(id)


def trim(
    stream: StreamValue,
    references: References,
    *,
    length: int | None = None,
    below: int = MAX_ID,
    approximately: bool = False,
    limit: int = 0,
) -> list[int]:
    """Delete from the front until ``length`` entries are left, or those with ids ``below`` that one.

    Returns the IDs of the deleted entries, in order. The options are those of ``StreamValue.trim_length``.
    """
    excess = stream.length if length is None else stream.length - length
    ids = _from_the_front(stream, length, below, limit) if approximately else _below(stream, below)
    going: list[int] = []
    for id in ids:
        if len(going) >= excess:
            break
        if references is not References.ACKED or not is_referenced(stream, id):
            going.append(id)
    if references is References.DELREF:
        forget_everywhere(stream, going)
    stream.delete(going, trimming=True)
    return going


def _below(stream: StreamValue, below: int) -> Iterator[int]:
    return (id for id, _ in stream.range(0, below - 1))


def _from_the_front(stream: StreamValue, length: int | None, below: int, limit: int) -> Iterator[int]:
    """The entries of the nodes that an approximate trim takes."""
    taken, end = 0, 0
    for node in stream.nodes:
        too_many = length is not None and stream.length - taken - node.count < length
        if too_many or node.last >= below or (limit and taken + node.count > limit):
            break
        taken += node.count
        end = node.last
    return (id for id, _ in stream.range(0, end)) if taken else iter(())
