"""Splits multi-key requests by slot, where that preserves their meaning, and merges the replies."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final, TypeAlias

from ...keyspace.slots import key_slot
from ...resp.reply_cutter import elements
from .remote_requests import Plan, RemoteRequest

Words: TypeAlias = Sequence[bytes]

_OK: Final = b"+OK\r\n"
_ERROR: Final = ord("-")
_COUNTED: Final = frozenset({"del", "exists", "touch", "unlink"})


@dataclass(frozen=True, slots=True)
class Division:
    """One request per slot, and the function that merges their replies."""

    parts: Sequence[tuple[int, Words]]
    join: Callable[[Sequence[bytes]], bytes]


def divide(name: str, words: Words) -> Division | None:
    """Split a request whose arity is valid; None if it cannot be split."""
    if name == "mset":
        places = _by_slot(words[1::2])
        pairs = [(slot, [word for at in found for word in words[1 + 2 * at : 3 + 2 * at]]) for slot, found in places]
        return Division([(slot, (words[0], *group)) for slot, group in pairs], join_oks)
    if name != "mget" and name not in _COUNTED:
        return None
    keys = words[1:]
    places = _by_slot(keys)
    parts = [(slot, (words[0], *(keys[at] for at in found))) for slot, found in places]
    return Division(parts, partial(in_place, [found for _, found in places]) if name == "mget" else join_counts)


def divided(division: Division, *, repeatable: bool) -> Plan:
    """Send each part to its slot's owner."""
    replies = yield [RemoteRequest((words,), slot, repeatable=repeatable) for slot, words in division.parts]
    return division.join(replies)


def _by_slot(keys: Sequence[bytes]) -> Sequence[tuple[int, list[int]]]:
    """The keys' positions, by slot."""
    places: dict[int, list[int]] = {}
    for place, key in enumerate(keys):
        places.setdefault(key_slot(key), []).append(place)
    return list(places.items())


def in_place(places: Sequence[Sequence[int]], replies: Sequence[bytes]) -> bytes:
    """Values in the order of their keys."""
    error = first_error(replies)
    if error:
        return error
    values = [b""] * sum(map(len, places))
    for group, reply in zip(places, replies, strict=True):
        for place, value in zip(group, elements(reply), strict=True):
            values[place] = value
    return join_array(values)


def first_error(replies: Sequence[bytes]) -> bytes | None:
    """The first error among replies."""
    return next((reply for reply in replies if reply[0] == _ERROR), None)


def join_oks(replies: Sequence[bytes]) -> bytes:
    """OK if all replies are OK."""
    return first_error(replies) or _OK


def join_counts(replies: Sequence[bytes]) -> bytes:
    """The sum."""
    return first_error(replies) or b":%d\r\n" % sum(int(reply[1:-2]) for reply in replies)


def join_array(items: Sequence[bytes]) -> bytes:
    """An array of replies."""
    return b"*%d\r\n%b" % (len(items), b"".join(items))
