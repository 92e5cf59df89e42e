"""Sends the requests of one client's pipeline to several nodes concurrently.

Requests for the same slot are sent in order, as a transaction. If the slot is migrating they are all redirected
together, so they cannot be reordered.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from ...resp.reply_cutter import ReplyCutter, elements
from ..topology.nodes import NodeId
from .division import Words
from .remote_requests import Plan, RemoteRequest, enclose


class Piped(NamedTuple):
    """A pipelined request and its position. ``repeatable``: it is read-only."""

    place: int
    words: Words
    repeatable: bool


def reads(groups: Mapping[int, Sequence[Piped]], replies: list[bytes], owners: Sequence[NodeId | None]) -> Plan:
    """Like ``pipeline``, for requests that only read. Those can safely be repeated, so each node gets all of its
    requests at once."""
    by_node: dict[NodeId | None, list[Piped]] = {}
    for slot, group in groups.items():
        by_node.setdefault(owners[slot], []).extend(group)
    if None not in by_node:
        answers = yield [
            RemoteRequest([piped.words for piped in group], node=node, repeatable=True, all_replies=True)
            for node, group in by_node.items()
        ]
        if not any(answer[:1] in (b"", b"-") for answer in answers):  # one error may stand for all requests of a node
            if len(answers) == 1 and len(groups) == len(replies):  # one for each slot, so all are in their order
                return answers[0]
            for group, answer in zip(by_node.values(), answers, strict=True):
                for piped, reply in zip(group, ReplyCutter().feed(answer), strict=True):
                    replies[piped.place] = reply
            return b"".join(replies)
    return (yield from pipeline(groups, replies))


def one_by_one(requests: Iterable[tuple[int, Piped]]) -> Plan:
    """Send each request to the owner of its slot when the one before it has been answered."""
    replies: list[bytes] = []
    for slot, piped in requests:
        replies += yield (RemoteRequest((piped.words,), slot, repeatable=piped.repeatable),)
    return b"".join(replies)


def pipeline(groups: Mapping[int, Sequence[Piped]], replies: list[bytes]) -> Plan:
    """Send the requests to the slots' owners and fill in the missing ``replies``."""
    answers = yield [
        RemoteRequest((group[0].words,), slot, repeatable=group[0].repeatable)
        if len(group) == 1
        else enclose([piped.words for piped in group], slot, repeatable=all(piped.repeatable for piped in group))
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
