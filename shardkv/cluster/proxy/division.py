"""Splits multi-key requests by slot, where that preserves their meaning, and merges the replies."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final, Protocol

from ...errors import ReplyError
from ...keyspace.slots import key_slot
from ...resp.encoder import encode_error
from ...resp.reply_cutter import elements
from .remote_requests import Plan, RemoteRequest

type Words = Sequence[bytes]


class Divisible(Protocol):
    """What ``divide`` needs of a command's declaration."""

    step: int
    last: int

    def arity_error(self) -> ReplyError:
        """The error for a wrong number of arguments."""


_OK: Final = b"+OK\r\n"
_ERROR: Final = ord("-")


@dataclass(frozen=True, slots=True)
class Division:
    """One request per slot, and the function that merges their replies."""

    parts: Sequence[tuple[int, list[bytes]]]
    join: Callable[[Sequence[bytes]], bytes]


def divide(command: Divisible, words: Words, place_of: Callable[[bytes], int] = key_slot) -> Division:
    """Split a request of ``Reach.EACH_KEY`` by the place of each key. Words after the last key's go to all parts."""
    width, end = command.step, len(words) + command.last + 1
    if (end - 1) % width:
        return Division([], lambda replies: encode_error(command.arity_error().text))
    places: dict[int, list[int]] = {}
    for number, key in enumerate(words[1:end:width]):
        places.setdefault(place_of(key), []).append(number)
    parts = []
    for place, numbers in places.items():
        own = [word for number in numbers for word in words[1 + width * number : 1 + width * (number + 1)]]
        parts.append((place, [words[0], *own, *words[end:]]))
    return Division(parts, partial(_join, [*places.values()]))


def _join(places: Sequence[Sequence[int]], replies: Sequence[bytes]) -> bytes:
    """Counts are added, and arrays have an element for each key."""
    if replies[0].startswith(b":"):
        return join_counts(replies)
    return in_place(places, replies) if replies[0].startswith(b"*") else join_oks(replies)


def divided(division: Division, *, repeatable: bool) -> Plan:
    """Send each part to its slot's owner."""
    replies = yield [RemoteRequest((words,), slot, repeatable=repeatable) for slot, words in division.parts]
    return division.join(replies)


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
