"""A pipeline of one client, whose requests belong to several nodes: they are asked at the same time.

To one slot requests go in their order, and where there are several, as a transaction: should the slot be on the move,
all of them are refused and go to the next owner together, so that none can overtake another.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from ...resp.reply_cutter import elements
from .division import Words
from .remote_requests import Plan, RemoteRequest
from .transactions import whole


@dataclass(frozen=True, slots=True)
class Piped:
    """A request of a pipeline, and its place there. ``repeatable``: it changes nothing."""

    place: int
    words: Words
    repeatable: bool


def pipeline(groups: Mapping[int, Sequence[Piped]], replies: list[bytes]) -> Plan:
    """Ask the owners of all slots; ``replies`` has those that are known already, and becomes complete."""
    answers = yield [
        RemoteRequest(
            (group[0].words,) if len(group) == 1 else whole([piped.words for piped in group]),
            slot,
            repeatable=all(piped.repeatable for piped in group),
        )
        for slot, group in groups.items()
    ]
    for (slot, group), answer in zip(groups.items(), answers, strict=True):
        if len(group) == 1:
            replies[group[0].place] = answer
        elif answer.startswith(b"*"):
            for piped, reply in zip(group, elements(answer), strict=True):
                replies[piped.place] = reply
        else:  # the owner does not take one of them, and none was carried out
            for piped in group:
                (reply,) = yield (RemoteRequest((piped.words,), slot, repeatable=piped.repeatable),)
                replies[piped.place] = reply
    return b"".join(replies)
