"""Sends the requests of one client's pipeline to several nodes concurrently.

Requests for the same slot are sent in order, as a transaction. If the slot is migrating they are all redirected
together, so they cannot be reordered.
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
    """A pipelined request and its position. ``repeatable``: it is read-only."""

    place: int
    words: Words
    repeatable: bool


def pipeline(groups: Mapping[int, Sequence[Piped]], replies: list[bytes]) -> Plan:
    """Send the requests to the slots' owners and fill in the missing ``replies``."""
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
        else:  # the owner rejected one request, so none was executed
            for piped in group:
                (reply,) = yield (RemoteRequest((piped.words,), slot, repeatable=piped.repeatable),)
                replies[piped.place] = reply
    return b"".join(replies)
