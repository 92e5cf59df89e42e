"""Deleting entries of a stream with regard to the consumer groups that refer to them (Redis 8.2).

A group refers to an entry that is pending in it, or that it has not read yet.
"""

from collections.abc import Iterable
from enum import Enum

from .ids import MAX_ID
from .value import StreamValue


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
) -> tuple[int, int]:
    """Delete from the front until ``length`` entries are left, or those with ids ``below`` that one.

    Returns the number deleted, and the ID after the last of them or 0. The options are those of
    ``StreamValue.trim_length``. The entries of a node that goes as a whole are not read.
    """
    excess = stream.length if length is None else stream.length - length
    end = _end_of_whole_nodes(stream, length, below, limit) if approximately else below - 1
    if references is References.ACKED:
        end = min([end, *(group.last_id for group in stream.groups.values())])  # later entries are unread
    groups = [group for group in stream.groups.values() if group.pending]
    whole: list[int] = []
    single: list[int] = []
    count = 0
    for place, node in enumerate(stream.nodes):
        if count >= excess or node.first > end:
            break
        pending = {id for group in groups for id in group.pending_ids(node.first, node.last)}
        if not pending and node.last <= end and 0 < node.count <= excess - count:
            whole.append(place)
            count += node.count
        else:
            kept = pending if references is References.ACKED else ()
            ids = [id for id in stream.ids_in(node) if id <= end and id not in kept][: excess - count]
            single += ids
            count += len(ids)
    last = max([*single[-1:], *(stream.ids_in(stream.nodes[whole[-1]]) if whole else ())], default=-1)
    if references is References.DELREF:
        forget_everywhere(stream, single)
    stream.delete_nodes(whole)
    stream.delete(single, trimming=True)
    return count, last + 1


def _end_of_whole_nodes(stream: StreamValue, length: int | None, below: int, limit: int) -> int:
    """The last ID of the nodes that an approximate trim takes; -1 if it takes none."""
    taken, end = 0, -1
    for node in stream.nodes:
        too_many = length is not None and stream.length - taken - node.count < length
        if too_many or node.last >= below or (limit and taken + node.count > limit):
            break
        taken += node.count
        end = node.last
    return end
