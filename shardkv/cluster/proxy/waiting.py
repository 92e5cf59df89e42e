"""Clients that wait for keys elsewhere (BLPOP and its kin, XREAD BLOCK).

For keys of one slot the client waits at the owner, as if it were connected there, and at the next one when the slot
moves. No node can wait for the keys of others: there the plan looks from time to time which of them is there, and takes
from the first. So nothing is taken twice, and nothing is in nobody's hands.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from itertools import chain, repeat
from typing import Final

from ...keyspace.slots import key_slot
from ...resp.reply_cutter import elements, text_of
from .division import Words
from .plans import Views
from .remote_requests import Pause, Plan, RemoteRequest, is_refusal, node_named

#: Between two looks, in seconds: at first, and when there were as many as ``_EAGER``.
_SOON: Final = 0.02
_LATER: Final = 0.1
_EAGER: Final = 100
_ERROR: Final = ord("-")
_ASK: Final = b"-ASK "

#: Where a command has its timeout, and how many of them make a second; XREAD names it.
_PLACES: Final = {
    "blpop": (-1, 1),
    "brpop": (-1, 1),
    "bzpopmin": (-1, 1),
    "bzpopmax": (-1, 1),
    "blmove": (-1, 1),
    "blmovem": (5, 1),
    "brpoplpush": (-1, 1),
    "blmpop": (1, 1),
    "bzmpop": (1, 1),
}
#: What takes from one key without waiting, for those that take from the first of several.
POPS: Final = {"blpop": b"LPOP", "brpop": b"RPOP", "bzpopmin": b"ZPOPMIN", "bzpopmax": b"ZPOPMAX"}


class Timeout:
    """The timeout of a request. ``clock`` counts seconds. What is no number is for the owner to refuse."""

    __slots__ = ("_clock", "_place", "_scale", "_words", "until")

    def __init__(self, name: str, words: Words, clock: Callable[[], float]) -> None:
        self._words = words
        self._clock = clock
        self._place, self._scale = _PLACES.get(name, (0, 1))
        if name in ("xread", "xreadgroup"):
            tokens = [word.upper() for word in words]
            self._place = tokens.index(b"BLOCK") + 1 if b"BLOCK" in tokens else 0
            self._scale = 1000
        self.until: float | None = None
        if self._place:
            try:
                seconds = float(words[self._place]) / self._scale
            except (ValueError, IndexError):
                return
            if seconds > 0:
                self.until = clock() + seconds

    @property
    def waits(self) -> bool:
        """Whether the request waits at all."""
        return bool(self._place)

    @property
    def over(self) -> bool:
        """Whether it has waited for long enough."""
        return self.until is not None and self._clock() >= self.until

    def left(self) -> Words:
        """The request with the time that is left."""
        if self.until is None:
            return self._words
        left = max(self.until - self._clock(), 0.001) * self._scale
        words = list(self._words)
        words[self._place] = b"%d" % max(1, round(left)) if self._scale > 1 else b"%.3f" % left
        return words


def at_the_owner(timeout: Timeout, slot: int, views: Views, nothing: bytes, *, repeatable: bool) -> Plan:
    """Wait where the keys are, for as long as they are there; ``nothing`` is the answer when time is up."""
    words = timeout.left()
    while True:
        owner = views().owner_of(slot)
        if owner is not None:
            remote = RemoteRequest((words,), node=owner.id, repeatable=repeatable, private=True)
            (reply,) = yield (remote,)
            if reply.startswith(_ASK):
                taker = node_named(views(), reply, owner.id)
                if taker is not None:
                    asking = ((b"ASKING",), words)
                    (reply,) = yield (RemoteRequest(asking, node=taker.id, repeatable=repeatable, private=True),)
            if not is_refusal(reply):
                return reply
        if timeout.over:
            return nothing
        yield Pause(_SOON, nothing)
        words = timeout.left()


def first_of(pop: bytes, keys: Sequence[bytes], timeout: Timeout, nothing: bytes) -> Plan:
    """Take from the first of several keys that has something, as soon as one has."""
    pause = pauses()
    while True:
        found = yield [RemoteRequest(((b"EXISTS", key),), key_slot(key), repeatable=True) for key in keys]
        for key, there in zip(keys, found, strict=True):
            if there == b":0\r\n":
                continue
            (reply,) = yield (RemoteRequest(((pop, key),), key_slot(key)),)
            if reply[0] == _ERROR:
                return reply
            name = b"$%d\r\n%b\r\n" % (len(key), key)
            if reply[0] in b"*":
                taken = elements(reply)
                if taken:  # a member and its score
                    return b"*3\r\n%b%b" % (name, b"".join(taken))
            elif text_of(reply) is not None:
                return b"*2\r\n%b%b" % (name, reply)
        if timeout.over:
            return nothing
        yield Pause(next(pause), nothing)


def pauses() -> Iterator[float]:
    """How long to wait between two looks, in seconds."""
    return chain(repeat(_SOON, _EAGER), repeat(_LATER))
