"""Cross-slot transactions and list moves during a rolling upgrade, when one of their shards cannot lock keys yet.

Each slot's part of a transaction is atomic. A moved element is added to the target before it is removed from the
source, so a crash can duplicate it but not lose it.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from ...resp.reply_cutter import elements, text_of
from ..topology.nodes import NodeId
from .division import Division, Words, first_error, join_array
from .remote_requests import Pause, Plan, RemoteRequest, whole
from .waiting import Timeout, pauses

_INTACT: Final = b"*0\r\n"
_ERROR: Final = ord("-")


def split_transaction(requests: Sequence[Division], watched: Sequence[NodeId], broken: bytes) -> Plan:
    """Check that the watched keys are unchanged, then run each slot's part of the transaction."""
    if watched:
        checked = yield [RemoteRequest(whole(()), node=node, private=True) for node in watched]
        if any(reply != _INTACT for reply in checked):
            return broken
    groups: dict[int, list[Words]] = {}
    places = [[(slot, _put(groups.setdefault(slot, []), words)) for slot, words in each.parts] for each in requests]
    answers = yield [RemoteRequest(whole(group), slot) for slot, group in groups.items()]
    error = first_error(answers)
    if error and all(answer[0] == _ERROR for answer in answers):
        return error
    replies = {
        slot: [answer] * len(groups[slot]) if answer[0] == _ERROR else elements(answer)
        for slot, answer in zip(groups, answers, strict=True)
    }
    return join_array(
        [
            each.join([replies[slot][place] for slot, place in parts])
            for each, parts in zip(requests, places, strict=True)
        ]
    )


def _put(group: list[Words], words: Words) -> int:
    """Append a request to its slot's list and return its index."""
    group.append(words)
    return len(group) - 1


@dataclass(frozen=True, slots=True)
class Move:
    """The source and target lists of a move, and the end of each."""

    source: bytes
    source_slot: int
    source_left: bool
    target: bytes
    target_slot: int
    target_left: bool


def move(request: Move, timeout: Timeout, nothing: bytes) -> Plan:
    """LMOVE, and BLMOVE while ``timeout`` has time left."""
    index = b"0" if request.source_left else b"-1"
    push = b"LPUSH" if request.target_left else b"RPUSH"
    pause = pauses()
    while True:
        (found,) = yield (RemoteRequest(((b"LINDEX", request.source, index),), request.source_slot, repeatable=True),)
        if found[0] == _ERROR:
            return found
        value = text_of(found)
        if value is None:
            if not timeout.waits or timeout.over:
                return nothing
            yield Pause(next(pause), nothing)
            continue
        (pushed,) = yield (RemoteRequest(((push, request.target, value),), request.target_slot),)
        if pushed[0] == _ERROR:
            return pushed
        taken = (b"LREM", request.source, b"1" if request.source_left else b"-1", value)
        (removed,) = yield (RemoteRequest((taken,), request.source_slot, owed=True),)
        if removed == b":1\r\n":
            return found
        # Another client popped the element first: undo the push.
        undo = (b"LREM", request.target, b"1" if request.target_left else b"-1", value)
        yield (RemoteRequest((undo,), request.target_slot, owed=True),)
        if removed[0] == _ERROR:
            return removed
